//! Queries each etcd member directly for its status and member list. A member that times out is reported as not
//! responding.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use chaos::{
    inspect::PodWithAddress,
    observation::{ListedMember, MemberList, MemberStatus, ObservedPod},
};
use etcd_client::{Client, GetOptions, StatusResponse};
use futures::future::{join_all, select_ok};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::{EtcdEndpointConnector, endpoint::DialFuture, external_names::EXTERNAL_ETCD_NAME};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// etcd's `ErrGRPCUserEmpty`.
const NO_USER_MESSAGE: &str = "etcdserver: user name is empty";

/// Cached etcd clients, keyed by pod UID.
#[derive(Default)]
pub(super) struct MemberClients {
    connections: Mutex<BTreeMap<String, Client>>,
    is_locked_out: AtomicBool,
}

enum StatusError {
    NoResponse,
    /// The member responded, but wants credentials that the test does not have.
    LoginRequired,
}

impl MemberClients {
    /// Whether a member refused the latest query. That member is missing from the observation, although it is running.
    pub(super) fn is_locked_out(&self) -> bool {
        self.is_locked_out.load(Relaxed)
    }

    pub(super) async fn query_members_of_pods(
        &self,
        endpoint: &EtcdEndpointConnector,
        pods: Vec<PodWithAddress>,
    ) -> Vec<ObservedPod> {
        self.is_locked_out.store(false, Relaxed);
        let mut known = self.connections.lock().clone();
        known.retain(|uid, _| pods.iter().any(|(pod, _)| pod.uid == *uid));
        let responses = join_all(pods.into_iter().map(|(pod, address)| {
            let known = known.get(&pod.uid).cloned();
            async move {
                let Some(address) = address else { return (pod, None) };
                match query_member_status(endpoint, &pod.name, &address, known).await {
                    Ok((client, member)) => {
                        // A login may have failed or expired, and only a new connection repeats it.
                        let can_read = member.list.as_ref().is_some_and(|it| it.linearizable);
                        let client = (can_read || !endpoint.has_login()).then_some(client);
                        (ObservedPod { member: Some(member), ..pod }, client)
                    }
                    Err(error) => {
                        self.is_locked_out
                            .fetch_or(matches!(error, StatusError::LoginRequired), Relaxed);
                        (pod, None)
                    }
                }
            }
        }))
        .await;
        let mut connections = BTreeMap::new();
        let mut pods = Vec::new();
        for (pod, client) in responses {
            connections.extend(client.map(|client| (pod.uid.clone(), client)));
            pods.push(pod);
        }
        *self.connections.lock() = connections;
        pods
    }
}

async fn query_member_status(
    endpoint: &EtcdEndpointConnector,
    pod: &str,
    address: &str,
    cached_client: Option<Client>,
) -> Result<(Client, MemberStatus), StatusError> {
    let connections: Vec<DialFuture> = match cached_client {
        Some(client) => vec![Box::pin(async { Ok(client) })],
        None if pod.starts_with(EXTERNAL_ETCD_NAME) => vec![endpoint.dial_external_member(address)],
        // After its CA was replaced, a member accepts only the old client certificate or only the new one. While
        // TLS is being turned off, the status still reports it after the first members have restarted without it.
        None => {
            let current = endpoint.dial_member_with_current_secret(address);
            [endpoint.dial_member(address)]
                .into_iter()
                .chain(current)
                .chain(endpoint.dial_member_without_tls(address))
                .collect()
        }
    };
    let attempts = connections.into_iter().map(|it| Box::pin(request_status(it)));
    let (mut client, status) = select_ok(attempts).await?.0;
    let header = status.header().ok_or(StatusError::NoResponse)?;
    let mut member = MemberStatus {
        cluster: header.cluster_id(),
        id: header.member_id(),
        leader: status.leader(),
        learner: status.is_learner(),
        applied: status.raft_applied_index(),
        revision: header.revision(),
        database: status.db_size(),
        version: status.version().to_owned(),
        list: None,
    };
    if !member.learner {
        member.list = read_member_list(&mut client).await;
    }
    Ok((client, member))
}

async fn request_status(connection: DialFuture) -> Result<(Client, StatusResponse), StatusError> {
    let client = timeout(REQUEST_TIMEOUT, connection).await.ok().and_then(Result::ok);
    let mut client = client.ok_or(StatusError::NoResponse)?;
    match timeout(REQUEST_TIMEOUT, client.status()).await {
        Ok(Ok(status)) => Ok((client, status)),
        Ok(Err(etcd_client::Error::GRpcStatus(it))) if it.message() == NO_USER_MESSAGE => {
            Err(StatusError::LoginRequired)
        }
        _ => Err(StatusError::NoResponse),
    }
}

/// Reads the member list from one member. etcd answers from the member's local state, which may be stale. So this first
/// does a linearizable read, which makes the member apply all earlier changes.
async fn read_member_list(client: &mut Client) -> Option<MemberList> {
    let count_only = GetOptions::new().with_count_only();
    let barrier = timeout(REQUEST_TIMEOUT, client.get("scenarios/barrier", Some(count_only))).await;
    let linearizable = matches!(barrier, Ok(Ok(_)));
    let response = timeout(REQUEST_TIMEOUT, client.member_list()).await.ok()?.ok()?;
    let listed = response.members().iter().map(|member| ListedMember {
        id: member.id(),
        name: member.name().to_owned(),
        learner: member.is_learner(),
    });
    let mut members: Vec<ListedMember> = listed.collect();
    members.sort();
    Some(MemberList { linearizable, members })
}
