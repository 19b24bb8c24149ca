//! The membership procedure finishes on scarce nodes, and planners without one of its rules do not.

use jiff::Timestamp;
use model::placement::{PlacementBounds, VolumeTopology, search_placements};
use operator::{
    observe::Observed,
    plan::{Action, Plan, PreferredPlace, RemovalReason, Waiting, plan},
    validate::Desired,
};

const SCALE_DOWN: PlacementBounds<'static> = PlacementBounds {
    zones: "aabbc",
    room: 1,
    volumes: VolumeTopology::Zonal,
    size: 5,
    edits: 1,
    faults: 0,
    follows_preference: true,
};
const FULL_NODES: PlacementBounds<'static> =
    PlacementBounds { zones: "abc", size: 3, faults: 1, ..SCALE_DOWN };
const FREE_NODE: PlacementBounds<'static> =
    PlacementBounds { zones: "aabc", edits: 0, ..FULL_NODES };

#[track_caller]
fn assert_sound(bounds: PlacementBounds<'_>) {
    let report = search_placements(&bounds, &plan);
    assert!(report.violation.is_none(), "{bounds:?}: {report:#?}");
}

#[test]
fn a_scale_down_keeps_the_zones_from_every_placement() {
    assert_sound(SCALE_DOWN);
}

#[test]
fn a_scale_down_ends_even_if_the_scheduler_ignores_the_preference() {
    assert_sound(PlacementBounds { follows_preference: false, ..SCALE_DOWN });
}

#[test]
fn a_scale_up_crowds_no_zone() {
    assert_sound(PlacementBounds {
        zones: "aaabc",
        room: 2,
        volumes: VolumeTopology::Local,
        size: 3,
        ..SCALE_DOWN
    });
}

#[test]
fn a_member_without_room_delays_no_repair_and_no_restart() {
    assert_sound(FULL_NODES);
}

#[test]
fn one_free_node_is_enough_for_every_repair() {
    assert_sound(PlacementBounds { volumes: VolumeTopology::Local, ..FREE_NODE });
}

fn broken_rule(bounds: PlacementBounds<'_>, change: fn(Plan) -> Plan) -> String {
    let faulty = |desired: &Desired, observed: &Observed, now: Timestamp| {
        change(plan(desired, observed, now))
    };
    search_placements(&bounds, &faulty).violation.expect("a violation").swap_remove(0)
}

fn without_removal(plan: Plan, reason: RemovalReason) -> Plan {
    let is_removal = |it: &Action| matches!(it, Action::RemoveMember { why, .. } if *why == reason);
    Plan { action: plan.action.filter(|it| !is_removal(it)), ..plan }
}

#[test]
fn a_planner_that_does_not_steer_is_caught() {
    let broken =
        broken_rule(SCALE_DOWN, |it| Plan { preferred_place: PreferredPlace::default(), ..it });
    assert!(broken.contains("zone"), "{broken}");
}

#[test]
fn a_planner_that_adds_a_member_without_room_or_keeps_a_dead_voter_is_caught() {
    let broken = broken_rule(FULL_NODES, |plan| match plan.waiting {
        Some(Waiting::CandidatePending { .. }) => {
            Plan { action: Some(Action::AddLearner { ordinal: 3 }), ..plan }
        }
        _ => plan,
    });
    assert!(broken.contains("before it has a node"), "{broken}");
    let broken = broken_rule(FREE_NODE, |it| without_removal(it, RemovalReason::Down));
    assert!(broken.contains("stuck"), "{broken}");
}
