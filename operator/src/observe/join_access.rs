//! Read-only checks before a join: does the existing etcd cluster accept our credentials and peer certificates?
//!
//! Invariants: the checks dial peer URLs and list etcd users, so they run only after `join_permission` allows the join.

use futures::future::join_all;
use tokio::time::timeout;

use super::{
    ConnectionPool, JoinTargetAuthAndTlsFindings, JoinTargetCluster, Observed, PeerTlsProblem,
    connections::parse_endpoint,
    status_request::{STATUS_TIMEOUT, StatusRequestError},
};
use crate::{
    api::{JoinStatus, MAX_USERS_PER_CLUSTER, Phase},
    backend::{Dial, http_get::HttpGetError},
    error::error_chain_to_string,
    etcd::{EtcdCallError, LoginOutcome, MANAGED_ROLE_PREFIX, Member, SHARED_CLIENT_USER_NAME},
    k8s::lookup::is_url_safe_object_name,
    tls::TlsClient,
};

/// Checks whether `target`, the etcd cluster to be joined, accepts the operator's credentials and the peer
/// certificates.
///
/// # Errors
/// Returns a message for the user if the operator cannot log in, or cannot find out from any member whether the
/// credentials have the `root` role.
pub(super) async fn check_join_target_access(
    target: &JoinTargetCluster,
    endpoints: &[String],
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Result<JoinTargetAuthAndTlsFindings, String> {
    let external = connections.external_member_credentials();
    let mut access = JoinTargetAuthAndTlsFindings {
        has_peer_ca_key: external.has_peer_signer,
        ..Default::default()
    };
    if target.authenticates
        && let Some((url, roles)) = list_roles_if_root(endpoints, dial, connections).await?
    {
        let users = roles.iter().filter_map(|it| it.strip_prefix(MANAGED_ROLE_PREFIX));
        let users =
            users.filter(|it| *it != SHARED_CLIENT_USER_NAME && is_url_safe_object_name(it));
        access.managed_users = users.take(MAX_USERS_PER_CLUSTER).map(str::to_owned).collect();
        access.is_root = true;
        access.issues_jwt = connections.member_issues_jwt_tokens(&url).await.map_err(|failed| {
            format!("{url}: the login failed: {}", error_chain_to_string(&failed))
        })?;
    }
    if let Some(tls) = &external.peer_tls {
        let probe =
            async |it: &Member| Some((it.id, probe_peer_tls(it, tls, dial, connections).await?));
        let problems = join_all(target.members.iter().map(probe)).await;
        access.peer_problems = problems.into_iter().flatten().collect();
    }
    Ok(access)
}

/// Lists etcd's roles, and returns them with the endpoint that answered. Returns `None` if etcd denies the request,
/// which means that the operator's credentials lack the `root` role.
async fn list_roles_if_root(
    endpoints: &[String],
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Result<Option<(String, Vec<String>)>, String> {
    let mut why = String::new();
    for url in endpoints {
        why = match connections.connect_and_log_in(dial, url).await {
            Ok((_, LoginOutcome::Rejected)) => {
                format!("{url}: {}", StatusRequestError::LoginRejected)
            }
            Ok((client, login)) => match client.list_roles().await {
                Ok(roles) => return Ok(Some((url.clone(), roles))),
                Err(_) if login == LoginOutcome::TimedOut => {
                    format!("{url}: {}", StatusRequestError::LoginTimedOut)
                }
                Err(EtcdCallError::WantsLogin | EtcdCallError::Refused { .. }) => return Ok(None),
                Err(failed) => format!("{url}: {}", error_chain_to_string(&failed)),
            },
            Err(why) => format!("{url}: {why}"),
        };
    }
    Err(why)
}

/// Requests `/version` at a member's TLS peer URL, as a new member does when it starts. `None` if that succeeds.
async fn probe_peer_tls(
    member: &Member,
    tls: &TlsClient,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Option<PeerTlsProblem> {
    let mut urls = member.peer_urls.iter().filter_map(|url| parse_endpoint(url).ok());
    let (_, host, port) = urls.find(|(is_secure, ..)| *is_secure)?;
    let tls = match tls.for_host(&host) {
        Ok(tls) => tls.for_http1(),
        Err(failed) => return Some(PeerTlsProblem::Untrusted(failed.to_string())),
    };
    let mut problem = None;
    for name in connections.host_names_to_try(&host) {
        let answer = timeout(STATUS_TIMEOUT, dial.http_get_over_tls(&name, port, "/version", &tls));
        match answer.await.unwrap_or(Err(HttpGetError::Silent)) {
            Ok(_) | Err(HttpGetError::Status { .. }) => return None,
            Err(failed) if matches!(problem, None | Some(PeerTlsProblem::Unreachable(_))) => {
                problem = Some(classify_peer_failure(&failed));
            }
            Err(_) => {}
        }
    }
    problem
}

fn classify_peer_failure(failed: &HttpGetError) -> PeerTlsProblem {
    let handshake = match failed {
        HttpGetError::Connect(error) => error.get_ref().and_then(|it| it.downcast_ref()),
        // In TLS 1.3, the server rejects a client certificate only after the client has finished the handshake.
        HttpGetError::Http { .. } => return PeerTlsProblem::Rejected,
        _ => None,
    };
    match handshake {
        Some(rustls::Error::AlertReceived(_)) => PeerTlsProblem::Rejected,
        Some(error @ rustls::Error::InvalidCertificate(_)) => {
            PeerTlsProblem::Untrusted(error.to_string())
        }
        _ => PeerTlsProblem::Unreachable(error_chain_to_string(failed)),
    }
}

/// Sets `observed.status.join.authentication` if a cluster that is being created from a backup already has etcd
/// authentication enabled. Skips this if the data contains the operator's shared client role, which shows that an
/// operator enabled authentication and not the user.
pub(super) async fn record_auth_found_in_restored_data(
    observed: &mut Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) {
    let status = &observed.status;
    let is_restored = status.restore.is_some() && status.phase == Phase::Creating;
    if !is_restored || status.join.authentication || !observed.membership.is_quorum_confirmed() {
        return;
    }
    let voter = observed.responding_voters().into_iter().find(|(pod, _)| pod.tls.is_some());
    let Some((pod, _)) = voter else { return };
    let Ok(member) = connections.connect_to_pod(dial, pod).await else { return };
    if matches!(member.is_auth_enabled().await, Ok(true))
        && let Ok(roles) = member.list_roles().await
    {
        let shared_role = [MANAGED_ROLE_PREFIX, SHARED_CLIENT_USER_NAME].concat();
        observed.status.join.authentication = !roles.contains(&shared_role);
    }
}

/// Asks a voter whether etcd authentication, which was inherited from a joined cluster or a restored backup, is still
/// enabled. If not, clears `authentication` and `users` in `observed.status.join`.
pub(super) async fn clear_join_status_if_auth_disabled(
    observed: &mut Observed,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) {
    let Some((pod, _)) = observed.responding_voters().into_iter().next() else { return };
    let Ok(member) = connections.connect_to_pod(dial, pod).await else { return };
    if matches!(member.is_auth_enabled().await, Ok(false)) {
        let removal_approved_at = observed.status.join.removal_approved_at.take();
        observed.status.join = JoinStatus { removal_approved_at, ..JoinStatus::default() };
    }
}
