//! The watchers, pinned clients and compacting client of a simulation, and the soak's unscripted episodes and report.

use std::{fs, process::Command};

use scenarios::{
    report::{
        Verdict,
        run::{RunOutcome, RunRequest},
    },
    scenario::parse,
    sim,
};

fn run_with_three_members(lines: &str) -> RunOutcome {
    let text = format!(
        "cluster demo: size 3, version 3.6.16
         traffic: 4 puts and 4 reads per second over 8 keys
         step \"test\"
           create the cluster
           expect 3 members within 1m
           {lines}"
    );
    simulator::determinism::prepare_process().expect("nothing drew keys before");
    let request = RunRequest::new(parse(&text).expect("a scenario"), 1);
    let outcome = sim::run(&request, &mut |_| {}).expect("the simulation starts").outcome;
    assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.reason);
    outcome
}

#[test]
fn watches_resume_across_a_crash_and_compactions() {
    let lines = "watch every member\ncompact etcd every 2s\nwait 15s\nkill the leader\nwait 15s";
    assert_eq!(run_with_three_members(lines).inactive_checks, [""; 0]);
}

#[test]
fn a_watch_check_that_received_nothing_is_inactive() {
    let outcome = run_with_three_members("wait 3s\nwatch every member");
    assert_eq!(outcome.inactive_checks, [chaos::traffic::MEMBER_WATCH_RULE]);
}

#[test]
fn a_pinned_client_stays_with_a_member_that_is_not_ready() {
    let failed_reads = |first: &str| {
        let outcome =
            run_with_three_members(&format!("{first}\npause a follower for 30s\nwait 30s"));
        outcome.traffic.expect("traffic").failed_reads
    };
    let (pinned, balanced) = (failed_reads("pin the clients to members"), failed_reads(""));
    assert!(pinned >= 8 && pinned > 2 * balanced, "{pinned} and {balanced}");
}

#[test]
fn a_soak_runs_an_unscripted_episode_and_plots_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.args(["soak", "--hours=0.02", "--seed=2", "--generator=unscripted", "--verbose"]);
    let ran = command.arg("--out").arg(folder.path()).output().expect("it starts");
    let printed = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success() && printed.contains("user: follow all advice"), "{printed}");
    let page = fs::read_to_string(folder.path().join("soak.html")).expect("a report");
    for plot in ["Largest database file (at most", "Longest write stall (at most"] {
        assert!(page.contains(plot), "{page}");
    }
}
