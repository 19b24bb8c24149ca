//! Checks that an edit of the spec has reached the members, unless the scenario has expected that it does not.
//!
//! A scenario expects that with a line such as `expect the status mentions "InvalidSpec"` or `expect ready is false`.
//! Such a line covers the spec until its next edit.

use std::collections::BTreeMap;

use chaos::{Observation, observation::ObservedCluster};

/// The reason of `Ready=False` for a request that changes nothing in the spec.
const REJECTED_RESTORE_REASON: &str = "RestoreRejected";
const INVALID_SPEC_REASON: &str = "InvalidSpec";

/// The UID and the generation of an EtcdCluster.
type SpecVersion = (String, i64);

pub(crate) struct AppliedSpecCheck {
    /// Another operator has its own spec and conditions.
    is_own_operator: bool,
    expected_to_differ: Option<SpecVersion>,
    /// The operator's message for each rejected spec that the scenario has not expected.
    rejections: BTreeMap<SpecVersion, String>,
}

fn spec_version(resource: &ObservedCluster) -> SpecVersion {
    (resource.uid.clone(), resource.generation)
}

impl AppliedSpecCheck {
    pub(crate) fn new(is_own_operator: bool) -> Self {
        Self { is_own_operator, expected_to_differ: None, rejections: BTreeMap::new() }
    }

    /// Returns the cluster of `observed`, if its spec must be in effect.
    fn cluster_to_check<'a>(&self, observed: &'a Observation) -> Option<&'a ObservedCluster> {
        let resource = observed.resource.as_ref().filter(|_| self.is_own_operator)?;
        let expected = self.expected_to_differ.as_ref();
        expected.is_none_or(|it| *it != spec_version(resource)).then_some(resource)
    }

    pub(crate) fn record_any_rejection(&mut self, observed: &Observation) {
        let resource = self.cluster_to_check(observed);
        let Some(resource) = resource.filter(|it| it.observed_generation == Some(it.generation))
        else {
            return;
        };
        let rejection = resource.conditions.iter().find(|it| it.reason == INVALID_SPEC_REASON);
        self.rejections.extend(rejection.map(|it| (spec_version(resource), it.message.clone())));
    }

    /// Records that the scenario has expected a problem, and that `observed` has it.
    pub(crate) fn record_expected_problem(&mut self, observed: &Observation) {
        self.expected_to_differ = observed.resource.as_ref().map(spec_version);
        self.rejections.retain(|version, _| Some(version) != self.expected_to_differ.as_ref());
    }

    pub(crate) fn unexpected_rejections(&self) -> impl Iterator<Item = String> {
        self.rejections.values().cloned()
    }

    /// Compares the pods with the fields that they copy from the spec. The operator translates the other fields, and
    /// `Ready` says whether those are in effect.
    pub(crate) fn check(&self, observed: &Observation) -> Result<(), String> {
        let Some(resource) = self.cluster_to_check(observed) else { return Ok(()) };
        let is_false = |kind| resource.condition_status(kind) == Some(false);
        // `Ready` also repeats other problems, which have their own expectations.
        let has_other_cause = is_false("Available")
            || is_false("CertificatesValid")
            || !observed.external_pods.is_empty();
        let ready = resource.conditions.iter().find(|it| it.kind == "Ready");
        match ready.filter(|it| it.holds == Some(false) && it.reason != REJECTED_RESTORE_REASON) {
            Some(it) if !has_other_cause => Err(format!(
                "the spec is not in effect: the status says Ready=False ({})",
                it.reason
            )),
            _ => observed.check_pods_have_copied_settings(resource),
        }
    }
}
