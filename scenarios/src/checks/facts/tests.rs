//! Tests of the checks that compare the operator's actions with the harness's own facts.

use std::sync::Arc;

use chaos::{
    destructive_call::{ClusterDataPlacement, DestructiveCall, DestructiveCallEffect},
    observation::{Condition, ListedMember, MemberList, MemberStatus, ObservedPod},
};
use serde_json::json;

use super::*;

/// A converged cluster with three members, one in each zone, whose conditions are true.
struct Example {
    observed: Observation,
    objects: KubernetesObjects,
    store: Vec<(String, Bytes)>,
    checks: FactChecks,
}

fn condition(kind: &str, reason: &str) -> Condition {
    Condition {
        kind: kind.into(),
        holds: Some(true),
        reason: reason.into(),
        message: String::new(),
    }
}

fn observed_pod(index: u64) -> ObservedPod {
    let listed = |id| ListedMember { id, name: format!("demo-{}", id - 1), learner: false };
    let list = MemberList { linearizable: true, members: (1..=3).map(listed).collect() };
    let member = MemberStatus {
        cluster: 7,
        id: index + 1,
        leader: 1,
        revision: 50,
        version: "3.6.17".into(),
        list: Some(list),
        ..MemberStatus::default()
    };
    ObservedPod {
        name: format!("demo-{index}"),
        uid: format!("pod-{index}"),
        node: format!("node-{index}"),
        storage_class: Some("standard".into()),
        running: true,
        ready: true,
        member: Some(member),
        ..ObservedPod::default()
    }
}

impl Example {
    fn new() -> Self {
        let ready = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        let hash = json!({"etcd.etcd.io/template-hash": "old"});
        let pod = |index| {
            let metadata = json!({"uid": format!("pod-{index}"), "labels": {"app": "etcd"}, "annotations": hash});
            Arc::new(json!({"metadata": metadata, "status": ready}))
        };
        let node = |index| {
            let name = format!("node-{index}");
            let zone = format!("zone-{}", index % 3);
            let labels =
                json!({"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone});
            Arc::new(json!({"metadata": {"name": name, "labels": labels}, "status": ready}))
        };
        let service =
            json!({"metadata": {"name": "demo-client"}, "spec": {"selector": {"app": "etcd"}}});
        let objects = KubernetesObjects {
            cluster: Arc::new(
                json!({"metadata": {"name": "demo", "uid": "u"}, "status": {"clusterID": "7"}}),
            ),
            stateful_set: Arc::new(
                json!({"spec": {"template": {"metadata": {"annotations": hash}}}}),
            ),
            pods: (0..3).map(pod).collect(),
            nodes: (0..4).map(node).collect(),
            services: vec![Arc::new(service)],
            ..KubernetesObjects::default()
        };
        let resource = ObservedCluster {
            uid: "u".into(),
            generation: 1,
            observed_generation: Some(1),
            wanted: 3,
            ready: 3,
            version: "3.6.17".into(),
            awaits_approval: true,
            conditions: vec![
                condition("Ready", "Running"),
                condition("Available", "QuorumHealthy"),
            ],
            ..ObservedCluster::default()
        };
        let pods = (0..3).map(observed_pod).collect();
        let observed = Observation {
            resource: Some(resource),
            pods,
            were_members_queried: true,
            ..Observation::default()
        };
        let mut example =
            Self { observed, objects, store: Vec::new(), checks: FactChecks::default() };
        assert_eq!(example.broken_rule_within(60), None);
        example
    }

    fn resource(&mut self) -> &mut ObservedCluster {
        self.observed.resource.as_mut().expect("a cluster")
    }

    fn broken_rule_within(&mut self, seconds: u64) -> Option<&'static str> {
        (0..seconds).find_map(|_| {
            self.observed.at += Duration::from_secs(1);
            let read_store = || Some(self.store.clone());
            let found = self.checks.check(&self.observed, &self.objects, false, &read_store);
            Some(found.first()?.invariant)
        })
    }

    /// Changes a field of the pod template, and gives the first pod the new template.
    fn roll_out(&mut self, field: &str) {
        let template = &mut Arc::make_mut(&mut self.objects.stateful_set)["spec"]["template"];
        template["spec"][field] = json!("edited");
        for object in [template, Arc::make_mut(&mut self.objects.pods[0])] {
            object["metadata"]["annotations"]["etcd.etcd.io/template-hash"] = json!(field);
        }
    }
}

#[test]
fn ready_with_another_class_version_or_tls_mode_is_a_violation() {
    let edits: [fn(&mut Example); 4] = [
        |it| it.resource().storage_class = Some("fsat".into()),
        |it| it.resource().version = "3.7.1".into(),
        |it| it.resource().wanted = 5,
        |it| Arc::make_mut(&mut it.objects.cluster)["spec"] = json!({"tls": {}}),
    ];
    for edit in edits {
        let mut example = Example::new();
        edit(&mut example);
        assert_eq!(example.broken_rule_within(15), None);
        assert_eq!(example.broken_rule_within(15), Some(READY_RULE));
    }
}

#[test]
fn available_without_an_endpoint_is_a_violation() {
    let mut example = Example::new();
    Arc::make_mut(&mut example.objects.services[0])["spec"]["selector"]["serving"] = json!("true");
    assert_eq!(example.broken_rule_within(30), Some(AVAILABLE_RULE));
}

#[test]
fn backed_up_needs_the_log_up_to_a_recent_revision() {
    for (last_revision, broken) in [(50, None), (49, Some(BACKED_UP_RULE))] {
        let mut example = Example::new();
        example.resource().conditions.push(condition("BackedUp", "Continuous"));
        let status = &mut Arc::make_mut(&mut example.objects.cluster)["status"];
        status["conditions"] =
            json!([{"type": "BackedUp", "status": "True", "reason": "Continuous"}]);
        status["backup"] = json!({"continuous": {"following": true}});
        let manifest = json!({"history": "7-0", "path": "a.db", "revision": 10}).to_string();
        example.store = vec![
            ("a.json".into(), manifest.into()),
            ("a.db".into(), Bytes::new()),
            (format!("demo/log/7-0/11-{last_revision}-x"), Bytes::new()),
        ];
        assert_eq!(example.broken_rule_within(120), broken);
    }
}

#[test]
fn a_move_into_an_occupied_zone_is_a_violation_unless_a_node_was_cordoned() {
    let mut example = Example::new();
    example.observed.pods[1].node = "node-3".into();
    assert_eq!(example.broken_rule_within(1), Some(PLACEMENT_RULE));

    let mut example = Example::new();
    Arc::make_mut(&mut example.objects.nodes[1])["spec"] = json!({"unschedulable": true});
    example.observed.pods[1].node = "node-3".into();
    assert_eq!(example.broken_rule_within(1), None);
}

#[test]
fn an_unschedulable_pod_may_get_a_waiting_toleration_but_no_other_edit() {
    let mut example = Example::new();
    Arc::make_mut(&mut example.objects.pods[0])["status"] = json!({"reason": "Unschedulable"});
    example.roll_out("tolerations");
    assert_eq!(example.broken_rule_within(1), None);
    example.roll_out("securityContext");
    assert_eq!(example.broken_rule_within(1), Some(WINDOW_RULE));
}

#[test]
fn a_removal_after_a_refusal_needs_a_new_edit() {
    for (generation, broken) in [(1, Some(REFUSAL_RULE)), (2, None)] {
        let mut example = Example::new();
        example.resource().conditions.push(condition("Degraded", "VolumeShrinkRefused"));
        assert_eq!(example.broken_rule_within(30), None);
        example.resource().conditions.pop();
        example.resource().generation = generation;
        example.observed.destructive_calls = vec![DestructiveCall {
            at: example.observed.at,
            call: "MemberRemove".into(),
            act: DestructiveCallEffect::RemovesMember(1),
            before: ClusterDataPlacement::default(),
        }];
        assert_eq!(example.broken_rule_within(1), broken);
    }
}

#[test]
fn a_cordoned_node_does_not_excuse_a_placement_that_other_nodes_allow() {
    let mut example = Example::new();
    Arc::make_mut(&mut example.objects.nodes[3])["spec"] = json!({"unschedulable": true});
    example.observed.pods[1].node = "node-0".into();
    assert_eq!(example.broken_rule_within(1), Some(PLACEMENT_RULE));
}

#[test]
fn the_third_removal_of_a_new_member_is_a_violation() {
    let mut example = Example::new();
    let broken = [4, 5, 6].map(|id| {
        example.resource().member_names.insert(id, "demo-3".to_owned());
        assert_eq!(example.broken_rule_within(1), None);
        example.resource().member_names.remove(&id);
        example.broken_rule_within(1)
    });
    assert_eq!(broken, [None, None, Some(CYCLE_RULE)]);
}

#[test]
fn a_new_member_on_the_only_node_of_an_unschedulable_voter_is_a_violation() {
    for (node, broken) in [("node-1", Some(DISPLACEMENT_RULE)), ("node-3", None)] {
        let mut example = Example::new();
        let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": [{}]});
        Arc::make_mut(&mut example.objects.cluster)["spec"]["podTemplate"] =
            json!({"affinity": {"podAntiAffinity": required}});
        example.resource().member_names = (0..3).map(|it| (it + 1, format!("demo-{it}"))).collect();
        assert_eq!(example.broken_rule_within(1), None);

        let pods = &mut example.observed.pods;
        pods[1] = ObservedPod { name: "demo-1".into(), ..ObservedPod::default() };
        pods.push(ObservedPod {
            name: "demo-3".into(),
            node: node.into(),
            ..ObservedPod::default()
        });
        assert_eq!(example.broken_rule_within(100), broken);
    }
}
