//! Keeps one namespace from using the operator to join, and then take over, the etcd cluster of another namespace.
//!
//! The operator can reach every member, even through NetworkPolicies. So a join needs the approval of each EtcdCluster
//! in another namespace that has members in the target, and the administrator's for any other host outside the namespace.
//! Those EtcdClusters are identified by their hosts, and read from the API server, because another operator instance may
//! manage them.
//!
//! Invariants: a join is never blocked after its first member was added. Error messages reveal the name of another
//! namespace's cluster only if that namespace appears in the user's join endpoints.

use std::collections::{BTreeMap, BTreeSet};

use kube::{Api, Client, ResourceExt};

use super::{
    ConnectionPool, Membership, Observed, connections::parse_endpoint,
    external_members::fetch_details_of_members, join_access, observe_etcd_members,
};
use crate::{
    api::{EtcdCluster, TenantPolicy},
    backend::Backend,
    cluster::{
        desired::Desired,
        identity::{ALLOW_JOIN_ANNOTATION, ClusterIdentity, ClusterKey},
    },
    etcd::Member,
    k8s::lookup::is_url_safe_object_name,
};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum JoinDenied {
    #[error(
        "the existing cluster belongs to an EtcdCluster in another namespace, whose owner must \
         approve the join with `kubectl annotate etcdcluster {target} \
         {ALLOW_JOIN_ANNOTATION}={joiner}`. If that annotation already lists other clusters, \
         append `,{joiner}` to its value instead"
    )]
    NoConsent { target: String, joiner: String },
    #[error(
        "the existing cluster may belong to an EtcdCluster in another namespace, which the \
         operator has no permission to read. The operator's administrator must therefore approve \
         the join. Ask them to add the hosts of the existing cluster's peer URLs to \
         --allowed-join-targets"
    )]
    Forbidden,
    #[error(
        "the existing cluster may belong to an EtcdCluster in another namespace, whose owner would \
         have to approve the join. The operator got an error while checking this, and retries the \
         check"
    )]
    Unchecked,
    #[error(
        "the endpoint {endpoint} is not an allowed join target. Write the host of a Service as \
         SERVICE.NAMESPACE.svc. Outside namespace {namespace}, ask the operator's administrator to \
         add it and every member's peer host to allowedJoinTargets (--allowed-join-targets)"
    )]
    EndpointNotAllowed { endpoint: String, namespace: String },
    #[error(
        "an existing member's peer URL is not an allowed join target. Ask the operator's \
         administrator to add the hosts from `etcdctl member list` to allowedJoinTargets \
         (--allowed-join-targets)"
    )]
    PeerNotAllowed,
    #[error(
        "an existing member's client URL is not an allowed join target. If it is a loopback \
         address, change the member's --advertise-client-urls. Otherwise, ask the operator's \
         administrator to add its host to allowedJoinTargets (--allowed-join-targets)"
    )]
    ClientUrlNotAllowed,
}

/// Observes the members like [`observe_etcd_members`], and blocks a join that is not permitted.
pub(crate) async fn observe_members_and_authorize_join(
    backend: &Backend,
    policy: &TenantPolicy,
    desired: &Desired,
    mut observed: Observed,
    connections: &ConnectionPool,
) -> Observed {
    let identity = &desired.identity;
    let mut check =
        JoinPermissionChecker { kube: &backend.kube, policy, identity, endpoints: Vec::new() };
    // An endpoint that is not allowed is not even dialled.
    let mut denied = None;
    if let Some(host) = &mut observed.external_members.host {
        check.endpoints.clone_from(&host.endpoints);
        if let Err(why) = check.check_endpoints_permitted(connections).await {
            host.found = Err(why.to_string());
            denied = observed.external_members.host.take();
        }
    }
    check.drop_forbidden_endpoints(&mut observed, connections).await;
    let dial = backend.etcd.as_ref();
    let mut observed = observe_etcd_members(identity, observed, dial, connections).await;
    super::restart_marks::mark_pods_with_requested_restart(
        desired,
        &mut observed,
        backend.clock.now(),
    );
    join_access::record_auth_found_in_restored_data(&mut observed, dial, connections).await;
    let is_tls_edit_held = desired.tls.as_ref().is_some_and(|it| it.kept.is_some());
    if is_tls_edit_held && observed.status.join.authentication {
        join_access::clear_join_status_if_auth_disabled(&mut observed, dial, connections).await;
    }
    if let Some(host) = &mut observed.external_members.host {
        if let Ok(target) = &host.found
            && let Err(why) = check.check_may_start_join(&target.members, connections).await
        {
            host.found = Err(why.to_string());
        }
        if let Ok(target) = &mut host.found {
            target.says =
                fetch_details_of_members(&target.members, &host.endpoints, dial, connections).await;
            match join_access::check_join_target_access(target, &host.endpoints, dial, connections)
                .await
            {
                Ok(access) => target.access = access,
                Err(why) => host.found = Err(why),
            }
        }
    } else if let Membership::Known { members, .. } = &observed.membership
        && !observed.external_members.urls.is_empty()
        && !members.iter().any(|it| identity.ordinal_of_member(&it.peer_urls).is_some())
        && let Err(why) = check.check_may_join_members(members).await
    {
        // The status already records the join, but no member has been added yet, or none is left.
        observed.external_members.dismissed.clear();
        if desired.size > 0 {
            // The status must not show the members of the other namespace.
            observed.external_members.answers.clear();
            observed.membership = Membership::Unknown { why: why.to_string() };
            observed.join_denied = Some(why.to_string());
        }
    }
    observed.external_members.host = observed.external_members.host.or(denied);
    observed
}

struct JoinPermissionChecker<'a> {
    kube: &'a Client,
    policy: &'a TenantPolicy,
    identity: &'a ClusterIdentity,
    /// The endpoints as the user wrote them.
    endpoints: Vec<String>,
}

impl JoinPermissionChecker<'_> {
    /// Checks, before connecting, that the operator may contact the endpoints in `spec.bootstrap.join`. The operator
    /// must not send credentials to an EtcdCluster that has not approved the join, because the response would reveal
    /// whether the credentials are valid.
    async fn check_endpoints_permitted(
        &self,
        connections: &ConnectionPool,
    ) -> Result<(), JoinDenied> {
        for endpoint in &self.endpoints {
            self.check_endpoint_permitted(endpoint, connections).await?;
        }
        Ok(())
    }

    /// The user can edit the endpoints after the join has begun. The members' own URLs keep that join going.
    async fn drop_forbidden_endpoints(
        &self,
        observed: &mut Observed,
        connections: &ConnectionPool,
    ) {
        for url in observed.external_members.urls.clone() {
            let is_of_member = observed.status.members.iter().any(|it| it.endpoints.contains(&url));
            if !is_of_member && self.check_endpoint_permitted(&url, connections).await.is_err() {
                observed.external_members.urls.remove(&url);
            }
        }
    }

    async fn check_endpoint_permitted(
        &self,
        endpoint: &str,
        connections: &ConnectionPool,
    ) -> Result<(), JoinDenied> {
        let access = connections.external_member_credentials();
        let host = host_of(endpoint).unwrap_or_default();
        let mut is_allowed = self.is_own_or_listed(&host);
        if is_allowed && access.login.is_none() && access.tls.is_none() {
            return Ok(());
        }
        if is_allowed || self.can_consent_allow(&host) {
            for owner in clusters_for_service_hostname(&host) {
                match self.has_consent_of(&owner).await {
                    // The Service may belong to no EtcdCluster, which only the members' peer URLs show.
                    Err(JoinDenied::Forbidden) => {}
                    consent => is_allowed |= consent?,
                }
            }
        }
        let (endpoint, namespace) = (endpoint.to_owned(), self.identity.namespace.clone());
        is_allowed.then_some(()).ok_or(JoinDenied::EndpointNotAllowed { endpoint, namespace })
    }

    /// A name that only resembles that of a Service may be in a DNS domain of the tenant.
    fn can_consent_allow(&self, host: &str) -> bool {
        let labels: Vec<&str> = self.strip_cluster_domain(host).split('.').collect();
        !self.policy.restricted && matches!(labels[..], [_, _, "svc"] | [_, _, _, "svc"])
    }

    /// Checks the members' peer URLs, and the client URLs at which the operator would log in. A client URL on a peer's
    /// host needs no further approval, and any other one counts as an endpoint.
    async fn check_may_start_join(
        &self,
        members: &[Member],
        connections: &ConnectionPool,
    ) -> Result<(), JoinDenied> {
        self.check_may_join_members(members).await?;
        let mut checked_hosts: BTreeSet<String> =
            members.iter().flat_map(|it| &it.peer_urls).filter_map(|url| host_of(url)).collect();
        let client_urls: Vec<&String> = members.iter().flat_map(|it| &it.client_urls).collect();
        for url in client_urls {
            // A URL without a valid host is never dialled.
            if host_of(url).is_some_and(|host| checked_hosts.insert(host)) {
                match self.check_endpoint_permitted(url, connections).await {
                    Err(JoinDenied::EndpointNotAllowed { .. }) => {
                        return Err(JoinDenied::ClientUrlNotAllowed);
                    }
                    checked => checked?,
                }
            }
        }
        Ok(())
    }

    async fn check_may_join_members(&self, members: &[Member]) -> Result<(), JoinDenied> {
        let peer_urls = members.iter().flat_map(|it| &it.peer_urls);
        let mut owners = BTreeMap::new();
        for host in peer_urls.map(|url| host_of(url).unwrap_or_default()) {
            let is_listed = self.is_own_or_listed(&host);
            match cluster_for_member_hostname(&host) {
                Some(owner) if is_listed || self.can_consent_allow(&host) => {
                    *owners.entry(owner).or_insert(true) &= is_listed;
                }
                None if is_listed => {}
                _ => return Err(JoinDenied::PeerNotAllowed),
            }
        }
        for (owner, is_listed) in owners {
            match self.has_consent_of(&owner).await {
                Ok(true) => {}
                Ok(false) | Err(JoinDenied::Forbidden) if is_listed => {}
                Ok(false) => return Err(JoinDenied::PeerNotAllowed),
                Err(denied) => return Err(denied),
            }
        }
        Ok(())
    }

    /// Returns false if `owner` is no EtcdCluster in another namespace, and an error if it is one that has not consented.
    async fn has_consent_of(&self, (namespace, name): &ClusterKey) -> Result<bool, JoinDenied> {
        if *namespace == self.identity.namespace {
            return Ok(false);
        }
        match Api::<EtcdCluster>::namespaced(self.kube.clone(), namespace).get_opt(name).await {
            Ok(Some(cluster)) => self.check_target_cluster_allows_join(&cluster).map(|()| true),
            Ok(None) => Ok(false),
            Err(kube::Error::Api(answer)) if answer.code == 403 => Err(JoinDenied::Forbidden),
            Err(_) => Err(JoinDenied::Unchecked),
        }
    }

    fn check_target_cluster_allows_join(&self, owner: &EtcdCluster) -> Result<(), JoinDenied> {
        let joiner = format!("{}/{}", self.identity.namespace, self.identity.name);
        let approved = owner.annotations().get(ALLOW_JOIN_ANNOTATION);
        let mut approved = approved.into_iter().flat_map(|it| it.split([',', ' ', '\n']));
        if approved.any(|it| it.trim().eq_ignore_ascii_case(&joiner)) {
            return Ok(());
        }
        let namespace = owner.namespace().unwrap_or_default();
        let mut hosts = self.endpoints.iter().filter_map(|url| host_of(url));
        let target = match hosts.any(|host| host.split('.').any(|label| label == namespace)) {
            true => format!("{} -n {namespace}", owner.name_any()),
            false => "NAME -n NAMESPACE".to_owned(),
        };
        Err(JoinDenied::NoConsent { target, joiner })
    }

    /// Whether `host` is in this namespace or in `--allowed-join-targets`.
    fn is_own_or_listed(&self, host: &str) -> bool {
        let short = self.strip_cluster_domain(host);
        short.ends_with(&format!(".{}.svc", self.identity.namespace))
            || [host, short].iter().any(|it| self.policy.is_host_in_join_allowlist(it))
    }

    fn strip_cluster_domain<'a>(&self, host: &'a str) -> &'a str {
        let service = host.strip_suffix(&self.identity.domain).and_then(|it| it.strip_suffix('.'));
        service.filter(|it| it.ends_with(".svc")).unwrap_or(host)
    }
}

fn host_of(url: &str) -> Option<String> {
    let (_, host, _) = parse_endpoint(url).ok()?;
    Some(host.trim_end_matches('.').to_ascii_lowercase())
}

/// Returns the EtcdCluster whose member would have this DNS name, which is `NAME-ORDINAL.NAME.NAMESPACE.svc.DOMAIN`.
fn cluster_for_member_hostname(host: &str) -> Option<ClusterKey> {
    let labels: Vec<&str> = host.split('.').collect();
    let [pod, name, namespace, "svc", ..] = labels[..] else { return None };
    pod.strip_prefix(name)?.strip_prefix('-')?.parse::<u32>().ok()?;
    let is_valid = is_url_safe_object_name(name) && is_url_safe_object_name(namespace);
    is_valid.then(|| (namespace.to_owned(), name.to_owned()))
}

/// Returns the EtcdClusters whose client Service, headless Service or member could have this DNS name.
fn clusters_for_service_hostname(host: &str) -> Vec<ClusterKey> {
    let labels: Vec<&str> = host.split('.').collect();
    let (service, namespace) = match labels[..] {
        [service, namespace, "svc", ..]
        | [_, service, namespace, "svc", ..]
        | [service, namespace]
        | [_, service, namespace] => (service, namespace),
        _ => return Vec::new(),
    };
    let names = [Some(service), service.strip_suffix("-client")].into_iter().flatten();
    let names =
        names.filter(|name| is_url_safe_object_name(name) && is_url_safe_object_name(namespace));
    names.map(|name| (namespace.to_owned(), name.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_host_identifies_its_cluster() {
        let owner = ("legacy".to_owned(), "old".to_owned());
        for host in [
            "old-client.legacy",
            "old-client.legacy.svc",
            "old.legacy.svc.cluster.local",
            "old-0.old.legacy",
            "old-0.old.legacy.svc",
        ] {
            assert!(clusters_for_service_hostname(host).contains(&owner), "{host}");
        }
        for host in ["192.0.2.1", "old-client", "old.b%2f.svc", ""] {
            assert!(clusters_for_service_hostname(host).is_empty(), "{host}");
        }
    }

    #[test]
    fn a_member_host_identifies_its_cluster() {
        let identity = ClusterIdentity::example();
        let owner =
            host_of(&identity.peer_url(2)).and_then(|host| cluster_for_member_hostname(&host));
        assert_eq!(owner, Some((identity.namespace, identity.name)));
        for host in ["10.0.0.1", "etcd-0.etcd-headless.shop.svc", "a-0.a.b%2f.svc", "a-0.a.b"] {
            assert_eq!(cluster_for_member_hostname(host), None, "{host}");
        }
    }

    #[tokio::test]
    async fn a_join_starts_only_if_the_advertised_client_urls_are_allowed() {
        let no_api_server = tower::service_fn(|_: http::Request<kube::client::Body>| {
            let refused = std::io::Error::other("these hosts need no consent");
            std::future::ready(Err::<http::Response<kube::client::Body>, _>(refused))
        });
        let (kube, identity) = (Client::new(no_api_server, "n"), ClusterIdentity::example());
        let allowed_join_targets = ["192.0.2.1".to_owned(), "192.0.2.2".to_owned()].into();
        let policy = TenantPolicy { allowed_join_targets, ..TenantPolicy::default() };
        let check = JoinPermissionChecker {
            kube: &kube,
            policy: &policy,
            identity: &identity,
            endpoints: Vec::new(),
        };
        for (host, expected) in [
            ("192.0.2.1".to_owned(), Ok(())),
            ("192.0.2.2".to_owned(), Ok(())),
            (format!("old.{}.svc", identity.namespace), Ok(())),
            ("192.0.2.3".to_owned(), Err(JoinDenied::ClientUrlNotAllowed)),
        ] {
            let members = [Member {
                id: 1,
                name: "old".to_owned(),
                peer_urls: vec!["http://192.0.2.1:2380".to_owned()],
                client_urls: vec![format!("http://{host}:2379")],
                learner: false,
            }];
            let checked = check.check_may_start_join(&members, &ConnectionPool::default()).await;
            assert_eq!(checked, expected, "{host}");
        }
    }
}
