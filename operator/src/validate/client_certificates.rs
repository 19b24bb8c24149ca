//! Keeps client certificates required while the cluster has EtcdUsers, even if a spec edit makes them optional.
//! EtcdUsers log in by certificate only, so the edit would lock them out.
//!
//! After the operator restarts, it postpones such an edit until it has listed the EtcdUsers. If the edit was already
//! being rolled out before the restart, the rollout continues.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;

use super::DesiredStateInputs;
use crate::{
    api::{EtcdCluster, EtcdUser, TlsMode},
    cluster::desired::{Desired, DesiredTls},
    resources::tls,
};

pub(super) fn keep_client_certs_required(desired: &mut Desired, inputs: &DesiredStateInputs<'_>) {
    if desired.deleting || desired.requires_client_certificates() {
        return;
    }
    let set = inputs.live.stateful_set.as_ref();
    // Without pods, only the template shows what the members required.
    let is_required = inputs.pods.values().any(|pod| pod.tls == Some(TlsMode::Required))
        || inputs.pods.is_empty() && set.is_some_and(pod_template_requires_client_certs);
    if !is_required {
        return;
    }
    let why = match inputs.users {
        // The operator that started this rollout had read the EtcdUsers. Reverting it would start members with a
        // configuration that does not match their pods.
        None if set.is_some_and(|set| !pod_template_requires_client_certs(set)) => return,
        None => {
            "the operator cannot list EtcdUsers. It must check that none exist before it stops \
            requiring client certificates. If this message persists, install the CRDs and the \
            ClusterRole of this operator release"
                .to_owned()
        }
        Some(users) => {
            let name = desired.identity.name.as_str();
            let is_synced = |user: &&Arc<EtcdUser>| {
                user.status.as_ref().is_some_and(|it| it.cluster.as_deref() == Some(name))
            };
            let names: Vec<String> =
                users.iter().filter(is_synced).map(|it| it.name_any()).collect();
            let (noun, names, verb) = match names.as_slice() {
                [] => return,
                [only] => ("EtcdUser", only.clone(), "authenticates"),
                [rest @ .., last] => {
                    ("EtcdUsers", format!("{} and {last}", rest.join(", ")), "authenticate")
                }
            };
            format!(
                "the edited spec no longer requires client certificates, but {noun} {names} {verb} \
                 by certificate only. To apply the edit, first delete the {noun}"
            )
        }
    };
    let tls = desired.tls.get_or_insert_with(preferred_mode_tls_settings);
    (tls.mode, tls.client_certificates, tls.kept) = (TlsMode::Required, true, Some(why));
}

/// Keeps client certificates enabled if the operator needs one to log in to etcd. That is the case after joining an
/// existing cluster that has etcd authentication enabled.
pub(super) fn keep_client_certs_for_operator_login(desired: &mut Desired, cluster: &EtcdCluster) {
    let authenticates = cluster.status.as_ref().is_some_and(|it| it.join.authentication);
    desired.has_joined_authentication = authenticates;
    if !authenticates || desired.tls.as_ref().is_some_and(|it| it.client_certificates) {
        return;
    }
    let why = "the spec turns off TLS or client certificates, but the operator needs its \
        certificate to log in while etcd authentication is enabled. To apply the spec, first run \
        `etcdctl auth disable`, which lets every client read and write all keys";
    let tls = desired.tls.get_or_insert_with(preferred_mode_tls_settings);
    (tls.client_certificates, tls.kept) = (true, Some(why.to_owned()));
}

fn preferred_mode_tls_settings() -> DesiredTls {
    DesiredTls {
        mode: TlsMode::Preferred,
        client_certificates: true,
        dns_names: Vec::new(),
        secret: None,
        issuer: None,
        kept: None,
    }
}

fn pod_template_requires_client_certs(set: &StatefulSet) -> bool {
    let template = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref());
    let annotations = template.and_then(|it| it.annotations.as_ref());
    annotations.and_then(|it| it.get(tls::TLS_MODE_ANNOTATION)).map(|it| tls::parse_tls_mode(it))
        == Some(TlsMode::Required)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{
        api::EtcdCluster,
        observe::{LiveObjects, PodView},
        validate::{CurrentMemberConfig, desired_state, resolve_valid_spec},
    };

    /// Whether members keep requiring certificates when the spec disables TLS and the EtcdUsers have not been read yet.
    fn still_requires_certificates(template: &Value) -> bool {
        let cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "namespace": "n", "uid": "the cluster"}, "spec": {"size": 1, "tls": false},
        });
        let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a cluster");
        let set = json!({"spec": {
            "selector": {}, "serviceName": "demo",
            "template": {"metadata": {"annotations": template}},
        }});
        let stateful_set = Some(serde_json::from_value(set).expect("a StatefulSet"));
        let live = LiveObjects { stateful_set, ..LiveObjects::default() };
        let inputs = DesiredStateInputs {
            setup: &CurrentMemberConfig::from_status(&cluster, "cluster.local"),
            live: &live,
            pods: &[(0, PodView { tls: Some(TlsMode::Required), ..PodView::default() })].into(),
            users: None,
            certificates: None,
        };
        let valid = resolve_valid_spec(&cluster, None, |_| Vec::new(), &Default::default())
            .expect("a valid one");
        let tls = desired_state(&valid, &inputs).expect("a valid one").tls;
        assert!(tls.as_ref().is_none_or(|it| it.kept.is_some()));
        tls.is_some()
    }

    #[test]
    fn rollout_is_not_reverted_before_users_are_read() {
        let required = json!({tls::TLS_MODE_ANNOTATION: "Required"});
        assert!(still_requires_certificates(&required), "the rollout has not started");
        let still_requires = still_requires_certificates(&json!({}));
        assert!(!still_requires, "an operator that had read the users started the rollout");
    }
}
