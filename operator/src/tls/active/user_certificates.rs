//! Issues client certificates for individual etcd users.
//!
//! They are signed by the CA of the cluster's shared client certificate, because members always trust that CA.

use jiff::Timestamp;

use super::ActiveCertificates;
use crate::tls::{CertKeyPair, ClusterCas, TlsError, ca::CertificateSubject};

impl ActiveCertificates {
    /// Returns the client certificate for the etcd user `name`: `existing` if it is up to date, otherwise a new one.
    ///
    /// A new certificate is signed by the CA that signed the shared client certificate (`self.user`). If a CA rotation
    /// has already removed that CA from `signers`, nothing can be issued, so this returns `existing`. That is safe
    /// because members trust the removed CA until the shared certificate is reissued.
    pub(crate) fn issue_or_renew_user_certificate(
        &self,
        name: &str,
        existing: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        self.issue_or_renew(&CertificateSubject::Client(name), existing, signers, now)
    }

    /// Returns a client certificate without a common name, for clients that log in with a password. Reuses `existing`
    /// unless it needs renewal.
    pub(crate) fn client_cert_without_common_name(
        &self,
        existing: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        self.issue_or_renew(&CertificateSubject::Nameless, existing, signers, now)
    }

    fn issue_or_renew(
        &self,
        subject: &CertificateSubject<'_>,
        existing: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        let existing = existing.filter(CertKeyPair::is_well_formed);
        let Some(signer) = signers.clients.signer_of(&self.user.certificate) else {
            return Ok(existing);
        };
        if let Some(existing) = existing
            && existing.is_up_to_date(signer, now)?
        {
            return Ok(Some(existing));
        }
        signer.issue(subject, now).map(Some)
    }
}
