//! Computes the next certificate rotation step, and checks the members' certificates before a CA is removed from trust.
//!
//! Invariants: an unreachable member is assumed to present its old certificates, because it may come back with them.

use futures::future::join_all;
use tokio::time::timeout;

use super::CertificateReconciler;
use crate::{
    backend::CONNECT_TIMEOUT,
    cluster::{
        desired::PeerListeners,
        identity::{CLIENT_PORT, SECURE_PEER_PORT},
    },
    tls::{ActiveCertificates, DesiredCertificates, ExternalCaPolicy, TlsClient, TlsError},
};

impl CertificateReconciler<'_> {
    /// Returns the next rotation state. A CA stays trusted while any member presents a certificate that it signed.
    pub(super) async fn next_rotation_state(
        &self,
        before: &ActiveCertificates,
        target: &DesiredCertificates<'_>,
        policy: ExternalCaPolicy,
    ) -> Result<ActiveCertificates, TlsError> {
        let next = before.next_step_with_policy(target, policy)?;
        if !before.loses_ca_in(&next) || self.trusts_all_member_certificates(&next).await? {
            return Ok(next);
        }
        let target = DesiredCertificates { members_show: false, ..*target };
        before.next_step_with_policy(&target, policy)
    }

    /// Whether every member presents client and peer certificates that the CAs in `next` can verify.
    async fn trusts_all_member_certificates(
        &self,
        next: &ActiveCertificates,
    ) -> Result<bool, TlsError> {
        let (server, names) = (&next.server.certificate, self.client_facing_names());
        let (cas, operator) = (&next.authorities, Some(&next.operator));
        let client = TlsClient::from_server_certificate(cas, operator, server, &names)?;
        let (shown, own_host) = (&next.peer.certificate, ["localhost".to_owned()]);
        let peers = &next.peers_accepted;
        let peer =
            TlsClient::from_server_certificate(peers, Some(&next.peer_client), shown, &own_host)?;
        let pods = self.context.stores.member_pods(&self.desired.identity);
        let listeners = pods.values().flat_map(|pod| {
            let clients = pod.tls.map(|_| (pod, CLIENT_PORT, &client));
            let peers =
                (pod.peers != PeerListeners::Plain).then_some((pod, SECURE_PEER_PORT, &peer));
            clients.into_iter().chain(peers)
        });
        let passed = join_all(listeners.map(async |(pod, port, client)| {
            let client = client.clone_for_new_server();
            let address = pod.ip.as_deref().unwrap_or_default();
            let dialled = self.context.backend.etcd.dial_tls(address, port, &client);
            let _ = timeout(CONNECT_TIMEOUT, dialled).await;
            client.presented_certificate().is_some()
        }));
        Ok(passed.await.into_iter().all(|it| it))
    }
}
