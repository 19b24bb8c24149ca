//! Issues client certificates for individual etcd users.
//!
//! Invariant: they move to a new CA together with the shared client certificate, so members always accept them.

use jiff::Timestamp;

use super::InUse;
use crate::tls::{Pair, Signers, TlsFailed, authority::Holder};

impl InUse {
    /// Returns the client certificate for the etcd user `name`, issuing or renewing it if needed.
    ///
    /// While the shared client certificate is still signed by a replaced CA, returns the existing certificate `has`, if
    /// any. Members accept both CAs until then.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn of_user(
        &self,
        name: &str,
        has: Option<Pair>,
        signers: &Signers,
        now: Timestamp,
    ) -> Result<Option<Pair>, TlsFailed> {
        self.one_more(&Holder::Client(name), has, signers, now)
    }

    /// Like [`Self::user_certificate`], but without a common name, for clients that log in with a password.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn nameless(
        &self,
        has: Option<Pair>,
        signers: &Signers,
        now: Timestamp,
    ) -> Result<Option<Pair>, TlsFailed> {
        self.one_more(&Holder::Nameless, has, signers, now)
    }

    fn one_more(
        &self,
        holder: &Holder<'_>,
        has: Option<Pair>,
        signers: &Signers,
        now: Timestamp,
    ) -> Result<Option<Pair>, TlsFailed> {
        let has = has.filter(Pair::is_whole);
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
