//! The desired certificates of a cluster, and the CA that signs each, with or without a user-supplied server
//! certificate.

use jiff::Timestamp;

use crate::tls::{Authorities, ExternalCertificate, Pair, Signers, TlsFailed, authority::Holder};

/// Inputs that determine which certificates a cluster should have.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The cluster's client and peer CAs.
    pub signers: &'a Signers,
    /// The user-supplied server certificate, if one is configured.
    pub own: Option<&'a ExternalCertificate>,
    /// DNS names and IP addresses that clients use to reach members.
    pub names: &'a [String],
    /// DNS names that members use to reach each other.
    pub peer_names: &'a [String],
    /// Whether every running member was started with the current CA bundles.
    pub members_know: bool,
    /// Whether every member serves the current certificate. Mounted Secret files can be stale.
    pub members_show: bool,
    /// The current time.
    pub now: Timestamp,
}

/// Whether members accept client certificates from the external CA that signed their server certificate. That CA may
/// also issue certificates to unrelated requesters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Others {
    /// Members also accept client certificates from the external CA.
    Accepted,
    /// Members accept client certificates only from the cluster's own CAs.
    Refused,
}

/// Returns the certificates of the current and the next CA.
pub(super) fn both(signers: &Authorities) -> Vec<String> {
    let Authorities { current, next } = signers;
    vec![current.certificate.clone(), next.certificate.clone()]
}

impl Wanted<'_> {
    pub(super) fn server(&self) -> Result<Pair, TlsFailed> {
        let signers = &self.signers.clients;
        match self.own {
            Some(own) => Ok(own.server.clone()),
            None => signers.issue(&Holder::Server(self.names), self.now),
        }
    }

    pub(super) fn client(&self, name: &str) -> Result<Pair, TlsFailed> {
        let signers = &self.signers.clients;
        signers.issue(&Holder::Client(name), self.now)
    }

    pub(super) fn nameless(&self) -> Result<Pair, TlsFailed> {
        self.signers.clients.issue(&Holder::Nameless, self.now)
    }

    pub(super) fn peer(&self, holder: &Holder<'_>) -> Result<Pair, TlsFailed> {
        self.signers.peers.issue(holder, self.now)
    }

    /// Returns the CAs that clients must trust to verify the server certificate.
    pub(super) fn authorities(&self) -> Vec<String> {
        match self.own {
            Some(own) => own.authorities.clone(),
            None => both(&self.signers.clients),
        }
    }

    /// Returns the CAs that members must trust to verify client certificates.
    pub(super) fn accepted(&self, others: Others) -> Vec<String> {
        let own = self.own.iter().filter(|_| others == Others::Accepted);
        let own = own.flat_map(|own| own.authorities.clone());
        let mut all = both(&self.signers.clients);
        all.extend(own);
        all
    }
}
