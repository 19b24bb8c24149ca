//! Keeps a backup, restore or log archiver pod that tolerates every taint off failed nodes.
//!
//! A toleration cannot exclude a key. While a node has failed, a toleration of every `NoSchedule` taint is therefore
//! replaced with one for each other taint that the nodes have. The pod can still use a node that comes back.

use std::collections::BTreeSet;

use kube::Client;
use serde_json::{Value, json};

use crate::{observe::visit_nodes, resources::backup::agent_pod::FAILED_NODE_TAINTS};

const NO_SCHEDULE: &str = "NoSchedule";

/// Narrows the tolerations of `pod` if they would let the scheduler choose a node that has failed. Does nothing unless the
/// operator can read all nodes that the pod's node selector matches.
pub(in crate::execute) async fn keep_off_failed_nodes(kube: Client, pod: &mut Value) {
    let selector = serde_json::from_value(pod["spec"]["nodeSelector"].clone()).unwrap_or_default();
    let tolerations = pod.pointer_mut("/spec/tolerations").and_then(Value::as_array_mut);
    let Some(tolerations) = tolerations.filter(|it| it.iter().any(is_for_every_no_schedule_taint))
    else {
        return;
    };
    let mut keys = BTreeSet::new();
    let read = visit_nodes(&kube, selector, |nodes| {
        let taints = nodes.into_iter().filter_map(|it| it.spec?.taints).flatten();
        keys.extend(taints.filter(|it| it.effect == NO_SCHEDULE).map(|it| it.key));
        true
    });
    if let Ok(true) = read.await {
        narrow_tolerations(tolerations, &keys);
    }
}

fn text<'a>(toleration: &'a Value, field: &str) -> &'a str {
    toleration[field].as_str().unwrap_or_default()
}

fn is_for_every_no_schedule_taint(toleration: &Value) -> bool {
    text(toleration, "key").is_empty() && ["", NO_SCHEDULE].contains(&text(toleration, "effect"))
}

fn narrow_tolerations(tolerations: &mut Vec<Value>, no_schedule_taints: &BTreeSet<String>) {
    let (failures, others): (Vec<_>, Vec<_>) =
        no_schedule_taints.iter().partition(|it| FAILED_NODE_TAINTS.contains(&it.as_str()));
    // A node that an autoscaler has yet to add may have other taints.
    if failures.is_empty() {
        return;
    }
    let has_every_effect =
        tolerations.iter().any(|it| text(it, "key").is_empty() && text(it, "effect").is_empty());
    tolerations.retain(|it| !is_for_every_no_schedule_taint(it));
    let effects = ["NoExecute", "PreferNoSchedule"].into_iter().filter(|_| has_every_effect);
    tolerations.extend(effects.map(|it| json!({"operator": "Exists", "effect": it})));
    let for_key = |key| json!({"key": key, "operator": "Exists", "effect": NO_SCHEDULE});
    tolerations.extend(others.into_iter().map(for_key));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn narrowed(toleration: &Value, taints: &[&str]) -> Value {
        let mut tolerations = vec![toleration.clone()];
        narrow_tolerations(&mut tolerations, &taints.iter().map(|it| (*it).to_owned()).collect());
        tolerations.into()
    }

    #[test]
    fn every_taint_but_that_of_a_failed_node_stays_tolerated() {
        let with_effect = |effect| json!({"operator": "Exists", "effect": effect});
        let all = json!({"operator": "Exists"});
        let pool = json!({"key": "pool", "operator": "Exists", "effect": NO_SCHEDULE});
        let taints = ["pool", FAILED_NODE_TAINTS[1]];
        assert_eq!(narrowed(&all, &["pool"]), json!([all]));
        assert_eq!(narrowed(&with_effect(NO_SCHEDULE), &taints), json!([pool]));
        assert_eq!(
            narrowed(&all, &taints),
            json!([with_effect("NoExecute"), with_effect("PreferNoSchedule"), pool])
        );
    }
}
