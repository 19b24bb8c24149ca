//! The election storm fault: repeatedly transfers etcd leadership with `MoveLeader`, and changes nothing else.

use std::sync::Arc;

use tokio::time::timeout;

use super::repeat::{REPEAT_INTERVAL, repeat_during_fault};
use crate::{
    inspect::{MemberDialer, pods, status},
    world::{ActiveFault, World, WorldResult},
};

const CLIENT_PORT: u16 = 2379;

struct ElectionStorm {
    world: Arc<dyn World>,
    dialer: MemberDialer,
    namespace: String,
    cluster: String,
}

pub(super) fn start_election_storm(fault: &ActiveFault) -> WorldResult {
    let storm = Arc::new(ElectionStorm {
        world: Arc::clone(&fault.world),
        dialer: MemberDialer::new(Arc::clone(&fault.world), &fault.namespace),
        namespace: fault.namespace.clone(),
        cluster: fault.cluster.clone(),
    });
    repeat_during_fault(fault, move || {
        let storm = Arc::clone(&storm);
        async move {
            // If the leader is gone or an election is in progress, try again in the next round.
            let _ = timeout(REPEAT_INTERVAL, storm.move_leader()).await;
        }
    })
}

impl ElectionStorm {
    /// Moves leadership to the next voter in order of member ID, wrapping around after the highest ID.
    async fn move_leader(&self) -> Option<()> {
        let (kube, namespace, cluster) = (self.world.kube(), &self.namespace, &self.cluster);
        let adapter = self.world.adapter();
        let found = status::get_cluster(kube.clone(), namespace, cluster, adapter).await;
        let (_, Some(endpoint)) = found.ok()?? else { return None };
        for (_, address) in pods::list_member_pods(kube, namespace, cluster, adapter).await.ok()? {
            let Some(address) = address else { continue };
            let Ok(mut client) = self.dialer.dial(&endpoint, &address, CLIENT_PORT).await else {
                continue;
            };
            let Ok(status) = client.status().await else { continue };
            let own = status.header()?.member_id();
            if status.leader() != own {
                continue;
            }
            let list = client.member_list().await.ok()?;
            let voters = list.members().iter().filter(|member| !member.is_learner());
            let mut ids: Vec<u64> = voters.map(|member| member.id()).collect();
            ids.sort_unstable();
            let next = ids.iter().find(|id| **id > own).or(ids.first())?;
            client.move_leader(*next).await.ok()?;
            return Some(());
        }
        None
    }
}
