//! Compiles every Rust name that the user docs show. Programs rely on them, so changing one needs an upgrade step in the
//! changelog. This package is the only one that depends on all others.
//!
//! The functions are never called: naming an item proves that it is public, and at its documented path.

#![expect(dead_code, unused_imports, reason = "the compiler checks the names")]

use std::{fs, path::Path, sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::Pod;

async fn simulator_kubernetes(api: kube::Api<Pod>, webhook: simulator_kubernetes::ApiService) {
    use simulator_kubernetes::{
        Behavior, Cluster, Fault, Requests, RestartCheck, Verb, api::ApiServer, determinism,
    };
    let _ = determinism::simulate(1, async |_| drop(Cluster::start_with_seed(1)));
    let mut cluster = Cluster::start();
    let _ = (cluster.client(), cluster.controller_client(), cluster.denied_requests());
    let _ = (cluster.service(), cluster.service_account_service("a", "b"));
    let _ = (cluster.service_account_client("a", "b"), cluster.apply(""));
    let _ = cluster.apply_object(&Pod::default());
    cluster.set_wait_timeout(Duration::ZERO);
    let _ = cluster.wait_for(&api, "a", |_: &Pod| true).await;
    let _ = cluster.wait_until("a", async || true).await;
    let _ = cluster.controller_service().listen().await.map(|it| it.kubeconfig().to_owned());
    cluster.register_webhook_service("a", "b", webhook);
    for behavior in [Behavior::Healthy, Behavior::Exit(1), Behavior::Hang, Behavior::PullError] {
        cluster.set_image_behavior("a", behavior);
        cluster.set_pod_behavior("a", "b", behavior);
    }
    let fault: Fault =
        cluster.fail(Requests::new(Verb::Patch, "a").named("b").skip(1).times(2), 500);
    let _ = (fault.fired(), cluster.delay(Requests::writes(), Duration::ZERO));
    fault.heal();
    let _ = cluster.lose_reply(Requests::writes());
    let _ = (cluster.stall_watches("a"), cluster.expire_watches("a"));
    let _ = RestartCheck::with_service(async |_: &Cluster| (), async |_| ());
    let check = RestartCheck::new(async |_: &Cluster| (), async |_| ()).then(async |_| ());
    let _ = check
        .every_fault()
        .service_account("a", "b")
        .ignore("a", "/b")
        .quiet_period(Duration::ZERO)
        .run();
    let _ = (ApiServer::set_admission_add_ons, ApiServer::enforce_admission_policy);
}

/// The example in `simulator/src/guide.rs` is a doctest. These are its other names.
fn simulator() {
    use simulator::{
        determinism::simulate,
        guide,
        kubernetes::{Cluster, api::ApiServer},
        net::{HostKillMode, Net},
        runtime::Images,
        trace::Trace,
        world::{CallCounter, SimWorld, World, WorldOptions},
    };
    let _ = simulate(1, async |simulation| {
        let options = WorldOptions::new(simulation.seed);
        let sim = SimWorld::start(&simulation, options, Vec::new()).await.expect("a world");
        let net: &Arc<dyn Net> = sim.world.net();
        let host = net.add_host("a").expect("a host");
        let _ = sim.world.kube_client(host, "a", &CallCounter::default());
        net.spawn(host, Box::pin(async {}));
        net.kill(sim.world.api_server_host(), HostKillMode::Process);
        let _ = sim.world.start_api_server().await;
        Trace::hash(&simulation.trace)
    });
    let _ = (World::start_stale_api_server, World::set_node_power, ApiServer::compact);
}

fn scenarios(kube: &scenarios::worlds::kube::KubeOptions) -> Option<()> {
    use scenarios::{report::run, report::run::RunRequest, scenario, sim, worlds};
    let _ = scenario::parse("");
    let request = RunRequest::new(scenario::library::find("a").ok()?.scenario, 1);
    let _ = sim::run(&request, &mut |_| ()).ok()?.outcome.verdict;
    let worlds::WorldSetupOutcome::Here(world) =
        worlds::prepare_world(run::WorldKind::Process, None, kube).ok()?
    else {
        return None;
    };
    world.run(&request, &mut |_| ()).ok().map(drop)
}

async fn chaos(world: Arc<dyn chaos::world::World>) {
    use chaos::{faults, history};
    let injector = faults::FaultInjector::new(world, "default");
    for fault in faults::all_fault_definitions().map(faults::Fault::from_definition) {
        let _ = injector.start_fault("a", fault, None).await;
        let _ = injector.end_fault(&fault, None).await;
    }
    let _ = history::linearizable::check(&history::History::default());
}

async fn operator(kube: kube::Client, options: operator::Options) {
    use operator::{
        Backend, Clock, Dial,
        api::{self, EtcdBackup, EtcdCluster, EtcdUser},
        backend, plan, run,
    };
    let (etcd, clock): (Arc<dyn Dial>, Arc<dyn Clock>) =
        (Arc::new(backend::TcpDial), Arc::new(backend::SystemClock));
    run(Backend { kube, etcd, clock }, options, async {}).await;
    let _ = (api::crds, plan::plan);
}

fn model_and_etcd_database() {
    use etcd_database::{Database, hash_kv, rewrite};
    use model::{SearchBounds, search};
    let _ = Database::open;
}

#[test]
fn every_path_that_the_manual_shows_is_compiled_here() {
    let words = |text: &'static str| text.split(|it: char| !it.is_alphanumeric() && it != '_');
    let compiled: Vec<&str> = words(include_str!("documented_rust_names.rs")).collect();
    // The pages also show how to use kube and jiff.
    let foreign = ["Client::", "Config::", "Kubeconfig::", "Timestamp::", "#[tokio::"];
    let mut shown = 0;
    for page in ["reference/rust-api.md", "harness/test-a-controller.md"] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page);
        let text: &str = fs::read_to_string(path).expect("a page").leak();
        let prose = text.split("```").step_by(2);
        let code = prose.flat_map(|it| it.split('`').skip(1).step_by(2));
        let paths = code.filter_map(|it| it.split('(').next()).filter(|it| it.contains("::"));
        for path in paths.filter(|path| !foreign.iter().any(|it| path.starts_with(it))) {
            assert!(words(path).all(|it| compiled.contains(&it)), "{page} shows `{path}`");
            shown += 1;
        }
    }
    assert!(shown > 20, "found only {shown} paths");
}
