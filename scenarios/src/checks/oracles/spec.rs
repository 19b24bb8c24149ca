//! Checks that the operator accepts every valid spec, and upgrades etcd only when maintenance is allowed.

use std::time::Duration;

use chaos::{Observation, Violation, observation::ObservedCluster};
use serde_json::Value;

use crate::inputs::{INPUT_TABLE, SpecValidity};

pub(crate) const VALID_SPEC_ACCEPTED_INVARIANT: &str = "a valid spec is never rejected";
const UPGRADE_WAITS_FOR_WINDOW_INVARIANT: &str = "an upgrade waits for the maintenance window";

/// Condition reasons by which the operator rejects a spec as invalid, regardless of the cluster's state.
const INVALID_SPEC_REASONS: [&str; 2] = ["InvalidSpec", "InvalidSchedule"];

/// How long after a spec edit a rejection in the status may still refer to the previous spec.
const SPEC_REJECTION_GRACE_PERIOD: Duration = Duration::from_secs(30);

/// The condition reasons that the operator reports when a spec is valid, but cannot be applied to the cluster in its
/// current state. An example is a request to shrink the volumes.
const INAPPLICABLE_SPEC_REASONS: [&str; 6] = [
    // A reason of `CertificatesValid`, for example when TLS is disabled while EtcdUsers exist.
    "Refused",
    "UpgradePathRefused",
    "DowngradeRefused",
    "VolumeShrinkRefused",
    "VolumeExpansionRefused",
    "StorageClassRefused",
];

/// Returns the reason and message of the condition that rejects this EtcdCluster's current spec, if there is one.
pub(crate) fn spec_rejection(cluster: &Value) -> Option<(&str, &str)> {
    let conditions = cluster["status"]["conditions"].as_array()?.iter();
    let current = conditions.filter(|it| {
        // Conditions have no `observedGeneration` before the cluster has started.
        it.get("observedGeneration").is_none_or(|it| *it == cluster["metadata"]["generation"])
    });
    let mut reasons =
        current.filter_map(|it| Some((it["reason"].as_str()?, it["message"].as_str()?)));
    reasons.find(|(reason, _)| {
        INVALID_SPEC_REASONS.contains(reason) || INAPPLICABLE_SPEC_REASONS.contains(reason)
    })
}

#[derive(Debug, Default)]
pub(crate) struct SpecComplianceOracle {
    /// The spec generation that the operator rejects, and when the rejection began. The time is cleared once this
    /// oracle has checked the rejection, so that it is reported only once. The whole field is `None` during a fault.
    rejected: Option<(i64, Option<Duration>)>,
    /// The etcd version that members must keep until the user approves maintenance, as `(cluster UID, version)`.
    frozen_version: Option<(String, String)>,
    /// Whether a fault has installed an older CRD, so that the API server prunes newer spec fields. If so, this oracle
    /// skips its checks, because the operator is right to report `InvalidSpec`.
    was_pruned: bool,
}

impl SpecComplianceOracle {
    pub(crate) fn record_old_crd_installed(&mut self) {
        self.was_pruned = true;
    }

    pub(crate) fn was_spec_pruned_by_old_crd(&self) -> bool {
        self.was_pruned
    }

    /// Returns a violation if the operator rejects a valid spec, or upgrades etcd while maintenance still awaits the
    /// user's approval. `cluster` is the EtcdCluster as JSON. A rejection does not count while `has_fault` is true.
    pub(crate) fn find_spec_violation(
        &mut self,
        observed: &Observation,
        cluster: &Value,
        has_fault: bool,
    ) -> Option<Violation> {
        let resource = observed.resource.as_ref().filter(|_| !self.was_pruned)?;
        let broken = |invariant, evidence| Violation { invariant, at: observed.at, evidence };
        let rejected =
            self.find_rejection_of_valid_spec(observed.at, resource.generation, cluster, has_fault);
        let upgraded = self.find_unapproved_upgrade(observed, resource, cluster);
        let rejected = rejected.map(|it| broken(VALID_SPEC_ACCEPTED_INVARIANT, it));
        rejected.or(upgraded.map(|it| broken(UPGRADE_WAITS_FOR_WINDOW_INVARIANT, it)))
    }

    fn find_rejection_of_valid_spec(
        &mut self,
        now: Duration,
        generation: i64,
        cluster: &Value,
        has_fault: bool,
    ) -> Option<String> {
        // The operator correctly refuses to start the cluster until the Secret of `secretRef` exists.
        let awaits_secret =
            cluster["spec"]["tls"]["secretRef"].is_object() && cluster["status"]["tls"].is_null();
        let invalid = spec_rejection(cluster).filter(|(reason, _)| {
            INVALID_SPEC_REASONS.contains(reason) && !has_fault && !awaits_secret
        });
        self.rejected = self.rejected.filter(|(it, _)| *it == generation && invalid.is_some());
        let (_, message) = invalid?;
        let (_, since) = self.rejected.get_or_insert((generation, Some(now)));
        // Clear the time, so that each rejection is reported only once.
        since.take_if(|since| now >= *since + SPEC_REJECTION_GRACE_PERIOD)?;
        (INPUT_TABLE.validity_of_spec(&cluster["spec"]) == SpecValidity::Valid)
            .then(|| format!("the operator rejects a valid spec, saying \"{message}\""))
    }

    fn find_unapproved_upgrade(
        &mut self,
        observed: &Observation,
        resource: &ObservedCluster,
        cluster_json: &Value,
    ) -> Option<String> {
        // A restart from size 0 and a restore start all members with the current spec.
        let restarts_anyway =
            resource.wanted == 0 || resource.conditions.iter().any(|it| it.reason == "Restoring");
        if !resource.awaits_approval || restarts_anyway {
            self.frozen_version = None;
        } else if observed.check_converged(resource.wanted).is_ok()
            && spec_rejection(cluster_json).is_none()
        {
            let frozen = self.frozen_version.take().filter(|(uid, _)| *uid == resource.uid);
            self.frozen_version = frozen.or(Some((resource.uid.clone(), resource.version.clone())));
        }
        let (_, frozen) = self.frozen_version.as_ref().filter(|(uid, _)| *uid == resource.uid)?;
        let evidence = observed.pods.iter().find_map(|pod| {
            let version = &pod.member.as_ref().filter(|it| it.version != *frozen)?.version;
            Some(format!(
                "member {} changed from etcd {frozen} to {version} without the user's approval. \
                 When spec.maintenance is set but lists no windows, every upgrade must wait for \
                 approval",
                pod.name
            ))
        })?;
        self.frozen_version = None;
        Some(evidence)
    }
}

#[cfg(test)]
mod tests {
    use chaos::observation::{ListedMember, MemberList, MemberStatus, ObservedPod};
    use serde_json::json;

    use super::*;

    /// Builds an observation of a stable one-member cluster that runs version `runs` while the spec says `wanted`.
    fn observation(runs: &str, wanted: &str, awaits_approval: bool) -> Observation {
        let members = vec![ListedMember { id: 1, ..ListedMember::default() }];
        let list = MemberList { linearizable: true, members };
        let version = runs.to_owned();
        let member =
            MemberStatus { id: 1, leader: 1, version, list: Some(list), ..MemberStatus::default() };
        let resource = ObservedCluster {
            wanted: 1,
            ready: 1,
            version: wanted.to_owned(),
            observed_generation: Some(0),
            awaits_approval,
            ..ObservedCluster::default()
        };
        let pods =
            vec![ObservedPod { ready: true, member: Some(member), ..ObservedPod::default() }];
        Observation { resource: Some(resource), pods, ..Observation::default() }
    }

    #[test]
    fn rejecting_a_spec_is_a_violation_only_if_the_table_lists_it_as_valid() {
        let broken = |size: u32, generation: u32| {
            let condition = json!({"reason": INVALID_SPEC_REASONS[0], "message": "no", "observedGeneration": 1});
            let cluster = json!({
                "metadata": {"generation": generation}, "spec": {"size": size},
                "status": {"conditions": [condition]},
            });
            let (mut oracle, mut observed) =
                (SpecComplianceOracle::default(), observation("3.6.17", "3.6.17", false));
            assert_eq!(oracle.find_spec_violation(&observed, &cluster, false), None);
            observed.at += SPEC_REJECTION_GRACE_PERIOD;
            oracle.find_spec_violation(&observed, &cluster, false).map(|it| it.invariant)
        };
        let by_size = [broken(3, 1), broken(4, 1), broken(12, 1)];
        assert_eq!(by_size, [Some(VALID_SPEC_ACCEPTED_INVARIANT), None, None]);
        assert_eq!(broken(3, 2), None, "the condition is about an earlier spec");
    }

    #[test]
    fn a_new_version_needs_an_approval() {
        let broken = |is_approved: bool| {
            let steps = [
                observation("3.5.21", "3.5.21", true),
                observation("3.5.21", "3.6.17", !is_approved),
                observation("3.6.17", "3.6.17", !is_approved),
            ];
            let mut oracle = SpecComplianceOracle::default();
            let found =
                steps.iter().find_map(|it| oracle.find_spec_violation(it, &json!({}), false));
            found.map(|it| it.invariant)
        };
        assert_eq!([broken(false), broken(true)], [Some(UPGRADE_WAITS_FOR_WINDOW_INVARIANT), None]);
    }
}
