//! Observes external members (those that this operator does not run), in this cluster or in a cluster to be joined.
//!
//! Invariants: external members are queried at their advertised client URLs, and are identified only by what etcd
//! reports. If a member cannot be queried, its state is unknown.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use kube::ResourceExt;
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    ConnectionPool, ExternalClusterToJoin, JoinTargetAuthAndTlsFindings, JoinTargetCluster,
    MemberOfClusterToJoin, Observed,
    connections::parse_endpoint,
    parse_member_id,
    status_request::{MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT, STATUS_TIMEOUT, StatusRequestError},
};
use crate::{
    api::{EtcdCluster, MemberStatus},
    backend::{Dial, http_get::parse_metric},
    cluster::{
        identity::{ClusterIdentity, REMOVE_MEMBERS_ANNOTATION},
        quorum::quorum_size,
    },
    error::error_chain_to_string,
    etcd::{LoginOutcome, Member, MemberStatusResponse},
};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExternalMembers {
    pub urls: BTreeSet<String>,
    /// Status report or error, by client URL.
    pub answers: BTreeMap<String, Result<MemberStatusResponse, String>>,
    /// Client URLs where etcd responded but the login failed. The cause is not always a wrong password: logins also
    /// fail without quorum.
    pub locked: BTreeSet<String>,
    /// IDs of the members that the `remove-members` annotation approves for removal.
    pub dismissed: BTreeSet<u64>,
    /// Whether the user chose to remove external members without taking a backup first, by ending the `remove-members`
    /// annotation with `/anyway`.
    pub skips_backup: bool,
    /// IDs of the learners and unresponsive external voters that the leader has no connection to.
    pub unreached: BTreeSet<u64>,
    /// Whether reading the leader's metrics failed. If so, it is unknown which members the leader is connected to.
    pub reach_is_unknown: bool,
    /// The existing etcd cluster that `spec.bootstrap.join` names. `None` after the join.
    pub host: Option<ExternalClusterToJoin>,
}

/// If the value of the `remove-members` annotation ends with this, external members are removed without a backup.
pub(crate) const SKIP_BACKUP_ANNOTATION_VALUE_SUFFIX: &str = "/anyway";

/// Parses the member IDs in the `remove-members` annotation. Empty if the annotation is for another cluster.
pub(crate) fn member_ids_approved_for_removal(cluster: &EtcdCluster) -> BTreeSet<u64> {
    let value = cluster.annotations().get(REMOVE_MEMBERS_ANNOTATION);
    let uid = cluster.uid().unwrap_or_default();
    let value = value.map(|it| it.trim().trim_end_matches(SKIP_BACKUP_ANNOTATION_VALUE_SUFFIX));
    let value = value.and_then(|value| value.split_once('/'));
    let ids = value.filter(|(own, _)| uid.split('-').next() == Some(own.trim()));
    let ids = ids.into_iter().flat_map(|(_, ids)| ids.split(|it: char| !it.is_ascii_hexdigit()));
    ids.filter_map(parse_member_id).collect()
}

impl ExternalMembers {
    /// Builds the initial value from the spec and status of `cluster`, before any external member is queried.
    pub(crate) fn from_cluster(cluster: &EtcdCluster, observed: &Observed) -> Self {
        let join = cluster.spec.bootstrap.as_ref().and_then(|it| it.join.as_ref());
        let host = join.filter(|_| observed.status.cluster_id.is_none()).map(|join| {
            let why = "the operator has not queried spec.bootstrap.join.endpoints yet";
            ExternalClusterToJoin { endpoints: join.endpoints.clone(), found: Err(why.to_owned()) }
        });
        let members = observed.status.members.iter();
        // Once all of this operator's members have left the etcd cluster, no URL is queried any more.
        let has_left = cluster.spec.size == 0
            && members.clone().all(|it| !it.endpoints.is_empty())
            && observed.pods.is_empty()
            && observed.claims.is_empty();
        // External members may have changed address, so also try the join endpoints. After they have left, those
        // endpoints belong to an unrelated cluster.
        let may_be_there = host.is_none() && observed.status.guest;
        let found = join.into_iter().flat_map(|it| &it.endpoints).filter(|_| may_be_there);
        let urls = members.flat_map(|it| &it.endpoints).chain(found).filter(|_| !has_left);
        let approval = cluster.annotations().get(REMOVE_MEMBERS_ANNOTATION);
        Self {
            skips_backup: approval
                .is_some_and(|it| it.trim().ends_with(SKIP_BACKUP_ANNOTATION_VALUE_SUFFIX)),
            urls: urls.cloned().collect(),
            dismissed: member_ids_approved_for_removal(cluster),
            host,
            ..Self::default()
        }
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = &MemberStatusResponse> {
        self.answers.values().flatten()
    }

    /// Whether the `remove-members` annotation names this member.
    pub(crate) fn is_removal_approved(&self, member: &MemberStatus) -> bool {
        parse_member_id(&member.id).is_some_and(|id| self.dismissed.contains(&id))
    }
}

/// Whether `status.guest`, which records that this cluster joined an existing one, seems to have been lost. The API
/// server prunes that field if the installed CRD is too old.
pub(super) fn was_join_status_pruned(identity: &ClusterIdentity, observed: &Observed) -> bool {
    let voters = observed.status.members.iter().filter(|it| !it.learner).count();
    let external = observed.external_members_in_status(identity).filter(|it| !it.learner);
    // The same CRD also lacks `members[].endpoints`, so look for a majority of external voters without endpoints.
    external.filter(|it| it.endpoints.is_empty()).count() >= quorum_size(voters)
}

/// Fetches the etcd status from all `urls` concurrently.
///
/// A member may have several URLs, and one response per member is enough. So once `member_count` members have
/// responded, the remaining requests get only a short timeout.
pub(super) async fn fetch_external_statuses(
    urls: &BTreeSet<String>,
    member_count: usize,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> BTreeMap<String, Result<MemberStatusResponse, StatusRequestError>> {
    let asked =
        urls.iter().map(async |url| (url.clone(), fetch_status(url, dial, connections).await));
    let mut asked: FuturesUnordered<_> = asked.collect();
    let mut answers: BTreeMap<_, _> =
        urls.iter().map(|url| (url.clone(), Err(StatusRequestError::Timeout))).collect();
    let mut found = BTreeSet::new();
    let mut deadline = Instant::now() + connections.external_member_status_timeout();
    while let Ok(Some((url, answer))) = timeout_at(deadline, asked.next()).await {
        found.extend(answer.as_ref().ok().map(|it: &MemberStatusResponse| it.member_id));
        answers.insert(url, answer);
        if found.len() >= member_count {
            deadline = deadline.min(Instant::now() + MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT);
        }
    }
    answers
}

async fn fetch_status(
    url: &str,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Result<MemberStatusResponse, StatusRequestError> {
    let asked = async {
        let connected = connections.connect_and_log_in(dial, url).await;
        let (client, login) = connected.map_err(StatusRequestError::Failed)?;
        if login == LoginOutcome::Rejected {
            return Err(StatusRequestError::LoginRejected);
        }
        let status = client.fetch_member_status().await;
        status.map_err(|it| StatusRequestError::from_error_after_login(it, login))
    };
    let answer = timeout(connections.external_member_status_timeout(), asked).await;
    let answer = answer.unwrap_or(Err(StatusRequestError::Timeout));
    if answer.is_err() {
        connections.evict_connection_to_url(url);
    }
    answer
}

/// Lists the members of a cluster that is to be joined. Dials only `endpoints`, so `says` stays empty.
///
/// # Errors
/// Returns a message for the user if the endpoints belong to different clusters, or none reaches a member with quorum.
pub(super) async fn observe_join_target(
    endpoints: &[String],
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Result<JoinTargetCluster, String> {
    if let Some(why) = &connections.external_member_credentials().problem {
        return Err(why.clone());
    }
    let endpoints: BTreeSet<String> = endpoints.iter().cloned().collect();
    let answers = fetch_external_statuses(&endpoints, endpoints.len(), dial, connections).await;
    let clusters: BTreeSet<u64> = answers.values().flatten().map(|it| it.cluster_id).collect();
    if clusters.len() > 1 {
        let ids: Vec<String> = clusters.iter().map(|id| format!("{id:x}")).collect();
        return Err(format!(
            "the URLs in spec.bootstrap.join.endpoints belong to different etcd \
             clusters (IDs {}). List the endpoints of only one cluster",
            ids.join(", ")
        ));
    }
    let mut why = "spec.bootstrap.join.endpoints is empty".to_owned();
    for (url, answer) in &answers {
        if *answer == Err(StatusRequestError::LoginRequired) {
            return Ok(JoinTargetCluster { authenticates: true, ..JoinTargetCluster::default() });
        }
        let may_be_tls = answer.as_ref().is_err_and(|it| !it.is_login_failure());
        match query_cluster_to_join(url, answer, dial, connections).await {
            Ok(found) => return Ok(found),
            Err(error) if may_be_tls && url.trim().starts_with("https://") => {
                why = format!("{url}: {error}. {TLS_ENDPOINT_ADVICE}");
            }
            Err(error) => why = format!("{url}: {error}"),
        }
    }
    Err(why)
}

const TLS_ENDPOINT_ADVICE: &str = "For TLS, spec.bootstrap.join.secretRef must name a Secret with \
     ca.crt, tls.crt and tls.key, and the server's certificate must be valid for this host";

async fn query_cluster_to_join(
    url: &str,
    answer: &Result<MemberStatusResponse, StatusRequestError>,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Result<JoinTargetCluster, String> {
    let report = answer.as_ref().map_err(ToString::to_string)?;
    let client = connections.connect_to_url(dial, url).await?;
    let members =
        client.linearizable_member_list().await.map_err(|failed| error_chain_to_string(&failed))?;
    let authenticates =
        client.is_auth_enabled().await.map_err(|failed| error_chain_to_string(&failed))?;
    let (says, access) = (BTreeMap::new(), JoinTargetAuthAndTlsFindings::default());
    Ok(JoinTargetCluster { id: report.cluster_id, members, says, authenticates, access })
}

/// Queries `members` by ID. This logs in at their advertised client URLs, so the join must already be permitted.
pub(super) async fn fetch_details_of_members(
    members: &[Member],
    endpoints: &[String],
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> BTreeMap<u64, Result<MemberOfClusterToJoin, String>> {
    let endpoints: &BTreeSet<String> = &endpoints.iter().cloned().collect();
    let details = members
        .iter()
        .map(async |it| (it.id, fetch_member_details(it, endpoints, dial, connections).await));
    join_all(details).await.into_iter().collect()
}

/// Fetches a member's status and quota, trying its advertised client URLs and then the join endpoints.
async fn fetch_member_details(
    member: &Member,
    endpoints: &BTreeSet<String>,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Result<MemberOfClusterToJoin, String> {
    let mut why = "the member advertises no client URL".to_owned();
    for url in member.client_urls.iter().chain(endpoints) {
        let asked = async {
            let (client, login) = connections.connect_and_log_in(dial, url).await?;
            if login == LoginOutcome::Rejected {
                return Err(StatusRequestError::LoginRejected.to_string());
            }
            client
                .status()
                .await
                .map_err(|it| StatusRequestError::from_error_after_login(it, login).to_string())
        };
        let answer = timeout(connections.external_member_status_timeout(), asked).await;
        if !matches!(answer, Ok(Ok(_))) {
            connections.evict_connection_to_url(url);
        }
        match answer {
            Ok(Ok((report, _))) if report.member_id != member.id => {
                if member.client_urls.contains(url) {
                    why = format!("a different member answers at {url}");
                }
            }
            Ok(Ok((report, database))) => {
                let reported = Some(database.quota).filter(|quota| *quota > 0);
                let page = fetch_metrics_at(url, dial, connections).await;
                let serves_metrics = page.is_some();
                let counted = page.and_then(|page| parse_metric(&page, QUOTA_METRIC));
                let counted = counted.and_then(|it| i64::try_from(it).ok());
                let quota = reported.or(counted);
                return Ok(MemberOfClusterToJoin { report, quota, serves_metrics });
            }
            Ok(Err(error)) => why = format!("{url}: {error}"),
            Err(_) => why = format!("{url}: request timed out"),
        }
    }
    Err(why)
}

const QUOTA_METRIC: &str = "etcd_server_quota_backend_bytes";

pub(super) async fn fetch_metrics_at(
    url: &str,
    dial: &dyn Dial,
    connections: &ConnectionPool,
) -> Option<String> {
    let (over_tls, host, port) = parse_endpoint(url).ok()?;
    let clients: Vec<_> = if over_tls {
        let clients = connections.tls_clients_for_external_member(&host);
        clients.iter().map(|it| Some(it.0.for_http1())).collect()
    } else {
        vec![None]
    };
    for host in connections.host_names_to_try(&host) {
        for tls in &clients {
            let page = match tls {
                Some(tls) => {
                    let page = dial.http_get_over_tls(&host, port, "/metrics", tls);
                    timeout(STATUS_TIMEOUT, page).await.ok()?
                }
                None => dial.page(&host, port, "/metrics").await,
            };
            // A proxy may answer with an error page.
            if let Some(page) = page.ok().filter(|it| it.contains("etcd_server_")) {
                return Some(page);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_scheme_a_host_and_a_port() {
        let read = |url| parse_endpoint(url).ok();
        assert_eq!(read("http://etcd.shop.svc:2379"), Some((false, "etcd.shop.svc".into(), 2379)));
        assert_eq!(read(" https://[fd00::1]:4001"), Some((true, "fd00::1".into(), 4001)));
        for wrong in ["etcd.shop.svc:2379", "http://etcd", "ftp://a:1", ""] {
            assert!(parse_endpoint(wrong).is_err_and(|why| why.contains("http://")), "{wrong}");
        }
    }

    #[test]
    fn an_external_majority_without_endpoints_shows_a_pruned_status() {
        let (namespace, uid) = ("default".to_owned(), "5f3e1c00-1111".to_owned());
        let identity = ClusterIdentity { namespace, uid, ..ClusterIdentity::example() };
        let is_pruned = |names: &[&str], endpoints: &[String]| {
            let mut observed = Observed::default();
            observed.status.members.extend(names.iter().map(|name| MemberStatus {
                name: (*name).to_owned(),
                endpoints: endpoints.to_vec(),
                ..MemberStatus::default()
            }));
            was_join_status_pruned(&identity, &observed)
        };
        assert!(is_pruned(&["old-0", "old-1", "demo-0"], &[]));
        assert!(!is_pruned(&["old-0", "old-1", "demo-0"], &["http://old:2379".to_owned()]));
        assert!(!is_pruned(&["old-0", "demo-0"], &[]));
        assert!(!is_pruned(&[], &[]));
    }

    #[test]
    fn member_ids_are_parsed_with_any_separator() {
        let named = |value: &str| {
            let cluster = serde_json::json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
                "metadata": {"name": "demo", "uid": "5f3e1c00-1111",
                    "annotations": {REMOVE_MEMBERS_ANNOTATION: value}},
            });
            member_ids_approved_for_removal(&serde_json::from_value(cluster).expect("a cluster"))
        };
        let both = BTreeSet::from([0x9f6c_83a4_152a_2d98, 0xac6d]);
        assert_eq!(named("5f3e1c00/9f6c83a4152a2d98,ac6d"), both);
        assert_eq!(named(" 5f3e1c00/9f6c83a4152a2d98, ac6d\n"), both);
        for other in ["", "9f6c83a4152a2d98,ac6d", "5f3e1c01/9f6c83a4152a2d98,ac6d"] {
            assert_eq!(named(other), BTreeSet::new(), "{other}");
        }
    }
}
