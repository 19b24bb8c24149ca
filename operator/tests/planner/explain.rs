//! What `operator explain` prints.

use operator::{explain::Explanation, plan::plan};

use crate::{
    backups::with_backups,
    sketch::{NOW, read},
};

fn explain(text: &str) -> Explanation {
    let (desired, observed) = read(text);
    Explanation::from_plan(&desired, &observed, &plan(&desired, &observed, NOW))
}

#[test]
fn it_shows_the_gate_and_the_next_step() {
    let text = explain(
        "want 3 on 3.5.21
         demo-0 leader
         candidate 1",
    )
    .to_string();
    for line in [
        "spec        3 members of etcd 3.5.21",
        "quorum      1 of 1 voters healthy, 1 needed: no further failure tolerated",
        "  demo-0  voter, healthy",
        "  add member demo-1 as learner",
    ] {
        assert!(text.contains(line), "{line} in\n{text}");
    }
}

#[test]
fn it_says_why_nothing_more_is_done() {
    let explanation = explain(
        "want 3 on 3.5.21
         demo-0 leader
         demo-1 voter
         demo-2 voter down",
    );
    let waiting = explanation.waiting.as_ref().unwrap();
    let text = explanation.to_string();
    assert!(text.contains(&waiting.message), "{text}");
    assert!(text.contains("2 needed: no further failure tolerated"), "{text}");
    assert!(text.contains("demo-2  voter, NOT healthy"), "{text}");
}

#[test]
fn what_cannot_be_reached_is_unknown_and_the_status_speaks() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 voter down
         demo-1 voter down
         membership unknown",
    );
    observed.status.ready_replicas = 2;
    let plan = plan(&desired, &observed, NOW);
    let text = Explanation::from_plan(&desired, &observed, &plan).to_string();
    for line in [
        "membership  unknown",
        "quorum      unknown",
        "no member could be reached from here",
        "last status written by the operator: phase Creating, 2 healthy voters",
    ] {
        assert!(text.contains(line), "{line} in\n{text}");
    }
}

#[test]
fn it_names_a_backup_that_is_due_and_a_drill_that_is_to_begin() {
    let (desired, observed) = with_backups("want 1 on 3.5.21 bootstrapped\n demo-0 leader", 8, 8);
    let explained = Explanation::from_plan(&desired, &observed, &plan(&desired, &observed, NOW));
    let next = [
        "create EtcdCluster demo-drill, to prove that EtcdBackup b can be restored",
        "create EtcdBackup demo-20270115-0800: it is scheduled for 2027-01-15T08:00:00Z",
    ];
    let json = serde_json::to_value(&explained).expect("JSON");
    assert_eq!([&json["next"][0], &json["next"][1]], next);
    let text = explained.to_string();
    assert!(next.iter().all(|line| text.contains(line)), "{text}");
}
