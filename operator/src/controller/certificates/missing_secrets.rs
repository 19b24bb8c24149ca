//! Cheaply detects deleted client Secrets, so that they are recreated before the next full certificate reconcile.
//!
//! Reads only metadata, which the API server serves from its watch cache.

use std::sync::Arc;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, api::GetParams};

use super::ReconcileContext;
use crate::{
    api::{EtcdCluster, EtcdUser},
    cluster::desired::Desired,
    resources::tls::user_secret_name,
};

/// Whether a client Secret has been deleted. Application pods that mount it cannot start without it.
pub(super) async fn is_client_secret_missing(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
    desired: &Desired,
    users: &[Arc<EtcdUser>],
) -> bool {
    let Some(tls) = &desired.tls else { return false };
    if !context.memory.is_secret_check_due(cluster) {
        return false;
    }
    let users = users.iter().filter(|_| tls.client_certificates);
    let shared = desired.identity.client_tls_secret_name();
    let names = users.map(|user| user_secret_name(user)).chain([shared]);
    let namespace = &desired.identity.namespace;
    let secrets: Api<Secret> = Api::namespaced(context.backend.kube.clone(), namespace);
    let checks = names.map(async |name| {
        let found = secrets.get_metadata_with(&name, &GetParams::any()).await;
        matches!(found, Err(kube::Error::Api(answer)) if answer.code == 404)
    });
    join_all(checks).await.contains(&true)
}
