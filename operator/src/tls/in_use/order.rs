//! Computes the next step of a certificate or CA rotation: trust the new CA, switch to its certificates, then stop
//! trusting the old CA.
//!
//! Invariants: no step leaves a member and a client that reject each other. Each step depends only on the certificates
//! in use, the desired ones and the time.

use jiff::{SignedDuration, Timestamp};

use super::{InUse, Others, Wanted, wanted::both};
use crate::tls::{
    Authorities, Pair, Signers, TlsFailed,
    authority::{Holder, RENEWED_BEFORE},
    certificate::{expires, leads_to, names_of},
};

/// Time for a new CA bundle to reach clients before its certificates are used. The kubelet refreshes mounted Secrets
/// within a minute or two.
pub(super) const HEARD_WITHIN: SignedDuration = SignedDuration::from_mins(5);

/// Common name of the operator's certificate. With auth enabled, etcd uses it as the user name, and `root` has full
/// access.
const OPERATOR: &str = "root";
const USER: &str = "client";

/// Common name of the client certificate that members present to their peers.
const PEER: &str = "peer";

impl InUse {
    /// Issues the initial certificates of a new cluster.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn first(wanted: &Wanted<'_>) -> Result<Self, TlsFailed> {
        Self::first_with(wanted, Others::Accepted)
    }

    /// Like [`Self::initial`], with a choice of whether members accept client certificates from an external CA.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn first_with(wanted: &Wanted<'_>, others: Others) -> Result<Self, TlsFailed> {
        Ok(Self {
            server: wanted.server()?,
            authorities: wanted.authorities(),
            changed: wanted.now,
            operator: wanted.client(OPERATOR)?,
            user: wanted.client(USER)?,
            gateway: Some(wanted.nameless()?),
            accepted: wanted.accepted(others),
            peer: wanted.peer(&Holder::Server(wanted.peer_names))?,
            peer_client: wanted.peer(&Holder::Client(PEER))?,
            peers_accepted: both(&wanted.signers.peers),
        })
    }

    /// Returns the certificates after the next rotation step, or an unchanged copy if they are up to date.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn next(&self, wanted: &Wanted<'_>) -> Result<Self, TlsFailed> {
        self.next_with(wanted, Others::Accepted)
    }

    /// Like [`Self::next_step`], with a choice of whether members accept client certificates from an external CA.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn next_with(&self, wanted: &Wanted<'_>, others: Others) -> Result<Self, TlsFailed> {
        let next = self.with_new_certificates(wanted)?;
        // Members and clients keep presenting their old certificates for a while.
        let is_forgotten = next == *self && self.is_heard(wanted) && wanted.members_show;
        let still = |earlier: &[String], all: Vec<String>, shown: &[&Pair], is_kept: bool| {
            let signs = |it: &String| shown.iter().any(|pair| leads_to(&pair.certificate, it));
            let is_kept = |it: &String| is_kept && wanted.signers.clients.include(it);
            let earlier = earlier.iter().filter(|it| !all.contains(it));
            let earlier = earlier.filter(|it| !is_forgotten || signs(it) || is_kept(it));
            let earlier: Vec<String> = earlier.cloned().collect();
            all.into_iter().chain(earlier).collect()
        };
        let Signers { clients, peers } = wanted.signers;
        let server = [&next.server];
        let authorities = still(&self.authorities, wanted.authorities(), &server, false);
        // Clients may keep the certificate that they loaded at startup for a long time. Both CA bundles change together
        // because each change restarts the members.
        let shown = [&next.operator, &next.user];
        let is_kept = clients.follow_another(wanted.now)?;
        let accepted = still(&self.accepted, wanted.accepted(others), &shown, is_kept);
        let shown = [&next.peer, &next.peer_client];
        let is_kept = peers.follow_another(wanted.now)?;
        let peers_accepted = still(&self.peers_accepted, both(peers), &shown, is_kept);
        let next = Self { authorities, accepted, peers_accepted, ..next };
        let changed = if next == *self { self.changed } else { wanted.now };
        Ok(Self { changed, ..next })
    }

    /// When the server certificate expires, or an earlier client or peer certificate whose renewal is overdue. That happens
    /// while the members have yet to restart for a new CA.
    pub(crate) fn first_expiry(&self, now: Timestamp) -> Result<Timestamp, TlsFailed> {
        let mut first = expires(&self.server.certificate)?;
        for pair in [&self.operator, &self.user, &self.peer, &self.peer_client] {
            let end = expires(&pair.certificate)?;
            if end.duration_since(now) < RENEWED_BEFORE {
                first = first.min(end);
            }
        }
        Ok(first)
    }

    fn with_new_certificates(&self, wanted: &Wanted<'_>) -> Result<Self, TlsFailed> {
        let Signers { clients, peers } = wanted.signers;
        let must_change = |pair: &Pair, signers: &Authorities, accepted: &[String]| {
            let signer = &signers.current;
            let is_accepted = wanted.members_know && accepted.contains(&signer.certificate);
            // A renewal by the same CA needs no new trust, so it does not wait for restarts.
            let is_renewal = leads_to(&pair.certificate, &signer.certificate);
            // An expired certificate is rejected anyway, so replacing it is always safe.
            let may_change = is_accepted || is_renewal || expires(&pair.certificate)? <= wanted.now;
            Ok::<_, TlsFailed>(may_change && !pair.is_up_to_date(signer, wanted.now)?)
        };
        let client = |pair: &Pair, name| {
            if must_change(pair, clients, &self.accepted)? {
                return wanted.client(name);
            }
            Ok(pair.clone())
        };
        let peer = |pair: &Pair, holder: &Holder<'_>| {
            if must_change(pair, peers, &self.peers_accepted)? {
                return wanted.peer(holder);
            }
            Ok(pair.clone())
        };
        let next = Self {
            server: if self.may_show_another(wanted)? && !self.shows_the_wanted(wanted)? {
                wanted.server()?
            } else {
                self.server.clone()
            },
            operator: client(&self.operator, OPERATOR)?,
            user: client(&self.user, USER)?,
            peer: peer(&self.peer, &Holder::Server(wanted.peer_names))?,
            peer_client: peer(&self.peer_client, &Holder::Client(PEER))?,
            ..self.clone()
        };
        let gateway = next.nameless(self.gateway.clone(), wanted.signers, wanted.now)?;
        Ok(Self {
            // Members cannot start without a gateway certificate.
            gateway: Some(gateway.map_or_else(|| wanted.nameless(), Ok)?),
            ..next
        })
    }

    /// Whether the last change has had time to reach all members and clients.
    fn is_heard(&self, wanted: &Wanted<'_>) -> bool {
        wanted.now.duration_since(self.changed) >= HEARD_WITHIN
    }

    fn shows_the_wanted(&self, wanted: &Wanted<'_>) -> Result<bool, TlsFailed> {
        if let Some(own) = wanted.own {
            return Ok(self.server == own.server);
        }
        let has = names_of(&self.server.certificate)?;
        let is_named = wanted.names.iter().all(|name| has.contains(name));
        let signer = &wanted.signers.clients.current;
        Ok(is_named && self.server.is_up_to_date(signer, wanted.now)?)
    }

    /// Whether clients already trust the CA of the next server certificate, or the current certificate has expired.
    fn may_show_another(&self, wanted: &Wanted<'_>) -> Result<bool, TlsFailed> {
        let signers = wanted.authorities();
        let are_told = signers.iter().all(|it| self.authorities.contains(it));
        let has_ended = expires(&self.server.certificate)? <= wanted.now;
        Ok(are_told && self.is_heard(wanted) || has_ended)
    }
}
