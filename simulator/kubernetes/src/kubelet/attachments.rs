//! Attaches ReadWriteOnce volumes to nodes, as the attach-detach controller does for cloud disks.
//!
//! Invariants: a volume is attached to one node at a time. It leaves that node only when no pod there uses it.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::{
    api::resource::{PERSISTENT_VOLUME_CLAIMS, PERSISTENT_VOLUMES, PODS},
    control_plane::topology::is_local_to_node,
    controllers::{client::ControllerClient, object::Meta, pods},
};

/// How often the controller checks whether another node has released a volume.
const RECHECK_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

/// For each volume, its node and the time from which the node can mount it.
#[derive(Debug, Default)]
pub(super) struct VolumeAttachments(BTreeMap<String, (String, Timestamp)>);

impl VolumeAttachments {
    /// Starts to attach the pod's volumes to its node. Returns when to ask again, or `None` once all are attached.
    pub(super) fn attach(
        &mut self,
        cluster: &mut ControllerClient,
        pod: &Value,
        delay: SignedDuration,
    ) -> Option<Timestamp> {
        let node = pods::node_name(pod).filter(|_| !delay.is_zero())?;
        let now = cluster.now();
        let times = pods::claim_names(pod).filter_map(|claim| {
            let volume = exclusive_volume(cluster, pod.namespace(), claim, node)?;
            let attached_at = match self.0.get(&volume) {
                Some((holder, at)) if holder == node => return Some(*at),
                Some((holder, _)) if is_used_on_node(cluster, pod.namespace(), claim, holder) => {
                    let message = format!(
                        "Multi-Attach error for volume \"{volume}\" Volume is already exclusively \
                         attached to one node and can't be attached to another"
                    );
                    cluster.record_warning(pod, "FailedAttachVolume", &message);
                    return Some(now + RECHECK_INTERVAL);
                }
                Some(_) => now + delay * 2,
                None => now + delay,
            };
            self.0.insert(volume, (node.to_owned(), attached_at));
            Some(attached_at)
        });
        times.max().filter(|it| *it > now)
    }
}

/// Returns the name of the PVC's volume, if it is a ReadWriteOnce volume other than a local disk.
fn exclusive_volume(
    cluster: &ControllerClient,
    namespace: &str,
    claim: &str,
    node: &str,
) -> Option<String> {
    let claim = cluster.get(&PERSISTENT_VOLUME_CLAIMS, namespace, claim)?;
    let volume = cluster.get(&PERSISTENT_VOLUMES, "", claim.text("/spec/volumeName"))?;
    let is_exclusive = volume["spec"]["accessModes"] == json!(["ReadWriteOnce"]);
    (is_exclusive && !is_local_to_node(&volume, node)).then(|| volume.name().to_owned())
}

fn is_used_on_node(cluster: &ControllerClient, namespace: &str, claim: &str, node: &str) -> bool {
    cluster.list(&PODS, Some(namespace)).iter().any(|pod| {
        pods::node_name(pod) == Some(node)
            && !pods::is_finished(pod)
            && pods::claim_names(pod).any(|it| it == claim)
    })
}
