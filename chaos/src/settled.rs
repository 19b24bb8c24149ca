//! Checks that a cluster has converged to its spec. Queries every member instead of trusting the status.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::k8s::quantity::to_thousandths;

use crate::{Observation, observation::ObservedCluster};

impl Observation {
    /// Checks that the cluster has converged. It must have exactly `voter_count` healthy voters, and no learners or
    /// extra pods. The voters must agree on the membership and the leader. The cluster must match its spec and have a
    /// current status.
    ///
    /// # Errors
    /// Describes the first unmet requirement.
    pub fn check_converged(&self, voter_count: u32) -> Result<(), String> {
        let resource = self.resource.as_ref().ok_or("there is no EtcdCluster")?;
        self.check_voters_healthy_and_agreeing(voter_count)?;
        let mut members = self.pods.iter().filter_map(|pod| pod.member.as_ref());
        if let Some(other) = members.find(|it| it.version != resource.version) {
            let (actual, desired) = (&other.version, &resource.version);
            return Err(format!(
                "a member runs version {actual} instead of {desired}. Every member must match the \
                 spec"
            ));
        }
        self.check_pods_match_spec(resource)?;
        if resource.observed_generation != Some(resource.generation) {
            return Err("status.observedGeneration still refers to an earlier spec".to_owned());
        }
        let ready = resource.ready;
        if ready != voter_count {
            return Err(format!(
                "the status has a ready count of {ready} instead of {voter_count}"
            ));
        }
        Ok(())
    }

    /// Checks that every pod has the resources, node selector and priority class of `cluster`.
    ///
    /// # Errors
    /// Names the first setting that differs.
    pub fn check_pods_have_copied_settings(&self, cluster: &ObservedCluster) -> Result<(), String> {
        for pod in &self.pods {
            for (path, desired) in &cluster.copied_settings {
                let actual = pod.copied_settings.get(path).map(String::as_str);
                if !is_same_quantity(actual, Some(desired)) {
                    let (name, actual) = (&pod.name, actual.unwrap_or("none"));
                    return Err(format!(
                        "pod {name} has {path} {actual}, expected {desired}. Every member must \
                         match the spec"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that every pod has the memory limit and the volume from the spec, and that no PVC is being deleted.
    fn check_pods_match_spec(&self, cluster: &ObservedCluster) -> Result<(), String> {
        let shown = |text: &Option<String>| text.clone().unwrap_or_else(|| "none".to_owned());
        for pod in &self.pods {
            let name = &pod.name;
            if !is_same_quantity(pod.memory_limit.as_deref(), cluster.memory_limit.as_deref()) {
                let (limit, desired) = (shown(&pod.memory_limit), shown(&cluster.memory_limit));
                return Err(format!(
                    "pod {name} has memory limit {limit}, expected {desired}. Every member must \
                     match the spec"
                ));
            }
            if pod.volume_going {
                return Err(format!("the PVC of pod {name} is terminating"));
            }
            let classes = pod.storage_class.as_ref().zip(cluster.storage_class.as_ref());
            if let Some((class, desired)) = classes.filter(|(class, desired)| class != desired) {
                return Err(format!(
                    "the PVC of pod {name} has StorageClass {class}, expected {desired}. Every \
                     member must match the spec"
                ));
            }
            let (size, desired) = (&pod.volume_size, &cluster.volume_size);
            if size.is_some() && !pod.has_volume_of_size(desired.as_deref()) {
                let (size, desired) = (shown(size), shown(desired));
                return Err(format!(
                    "pod {name} has volume size {size}, expected {desired}. Every member must \
                     match the spec"
                ));
            }
        }
        Ok(())
    }

    /// Checks that the cluster consists of `voter_count` healthy voters that agree on the membership and the leader.
    /// Does not look at the EtcdCluster's status.
    ///
    /// # Errors
    /// Describes the first unmet requirement.
    pub fn check_voters_healthy_and_agreeing(&self, voter_count: u32) -> Result<(), String> {
        if self.pods.len() != voter_count as usize {
            return Err(format!("the pod count is {} instead of {voter_count}", self.pods.len()));
        }
        let mut leaders = BTreeSet::new();
        let mut clusters = BTreeSet::new();
        let mut ids = BTreeSet::new();
        for pod in &self.pods {
            let member =
                pod.member.as_ref().ok_or_else(|| format!("{} does not answer", pod.name))?;
            if !pod.ready || pod.deleting {
                return Err(format!("pod {} is not ready", pod.name));
            }
            if member.learner {
                return Err(format!("{} is a learner", pod.name));
            }
            leaders.insert(member.leader);
            clusters.insert(member.cluster);
            ids.insert(member.id);
        }
        for pod in &self.pods {
            let list = pod.member.as_ref().and_then(|member| member.list.as_ref());
            let list = list.filter(|list| list.linearizable);
            let list = list.ok_or_else(|| {
                format!("member {} did not answer a linearizable MemberList request", pod.name)
            })?;
            if list.ids() != ids || list.voter_ids() != ids {
                let name = &pod.name;
                return Err(format!(
                    "the member list that {name} reports differs from the list of pods. Expected \
                     one voter per pod and no other members"
                ));
            }
        }
        if voter_count == 0 {
            return Ok(());
        }
        if clusters.len() != 1 {
            return Err(format!("the members are in {} different clusters", clusters.len()));
        }
        match leaders.first() {
            Some(leader) if leaders.len() == 1 && ids.contains(leader) => Ok(()),
            _ => Err("the members do not agree on a leader".to_owned()),
        }
    }
}

/// Compares two quantities by value. Kubernetes normalizes `1024Mi` to `1Gi` in built-in resources, but not in custom
/// resources.
fn is_same_quantity(one: Option<&str>, other: Option<&str>) -> bool {
    let amount = |text: Option<&str>| to_thousandths(&Quantity(text?.to_owned()));
    one == other || amount(one).is_some_and(|it| Some(it) == amount(other))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        example::*,
        observation::{MemberList, MemberStatus, ObservedCluster},
    };

    #[test]
    fn three_voters_that_agree_are_settled() {
        let list = [voter(1), voter(2), voter(3)];
        assert_eq!(observation_at(1, 10, &list, &[1, 2, 3]).check_converged(3), Ok(()));
    }

    #[test]
    fn a_pod_must_have_the_settings_that_it_copies_from_the_spec() {
        let cpu = |amount: &str| [("resources.requests.cpu".to_owned(), amount.to_owned())].into();
        let mut observed = observation_at(1, 10, &[voter(1)], &[1]);
        observed.pods[0].copied_settings = cpu("500m");
        let check = |amount| {
            let cluster = ObservedCluster { copied_settings: cpu(amount), ..Default::default() };
            observed.check_pods_have_copied_settings(&cluster)
        };
        assert_eq!(check("0.5"), Ok(()));
        assert!(check("2").is_err_and(|it| it.contains("requests.cpu 500m, expected 2")));
    }

    #[test]
    fn the_error_names_the_unmet_requirement() {
        let list = [voter(1), voter(2), voter(3)];
        let error_after = |change: fn(&mut Observation)| {
            let mut observed = observation_at(1, 10, &list, &[1, 2, 3]);
            change(&mut observed);
            observed.check_converged(3).expect_err("not settled")
        };
        assert_eq!(error_after(|it| it.resource = None), "there is no EtcdCluster");
        assert_eq!(error_after(|it| it.pods.truncate(2)), "the pod count is 2 instead of 3");
        assert_eq!(error_after(|it| it.pods[1].member = None), "demo-1 does not answer");
        assert_eq!(error_after(|it| it.pods[1].ready = false), "pod demo-1 is not ready");
        assert!(error_after(|it| member(it).leader = 2).contains("do not agree on a leader"));
        assert!(error_after(|it| member(it).cluster = 8).contains("2 different clusters"));
        assert!(error_after(|it| member(it).learner = true).contains("is a learner"));
        let stale = error_after(|it| member_list(it).linearizable = false);
        assert!(stale.contains("did not answer a linearizable MemberList request"));
        assert!(error_after(|it| member_list(it).members.truncate(2)).contains("differs from"));
        let outdated = error_after(|it| member(it).version = "3.5.20".to_owned());
        assert!(outdated.contains("version 3.5.20"));
        assert!(error_after(|it| cluster(it).ready = 2).contains("a ready count of 2"));
        assert!(error_after(|it| cluster(it).generation = 2).contains("earlier spec"));
    }

    fn member(observed: &mut Observation) -> &mut MemberStatus {
        observed.pods[1].member.as_mut().expect("answers")
    }

    fn member_list(observed: &mut Observation) -> &mut MemberList {
        member(observed).list.as_mut().expect("a member list")
    }

    fn cluster(observed: &mut Observation) -> &mut ObservedCluster {
        observed.resource.as_mut().expect("exists")
    }

    #[test]
    fn the_leader_must_be_a_member() {
        let list = [voter(2), voter(3)];
        let observed = observation_at(1, 10, &list, &[2, 3]);
        assert!(observed.check_converged(2).expect_err("leader 1 is gone").contains("leader"));
    }

    #[test]
    fn quantities_are_compared_by_value() {
        assert!(is_same_quantity(Some("1Gi"), Some("1024Mi")) && is_same_quantity(None, None));
        assert!(!is_same_quantity(Some("1Gi"), Some("1000Mi")));
        assert!(!is_same_quantity(None, Some("1Gi")));
    }
}
