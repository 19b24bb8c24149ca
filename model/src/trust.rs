//! Model check of certificate rotation: no TLS connection is rejected in any order of events, within bounds.
//!
//! Secret volumes update late, members restart at any time, and the user may replace the CAs or supply an external
//! certificate at any time. Members' files lag by any amount; the user's lag by less than the time that clients are
//! given to pick up a new CA.
//!
//! The operator's real code decides each step, on real certificates. A state records only the signer of each
//! certificate, so equivalent states are merged. Expiry and renewal are tested in the operator instead.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use operator::tls::{ExternalCertificate, InUse, Pair, Signers, Wanted};

/// The number of parties that mount certificates: the members, then the user.
const HOLDERS: usize = 3;
const MEMBERS: usize = HOLDERS - 1;

/// Longer than the time that clients are given to pick up a changed CA bundle.
const LONG: SignedDuration = SignedDuration::from_mins(6);

/// Identifies the CA that signed a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signer {
    /// The cluster's current CA, numbered by how often the user has replaced the CAs.
    Cluster(u8),
    /// The designated successor of the cluster CA with the same number.
    Next(u8),
    /// The external CA of a user-supplied certificate.
    Company(u8),
}

/// The certificates and CA bundles in use, each reduced to its signer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seal {
    server: Signer,
    authorities: Vec<Signer>,
    operator: Signer,
    user: Signer,
    accepted: Vec<Signer>,
    peer: Signer,
    peer_client: Signer,
    peers_accepted: Vec<Signer>,
}

/// The stage that the latest certificate change has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Age {
    /// Any mounted files may still be the old ones.
    New,
    /// The user has the new files.
    Arrived,
    /// The propagation delay for clients has passed.
    Heard,
}

/// An index into `CertificateFixtures::seals`.
type Id = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    signers: u8,
    company: Option<u8>,
    now: Id,
    age: Age,
    files: [Id; HOLDERS],
    /// For each member, the signer set whose CA bundles it loaded at startup.
    started: [Id; MEMBERS],
}

/// The inputs of one rotation decision by the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    now: Id,
    signers: u8,
    company: Option<u8>,
    members_know: bool,
    members_show: bool,
    is_heard: bool,
}

/// Decides the next certificates to use: [`InUse::next`], or a variant with a planted bug.
pub type Rule<'a> = &'a dyn Fn(&InUse, &Wanted<'_>) -> InUse;

/// Applies the operator's real rotation rule.
///
/// # Panics
///
/// If a certificate cannot be generated because the random number generator fails.
#[must_use]
pub fn next(in_use: &InUse, wanted: &Wanted<'_>) -> InUse {
    in_use.next(wanted).expect("a certificate can be made")
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub worlds: usize,
    /// The first rejected TLS connection, and the steps that lead to it.
    pub refused: Option<(String, Vec<String>)>,
}

/// Real certificates for every possible signer, and the memoized rotation decisions.
struct Notary<'a> {
    rule: Rule<'a>,
    time: Timestamp,
    clusters: Vec<(Signers, InUse)>,
    companies: Vec<ExternalCertificate>,
    seals: Vec<Seal>,
    signed: BTreeMap<String, Signer>,
    answers: BTreeMap<Question, Id>,
}

const NAME: &str = "demo-client.default.svc";

fn wanted<'a>(signers: &'a Signers, names: &'a [String], now: Timestamp) -> Wanted<'a> {
    Wanted {
        signers,
        own: None,
        names,
        peer_names: names,
        members_know: true,
        members_show: true,
        now,
    }
}

impl<'a> Notary<'a> {
    fn new(rule: Rule<'a>, changes: u8) -> Self {
        let time = "2026-12-21T00:00:00Z".parse().expect("a time");
        let names = [NAME.to_owned()];
        let begin = |name: &str| {
            let signers = Signers::new(name, time).expect("authorities");
            let first = InUse::first(&wanted(&signers, &names, time)).expect("certificates");
            (signers, first)
        };
        let companies = (0..=changes).map(|_| {
            let (signers, first) = begin("company");
            ExternalCertificate {
                server: first.server,
                authorities: vec![signers.clients.current.certificate],
            }
        });
        Self {
            rule,
            time,
            companies: companies.collect(),
            clusters: (0..=changes).map(|_| begin("demo")).collect(),
            seals: Vec::new(),
            signed: BTreeMap::new(),
            answers: BTreeMap::new(),
        }
    }

    fn cluster(&self, signer: Signer) -> &(Signers, InUse) {
        match signer {
            Signer::Cluster(number) | Signer::Next(number) | Signer::Company(number) => {
                &self.clusters[usize::from(number)]
            }
        }
    }

    fn server(&self, signer: Signer) -> Pair {
        match signer {
            Signer::Company(number) => self.companies[usize::from(number)].server.clone(),
            _ => self.cluster(signer).1.server.clone(),
        }
    }

    fn authority(&self, signer: Signer, of_peers: bool) -> String {
        let Signers { clients, peers } = &self.cluster(signer).0;
        let both = if of_peers { peers } else { clients };
        match signer {
            Signer::Cluster(_) => both.current.certificate.clone(),
            Signer::Next(_) => both.next.certificate.clone(),
            Signer::Company(number) => self.companies[usize::from(number)].authorities[0].clone(),
        }
    }

    fn all(&self) -> impl Iterator<Item = Signer> {
        let clusters = (0_u8..).take(self.clusters.len());
        let clusters = clusters.flat_map(|it| [Signer::Cluster(it), Signer::Next(it)]);
        clusters.chain((0_u8..).take(self.companies.len()).map(Signer::Company))
    }

    fn real(&self, seal: &Seal, is_heard: bool) -> InUse {
        let list = |signers: &[Signer], of_peers| {
            let certificates = signers.iter().map(|it| self.authority(*it, of_peers));
            certificates.collect()
        };
        let ago = if is_heard { LONG } else { SignedDuration::ZERO };
        InUse {
            server: self.server(seal.server),
            authorities: list(&seal.authorities, false),
            changed: self.time - ago,
            operator: self.cluster(seal.operator).1.operator.clone(),
            user: self.cluster(seal.user).1.user.clone(),
            // The gateway certificate always has the same signer as the user's.
            gateway: self.cluster(seal.user).1.gateway.clone(),
            accepted: list(&seal.accepted, false),
            peer: self.cluster(seal.peer).1.peer.clone(),
            peer_client: self.cluster(seal.peer_client).1.peer_client.clone(),
            peers_accepted: list(&seal.peers_accepted, true),
        }
    }

    fn signer(&mut self, pair: &Pair, of_peers: bool) -> Signer {
        if let Some(known) = self.signed.get(&pair.certificate) {
            return *known;
        }
        let mut all = self.all();
        let found = all.find(|it| pair.is_signed_by(&self.authority(*it, of_peers)));
        let found = found.expect("a known CA signed the certificate");
        drop(all);
        self.signed.insert(pair.certificate.clone(), found);
        found
    }

    fn seal(&mut self, real: &InUse) -> Seal {
        let mut signer = |pair, of_peers| self.signer(pair, of_peers);
        let (server, operator, user) =
            (signer(&real.server, false), signer(&real.operator, false), signer(&real.user, false));
        let (peer, peer_client) = (signer(&real.peer, true), signer(&real.peer_client, true));
        let list = |certificates: &[String], of_peers| {
            let signers = certificates.iter().map(|certificate| {
                let mut all = self.all();
                let found = all.find(|it| self.authority(*it, of_peers) == *certificate);
                found.expect("the bundle contains only known CAs")
            });
            signers.collect()
        };
        Seal {
            server,
            authorities: list(&real.authorities, false),
            operator,
            user,
            accepted: list(&real.accepted, false),
            peer,
            peer_client,
            peers_accepted: list(&real.peers_accepted, true),
        }
    }

    fn id(&mut self, seal: Seal) -> Id {
        let known = self.seals.iter().position(|it| *it == seal);
        known.unwrap_or_else(|| {
            self.seals.push(seal);
            self.seals.len() - 1
        })
    }

    fn next(&mut self, question: Question) -> Id {
        if let Some(known) = self.answers.get(&question) {
            return *known;
        }
        let names = [NAME.to_owned()];
        let signers = &self.clusters[usize::from(question.signers)].0;
        let own = question.company.map(|it| &self.companies[usize::from(it)]);
        let wanted = Wanted {
            own,
            members_know: question.members_know,
            members_show: question.members_show,
            ..wanted(signers, &names, self.time)
        };
        let now = self.real(&self.seals[question.now], question.is_heard);
        let next = (self.rule)(&now, &wanted);
        let next = self.seal(&next);
        let next = self.id(next);
        self.answers.insert(question, next);
        next
    }

    /// Whether the CA bundles of `next` accept the server and peer certificates of `shown`. The peer client certificate
    /// cannot be observed, but changes together with them.
    fn pass_with(&self, shown: Id, next: Id) -> bool {
        let (shown, next) = (&self.seals[shown], &self.seals[next]);
        next.authorities.contains(&shown.server) && next.peers_accepted.contains(&shown.peer)
    }

    /// Whether two signer sets have the same CA bundles for clients and peers.
    fn have_the_same_lists(&self, one: Id, other: Id) -> bool {
        let (one, other) = (&self.seals[one], &self.seals[other]);
        one.accepted == other.accepted && one.peers_accepted == other.peers_accepted
    }
}

impl World {
    fn new(notary: &mut Notary<'_>) -> Self {
        let first = notary.clusters[0].1.clone();
        let first = notary.seal(&first);
        let now = notary.id(first);
        Self {
            signers: 0,
            company: None,
            now,
            age: Age::Heard,
            files: [now; HOLDERS],
            started: [now; MEMBERS],
        }
    }

    /// Returns the state after the operator reconciles the certificates.
    fn look(mut self, notary: &mut Notary<'_>) -> Self {
        let mut started = self.started.iter();
        let question = Question {
            now: self.now,
            signers: self.signers,
            company: self.company,
            members_know: started.all(|it| notary.have_the_same_lists(*it, self.now)),
            members_show: true,
            is_heard: self.age == Age::Heard,
        };
        let mut next = notary.next(question);
        let files = &self.files[..MEMBERS];
        if !files.iter().all(|it| notary.pass_with(*it, next)) {
            next = notary.next(Question { members_show: false, ..question });
        }
        if next != self.now {
            (self.now, self.age) = (next, Age::New);
        }
        self
    }

    /// Returns every successor state, each with a description of its step.
    fn steps(&self, notary: &mut Notary<'_>, changes: u8) -> Vec<(String, Self)> {
        let mut steps =
            vec![("the operator reconciles the certificates".to_owned(), self.look(notary))];
        let mut step = |what: String, change: &dyn Fn(&mut Self)| {
            let mut after = *self;
            change(&mut after);
            steps.push((what, after));
        };
        step("time passes".to_owned(), &|it| match it.age {
            Age::New => {
                it.age = Age::Arrived;
                it.files[MEMBERS] = it.now;
            }
            Age::Arrived | Age::Heard => it.age = Age::Heard,
        });
        for member in 0..MEMBERS {
            step(format!("member {member} restarts"), &|it| {
                it.started[member] = it.now;
            });
        }
        for holder in 0..HOLDERS {
            step(format!("the mounted certificate files of holder {holder} are updated"), &|it| {
                it.files[holder] = it.now;
            });
        }
        if self.signers < changes {
            step("the user deletes the CA Secret".to_owned(), &|it| {
                it.signers += 1;
            });
        }
        for company in 0..=changes {
            if self.company.is_none_or(|now| now < company) {
                step(format!("the user supplies external certificate {company}"), &|it| {
                    it.company = Some(company);
                });
            }
        }
        steps
    }

    fn refused(&self, notary: &Notary<'_>) -> Option<String> {
        let seal = |id: Id| &notary.seals[id];
        let (files, now) = (self.files.map(seal), seal(self.now));
        let (user, members) = files.split_last()?;
        for (number, (member, started)) in members.iter().zip(self.started.map(seal)).enumerate() {
            let refuses = |what: &str| Some(format!("{what} member {number}"));
            if !user.authorities.contains(&member.server) {
                return refuses("the user's client rejects the certificate of");
            }
            if !now.authorities.contains(&member.server) {
                return refuses("the operator rejects the certificate of");
            }
            let mut clients = [user.user, now.operator].into_iter();
            if !clients.all(|it| started.accepted.contains(&it)) {
                return refuses("a client certificate is rejected by");
            }
            let mut shown = members.iter().flat_map(|it| [it.peer, it.peer_client]);
            if !shown.all(|it| started.peers_accepted.contains(&it)) {
                return refuses("a peer certificate is rejected by");
            }
        }
        None
    }
}

/// Searches every state that is reachable with up to `changes` CA replacements for a rejected TLS connection.
#[must_use]
pub fn check(rule: Rule<'_>, changes: u8) -> Found {
    let mut notary = Notary::new(rule, changes);
    let first = World::new(&mut notary);
    let mut known = BTreeSet::from([first]);
    // Each state with the index of its parent and the step that led to it.
    let mut all: Vec<(World, usize, String)> = vec![(first, 0, String::new())];
    let mut next = 0;
    while let Some(world) = all.get(next).map(|(world, ..)| *world) {
        if let Some(refused) = world.refused(&notary) {
            return Found { worlds: all.len(), refused: Some((refused, way(&all, next))) };
        }
        for (what, after) in world.steps(&mut notary, changes) {
            if known.insert(after) {
                all.push((after, next, what));
            }
        }
        next += 1;
    }
    Found { worlds: all.len(), refused: None }
}

fn way(all: &[(World, usize, String)], mut to: usize) -> Vec<String> {
    let mut steps = Vec::new();
    while to != 0 {
        steps.push(all[to].2.clone());
        to = all[to].1;
    }
    steps.reverse();
    steps
}
