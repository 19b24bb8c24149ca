//! A namespace that a backup tool has restored comes back after one approval.

use jiff::SignedDuration;
use operator::{
    observe::{Observed, PodView, VolumeReachability},
    plan::{Action, DataLossEvidence, RemovalReason, RestoreStep, Waiting, audit::audit, plan},
    validate::Desired,
};

use super::sketch::{NOW, read};

/// Returns a new cluster that may adopt one PVC for each letter: `o` is an original, and `r` was recreated.
fn adopting(size: u32, claims: &str) -> (Desired, Observed) {
    let template = read("want 1 on 3.5.21 bootstrapped\n demo-0 leader").1.claims[&0].clone();
    let (desired, mut observed) = read(&format!("want {size} on 3.5.21"));
    for (ordinal, letter) in (0..).zip(claims.chars()) {
        let mut claim = template.clone();
        (claim.uid, claim.owned) = (format!("{letter}{ordinal}"), false);
        claim.data_of = format!("c/1{ordinal}/o{ordinal}/3.5.21").parse().ok();
        claim.origin_namespace = Some(desired.identity.namespace.clone());
        observed.unadopted_claims.insert(ordinal, claim);
    }
    (desired, observed)
}

/// Adopts all PVCs, and returns the ordinals of the members that are held back.
fn held_back((desired, mut observed): (Desired, Observed)) -> Vec<u32> {
    while !observed.unadopted_claims.is_empty() {
        let plan = plan(&desired, &observed, NOW);
        let Some(RestoreStep::TakeOver { ordinal, held_back_member, .. }) = plan.restoring else {
            panic!("no adoption: {:?}", plan.waiting)
        };
        let mut claim = observed.unadopted_claims.remove(&ordinal).expect("a PVC");
        let id = held_back_member.map(|it| u64::from_str_radix(&it, 16).expect("an ID"));
        claim.held_back_member = id.or(claim.held_back_member);
        observed.claims.insert(ordinal, claim);
    }
    observed.claims.retain(|_, claim| claim.held_back_member.is_some());
    observed.claims.into_keys().collect()
}

#[test]
fn recreated_pvcs_start_only_up_to_a_quorum() {
    for (size, claims, expected) in [
        (1, "r", &[][..]),
        (3, "rrr", &[2]),
        (5, "rrrrr", &[3, 4]),
        (3, "rrrrr", &[3, 4]),
        (5, "rrr", &[]),
        (3, "ooo", &[]),
        (3, "roo", &[0]),
        (3, "rro", &[1]),
    ] {
        assert_eq!(held_back(adopting(size, claims)), expected, "size {size}, {claims}");
    }
}

#[test]
fn members_that_never_start_do_not_count_towards_the_quorum() {
    let (desired, mut observed) = adopting(3, "rrr");
    let mut dropped = observed.clone();
    observed.unadopted_claims.get_mut(&0).expect("a PVC").held_back_member = Some(0x10);
    assert_eq!(held_back((desired.clone(), observed)), [0]);
    dropped.unadopted_claims.get_mut(&0).expect("a PVC").is_dropped = true;
    assert_eq!(held_back((desired, dropped)), [0; 0]);
}

#[test]
fn a_copy_whose_original_may_run_elsewhere_is_refused() {
    for (namespace, volume, is_adopted) in
        [(Some("other"), "pvc-o0", false), (None, "pvc-r0", false), (None, "pvc-o0", true)]
    {
        let (desired, mut observed) = adopting(1, "r");
        let claim = observed.unadopted_claims.get_mut(&0).expect("a PVC");
        (claim.origin_namespace, claim.volume) = (namespace.map(Into::into), Some(volume.into()));
        let plan = plan(&desired, &observed, NOW);
        assert_eq!(plan.restoring.is_some(), is_adopted, "{namespace:?} {volume}");
        let message = plan.waiting.expect("a reason").to_string();
        assert_eq!(message.contains("member/snap/db"), !is_adopted, "{message}");
    }
}

#[test]
fn restored_pods_are_deleted_before_any_pvc_is_adopted() {
    let (desired, mut observed) = adopting(3, "rrr");
    observed.unadopted_pods.insert(1, PodView { uid: "p".into(), ..PodView::default() });
    let expected = RestoreStep::DeleteLeftPod { ordinal: 1, pod: "p".into() };
    assert_eq!(plan(&desired, &observed, NOW).restoring, Some(expected));
}

#[test]
fn a_restored_etcd_cluster_does_not_start_before_its_pvcs_arrive() {
    let (desired, mut observed) = read("want 3 on 3.5.21");
    observed.awaits_restored_pvcs = true;
    let plan = plan(&desired, &observed, NOW);
    assert!(matches!(plan.waiting, Some(Waiting::VolumesNotTaken { .. })), "{plan:?}");
    assert_eq!((plan.seeding, plan.replicas), (None, None));
}

#[test]
fn a_held_back_member_never_starts_and_is_removed_only_with_quorum() {
    let plan_for = |others: &str, kept| {
        let (desired, mut observed) =
            read(&format!("want 3 on 3.5.21 bootstrapped\n {others}\n demo-2 voter down"));
        let claim = observed.claims.get_mut(&2).expect("a PVC");
        (claim.held_back_member, claim.kept) = (Some(0x12), kept);
        let plan = plan(&desired, &observed, NOW);
        assert_eq!(audit(&desired, &observed, &plan), []);
        let files: Vec<_> = plan.config.expect("files").into_keys().collect();
        assert_eq!(files, ["demo-0.yaml", "demo-1.yaml"]);
        plan.action
    };
    let why = RemovalReason::DataLost(DataLossEvidence::HeldBack);
    let removal = Action::RemoveMember { ordinal: 2, id: 0x12, why };
    let (quorum, kept) = (
        "demo-0 leader\n demo-1 voter",
        Some(operator::observe::DroppedMemberDataRetention::Volume),
    );
    assert!(matches!(plan_for(quorum, None), Some(Action::KeepVolume { ordinal: 2, .. })));
    assert_eq!(plan_for(quorum, kept), Some(removal));
    assert_eq!(plan_for("membership unknown\n demo-0 voter\n demo-1 voter down", None), None);
}

#[test]
fn a_copy_whose_volume_is_gone_is_the_one_that_is_held_back() {
    let (desired, mut observed) = adopting(3, "rrr");
    observed.unadopted_claims.get_mut(&0).expect("a PVC").home = VolumeReachability::Gone;
    assert_eq!(held_back((desired, observed)), [0]);
}

/// Returns five adopted members without quorum. The container of member 1 keeps crashing, and 3 and 4 are held back.
fn with_crashing_member() -> (Desired, Observed) {
    let (desired, mut observed) = read(
        "want 5 on 3.5.21 bootstrapped
         membership unknown
         demo-0 voter down old
         demo-1 voter down old crashes 4
         demo-2 voter down old
         demo-3 voter down old crashes 4
         demo-4 voter down old crashes 4",
    );
    for ordinal in [3, 4] {
        hold_back(&mut observed, ordinal, true);
        exit_without_file(&mut observed, ordinal);
    }
    (desired, observed)
}

fn hold_back(observed: &mut Observed, ordinal: u32, is_held: bool) {
    let claim = observed.claims.get_mut(&ordinal).expect("a PVC");
    claim.held_back_member = is_held.then_some(0x10 + u64::from(ordinal));
}

fn exit_without_file(observed: &mut Observed, ordinal: u32) {
    let exit = observed.pods.get_mut(&ordinal).and_then(|it| it.last_exit.as_mut());
    exit.expect("an exit").message = r#"failed to verify flags","error":"open /x.yaml"#.into();
}

#[test]
fn a_held_back_copy_takes_the_place_of_a_member_that_keeps_crashing() {
    let (desired, mut observed) = with_crashing_member();
    let next = |observed: &Observed| {
        let plan = plan(&desired, observed, NOW);
        assert_eq!(audit(&desired, observed, &plan), []);
        (plan.restoring, plan.action)
    };
    let exchange = |ordinal, member: Option<&str>| {
        Some(RestoreStep::HoldBack { ordinal, claim: "u".into(), member: member.map(Into::into) })
    };
    assert_eq!(next(&observed).0, exchange(1, Some("11")));

    hold_back(&mut observed, 1, true);
    let (step, action) = next(&observed);
    assert_eq!(step, None, "member 1 still has its file, so more than a quorum could run");
    assert!(matches!(action, Some(Action::RestartPod { ordinal: 1, .. })), "{action:?}");

    observed.pods.get_mut(&1).expect("a pod").created = Some(NOW - SignedDuration::from_secs(9));
    exit_without_file(&mut observed, 1);
    assert_eq!(next(&observed).0, exchange(3, None));

    hold_back(&mut observed, 3, false);
    assert_eq!(next(&observed).0, None, "member 3 has not had its file yet");
}

#[test]
fn a_crashing_member_is_not_held_back_once_a_quorum_has_served() {
    let (desired, mut observed) = with_crashing_member();
    let (_, served) = read("want 1 on 3.5.21 bootstrapped\n demo-0 voter alone");
    observed.reports.extend(served.reports);
    assert_eq!(plan(&desired, &observed, NOW).restoring, None);
}
