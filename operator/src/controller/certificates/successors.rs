//! Computes the next certificate rotation step, and checks the members' certificates before a CA is removed from trust.
//!
//! Invariants: an unreachable member is assumed to present its old certificates, because it may come back with them.

use futures::future::join_all;
use tokio::time::timeout;

use super::Look;
use crate::{
    backend::CONNECT_TIMEOUT,
    desired::Listeners,
    identity::{CLIENT_PORT, SECURE_PEER_PORT},
    tls::{InUse, Others, TlsClient, TlsFailed, Wanted},
};

impl Look<'_> {
    /// Returns the next rotation state. A CA stays trusted while any member presents a certificate that it signed.
    pub(super) async fn after(
        &self,
        before: &InUse,
        wanted: &Wanted<'_>,
        others: Others,
    ) -> Result<InUse, TlsFailed> {
        let next = before.next_with(wanted, others)?;
        if !before.forgets_with(&next) || self.all_pass_with(&next).await? {
            return Ok(next);
        }
        let wanted = Wanted { members_show: false, ..*wanted };
        before.next_with(&wanted, others)
    }

    /// Whether every member's client and peer certificates verify against only the CAs in `next`.
    async fn all_pass_with(&self, next: &InUse) -> Result<bool, TlsFailed> {
        let (server, names) = (&next.server.certificate, self.names_of_clients());
        let client = TlsClient::of_server(&next.authorities, Some(&next.operator), server, &names)?;
        let (shown, own_host) = (&next.peer.certificate, ["localhost".to_owned()]);
        let peers = &next.peers_accepted;
        let peer = TlsClient::of_server(peers, Some(&next.peer_client), shown, &own_host)?;
        let pods = self.context.stores.pods_of(&self.desired.identity);
        let ways = pods.values().flat_map(|pod| {
            let clients = pod.tls.map(|_| (pod, CLIENT_PORT, &client));
            let peers = (pod.peers != Listeners::Plain).then_some((pod, SECURE_PEER_PORT, &peer));
            clients.into_iter().chain(peers)
        });
        let passed = join_all(ways.map(async |(pod, port, client)| {
            let client = client.afresh();
            let address = pod.ip.as_deref().unwrap_or_default();
            let dialled = self.context.backend.etcd.dial_tls(address, port, &client);
            let _ = timeout(CONNECT_TIMEOUT, dialled).await;
            client.shown().is_some()
        }));
        Ok(passed.await.into_iter().all(|it| it))
    }
}
