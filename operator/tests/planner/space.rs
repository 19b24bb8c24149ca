//! Tests for defragmentation and the `NOSPACE` alarm.

use operator::{
    api::Defragmentation,
    etcd::DatabaseStatus,
    execute::ActionOutcome,
    observe::Observed,
    plan::{audit::audit, plan},
    report,
    validate::Desired,
};

use super::sketch::{NOW, print, read};

const MIB: i64 = 1 << 20;

const THREE_VOTERS: &str = "want 3 on 3.6.17 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

/// Returns a cluster with the given quota and, for each member, `(database size, size in use)`, all in MiB.
fn cluster_with_databases(text: &str, quota: i64, databases: &[(i64, i64)]) -> (Desired, Observed) {
    let (mut desired, mut observed) = read(text);
    desired.options.quota_backend_bytes = Some(quota * MIB);
    for (ordinal, (size, in_use)) in (0..).zip(databases) {
        let report = observed.reports.get_mut(&ordinal);
        if let Some(Ok(report)) = report {
            report.db_size = size * MIB;
        }
        let database = DatabaseStatus { in_use: in_use * MIB, ..DatabaseStatus::default() };
        observed.databases.insert(ordinal, database);
    }
    (desired, observed)
}

/// Returns the audited plan as text, without its pod and config counts.
fn planned_step(desired: &Desired, observed: &Observed) -> String {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    let told = print(&plan);
    let told = told.strip_prefix("3 pods, 3 configs, ");
    told.expect("the pods and configs are unchanged").to_owned()
}

fn raise_nospace_alarm(observed: &mut Observed) {
    for report in observed.reports.values_mut().flatten() {
        report.errors = vec!["memberID:17 alarm:NOSPACE ".to_owned()];
    }
}

#[test]
fn followers_are_defragmented_first_and_leader_after_transfer() {
    for (databases, expected) in [
        ([(900, 300), (900, 300), (900, 300)], "defragment the database of member 2"),
        ([(900, 300), (900, 300), (300, 300)], "defragment the database of member 1"),
        ([(900, 300), (300, 300), (300, 300)], "move leadership from member 0 to member 1"),
        ([(300, 300), (300, 300), (300, 300)], "nothing to do"),
    ] {
        let (desired, observed) = cluster_with_databases(THREE_VOTERS, 2048, &databases);
        assert_eq!(planned_step(&desired, &observed), expected);
    }
}

#[test]
fn small_gains_are_skipped_unless_the_quota_is_near() {
    let does = |quota, size, in_use| {
        let (desired, observed) =
            cluster_with_databases(THREE_VOTERS, quota, &[(20, 20), (size, in_use), (20, 20)]);
        planned_step(&desired, &observed) != "nothing to do"
    };
    assert!(!does(2048, 900, 600), "only a third is free");
    assert!(!does(2048, 150, 60), "less than 100 MiB");
    assert!(does(1024, 900, 600), "a third is free and the quota is near");
    assert!(!does(1024, 900, 850), "nothing");
}

#[test]
fn defragmentation_waits_for_compaction_unless_out_of_space() {
    let (desired, mut observed) = cluster_with_databases(THREE_VOTERS, 2048, &[(900, 300); 3]);
    observed.is_compacting = true;
    let waits = "nothing to do; waits: DefragmentationPending";
    assert_eq!(planned_step(&desired, &observed), waits);
    let (desired, mut full) = cluster_with_databases(THREE_VOTERS, 900, &[(900, 300); 3]);
    full.is_compacting = true;
    raise_nospace_alarm(&mut full);
    assert_eq!(planned_step(&desired, &full), "defragment the database of member 2");
}

#[test]
fn defragmentation_waits_for_backups_learners_and_unhealthy_members() {
    let free = [(900, 300); 3];
    let (desired, mut observed) = cluster_with_databases(THREE_VOTERS, 2048, &free);
    observed.is_backup_running = true;
    let told = plan(&desired, &observed, NOW).waiting.expect("a reason");
    let expected = "demo-2 will be defragmented once no backup is in progress";
    assert_eq!(told.to_string(), expected);
    let sick = THREE_VOTERS.replace("demo-1 voter", "demo-1 voter down");
    let joins = format!("{THREE_VOTERS}\n    demo-3 learner").replace("want 3", "want 4");
    for (text, databases) in [(sick, free), (joins, free)] {
        let (desired, observed) = cluster_with_databases(&text, 2048, &databases);
        let action = plan(&desired, &observed, NOW).action;
        let action = action.map_or(String::new(), |it| it.to_string());
        assert!(!action.contains("defragment"), "{action}");
    }
}

#[test]
fn defragmentation_is_skipped_if_unsafe_or_disabled() {
    let free = [(900, 300); 3];
    let faulty = THREE_VOTERS.replace("3.6.17", "3.5.21");
    let (desired, observed) = cluster_with_databases(&faulty, 2048, &free);
    assert_eq!(planned_step(&desired, &observed), "nothing to do");
    let (mut desired, mut observed) = cluster_with_databases(THREE_VOTERS, 2048, &free);
    for claim in observed.claims.values_mut() {
        claim.capacity = claim.requested.clone();
    }
    assert_eq!(
        planned_step(&desired, &observed),
        "nothing to do",
        "1 GiB is too small for the database and its copy"
    );
    for claim in observed.claims.values_mut() {
        claim.capacity = None;
    }
    desired.defragmentation = Defragmentation::Disabled;
    assert_eq!(planned_step(&desired, &observed), "nothing to do");
}

#[test]
fn nospace_alarm_is_disarmed_once_every_database_has_room() {
    let (desired, mut observed) = cluster_with_databases(THREE_VOTERS, 256, &[(250, 250); 3]);
    raise_nospace_alarm(&mut observed);
    assert_eq!(planned_step(&desired, &observed), "nothing to do");
    let told = report::compute_status(
        &desired,
        &observed,
        &plan(&desired, &observed, NOW),
        &ActionOutcome::Nothing,
        NOW,
    );
    let mut conditions = told.conditions.iter();
    let available = conditions.find(|it| it.type_ == "Available");
    let available = available.expect("the condition");
    assert_eq!(available.reason, "NoSpace");
    let message = &available.message;
    assert!(message.contains("its quota of 256 MiB"), "{message}");

    let (desired, mut observed) =
        cluster_with_databases(THREE_VOTERS, 256, &[(100, 100), (256, 100), (100, 100)]);
    raise_nospace_alarm(&mut observed);
    let expected = "defragment the database of member 1";
    assert_eq!(planned_step(&desired, &observed), expected);

    let (desired, mut observed) = cluster_with_databases(THREE_VOTERS, 256, &[(100, 100); 3]);
    raise_nospace_alarm(&mut observed);
    let expected =
        "disarm the NOSPACE alarm of member 11, because the database is below its quota again";
    assert_eq!(planned_step(&desired, &observed), expected);
}

#[test]
fn a_small_database_left_by_a_restore_does_not_prevent_defragmentation() {
    for (left, has_room) in [(Some(20), true), (Some(3500), false), (None, false)] {
        let (desired, mut observed) =
            cluster_with_databases(THREE_VOTERS, 3840, &[(3840, 1000), (1000, 1000), (1000, 1000)]);
        let claim = observed.claims.get_mut(&0).expect("a PVC");
        claim.capacity.get_or_insert_default().0 = "8Gi".to_owned();
        (claim.replaces, claim.replaced_bytes) = (Some("old".to_owned()), left.map(|it| it * MIB));
        assert_eq!(planned_step(&desired, &observed).starts_with("move leadership"), has_room);
    }
}

#[test]
fn a_pending_quota_increase_does_not_delay_an_urgent_defragmentation() {
    for is_reported_by_etcd in [true, false] {
        let (mut desired, mut observed) =
            cluster_with_databases(THREE_VOTERS, 256, &[(240, 150); 3]);
        if is_reported_by_etcd {
            observed.databases.values_mut().for_each(|it| it.quota = 256 * MIB);
        } else {
            observed.config = plan(&desired, &observed, NOW).config;
        }
        desired.options.quota_backend_bytes = Some(7936 * MIB);
        desired.maintenance = Some(Default::default());
        assert_eq!(planned_step(&desired, &observed), "defragment the database of member 2");
    }
}
