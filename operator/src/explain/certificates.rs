//! Fetches the certificate that each member presents, for display only; it is not compared with the desired one.

use std::collections::BTreeMap;

use futures::future::join_all;
use jiff::Timestamp;
use serde::Serialize;
use tokio::time::timeout;

use super::Explanation;
use crate::{
    backend::{Backend, CONNECT_TIMEOUT},
    cluster::identity::CLIENT_PORT,
    observe::Observed,
    tls::{PresentedCertificate, TlsClient},
    validate::Desired,
};

/// TLS details of one member, as shown by `operator explain`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsSummary {
    /// Issuer of the member's server certificate. `None` if it presents none or is unreachable.
    pub signer: Option<String>,
    pub not_after: Option<Timestamp>,
    /// Name of the ConfigMap with the CAs that the member trusts.
    pub trusts: Option<String>,
}

pub(super) fn member_tls_summary(observed: &Observed, ordinal: u32) -> Option<TlsSummary> {
    let pod = observed.pods.get(&ordinal)?;
    let uses_tls = pod.tls.is_some() || pod.accepted.is_some();
    uses_tls.then(|| TlsSummary { signer: None, not_after: None, trusts: pod.accepted.clone() })
}

/// Performs a new TLS handshake with each member and adds the presented certificate to `explanation`.
pub(super) async fn add_server_certificates(
    explanation: &mut Explanation,
    backend: &Backend,
    client: &TlsClient,
    desired: &Desired,
    observed: &Observed,
) {
    let pods = observed.pods.iter();
    let serving = pods.filter(|(_, pod)| pod.tls.is_some() && pod.ip.is_some());
    let presented = join_all(serving.map(async |(ordinal, pod)| {
        let client = client.clone_without_presented_certificate();
        let address = pod.ip.as_deref().unwrap_or_default();
        let dialled = backend.etcd.dial_tls(address, CLIENT_PORT, &client);
        // Connection errors are ignored: the member's status line already reports them.
        let _ = timeout(CONNECT_TIMEOUT, dialled).await;
        (desired.identity.member_name(*ordinal), client.presented_certificate().cloned())
    }));
    let presented: BTreeMap<String, Option<PresentedCertificate>> =
        presented.await.into_iter().collect();
    for member in &mut explanation.members {
        if let (Some(tls), Some(Some(presented))) = (&mut member.tls, presented.get(&member.name)) {
            tls.signer = Some(presented.signer.clone());
            tls.not_after = Some(presented.not_after);
        }
    }
}
