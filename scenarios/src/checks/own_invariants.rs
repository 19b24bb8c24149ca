//! Checks the scenario's own invariants, from the first time that each EtcdCluster is healthy until its deletion.
//!
//! An expression may fail to evaluate while the cluster changes, as when a new pod has no node yet. If it fails on a
//! healthy cluster, for longer than [`MAX_UNDECIDED_TIME`], or is never evaluated, the run is undecided.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{Observation, Violation, adapter::Expression};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::scenario::ScenarioInvariant;

const MAX_UNDECIDED_TIME: Duration = Duration::from_secs(20);

pub(crate) struct OwnInvariants {
    checks: Vec<Check>,
    /// The UID of the EtcdCluster that was last seen healthy.
    healthy_cluster: Option<String>,
}

struct Check {
    invariant: ScenarioInvariant,
    expression: Result<Expression, String>,
    was_decided: bool,
    is_violated: bool,
    failing_since: Option<Duration>,
    /// The error that makes the run undecided.
    error: Option<String>,
}

impl OwnInvariants {
    pub(crate) fn new(invariants: &[ScenarioInvariant]) -> Self {
        let check = |invariant: &ScenarioInvariant| Check {
            invariant: invariant.clone(),
            expression: invariant.expression.clone().try_into(),
            was_decided: false,
            is_violated: false,
            failing_since: None,
            error: None,
        };
        Self { checks: invariants.iter().map(check).collect(), healthy_cluster: None }
    }

    /// Whether the invariants apply to `observed`. If so, the caller passes it to [`Self::check`].
    pub(crate) fn begin_check(&mut self, observed: &Observation) -> bool {
        let resource = observed.resource.as_ref().filter(|it| !it.deleting);
        let Some(resource) = resource.filter(|_| !self.checks.is_empty()) else { return false };
        if is_healthy(observed) {
            self.healthy_cluster = Some(resource.uid.clone());
        }
        self.healthy_cluster.as_ref() == Some(&resource.uid)
    }

    pub(crate) fn needs_zones(&self) -> bool {
        self.checks.iter().any(|it| it.invariant.expression.contains("zone"))
    }

    /// Returns the new violations. `zones` has the zone of each node, if [`Self::needs_zones`].
    pub(crate) fn check(
        &mut self,
        observed: &Observation,
        cluster: Value,
        pods: Value,
        zones: &BTreeMap<String, String>,
    ) -> Vec<Violation> {
        let (values, is_healthy) =
            ([cluster, pods, members(observed, zones)], is_healthy(observed));
        let violated = self.checks.iter_mut().filter_map(|it| {
            it.evaluate(&values, is_healthy, observed.at).then_some(&it.invariant)
        });
        let violation = |it: &ScenarioInvariant| Violation {
            invariant: intern(&it.title),
            at: observed.at,
            evidence: format!(
                "the invariant \"{}\" is false: {}. The members: {}",
                it.title, it.expression, values[2]
            ),
        };
        violated.map(violation).collect()
    }

    pub(crate) fn why_undecided(&self) -> Option<String> {
        let check = self.checks.iter().find(|it| it.error.is_some() || !it.was_decided)?;
        let why = check.error.as_deref().unwrap_or("the cluster never became healthy");
        let title = &check.invariant.title;
        Some(format!("the invariant \"{title}\" could not be evaluated: {why}"))
    }
}

impl Check {
    /// Returns whether the invariant is violated for the first time.
    fn evaluate(&mut self, values: &[Value; 3], is_healthy: bool, now: Duration) -> bool {
        let result = self.expression.as_ref().map_err(String::clone).and_then(|expression| {
            let holds = expression.eval_bool_with_variables(&ScenarioInvariant::variables(values));
            holds.ok_or_else(|| {
                expression.evaluation_summary().last.and_then(Result::err).unwrap_or_default()
            })
        });
        self.was_decided |= result.is_ok();
        let is_new = result == Ok(false) && !std::mem::replace(&mut self.is_violated, true);
        self.failing_since = self.failing_since.or(Some(now)).filter(|_| result.is_err());
        let is_lasting = self.failing_since.is_some_and(|it| now > it + MAX_UNDECIDED_TIME);
        self.error = self.error.take().or(result.err().filter(|_| is_healthy || is_lasting));
        is_new
    }
}

fn is_healthy(observed: &Observation) -> bool {
    observed
        .resource
        .as_ref()
        .is_some_and(|it| it.wanted > 0 && observed.check_converged(it.wanted).is_ok())
}

/// Returns the variable `members`: one entry for each member in the latest member list.
fn members(observed: &Observation, zones: &BTreeMap<String, String>) -> Value {
    let latest = observed.last_member_list.as_ref().map(|(_, list)| list);
    let list = latest.or(observed.newest_applied_index_and_member_list().map(|(_, list)| list));
    let members = list.iter().flat_map(|it| &it.members).map(|listed| {
        let name = observed.member_name(listed.id);
        let pod = observed.all_pods().find(|it| it.name == name);
        let status = observed.member_statuses().find(|it| it.id == listed.id);
        let node = pod.map_or("", |it| &it.node);
        json!({
            "name": name,
            "id": format!("{:x}", listed.id),
            "node": node,
            "zone": zones.get(node).map_or("", String::as_str),
            "learner": listed.learner,
            "leader": status.is_some_and(|it| it.is_leader()),
            "healthy": status.is_some_and(|it| it.leader != 0),
            "revision": status.map_or(0, |it| it.revision),
            "dbSize": status.map_or(0, |it| it.database),
            "version": status.map_or("", |it| &it.version),
        })
    });
    members.collect()
}

/// Returns `title` with the lifetime that [`Violation`] needs. Each distinct title is allocated once.
fn intern(title: &str) -> &'static str {
    static TITLES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut titles = TITLES.lock();
    let title = titles.get(title).copied().unwrap_or_else(|| title.to_owned().leak());
    titles.insert(title);
    title
}
