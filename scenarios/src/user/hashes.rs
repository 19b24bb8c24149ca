//! Checks that all members have the same data, like `etcdctl endpoint hashkv --cluster`.
//!
//! Invariants: hashes are compared only if they cover the same revisions, so clients may keep writing.

use std::{fmt::Display, time::Duration};

use etcd_client::Client;
use tokio::time::timeout;

use super::User;
use crate::{kubectl::Addressed, world::WorldFailed};

/// The timeout for a member's response. Hashing may read its whole database.
const DEADLINE: Duration = Duration::from_secs(10);

/// `Ok(None)` if the members agree, `Ok(Some(difference))` if not, or `Err(reason)` if they cannot be compared now.
type Compared = Result<Option<String>, String>;

impl User {
    /// Compares the key-value hashes of all members of the cluster.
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
                    "{name} is at revision {has}, behind the other members at {newest}"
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

/// Returns the member's revision from a linearizable read, so it has applied all earlier writes.
async fn revision(name: &str, client: &mut Client) -> Result<i64, String> {
    let read = answer(name, client.get("scenarios/barrier", None)).await?;
    read.header().map(|it| it.revision()).ok_or_else(|| format!("{name} returned no revision"))
}

async fn answer<T>(
    name: &str,
    asked: impl Future<Output = Result<T, impl Display>>,
) -> Result<T, String> {
    let answer =
        timeout(DEADLINE, asked).await.map_err(|_| format!("{name} did not respond in time"))?;
    answer.map_err(|why| format!("the request to {name} failed: {why}"))
}
