//! Keeps one namespace from using the operator to join, and then take over, the etcd cluster of another namespace.
//!
//! The operator can reach every member, even through NetworkPolicies. So before it adds the first member to an existing
//! cluster, it checks that each EtcdCluster of another namespace that has members there has given its consent. It finds
//! those EtcdClusters by their members' peer URLs and reads them from the API server, so the check also covers
//! clusters that another operator instance manages.
//!
//! Invariants: a cluster that already has a member in the target is never stopped. A message names another namespace's
//! cluster only if the user's own endpoints name that namespace.

use std::collections::BTreeMap;

use kube::{Api, Client, ResourceExt};

use super::{
    ConnectionPool, Membership, Observed, connections::parse_endpoint, observe_etcd_members,
};
use crate::{
    api::{EtcdCluster, TenantPolicy},
    backend::Backend,
    cluster::{
        desired::Desired,
        identity::{ALLOW_JOIN_ANNOTATION, ClusterIdentity, ClusterKey},
    },
    etcd::Member,
    k8s::lookup::is_possible_name,
};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum JoinDenied {
    #[error(
        "it belongs to an EtcdCluster in another namespace, whose owner must approve the join: \
         `kubectl annotate etcdcluster {target} --overwrite {ALLOW_JOIN_ANNOTATION}={joiner}`"
    )]
    NoConsent { target: String, joiner: String },
    #[error(
        "it may belong to an EtcdCluster in another namespace, which the operator has no permission \
         to read. Ask the operator's administrator to add its hosts to --allowed-join-targets"
    )]
    Forbidden,
    #[error("the operator failed to check whether it belongs to another namespace, and will retry")]
    Unchecked,
    #[error(
        "the operator joins only clusters whose endpoints and peer URLs have the form \
         SERVICE.{namespace}.svc. Ask the operator's administrator to add other hosts to \
         --allowed-join-targets"
    )]
    NotAllowed { namespace: String },
}

/// Observes the members like [`observe_etcd_members`], and blocks a join that is not permitted.
pub(crate) async fn observe_permitted_members(
    backend: &Backend,
    policy: &TenantPolicy,
    desired: &Desired,
    mut observed: Observed,
    connections: &ConnectionPool,
) -> Observed {
    let identity = &desired.identity;
    let mut check = JoinCheck { kube: &backend.kube, policy, identity, endpoints: Vec::new() };
    // An endpoint that is not allowed is not even dialled.
    let denied = observed.others.host.take_if(|host| {
        let allowed = check.check_hosts(host.endpoints.iter());
        allowed.map_err(|why| host.found = Err(why.to_string())).is_err()
    });
    let mut observed =
        observe_etcd_members(identity, observed, backend.etcd.as_ref(), connections).await;
    if let Some(host) = &mut observed.others.host {
        check.endpoints.clone_from(&host.endpoints);
        if let Ok(target) = &host.found
            && let Err(why) = check.check_target(&target.members).await
        {
            host.found = Err(why.to_string());
        }
    } else if let Membership::Known { members, .. } = &observed.membership
        && !observed.others.urls.is_empty()
        && !members.iter().any(|it| identity.ordinal_of_member(&it.peer_urls).is_some())
        && let Err(why) = check.check_target(members).await
    {
        // The status already records the join, but no member has been added yet, or none is left.
        observed.others.dismissed.clear();
        observed.join_denied = (desired.size > 0).then(|| why.to_string());
    }
    observed.others.host = observed.others.host.or(denied);
    observed
}

struct JoinCheck<'a> {
    kube: &'a Client,
    policy: &'a TenantPolicy,
    identity: &'a ClusterIdentity,
    /// The endpoints as the user wrote them.
    endpoints: Vec<String>,
}

impl JoinCheck<'_> {
    async fn check_target(&self, members: &[Member]) -> Result<(), JoinDenied> {
        let peer_urls = || members.iter().flat_map(|it| &it.peer_urls);
        self.check_hosts(peer_urls())?;
        let hosts = peer_urls().filter_map(|url| host_of(url));
        let owners = hosts.filter_map(|host| Some((owner_of_member_host(&host)?, host)));
        let owners: BTreeMap<ClusterKey, String> = owners.collect();
        for (owner, host) in owners.iter().filter(|(it, _)| it.0 != self.identity.namespace) {
            let clusters: Api<EtcdCluster> = Api::namespaced(self.kube.clone(), &owner.0);
            match clusters.get_opt(&owner.1).await {
                Ok(Some(cluster)) => self.check_consent(&cluster)?,
                Ok(None) => {}
                Err(kube::Error::Api(answer)) if answer.code == 403 => {
                    if !self.policy.lists_join_target(host) {
                        return Err(JoinDenied::Forbidden);
                    }
                }
                Err(_) => return Err(JoinDenied::Unchecked),
            }
        }
        Ok(())
    }

    fn check_consent(&self, owner: &EtcdCluster) -> Result<(), JoinDenied> {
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

    /// Checks `urls` against the operator's limit on join targets, if it has one.
    fn check_hosts<'a>(
        &self,
        mut urls: impl Iterator<Item = &'a String>,
    ) -> Result<(), JoinDenied> {
        let ClusterIdentity { namespace, domain, .. } = self.identity;
        let is_allowed = |host: String| {
            let service = host.strip_suffix(&format!(".{domain}")).unwrap_or(&host);
            service.ends_with(&format!(".{namespace}.svc")) || self.policy.lists_join_target(&host)
        };
        if !self.policy.limits_join_targets()
            || urls.all(|url| host_of(url).is_some_and(is_allowed))
        {
            return Ok(());
        }
        Err(JoinDenied::NotAllowed { namespace: namespace.clone() })
    }
}

fn host_of(url: &str) -> Option<String> {
    let (_, host, _) = parse_endpoint(url).ok()?;
    Some(host.trim_end_matches('.').to_ascii_lowercase())
}

/// Returns the EtcdCluster whose member would have this DNS name, which is `NAME-ORDINAL.NAME.NAMESPACE.svc.DOMAIN`.
fn owner_of_member_host(host: &str) -> Option<ClusterKey> {
    let labels: Vec<&str> = host.split('.').collect();
    let [pod, name, namespace, "svc", ..] = labels[..] else { return None };
    pod.strip_prefix(name)?.strip_prefix('-')?.parse::<u32>().ok()?;
    let is_valid = is_possible_name(name) && is_possible_name(namespace);
    is_valid.then(|| (namespace.to_owned(), name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_host_identifies_its_cluster() {
        let identity = ClusterIdentity::example();
        let owner = host_of(&identity.peer_url(2)).and_then(|host| owner_of_member_host(&host));
        assert_eq!(owner, Some((identity.namespace, identity.name)));
        for host in ["10.0.0.1", "etcd-0.etcd-headless.shop.svc", "a-0.a.b%2f.svc", "a-0.a.b"] {
            assert_eq!(owner_of_member_host(host), None, "{host}");
        }
    }
}
