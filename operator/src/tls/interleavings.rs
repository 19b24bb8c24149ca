//! Property test: members and clients accept each other under any interleaving of restarts, delayed Secret updates and
//! CA replacements.
//!
//! The model assumes that mounted Secret files are at most two minutes old, and that a member reads its CA bundles only
//! at startup.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

use super::{
    ActiveCertificates, CertKeyPair, ClusterCas,
    certificate::is_chain_signed_by,
    legacy_fixtures::{self, desired_certificates},
};

const MAX_SECRET_REFRESH_DELAY: SignedDuration = SignedDuration::from_mins(2);
const MEMBER_COUNT: usize = 3;

#[derive(Clone, Debug)]
enum RotationEvent {
    Reconcile,
    /// The clock advances by this many seconds.
    Seconds(i64),
    /// A member restarts and loads the current CA bundles.
    Restart(usize),
    /// The kubelet updates the mounted Secret of the pod with this index. The client pod has index `MEMBER_COUNT`.
    RefreshFiles(usize),
    /// The user deletes the CA Secret.
    ReplaceCa,
    /// The clock advances by this many days, after any certificate rotation in progress has finished.
    Days(i64),
}

fn arbitrary_rotation_events() -> impl Strategy<Value = Vec<RotationEvent>> {
    let event = prop_oneof![
        6 => Just(RotationEvent::Reconcile),
        4 => (1..400_i64).prop_map(RotationEvent::Seconds),
        6 => (0..MEMBER_COUNT).prop_map(RotationEvent::Restart),
        3 => (0..=MEMBER_COUNT).prop_map(RotationEvent::RefreshFiles),
        1 => Just(RotationEvent::ReplaceCa),
        1 => (1..100_i64).prop_map(RotationEvent::Days),
    ];
    vec(event, 1..60)
}

struct CaRotationModel {
    now: Timestamp,
    signers: ClusterCas,
    /// Each generation of certificates, with the time at which it came into use.
    history: Vec<(Timestamp, ActiveCertificates)>,
    /// The certificates that each pod sees in its mounted Secret, as an index into `history`. The client pod is last.
    files: [usize; MEMBER_COUNT + 1],
    /// The CA bundles that each member loaded at startup, as an index into `history`.
    lists: [usize; MEMBER_COUNT],
    signed: BTreeMap<(String, String), bool>,
}

impl CaRotationModel {
    fn new(by_earlier_release: bool) -> Self {
        let now = "2026-12-21T00:00:00Z".parse().expect("a time");
        let (signers, first) = if by_earlier_release {
            legacy_fixtures::certificates_from_earlier_release(&[], now)
        } else {
            let signers = ClusterCas::new("demo", now).expect("authorities");
            let desired = desired_certificates(&signers, &[], true, now);
            let first = ActiveCertificates::issue_for_new_cluster(&desired);
            (signers, first.expect("certificates"))
        };
        Self {
            now,
            signers,
            history: vec![(now, first)],
            files: [0; MEMBER_COUNT + 1],
            lists: [0; MEMBER_COUNT],
            signed: BTreeMap::new(),
        }
    }

    fn latest_generation(&self) -> usize {
        self.history.len() - 1
    }

    fn reconcile_certificates(&mut self) {
        if let Some(after) = self.signers.rotate_if_due("demo", self.now).expect("signers") {
            self.signers = after;
        }
        let current = &self.history[self.latest_generation()].1;
        let id = current.ca_bundle_hash();
        let mut lists = self.lists.iter();
        let members_know = lists.all(|list| self.history[*list].1.ca_bundle_hash() == id);
        let desired = desired_certificates(&self.signers, &[], members_know, self.now);
        let next = current.next_rotation_step(&desired).expect("a step");
        if next != *current {
            self.history.push((self.now, next));
        }
    }

    fn advance_time(&mut self, time: SignedDuration) {
        self.now += time;
        let arrived = self.now - MAX_SECRET_REFRESH_DELAY;
        let at_least = self.history.iter().rposition(|(since, _)| *since <= arrived);
        for files in &mut self.files {
            *files = (*files).max(at_least.unwrap_or_default());
        }
    }

    fn finish_rotation_and_advance_days(&mut self, days: i64) {
        for _ in 0..6 {
            self.reconcile_certificates();
            self.lists = [self.latest_generation(); MEMBER_COUNT];
            self.advance_time(SignedDuration::from_mins(5));
            self.assert_mutual_trust();
        }
        self.advance_time(SignedDuration::from_hours(24 * days));
    }

    fn apply_event(&mut self, event: &RotationEvent) {
        match event {
            RotationEvent::Reconcile => self.reconcile_certificates(),
            RotationEvent::Seconds(count) => self.advance_time(SignedDuration::from_secs(*count)),
            RotationEvent::Restart(member) => self.lists[*member] = self.latest_generation(),
            RotationEvent::RefreshFiles(who) => self.files[*who] = self.latest_generation(),
            RotationEvent::ReplaceCa => {
                self.signers = ClusterCas::new("demo", self.now).expect("authorities");
            }
            RotationEvent::Days(days) => self.finish_rotation_and_advance_days(*days),
        }
    }

    fn is_signed_by_any(&mut self, list: &[String], presented: &CertKeyPair) -> bool {
        list.iter().any(|ca| {
            let key = (ca.clone(), presented.certificate.clone());
            let signed = self.signed.entry(key);
            *signed.or_insert_with_key(|(ca, leaf)| is_chain_signed_by(leaf, ca))
        })
    }

    fn assert_mutual_trust(&mut self) {
        let in_files = self.files.map(|files| self.history[files].1.clone());
        let started = self.lists.map(|list| self.history[list].1.clone());
        let operator = self.history[self.latest_generation()].1.clone();
        let (user, members) = in_files.split_last().expect("a user");
        for (member, start) in members.iter().zip(&started) {
            for client in [user, &operator] {
                let accepted = self.is_signed_by_any(&client.authorities, &member.server);
                assert!(accepted, "a client does not trust a member's server certificate");
            }
            for client in [&user.user, &operator.operator] {
                let accepted = self.is_signed_by_any(&start.accepted, client);
                assert!(accepted, "a member does not trust a client's certificate");
            }
            // Includes the member itself, because any peer may be at the same generation.
            for other in members {
                for presented in [&other.peer, &other.peer_client] {
                    let accepted = self.is_signed_by_any(&start.peers_accepted, presented);
                    assert!(accepted, "a member does not trust another member's peer certificate");
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(25),
        ..ProptestConfig::with_cases(64)
    })]

    #[test]
    fn members_and_clients_always_accept_each_other(events in arbitrary_rotation_events(), by_earlier_release: bool) {
        let mut trust = CaRotationModel::new(by_earlier_release);
        for event in &events {
            trust.apply_event(event);
            trust.assert_mutual_trust();
        }
    }
}
