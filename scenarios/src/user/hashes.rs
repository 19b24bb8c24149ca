//! Whether all members have the same data, as `etcdctl endpoint hashkv --cluster` tells.
//!
//! Always holds: hashes are compared only where they cover the same revisions; clients may write meanwhile.

use std::{fmt::Display, time::Duration};

use etcd_client::Client;
use tokio::time::timeout;

use super::User;
use crate::{kubectl::Addressed, world::WorldFailed};

/// Time that a member has for an answer, for which it may read its whole database.
const DEADLINE: Duration = Duration::from_secs(10);

/// How members differ, if they do; or why they cannot be compared now.
type Compared = Result<Option<String>, String>;

impl User {
    /// Asks the member in each pod of the cluster.
    pub(crate) async fn compare_members(&self, cluster: &str) -> Result<Compared, WorldFailed> {
        let (_, pods) = self.read(cluster).await?;
        Ok(self.compare_hashes(pods).await)
    }

    async fn compare_hashes(&self, pods: Vec<Addressed>) -> Compared {
        let (mut members, mut newest) = (Vec::new(), 0);
        for (pod, address) in pods {
            let address = address.ok_or_else(|| format!("{} has no address", pod.name))?;
            let mut client = answer(&pod.name, self.endpoint.dial_member(&address)).await?;
            newest = newest.max(revision(&pod.name, &mut client).await?);
            members.push((pod.name, client));
        }
        let mut hashes = Vec::new();
        for (name, mut client) in members {
            let has = revision(&name, &mut client).await?;
            if has < newest {
                return Ok(Some(format!(
                    "{name} has caught up to revision {has}, others to {newest}"
                )));
            }
            let told = answer(&name, client.hash_kv(newest)).await?;
            hashes.push((name, told.compact_version(), told.hash()));
        }
        let (_, since, first) = hashes.first().ok_or("there are no pods")?;
        if hashes.iter().any(|(_, compacted, _)| compacted != since) {
            return Err("members have compacted up to different revisions".to_owned());
        }
        let each: Vec<_> = hashes.iter().map(|(name, _, it)| format!("{name} {it:08x}")).collect();
        let differ = hashes.iter().any(|(_, _, hash)| hash != first);
        Ok(differ.then(|| format!("at revision {newest} the hashes are {}", each.join(", "))))
    }
}

/// The read is linearizable: who answers it has applied all that anybody had before.
async fn revision(name: &str, client: &mut Client) -> Result<i64, String> {
    let read = answer(name, client.get("scenarios/barrier", None)).await?;
    read.header().map(|it| it.revision()).ok_or_else(|| format!("{name} tells no revision"))
}

async fn answer<T>(
    name: &str,
    asked: impl Future<Output = Result<T, impl Display>>,
) -> Result<T, String> {
    let answer = timeout(DEADLINE, asked).await.map_err(|_| format!("{name} does not answer"))?;
    answer.map_err(|why| format!("{name} cannot be asked: {why}"))
}
