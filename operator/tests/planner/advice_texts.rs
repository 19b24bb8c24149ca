//! The complete texts of the recovery advice.
//!
//! After changing one, run `RECORD=1 cargo test --workspace --test planner advice_texts::` and read the diff.

use std::{fmt::Write, fs};

use jiff::SignedDuration;
use operator::{
    observe::{Membership, Observed, VolumeReachability},
    plan::plan,
    report,
};

use super::{backups::with_backups, sketch::NOW};

const RECORDING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/planner/advice_texts.txt");

/// A title, the sketch of demo-0 and any further members, and a change to the observed state. demo-1 and demo-2 have
/// lost their volumes, the backup is at revision 7, demo-0 at revision 9, and demo-3 at revision 12.
type Case = (&'static str, &'static str, fn(&mut Observed));

const SURVIVOR: &str = "demo-0 voter alone";
const LOST: &str = "demo-0 voter down\n claim 0 other";
const LOST_WITH_LEARNER: &str = "demo-0 voter down\n claim 0 other\n demo-3 learner started alone";
const DELETED_PVC: &str = "demo-0 voter alone\n claim 0 gone";
const WITH_EXTERNAL: &str = "demo-0 voter alone\n other etcd0 voter";
const WITH_SILENT_EXTERNAL: &str = "demo-0 voter alone\n other etcd0 voter down";

const CASES: &[Case] = &[
    ("a survivor, no backup", SURVIVOR, |it| it.backups = None),
    ("a survivor ahead of the backup", SURVIVOR, |_| ()),
    ("a survivor behind the backup", SURVIVOR, put_survivor_behind_backup),
    ("a survivor with an unknown revision", SURVIVOR, |it| it.revisions.clear()),
    ("a survivor behind a learner", "demo-0 voter alone\n demo-3 learner started alone", |_| ()),
    ("a survivor on a deleted PVC", DELETED_PVC, |_| ()),
    ("a survivor on a deleted PVC, no backup", DELETED_PVC, |it| it.backups = None),
    ("a survivor on a deleted PVC, behind the backup", DELETED_PVC, put_survivor_behind_backup),
    ("all volumes lost", LOST, |_| ()),
    ("all volumes lost, no backup", LOST, |it| it.backups = None),
    ("all volumes lost, some retained", LOST, |it| it.status.kept_volumes.push("pv".into())),
    ("all volumes lost before the first answer", LOST, |it| {
        it.status.members.iter_mut().for_each(|member| member.version = None);
    }),
    ("only a former member's PVC", "demo-0 voter down\n claim 0 other\n claim 3", |it| {
        it.claims.get_mut(&3).expect("a PVC").data_of = "c/13/u/3.5.21".parse().ok();
    }),
    ("only a learner", LOST_WITH_LEARNER, |_| ()),
    ("only a learner, whose PVC was deleted", LOST_WITH_LEARNER, |it| {
        it.claims.get_mut(&3).expect("a PVC").terminating = true;
    }),
    ("an unresponsive voter", "demo-0 voter dead", |_| ()),
    ("a Ready pod that is unreachable", "demo-0 voter down", |it| {
        it.pods.get_mut(&0).expect("a pod").is_served = true;
    }),
    ("a volume in a zone without nodes", "demo-0 voter down silent 90s pending no-node", |it| {
        it.claims.values_mut().for_each(|claim| claim.home = VolumeReachability::There);
    }),
    ("an external voter responds", WITH_EXTERNAL, |_| ()),
    ("an external voter is ahead", "demo-0 voter alone index 5\n other etcd0 voter", |_| ()),
    ("an external voter is down", WITH_SILENT_EXTERNAL, put_survivor_behind_backup),
    ("an external voter may be partitioned", WITH_SILENT_EXTERNAL, |it| it.status.guest = true),
    ("an external voter rejects the login", WITH_SILENT_EXTERNAL, |it| {
        it.external_members.locked = it.external_members.urls.clone();
    }),
    (
        "only an external voter, which is down",
        "demo-0 voter down\n claim 0 other\n other etcd0 voter down",
        |_| (),
    ),
];

fn put_survivor_behind_backup(observed: &mut Observed) {
    observed.revisions.insert(0, 2);
}

fn advice((_, members, change): &Case) -> String {
    let sketch = format!(
        "want 3 on 3.5.21 bootstrapped\n unavailable 90s\n {members}\n demo-1 voter down\n \
         claim 1 other\n demo-2 voter down\n claim 2 other"
    );
    let (desired, mut observed) = with_backups(&sketch, 3, 4);
    let latest = observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("a backup");
    (latest.revision, latest.time) = (Some(7), Some(NOW - SignedDuration::from_hours(1)));
    let listed = report::member_statuses(&desired, &observed, NOW);
    observed.status.members.extend(listed.into_iter().filter(|it| it.name.starts_with("etcd")));
    observed.status.members[0].version = Some("3.5.21".to_owned());
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    observed.revisions.extend([(0, 9), (3, 12)]);
    change(&mut observed);
    plan(&desired, &observed, NOW).waiting.expect("advice").to_string()
}

#[test]
fn the_advice_matches_its_recording() {
    let mut texts = String::new();
    for case in CASES {
        writeln!(texts, "# {}\n{}\n", case.0, advice(case)).expect("a String");
    }
    if std::env::var_os("RECORD").is_some() {
        fs::write(RECORDING, &texts).expect("a writable recording");
    }
    let recorded = fs::read_to_string(RECORDING).expect("the recording");
    for (text, recorded) in texts.lines().zip(recorded.lines()) {
        assert_eq!(text, recorded);
    }
    assert_eq!(texts.len(), recorded.len());
}
