//! Model-checks certificate rotation: no order of events may cause a rejected TLS connection.
//!
//! At any time, a member may restart, and the user may replace the CAs or supply an external certificate. A Secret
//! update can take arbitrarily long to reach a member. It reaches the user's etcd client within the time that the
//! operator allows for clients to load a new CA.
//!
//! The operator's real code decides each step, on real certificates. To keep the search small, a state records only
//! which CA signed each certificate. Expiry and renewal are left to the operator's tests.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use operator::tls::{
    ActiveCertificates, CertKeyPair, ClusterCas, DesiredCertificates, ExternalCertificate,
};

/// The number of processes that mount certificates: two etcd members and the user's etcd client.
const CERT_MOUNTING_PROCESS_COUNT: usize = 3;
const MEMBER_COUNT: usize = CERT_MOUNTING_PROCESS_COUNT - 1;

/// How far the model backdates a CA change, to simulate that the operator has waited for clients to load the new CA.
const CA_PROPAGATION_DELAY: SignedDuration = SignedDuration::from_mins(6);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SigningCa {
    /// The cluster's own CA. The number counts how often the user has replaced the CAs.
    Cluster(u8),
    /// A CA that the operator generates ahead of time for the next rotation. `Next(n)` will replace `Cluster(n)`.
    Next(u8),
    /// The external CA of a user-supplied certificate.
    Company(u8),
}

/// The model's summary of a cluster's certificates: which CA signed each one, and which CAs each trust bundle lists.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SignersAndTrustBundles {
    server: SigningCa,
    authorities: Vec<SigningCa>,
    operator: SigningCa,
    user: SigningCa,
    accepted: Vec<SigningCa>,
    peer: SigningCa,
    peer_client: SigningCa,
    peers_accepted: Vec<SigningCa>,
}

/// How far the latest change to the certificate Secrets has spread to the members and the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SecretPropagationStage {
    /// The Secrets have just changed. The members and the user's etcd client may still see the old certificate files.
    New,
    /// The user's etcd client has the new certificate files, but the members may still have the old ones.
    Arrived,
    /// The operator has finished waiting for clients to load the new CA bundle.
    Done,
}

/// Identifies a set of certificate signers by its index in `CertificateFixtures::sets`.
type SignerSetId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CertRotationState {
    signers: u8,
    company: Option<u8>,
    now: SignerSetId,
    age: SecretPropagationStage,
    files: [SignerSetId; CERT_MOUNTING_PROCESS_COUNT],
    /// The certificates that each member had at startup. A member trusts only the CAs that it loaded then.
    started: [SignerSetId; MEMBER_COUNT],
}

/// The inputs of one rotation decision by the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CertRotationDecisionInput {
    now: SignerSetId,
    signers: u8,
    company: Option<u8>,
    members_know: bool,
    members_show: bool,
    is_propagated: bool,
}

/// A function that computes one certificate rotation step: the operator's own, or a deliberately buggy one for tests.
pub type CertRotationStepFn<'a> =
    &'a dyn Fn(&ActiveCertificates, &DesiredCertificates<'_>) -> ActiveCertificates;

/// Runs one step of the operator's real certificate rotation, and returns the certificates that replace `in_use`.
///
/// # Panics
/// If a certificate cannot be generated because the random number generator fails.
#[must_use]
pub fn next_rotation_step(
    in_use: &ActiveCertificates,
    desired: &DesiredCertificates<'_>,
) -> ActiveCertificates {
    in_use.next_rotation_step(desired).expect("a certificate can be made")
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertRotationReport {
    pub worlds: usize,
    /// The first rejected TLS connection, and the steps that lead to it.
    pub refused: Option<(String, Vec<String>)>,
}

/// Real certificates for every CA in the model, and a cache of the operator's certificate rotation decisions.
struct CertificateFixtures<'a> {
    rule: CertRotationStepFn<'a>,
    time: Timestamp,
    clusters: Vec<(ClusterCas, ActiveCertificates)>,
    companies: Vec<ExternalCertificate>,
    sets: Vec<SignersAndTrustBundles>,
    signed: BTreeMap<String, SigningCa>,
    decisions: BTreeMap<CertRotationDecisionInput, SignerSetId>,
}

const SERVICE_DNS_NAME: &str = "demo-client.default.svc";

fn desired_certificates<'a>(
    signers: &'a ClusterCas,
    names: &'a [String],
    now: Timestamp,
) -> DesiredCertificates<'a> {
    DesiredCertificates {
        signers,
        own: None,
        names,
        joined: None,
        peer_names: names,
        members_know: true,
        members_show: true,
        now,
    }
}

impl<'a> CertificateFixtures<'a> {
    fn new(rule: CertRotationStepFn<'a>, changes: u8) -> Self {
        let time = "2026-12-21T00:00:00Z".parse().expect("a time");
        let names = [SERVICE_DNS_NAME.to_owned()];
        let begin = |name: &str| {
            let signers = ClusterCas::new(name, time).expect("authorities");
            let desired = desired_certificates(&signers, &names, time);
            let first = ActiveCertificates::issue_for_new_cluster(&desired).expect("certificates");
            (signers, first)
        };
        let companies = (0..=changes).map(|_| {
            let (signers, first) = begin("company");
            let authorities = vec![signers.clients.current.certificate];
            ExternalCertificate { server: first.server, authorities }
        });
        Self {
            rule,
            time,
            companies: companies.collect(),
            clusters: (0..=changes).map(|_| begin("demo")).collect(),
            sets: Vec::new(),
            signed: BTreeMap::new(),
            decisions: BTreeMap::new(),
        }
    }

    fn fixture_of_signer(&self, signer: SigningCa) -> &(ClusterCas, ActiveCertificates) {
        let (SigningCa::Cluster(index) | SigningCa::Next(index) | SigningCa::Company(index)) =
            signer;
        &self.clusters[usize::from(index)]
    }

    fn server_certificate(&self, signer: SigningCa) -> CertKeyPair {
        match signer {
            SigningCa::Company(number) => self.companies[usize::from(number)].server.clone(),
            _ => self.fixture_of_signer(signer).1.server.clone(),
        }
    }

    fn ca_certificate(&self, signer: SigningCa, is_peer_ca: bool) -> String {
        let ClusterCas { clients, peers } = &self.fixture_of_signer(signer).0;
        let both = if is_peer_ca { peers } else { clients };
        match signer {
            SigningCa::Cluster(_) => both.current.certificate.clone(),
            SigningCa::Next(_) => both.next.certificate.clone(),
            SigningCa::Company(index) => self.companies[usize::from(index)].authorities[0].clone(),
        }
    }

    fn all_signing_cas(&self) -> impl Iterator<Item = SigningCa> {
        let clusters = (0_u8..).take(self.clusters.len());
        let clusters = clusters.flat_map(|it| [SigningCa::Cluster(it), SigningCa::Next(it)]);
        clusters.chain((0_u8..).take(self.companies.len()).map(SigningCa::Company))
    }

    fn build_certificates(
        &self,
        set: &SignersAndTrustBundles,
        is_propagated: bool,
    ) -> ActiveCertificates {
        let list = |signers: &[SigningCa], is_peer_ca| {
            signers.iter().map(|it| self.ca_certificate(*it, is_peer_ca)).collect()
        };
        let ago = if is_propagated { CA_PROPAGATION_DELAY } else { SignedDuration::ZERO };
        ActiveCertificates {
            server: self.server_certificate(set.server),
            authorities: list(&set.authorities, false),
            changed: self.time - ago,
            operator: self.fixture_of_signer(set.operator).1.operator.clone(),
            user: self.fixture_of_signer(set.user).1.user.clone(),
            // The gateway certificate always has the same signer as the user's.
            gateway: self.fixture_of_signer(set.user).1.gateway.clone(),
            accepted: list(&set.accepted, false),
            peer: self.fixture_of_signer(set.peer).1.peer.clone(),
            peer_client: self.fixture_of_signer(set.peer_client).1.peer_client.clone(),
            peers_accepted: list(&set.peers_accepted, true),
        }
    }

    fn find_signing_ca(&mut self, pair: &CertKeyPair, is_peer_ca: bool) -> SigningCa {
        if let Some(known) = self.signed.get(&pair.certificate) {
            return *known;
        }
        let is_signer = |it: &SigningCa| pair.is_signed_by(&self.ca_certificate(*it, is_peer_ca));
        let found =
            self.all_signing_cas().find(is_signer).expect("a known CA signed the certificate");
        self.signed.insert(pair.certificate.clone(), found);
        found
    }

    fn identify_signers(&mut self, active: &ActiveCertificates) -> SignersAndTrustBundles {
        let mut signer = |pair, is_peer_ca| self.find_signing_ca(pair, is_peer_ca);
        let server = signer(&active.server, false);
        let operator = signer(&active.operator, false);
        let user = signer(&active.user, false);
        let (peer, peer_client) = (signer(&active.peer, true), signer(&active.peer_client, true));
        let list = |certificates: &[String], is_peer_ca| {
            let signers = certificates.iter().map(|certificate| {
                let mut all = self.all_signing_cas();
                let found = all.find(|it| self.ca_certificate(*it, is_peer_ca) == *certificate);
                found.expect("the bundle contains only known CAs")
            });
            signers.collect()
        };
        SignersAndTrustBundles {
            server,
            authorities: list(&active.authorities, false),
            operator,
            user,
            accepted: list(&active.accepted, false),
            peer,
            peer_client,
            peers_accepted: list(&active.peers_accepted, true),
        }
    }

    fn intern_signer_set(&mut self, set: SignersAndTrustBundles) -> SignerSetId {
        let known = self.sets.iter().position(|it| *it == set);
        known.unwrap_or_else(|| {
            self.sets.push(set);
            self.sets.len() - 1
        })
    }

    fn signers_after_rotation_step(&mut self, input: CertRotationDecisionInput) -> SignerSetId {
        if let Some(known) = self.decisions.get(&input) {
            return *known;
        }
        let names = [SERVICE_DNS_NAME.to_owned()];
        let signers = &self.clusters[usize::from(input.signers)].0;
        let own = input.company.map(|it| &self.companies[usize::from(it)]);
        let desired = DesiredCertificates {
            own,
            members_know: input.members_know,
            members_show: input.members_show,
            ..desired_certificates(signers, &names, self.time)
        };
        let now = self.build_certificates(&self.sets[input.now], input.is_propagated);
        let next = (self.rule)(&now, &desired);
        let next = self.identify_signers(&next);
        let next = self.intern_signer_set(next);
        self.decisions.insert(input, next);
        next
    }

    /// Whether the CA bundles in `verifier` trust the server and peer certificates in `presented`.
    ///
    /// Ignores the client certificate that a member uses to dial its peers, because the operator cannot observe it.
    /// That client certificate is rotated together with the server and peer certificates.
    fn is_trusted_by(&self, presented: SignerSetId, verifier: SignerSetId) -> bool {
        let (presented, verifier) = (&self.sets[presented], &self.sets[verifier]);
        verifier.authorities.contains(&presented.server)
            && verifier.peers_accepted.contains(&presented.peer)
    }

    fn have_same_ca_bundles(&self, one: SignerSetId, other: SignerSetId) -> bool {
        let (one, other) = (&self.sets[one], &self.sets[other]);
        one.accepted == other.accepted && one.peers_accepted == other.peers_accepted
    }
}

impl CertRotationState {
    fn new(certs: &mut CertificateFixtures<'_>) -> Self {
        let first = certs.clusters[0].1.clone();
        let first = certs.identify_signers(&first);
        let now = certs.intern_signer_set(first);
        Self {
            signers: 0,
            company: None,
            now,
            age: SecretPropagationStage::Done,
            files: [now; CERT_MOUNTING_PROCESS_COUNT],
            started: [now; MEMBER_COUNT],
        }
    }

    fn reconcile_certificates(mut self, certs: &mut CertificateFixtures<'_>) -> Self {
        let mut started = self.started.iter();
        let input = CertRotationDecisionInput {
            now: self.now,
            signers: self.signers,
            company: self.company,
            members_know: started.all(|it| certs.have_same_ca_bundles(*it, self.now)),
            members_show: true,
            is_propagated: self.age == SecretPropagationStage::Done,
        };
        let mut next = certs.signers_after_rotation_step(input);
        let files = &self.files[..MEMBER_COUNT];
        if !files.iter().all(|it| certs.is_trusted_by(*it, next)) {
            let input = CertRotationDecisionInput { members_show: false, ..input };
            next = certs.signers_after_rotation_step(input);
        }
        if next != self.now {
            (self.now, self.age) = (next, SecretPropagationStage::New);
        }
        self
    }

    fn successors(
        &self,
        certs: &mut CertificateFixtures<'_>,
        max_ca_changes: u8,
    ) -> Vec<(String, Self)> {
        let reconciled = self.reconcile_certificates(certs);
        let mut steps = vec![("the operator reconciles the certificates".to_owned(), reconciled)];
        let mut step = |what: String, change: &dyn Fn(&mut Self)| {
            let mut after = *self;
            change(&mut after);
            steps.push((what, after));
        };
        step("time passes".to_owned(), &|it| match it.age {
            SecretPropagationStage::New => {
                it.age = SecretPropagationStage::Arrived;
                it.files[MEMBER_COUNT] = it.now;
            }
            SecretPropagationStage::Arrived | SecretPropagationStage::Done => {
                it.age = SecretPropagationStage::Done
            }
        });
        for member in 0..MEMBER_COUNT {
            step(format!("member {member} restarts"), &|it| it.started[member] = it.now);
        }
        for holder in 0..CERT_MOUNTING_PROCESS_COUNT {
            let who =
                if holder < MEMBER_COUNT { format!("member {holder}") } else { "the user".into() };
            let what = format!("{who} receives the updated certificate files");
            step(what, &|it| it.files[holder] = it.now);
        }
        if self.signers < max_ca_changes {
            step("the user deletes the CA Secret".to_owned(), &|it| it.signers += 1);
        }
        for company in 0..=max_ca_changes {
            if self.company.is_none_or(|now| now < company) {
                let what = format!("the user supplies a certificate from external CA {company}");
                step(what, &|it| it.company = Some(company));
            }
        }
        steps
    }

    fn find_tls_handshake_problem(&self, certs: &CertificateFixtures<'_>) -> Option<String> {
        let set = |id: SignerSetId| &certs.sets[id];
        let (files, now) = (self.files.map(set), set(self.now));
        let (user, members) = files.split_last()?;
        for (number, (member, started)) in members.iter().zip(self.started.map(set)).enumerate() {
            let rejection = |what: &str| Some(format!("{what} member {number}"));
            if !user.authorities.contains(&member.server) {
                return rejection("the user's client rejects the certificate of");
            }
            if !now.authorities.contains(&member.server) {
                return rejection("the operator rejects the certificate of");
            }
            let mut clients = [user.user, now.operator].into_iter();
            if !clients.all(|it| started.accepted.contains(&it)) {
                return rejection("a client certificate is rejected by");
            }
            let mut shown = members.iter().flat_map(|it| [it.peer, it.peer_client]);
            if !shown.all(|it| started.peers_accepted.contains(&it)) {
                return rejection("a peer certificate is rejected by");
            }
        }
        None
    }
}

/// Checks that certificate rotation never causes a rejected TLS connection. `rule` computes each rotation step. The
/// search covers every order of events in which the user replaces the CAs at most `max_ca_changes` times.
#[must_use]
pub fn check_certificate_rotation(
    rule: CertRotationStepFn<'_>,
    max_ca_changes: u8,
) -> CertRotationReport {
    let mut certs = CertificateFixtures::new(rule, max_ca_changes);
    let first = CertRotationState::new(&mut certs);
    let mut known = BTreeSet::from([first]);
    // Each state with the index of its parent and the step that led to it.
    let mut all: Vec<(CertRotationState, usize, String)> = vec![(first, 0, String::new())];
    let mut next = 0;
    while let Some(world) = all.get(next).map(|(world, ..)| *world) {
        if let Some(refused) = world.find_tls_handshake_problem(&certs) {
            let refused = Some((refused, steps_leading_to(&all, next)));
            return CertRotationReport { worlds: all.len(), refused };
        }
        for (what, after) in world.successors(&mut certs, max_ca_changes) {
            if known.insert(after) {
                all.push((after, next, what));
            }
        }
        next += 1;
    }
    CertRotationReport { worlds: all.len(), refused: None }
}

fn steps_leading_to(
    visited: &[(CertRotationState, usize, String)],
    mut state_index: usize,
) -> Vec<String> {
    let mut steps = Vec::new();
    while state_index != 0 {
        steps.push(visited[state_index].2.clone());
        state_index = visited[state_index].1;
    }
    steps.reverse();
    steps
}
