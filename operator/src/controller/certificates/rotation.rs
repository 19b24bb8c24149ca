//! Computes the next certificate rotation step. Before distrusting a CA, checks that no member still depends on it.
//!
//! Invariants: an unreachable member is assumed to still use its old certificates, since it may return with them.

use std::collections::BTreeMap;

use futures::future::join_all;
use tokio::time::timeout;

use super::{CertificateError, CertificateReconciler};
use crate::{
    backend::CONNECT_TIMEOUT,
    cluster::{
        desired::PeerListenerTlsMode,
        identity::{CLIENT_PORT, SECURE_PEER_PORT},
    },
    observe::{PodView, list_live_pods},
    tls::{
        ActiveCertificates, DesiredCertificates, ExternalCaClientCertPolicy, TlsClient, TlsError,
    },
};

impl CertificateReconciler<'_> {
    /// Returns the certificates for the next rotation step. An old CA stays trusted while any member still uses it.
    pub(super) async fn certificates_after_rotation_step(
        &self,
        before: &ActiveCertificates,
        target: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> Result<ActiveCertificates, CertificateError> {
        let mut target = self.join.postpone_unsafe_ca_rotation(before, target);
        if before.next_rotation_step_with_ca_policy(&target, policy)? == *before {
            return Ok(before.clone());
        }
        // A step could lock out a member whose pod is missing from a stale cache.
        let pods = list_live_pods(&self.context.backend.kube, &self.desired.identity).await?;
        let bundle = self.trust_bundle_name(before);
        let mut mounted_bundles = pods.values().filter_map(|pod| pod.accepted.as_ref());
        target.members_know &= mounted_bundles.all(|name| *name == bundle);
        let next = before.next_rotation_step_with_ca_policy(&target, policy)?;
        if !before.has_trusted_ca_missing_from(&next)
            || self.trusts_all_member_certificates(&next, &pods).await?
        {
            return Ok(next);
        }
        target.members_show = false;
        Ok(before.next_rotation_step_with_ca_policy(&target, policy)?)
    }

    /// Connects to every member's client and peer port, and returns whether the CAs in `next` verify all certificates.
    async fn trusts_all_member_certificates(
        &self,
        next: &ActiveCertificates,
        pods: &BTreeMap<u32, PodView>,
    ) -> Result<bool, TlsError> {
        let client = next.build_operator_client(&self.client_facing_dns_names())?;
        let (shown, own_host) = (&next.peer.certificate, ["localhost".to_owned()]);
        let peers = &next.peers_accepted;
        let peer =
            TlsClient::from_server_certificate(peers, Some(&next.peer_client), shown, &own_host)?;
        let listeners = pods.values().flat_map(|pod| {
            let clients = pod.tls.map(|_| (pod, CLIENT_PORT, &client));
            let peers =
                (pod.peers != PeerListenerTlsMode::Plain).then_some((pod, SECURE_PEER_PORT, &peer));
            clients.into_iter().chain(peers)
        });
        let passed = join_all(listeners.map(async |(pod, port, client)| {
            let client = client.clone_without_presented_certificate();
            let address = pod.ip.as_deref().unwrap_or_default();
            let dialled = self.context.backend.etcd.dial_tls(address, port, &client);
            let _ = timeout(CONNECT_TIMEOUT, dialled).await;
            client.presented_certificate().is_some()
        }));
        Ok(passed.await.into_iter().all(|it| it))
    }
}
