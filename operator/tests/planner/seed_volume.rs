//! Tests the bootstrap of a cluster that loses a volume before the volume is initialized.

use operator::{
    observe::{ClaimView, DataDirSeedPodView, PodView},
    plan::plan,
};

use super::sketch::{NOW, read};

/// Returns the status message while the scheduler reports `problem` for the first member's seed pod.
fn message_for_unschedulable_seed_pod(problem: &str) -> String {
    let (desired, mut observed) = read("want 3 on 3.5.21");
    observed.claims.insert(0, ClaimView { bound: true, ..ClaimView::default() });
    let pod = PodView {
        not_running_reason: Some(format!("Unschedulable: {problem}")),
        ..PodView::default()
    };
    observed.seeds.insert(0, DataDirSeedPodView { pod, ..DataDirSeedPodView::default() });
    plan(&desired, &observed, NOW).waiting.expect("a reason to wait").to_string()
}

#[test]
fn deleting_the_pvc_is_advised_only_if_no_node_can_mount_its_volume() {
    let gone = "0/2 nodes are available: 2 node(s) had volume node affinity conflict.";
    let message = message_for_unschedulable_seed_pod(gone);
    assert!(message.contains("`kubectl delete pvc data-"), "{message}");

    let cordoned = "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) had volume \
        node affinity conflict.";
    let message = message_for_unschedulable_seed_pod(cordoned);
    assert!(!message.contains("kubectl delete"), "{message}");
}
