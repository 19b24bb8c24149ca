//! Issues client certificates for individual etcd users.
//!
//! Invariant: they move to a new CA together with the shared client certificate, so members always accept them.

use jiff::Timestamp;

use super::ActiveCertificates;
use crate::tls::{CertKeyPair, ClusterCas, TlsError, authority::CertificateSubject};

impl ActiveCertificates {
    /// Returns the client certificate for the etcd user `name`, issuing or renewing it if needed.
    ///
    /// While the shared client certificate is still signed by a replaced CA, returns the existing certificate `has`, if
    /// any. Members accept both CAs until then.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn user_certificate(
        &self,
        name: &str,
        has: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        self.issue_or_renew(&CertificateSubject::Client(name), has, signers, now)
    }

    /// Like [`Self::user_certificate`], but without a common name, for clients that log in with a password.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn anonymous_certificate(
        &self,
        has: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        self.issue_or_renew(&CertificateSubject::Nameless, has, signers, now)
    }

    fn issue_or_renew(
        &self,
        holder: &CertificateSubject<'_>,
        has: Option<CertKeyPair>,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Result<Option<CertKeyPair>, TlsError> {
        let has = has.filter(CertKeyPair::is_well_formed);
        let Some(signer) = signers.clients.signer_of(&self.user.certificate) else {
            return Ok(has);
        };
        if let Some(has) = has
            && has.is_up_to_date(signer, now)?
        {
            return Ok(Some(has));
        }
        signer.issue(holder, now).map(Some)
    }
}
