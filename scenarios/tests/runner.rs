//! The runner against a scripted world: every verdict, and what it is given for.

use std::{convert::Infallible, sync::Arc, time::Duration};

use async_trait::async_trait;
use chaos::world::{ActiveFault, ApiAndEtcdCallCounts, NetworkFault, World, WorldResult};
use etcd_client::Client;
use http::{Request, Response};
use jiff::Timestamp;
use kube::client::Body;
use operator::tls::TlsClient;
use parking_lot::Mutex;
use scenarios::{
    client::User,
    report::{StepReport, Verdict},
    runner::{self, RunEvent, RunOutcome},
    scenario::parse,
};
use serde_json::{Value, json};
use simulator::{clock::Clock, etcd::StatusSnapshot, net::BoxFuture};

/// What goes wrong.
#[derive(Clone, Default)]
struct Script {
    stuck_at: Option<u64>,
    forks_at: Option<u64>,
    crashes_after: Option<Duration>,
    leaves_behind: bool,
    takes_over: bool,
    restarts_at: Option<Duration>,
}

/// A cluster that gets one member nearer to the wanted size each second, unless told otherwise.
#[derive(Clone)]
struct Scripted {
    script: Script,
    clock: Clock,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    created: bool,
    wanted: Option<u64>,
    members: u64,
    moved: Duration,
    calls: ApiAndEtcdCallCounts,
    /// What was broken and mended, and when.
    strikes: Vec<String>,
    /// The user's own object.
    own: Value,
}

impl Scripted {
    fn advance(&self) {
        let (now, mut state) = (self.clock.elapsed(), self.state.lock());
        let due = now - state.moved >= Duration::from_secs(1);
        let (wanted, members) = (state.wanted.unwrap_or(0), state.members);
        if !due || members == wanted || self.script.stuck_at == Some(members) {
            return;
        }
        state.members = if members < wanted { members + 1 } else { members - 1 };
        state.moved = now;
        *state.calls.etcd.entry("MemberAdd".to_owned()).or_default() += 1;
    }

    /// Notes that something is broken, and later that it is mended.
    fn strike(&self, it: &ActiveFault, what: &str) -> WorldResult {
        let at = self.clock.elapsed().as_millis();
        self.state.lock().strikes.push(format!("{at} {what} {}", it.victim.pod));
        let (scripted, what) = (self.clone(), what.to_owned());
        it.add_undo(move || {
            let at = scripted.clock.elapsed().as_millis();
            scripted.state.lock().strikes.push(format!("{at} over: {what}"));
        });
        Ok(())
    }

    fn pod(&self, index: u64) -> Value {
        let restarted = self.script.restarts_at.is_some_and(|at| self.clock.elapsed() > at);
        json!({
            "metadata": {"name": format!("demo-{index}"), "uid": format!("{index}")},
            "spec": {"containers": []},
            "status": {
                "podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{
                    "name": "etcd", "image": "", "imageID": "", "ready": true,
                    "restartCount": u32::from(restarted), "state": {"running": {}},
                }],
            },
        })
    }

    fn cluster(&self) -> Option<Value> {
        self.advance();
        let state = self.state.lock();
        Some(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "uid": "u", "generation": 1},
            "spec": {"size": state.wanted?, "version": "3.5.21"},
            "status": {
                "observedGeneration": 1, "readyReplicas": state.members, "phase": "Running",
            },
        }))
    }

    /// What the API server answers.
    fn answer(&self, method: &str, path: &str, sent: &Value) -> Option<Value> {
        let (kind, name) = match path.split('/').collect::<Vec<_>>()[..] {
            [.., "namespaces", _, kind] => (kind, ""),
            [.., "namespaces", _, kind, name] => (kind, name),
            [.., kind] => (kind, ""),
            [] => return None,
        };
        let now = self.clock.elapsed();
        match (method, kind) {
            ("GET", "etcdclusters") if name == "demo" => return self.cluster(),
            ("POST" | "PATCH", "etcdclusters") => {
                let mut state = self.state.lock();
                (state.created, state.moved) = (true, now);
                state.wanted = sent["spec"]["size"].as_u64();
                drop(state);
                return self.cluster();
            }
            ("DELETE", "etcdclusters") => {
                let mut state = self.state.lock();
                (state.wanted, state.moved) = (None, now);
                return Some(json!({"kind": "Status", "apiVersion": "v1", "status": "Success"}));
            }
            ("POST", "configmaps") => self.state.lock().own = sent.clone(),
            ("GET", "configmaps") if !name.is_empty() => {
                return (!self.script.takes_over).then(|| self.state.lock().own.clone());
            }
            _ => {}
        }
        if method == "POST" {
            return Some(sent.clone());
        }
        let state = self.state.lock();
        let (created, members) = (state.created, state.members);
        drop(state);
        let items = match kind {
            "pods" => (0..members).map(|index| self.pod(index)).collect(),
            "configmaps" if created && (self.script.leaves_behind || members > 0) => {
                vec![json!({"metadata": {"name": "demo-config", "uid": "c"}})]
            }
            _ => Vec::new(),
        };
        Some(json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": items}))
    }
}

#[async_trait]
impl World for Scripted {
    fn name(&self) -> &'static str {
        "scripted"
    }

    fn clock(&self) -> Clock {
        self.clock
    }

    fn kube(&self) -> kube::Client {
        let scripted = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let scripted = scripted.clone();
            async move {
                let (head, body) = request.into_parts();
                let sent = body.collect_bytes().await.unwrap_or_default();
                let sent = serde_json::from_slice(&sent).unwrap_or_default();
                let answer = scripted.answer(head.method.as_str(), head.uri.path(), &sent);
                let code = if answer.is_some() { 200 } else { 404 };
                let answer = answer.unwrap_or_else(|| {
                    json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404})
                });
                let body = Body::from(answer.to_string().into_bytes());
                let answer = Response::builder().status(code).body(body);
                Ok::<_, Infallible>(answer.expect("an answer"))
            }
        });
        kube::Client::new(service, "default")
    }

    fn dial(&self, _: &str, _: u16, _: Option<&TlsClient>) -> BoxFuture<Result<Client, String>> {
        unreachable!("the scenarios here have no traffic")
    }

    fn spawn(&self, _: BoxFuture<()>) {
        unreachable!("the scenarios here have no traffic")
    }

    fn direct_member_statuses(&self, pods: &[&str]) -> Option<Vec<Option<StatusSnapshot>>> {
        let members =
            (0..self.state.lock().members).map(|it| (it + 1, format!("demo-{it}"), false));
        let members: Vec<_> = members.collect();
        let glance = |uid: &&str| {
            let index: u64 = uid.parse().ok()?;
            Some(StatusSnapshot {
                cluster: if self.script.forks_at == Some(index) { 8 } else { 7 },
                id: index + 1,
                leader: 1,
                term: 1,
                learner: false,
                applied: self.clock.elapsed().as_millis() as u64,
                revision: 1,
                database: 0,
                version: "3.5.21".to_owned(),
                members: members.clone(),
            })
        };
        Some(pods.iter().map(glance).collect())
    }

    fn calls(&self) -> Option<ApiAndEtcdCallCounts> {
        Some(self.state.lock().calls.clone())
    }

    fn operator_crash_reason(&self) -> Option<String> {
        let over = self.script.crashes_after.is_some_and(|at| self.clock.elapsed() > at);
        over.then(|| "the operator ended: a bug".to_owned())
    }

    async fn stop_api_server(&self, it: &ActiveFault) -> WorldResult {
        self.strike(it, "stop the API server")
    }

    async fn kill(&self, it: &ActiveFault) -> WorldResult {
        self.strike(it, "kill")
    }

    async fn freeze(&self, it: &ActiveFault) -> WorldResult {
        self.strike(it, "freeze")
    }

    async fn impair_network(&self, it: &ActiveFault, _: NetworkFault) -> WorldResult {
        self.strike(it, "disturb")
    }
}

const WALK: &str = "
cluster demo: size 1, version 3.5.21, volumes deleted with it
step \"create\"
  create the cluster
  expect 1 member within 10s
step \"grow\"
  scale to 3
  expect 3 members within 10s
  expect 3 members for 5s
step \"delete\"
  delete the cluster
  expect nothing is left within 10s
finally
  expect no invariant was violated
";

/// The outcome, the steps, and what was broken.
fn run(script: Script, text: &str) -> (RunOutcome, Vec<StepReport>, Vec<String>) {
    let scenario = parse(text).expect("a scenario");
    let mut steps = Vec::new();
    let mut tell = |event| {
        if let RunEvent::Ended(report) = event {
            steps.push(report);
        }
    };
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().expect("a runtime");
    let (outcome, strikes) = runtime.block_on(async {
        let clock = Clock::starting_at(Timestamp::UNIX_EPOCH);
        let world = Scripted { script, clock, state: Arc::default() };
        let user = User::new(Arc::new(world.clone()), "default").await.expect("a user");
        let outcome = runner::run(&user, &scenario, &mut tell).await;
        (outcome, world.state.lock().strikes.clone())
    });
    (outcome, steps, strikes)
}

fn fails(script: Script, verdict: Verdict, why: &str) {
    let (outcome, ..) = run(script, WALK);
    assert_eq!(outcome.verdict, verdict, "{:?}", outcome.reason);
    let reason = outcome.reason.expect("a reason");
    assert!(reason.contains(why), "{reason}");
}

#[test]
fn a_cluster_that_does_as_it_is_told_passes() {
    let (outcome, steps, _) = run(Script::default(), WALK);
    assert_eq!((outcome.verdict, outcome.reason), (Verdict::Pass, None));
    let titles: Vec<_> = steps.iter().map(|step| step.title.as_str()).collect();
    assert_eq!(titles, ["create", "grow", "delete"]);
}

#[test]
fn a_step_tells_its_time_its_calls_and_what_happened() {
    let (_, steps, _) = run(Script::default(), WALK);
    assert_eq!(steps[0].took, Duration::from_secs(1));
    assert_eq!(steps[1].took, Duration::from_secs(7));
    let calls = steps[1].calls.as_ref().expect("counted");
    assert_eq!(calls.etcd.get("MemberAdd"), Some(&2));
    let told: Vec<_> = steps[1].timeline.iter().map(|moment| moment.what.as_str()).collect();
    assert_eq!(told[0], "user: scale to 3");
    assert!(told.contains(&"etcd: member demo-2 is added as voter"), "{told:?}");
}

#[test]
fn a_cluster_that_never_gets_there_fails_liveness_with_what_is_missing() {
    let script = Script { stuck_at: Some(2), ..Script::default() };
    fails(
        script,
        Verdict::Liveness,
        "`expect 3 members within 10s` did not come true: the pod count is 2",
    );
}

#[test]
fn a_cluster_that_changes_without_being_asked_fails_liveness() {
    let script = Script { restarts_at: Some(Duration::from_secs(5)), ..Script::default() };
    fails(script, Verdict::Liveness, "did not hold: a pod or member was replaced or restarted");
}

#[test]
fn what_is_left_behind_is_named() {
    let script = Script { leaves_behind: true, ..Script::default() };
    fails(script, Verdict::Liveness, "objects remain: ConfigMap/demo-config");
}

#[test]
fn what_becomes_of_the_users_own_objects_is_told() {
    let text = "cluster demo: size 1, version 3.5.21\na ConfigMap named demo-config exists\n\
        step \"a\"\n create the cluster\n expect the user's own objects are untouched\n";
    let (outcome, ..) = run(Script::default(), text);
    assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.reason);
    let script = Script { takes_over: true, ..Script::default() };
    let (outcome, ..) = run(script, text);
    assert_eq!(outcome.verdict, Verdict::Safety);
    let reason = outcome.reason.expect("a reason");
    assert!(reason.contains("demo-config was deleted"), "{reason}");
}

#[test]
fn a_broken_invariant_fails_safety_even_when_the_step_fails_otherwise() {
    let script = Script { forks_at: Some(1), ..Script::default() };
    fails(script, Verdict::Safety, "this EtcdCluster earlier reported cluster ");
}

#[test]
fn an_operator_that_ended_is_a_crash() {
    let script = Script { crashes_after: Some(Duration::from_secs(2)), ..Script::default() };
    fails(script, Verdict::Crash, "the operator ended: a bug");
}

#[test]
fn a_world_that_cannot_do_a_step_says_which() {
    let text = "cluster demo: size 1, version 3.5.21\nstep \"a\"\n create the cluster\n\
        expect 1 member within 9s\n slow down the disk of the leader for 5s\n";
    let (outcome, ..) = run(Script::default(), text);
    assert_eq!(outcome.verdict, Verdict::Crash);
    let reason = outcome.reason.expect("a reason");
    let expected = "the test environment `scripted` cannot slow down the disk of the leader for 5s";
    assert_eq!(reason, expected);
}

#[test]
fn faults_come_when_they_are_announced_and_end_by_themselves() {
    let text = "cluster demo: size 3, version 3.5.21\n\
        step \"a\"\n create the cluster\n expect 3 members within 9s\n\
        step \"b\"\n kill the leader\n in 300ms: cut off member 2 for 1s\n\
        in 400ms: pause a learner for 1s\n wait 2s\n pause a follower for 1h\n\
        in 5s: kill the operator\n heal everything\n wait 6s\n";
    let (outcome, steps, strikes) = run(Script::default(), text);
    assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.reason);
    let at = |after: u128| steps[1].began.as_millis() + after;
    let expected = [
        format!("{} kill demo-0", at(0)),
        format!("{} disturb demo-2", at(300)),
        format!("{} over: disturb", at(1300)),
        format!("{} freeze demo-1", at(2000)),
        format!("{} over: freeze", at(2000)),
    ];
    assert_eq!(strikes, expected);
}

#[test]
fn a_fault_that_a_file_asks_for_at_once_must_hit_somebody() {
    let text = "cluster demo: size 1, version 3.5.21\nstep \"a\"\n create the cluster\n\
        expect 1 member within 9s\n kill a learner\n";
    let (outcome, ..) = run(Script::default(), text);
    assert_eq!(outcome.verdict, Verdict::Crash);
    let reason = outcome.reason.expect("a reason");
    assert!(reason.contains("found no target"), "{reason}");
}

#[test]
fn a_trouble_that_is_there_already_only_lasts_longer() {
    let text = "cluster demo: size 1, version 3.5.21\nstep \"a\"\n create the cluster\n \
        expect 1 member within 9s\n take the API server away for 4s\n wait 2s\n \
        take the API server away for 9s\n wait 20s\n";
    let (outcome, _, strikes) = run(Script::default(), text);
    assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.reason);
    let whens: Vec<u64> =
        strikes.iter().filter_map(|line| line.split(' ').next()?.parse().ok()).collect();
    assert_eq!(whens.len(), 2, "{strikes:?}");
    assert_eq!(whens[1] - whens[0], 11_000, "{strikes:?}");
}

#[test]
fn a_fault_that_has_tested_nothing_is_told_with_why() {
    let untested = |steps: &str| {
        let text = format!(
            "cluster demo: size 1, version 3.5.21\nstep \"a\"\n create the cluster\n \
             expect 1 member within 20s\n{steps}\n"
        );
        let (outcome, ..) = run(Script::default(), &text);
        assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.reason);
        outcome.untested.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(
        untested(" in 30s: kill the leader\n wait 20s"),
        ["the fault `in 30s: kill the leader` never triggered because the run ended first"]
    );
    assert_eq!(
        untested(" in 30s: kill the leader\n take the API server away for 4h\n heal everything"),
        [
            "the fault `in 30s: kill the leader` never triggered because `heal everything` cancelled it",
            "the fault `stop the API server for 4h` had no time to take effect \
             because `heal everything` followed immediately",
        ]
    );
    let nobody = "the fault `kill the leader` was not tested because it had no time to take \
         effect. Add an `expect` or `wait` line after the fault";
    assert_eq!(untested(" kill the leader"), [nobody]);
    assert_eq!(untested(" kill the leader\nfinally\n expect no invariant was violated"), [nobody]);
    assert!(untested(" kill the leader\n expect 1 member within 20s").is_empty());
    assert!(untested(" kill the leader\n wait 1s").is_empty());
}
