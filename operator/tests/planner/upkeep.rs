//! Tests for pausing, maintenance windows and user-requested restarts.

use operator::{
    api::{Maintenance, MaintenanceWindow},
    execute::ActionOutcome,
    observe::Observed,
    plan::{audit::audit, plan},
    report,
    validate::Desired,
};

use super::sketch::{NOW, print, read};

const ALL_OUTDATED: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader outdated
    demo-1 voter outdated
    demo-2 voter outdated";

fn planned_step(desired: &Desired, observed: &Observed) -> String {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), []);
    print(&plan)
}

fn condition_fields(
    desired: &Desired,
    observed: &Observed,
    kind: &str,
) -> (String, String, String) {
    let plan = plan(desired, observed, NOW);
    let status = report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, NOW);
    let condition = status.conditions.into_iter().find(|it| it.type_ == kind).expect("told");
    (condition.status, condition.reason, condition.message)
}

#[test]
fn paused_cluster_is_unchanged_and_reports_the_pending_action() {
    for text in [
        ALL_OUTDATED,
        "want 5 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter",
        "want 0 on 3.5.21 bootstrapped
         demo-0 leader",
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down says no-data",
    ] {
        let (mut desired, observed) = read(text);
        assert_ne!(
            planned_step(&desired, &observed),
            "as they are pods, config as is, nothing to do"
        );
        desired.paused = true;
        let left = planned_step(&desired, &observed);
        assert!(left.starts_with("as they are pods, config as is, nothing to do"), "{left}");
        let (_, reason, message) = condition_fields(&desired, &observed, "Progressing");
        assert_eq!(reason, "Paused");
        assert!(message.contains("etcd.etcd.io/paused"), "{message}");
    }
    let (mut desired, observed) = read(ALL_OUTDATED);
    desired.paused = true;
    let (status, _, message) = condition_fields(&desired, &observed, "Progressing");
    assert_eq!(status, "True");
    assert!(message.contains("restart the pod of member demo-2"), "{message}");
    let (_, _, message) = condition_fields(&desired, &observed, "Ready");
    assert!(message.contains("the cluster is paused, so "), "{message}");
}

/// Returns a two-hour maintenance window on the cron `schedule`. `NOW` is Friday, 2027-01-15 08:00 UTC.
fn maintenance_window(schedule: &str) -> Option<Maintenance> {
    let window = MaintenanceWindow {
        schedule: schedule.to_owned(),
        duration: "2h".to_owned(),
        time_zone: None,
    };
    Some(Maintenance { windows: vec![window] })
}

#[test]
fn healthy_members_restart_only_in_a_window_or_on_approval() {
    let (mut desired, mut observed) = read(ALL_OUTDATED);
    let restarts = "3 pods, 3 configs, restart the pod of member 2: its template is outdated";
    let waits = "3 pods, 3 configs, nothing to do; waits: OutsideWindow";
    desired.maintenance = maintenance_window("0 7 * * 5");
    assert_eq!(planned_step(&desired, &observed), restarts);
    desired.maintenance = maintenance_window("0 2 * * 6");
    assert_eq!(planned_step(&desired, &observed), waits);
    let (status, _, message) = condition_fields(&desired, &observed, "Progressing");
    assert_eq!(status, "True");
    assert!(message.contains("opens at 2027-01-16T02:00:00Z"), "{message}");
    assert!(message.contains("maintenance-approved-at=$(date"), "{message}");
    let (ready, ..) = condition_fields(&desired, &observed, "Ready");
    assert_eq!(ready, "True", "waiting for a window must not trigger an alert");
    for (approval, expected) in [
        ("2027-01-15T07:59:00Z", restarts),
        ("2027-01-15", restarts),
        ("2027-01-15T08:01:00Z", waits),
        ("2027-01-14T07:00:00Z", waits),
        ("yes", waits),
    ] {
        desired.approved_at = Some(approval.to_owned());
        assert_eq!(planned_step(&desired, &observed), expected, "{approval}");
    }
    let (_, _, message) = condition_fields(&desired, &observed, "Progressing");
    assert!(message.contains("\"yes\", which is not a valid timestamp"), "{message}");
    // A broken member is repaired outside the window too.
    let sick = "want 3 on 3.5.21 bootstrapped
        demo-0 leader
        demo-1 voter
        demo-2 voter dead outdated";
    observed = read(sick).1;
    assert!(planned_step(&desired, &observed).contains("restart the pod of member 2"));
}

#[test]
fn requested_restart_ignores_windows_but_needs_healthy_peers() {
    let (mut desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter",
    );
    desired.maintenance = Some(Maintenance::default());
    assert_eq!(planned_step(&desired, &observed), "3 pods, 3 configs, nothing to do");
    let mut ask = |ordinal, asked| {
        observed.pods.get_mut(&ordinal).expect("there").restart_asked = asked;
        planned_step(&desired, &observed)
    };
    assert!(
        ask(1, true).contains("restart the pod of member 1: a restart was requested by annotation")
    );
    ask(1, false);
    assert!(ask(0, true).contains("move leadership from member 0"));
    observed.pods.get_mut(&2).expect("there").ready = false;
    assert!(!planned_step(&desired, &observed).contains("restart the pod of member 0"));
}

/// A node drain can recreate a pod at any time, so the pod template must not change before the window opens.
#[test]
fn pod_template_is_unchanged_until_the_window_opens() {
    let (mut desired, mut observed) = read(ALL_OUTDATED);
    observed.stateful_set.as_mut().expect("there").template = Some("old".to_owned());
    let keeps =
        |desired: &Desired, observed: &Observed| plan(desired, observed, NOW).keeps_template;
    assert!(!keeps(&desired, &observed));
    desired.maintenance = Some(Maintenance::default());
    assert!(keeps(&desired, &observed));
    // An image that cannot be pulled is fixed by applying the new template immediately.
    let pod = observed.pods.get_mut(&1).expect("there");
    pod.running = false;
    pod.created = Some(NOW - jiff::SignedDuration::from_mins(5));
    pod.not_running_reason = Some("ContainerCreating".to_owned());
    assert!(keeps(&desired, &observed));
    let pod = observed.pods.get_mut(&1).expect("there");
    pod.not_running_reason = Some("ImagePullBackOff: not found".to_owned());
    assert!(!keeps(&desired, &observed));
    observed.pods.get_mut(&1).expect("there").running = true;
    desired.approved_at = Some("2027-01-15T07:00:00Z".to_owned());
    assert!(!keeps(&desired, &observed));
}

#[test]
fn nospace_alarm_bypasses_the_window() {
    let waits = |change: fn(&mut Desired, &mut Observed)| {
        let (mut desired, mut observed) = read(ALL_OUTDATED);
        desired.maintenance = Some(Maintenance::default());
        change(&mut desired, &mut observed);
        planned_step(&desired, &observed).contains("OutsideWindow")
    };
    assert!(waits(|_, _| {}));
    let is_full = |_: &mut Desired, observed: &mut Observed| {
        let report = observed.reports.get_mut(&0).expect("there");
        let report = report.as_mut().expect("answers");
        report.errors = vec!["memberID:16 alarm:NOSPACE ".to_owned()];
    };
    assert!(!waits(is_full), "a full database needs the larger quota immediately");
}

#[test]
fn ready_is_false_while_a_spec_edit_waits_for_a_window() {
    let (mut desired, mut observed) = read(ALL_OUTDATED);
    desired.maintenance = Some(Maintenance::default());
    assert_eq!(
        condition_fields(&desired, &observed, "Ready").0,
        "True",
        "only the operator is newer"
    );
    for pod in observed.pods.values_mut() {
        pod.rendering = operator::resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION;
    }
    let (status, reason, _) = condition_fields(&desired, &observed, "Ready");
    assert_eq!((status.as_str(), reason.as_str()), ("False", "OutsideWindow"));
}
