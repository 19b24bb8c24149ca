//! Tests that a quorum recovery starts from the survivor that the user approved.

use operator::{execute::ActionOutcome, plan::plan, report::compute_status};

use super::sketch::{NOW, read};

const TWO_SURVIVORS: &str = "want 5 on 3.5.21 bootstrapped
     demo-0 voter alone term 3 index 50
     demo-1 voter alone term 3 index 42
     demo-2 voter down\n claim 2 other
     demo-3 voter down\n claim 3 other
     demo-4 voter down\n claim 4 other
     membership unknown";

#[test]
fn a_survivor_without_metrics_is_compared_by_its_commit_index() {
    let (desired, mut observed) = read(&format!("{TWO_SURVIVORS}\n word c/1"));
    observed.revisions = [(1, 30)].into();
    let config = plan(&desired, &observed, NOW).config.expect("a configuration");
    assert_eq!(config.keys().collect::<Vec<_>>(), ["demo-0.yaml"]);
}

#[test]
fn an_approval_does_not_pass_to_a_survivor_with_older_data() {
    for rounds_before_approval in [0, 2] {
        let (mut desired, mut observed) = read(TWO_SURVIVORS);
        let offer = plan(&desired, &observed, NOW);
        assert_eq!(offer.approvals[0].value, "c/1");
        observed.status = compute_status(&desired, &observed, &offer, &ActionOutcome::Nothing, NOW);
        observed.reports.insert(0, Err("connection refused".to_owned()));
        for round in 0..3 {
            desired.recovery_token = (round >= rounds_before_approval).then(|| "c/1".to_owned());
            let plan = plan(&desired, &observed, NOW);
            assert_eq!(plan.approvals.first().map(|it| it.value.as_str()), Some("c/2"));
            observed.status =
                compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
        }
        desired.recovery_token = Some("c/2".to_owned());
        let config = plan(&desired, &observed, NOW).config.expect("a configuration");
        assert_eq!(config.keys().collect::<Vec<_>>(), ["demo-1.yaml"]);
    }
}

#[test]
fn the_approval_value_changes_when_a_better_survivor_returns_or_all_are_silent() {
    let (desired, mut observed) = read(TWO_SURVIVORS);
    let reports = observed.reports.clone();
    let rounds: [(&[u32], _); 4] =
        [(&[1], Some("c/1")), (&[0, 1], Some("c/2")), (&[], None), (&[1], Some("c/3"))];
    for (responding, expected) in rounds {
        observed.reports.clone_from(&reports);
        observed.reports.retain(|ordinal, _| responding.contains(ordinal));
        let plan = plan(&desired, &observed, NOW);
        assert_eq!(plan.approvals.first().map(|it| it.value.as_str()), expected);
        observed.status = compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    }
}
