//! Checks that all members have the same data, like `etcdctl endpoint hashkv --cluster`.
//!
//! Invariant: only hashes of the same revision range are compared, so concurrent writes cause no false mismatch.

use std::{fmt::Display, time::Duration};

use chaos::inspect::PodWithAddress;
use etcd_client::Client;
use tokio::time::timeout;

use super::{User, UserResult};

/// The timeout for a member's response. Hashing may read its whole database.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// `Ok(None)` if the members agree, `Ok(Some(difference))` if not, or `Err(reason)` if they cannot be compared now.
type HashComparisonResult = Result<Option<String>, String>;

impl User {
    pub(crate) async fn compare_member_hashes(
        &self,
        cluster: &str,
    ) -> UserResult<HashComparisonResult> {
        let (_, pods) = self.read_cluster_and_pods(cluster).await?;
        Ok(self.compare_member_data_hashes(pods).await)
    }

    async fn compare_member_data_hashes(&self, pods: Vec<PodWithAddress>) -> HashComparisonResult {
        let (mut members, mut newest) = (Vec::new(), 0);
        for (pod, address) in pods {
            let address = address.ok_or_else(|| format!("pod {} has no address", pod.name))?;
            let mut client = await_response(&pod.name, self.endpoint.dial_member(&address)).await?;
            newest = newest.max(read_revision(&pod.name, &mut client).await?);
            members.push((pod.name, client));
        }
        let mut hashes = Vec::new();
        for (name, mut client) in members {
            let revision = read_revision(&name, &mut client).await?;
            if revision < newest {
                return Ok(Some(format!(
                    "member {name} is at revision {revision}, but another member is at revision \
                     {newest}"
                )));
            }
            let response = await_response(&name, client.hash_kv(newest)).await?;
            hashes.push((name, response.compact_version(), response.hash()));
        }
        let (_, since, first) = hashes.first().ok_or("there are no pods")?;
        if hashes.iter().any(|(_, compacted, _)| compacted != since) {
            return Err("members have compacted up to different revisions, so their data hashes \
                cannot be compared"
                .to_owned());
        }
        let each: Vec<_> = hashes.iter().map(|(name, _, it)| format!("{name} {it:08x}")).collect();
        let each = each.join(", ");
        let why = format!("the members' data differs. At revision {newest} the hashes are {each}");
        Ok(hashes.iter().any(|(_, _, hash)| hash != first).then_some(why))
    }
}

/// Returns the member's revision. The read is linearizable, so the revision includes all earlier writes.
async fn read_revision(name: &str, client: &mut Client) -> Result<i64, String> {
    let read = await_response(name, client.get("scenarios/barrier", None)).await?;
    let header = read.header().ok_or_else(|| format!("member {name} returned no revision"))?;
    Ok(header.revision())
}

async fn await_response<T>(
    member_name: &str,
    request: impl Future<Output = Result<T, impl Display>>,
) -> Result<T, String> {
    let response = timeout(REQUEST_TIMEOUT, request).await;
    let response = response.map_err(|_| format!("member {member_name} did not respond in time"))?;
    response.map_err(|why| format!("the request to member {member_name} failed: {why}"))
}
