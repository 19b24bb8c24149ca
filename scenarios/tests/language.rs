//! The language of scenario files: what is printed parses back, what is wrong is pointed at.

use chaos::faults::{Fault, ScheduledFault as Strike};
use chaos::targeting::{AwaitedClusterState, FaultTarget, FaultTrigger, OperatorCall};
use proptest::{collection::vec, option, prelude::*};
use scenarios::{
    client::{UserOwnedObject, VolumeRetention},
    scenario::{
        Action, Cluster, EtcdVersion, Expectation, Instruction, InvalidScenario, KubernetesSetup,
        Scenario, ScenarioOptions, Span, Step, Traffic, UserObjectKind,
        actions::cluster::{
            CREATE, DELETE, GROW_VOLUMES, LIMIT_MEMORY, SCALE, UPGRADE, USE_MISSING_IMAGE,
            USE_VALID_IMAGE,
        },
        parse,
        sentence::{format_pattern_for_help, sentences},
        slot::SlotValue,
    },
};
use simulator::kubernetes::{
    api::AdmissionAddOns,
    control_plane::{ClusterTopology, VolumeTopology},
};

fn refused(text: &str) -> String {
    let diagnostics = parse(text).expect_err("the text has a mistake");
    InvalidScenario { file: "a.scenario".to_owned(), diagnostics }.to_string()
}

const HEADING: &str = "cluster demo: size 1, version 3.5.21\n";

#[test]
fn a_misspelt_word_is_pointed_at_with_what_was_meant() {
    let text =
        format!("{HEADING}step \"create\"\n  create the cluster\n  expect 1 membr within 60s\n");
    let expected = "\
error: expected `members`, found `membr`
 --> a.scenario:4:12
  |
4 |   expect 1 membr within 60s
  |            ^^^^^ expected `members`
  = help: did you mean `member`?
  = allowed here: expect SIZE members within DURATION
                  expect SIZE members
                  expect SIZE members for DURATION

error: a.scenario is not a valid scenario: 1 error";
    assert_eq!(refused(&text), expected);
}

#[test]
fn a_misspelt_member_is_pointed_at_with_what_was_meant() {
    let of =
        |line: &str| refused(&format!("{HEADING}step \"a\"\n  create the cluster\n  {line}\n"));
    let shown = of("kill the leadr");
    assert!(shown.contains("did you mean `leader`?"), "{shown}");
    let shown = of("pause a folower for 5s");
    assert!(shown.contains("did you mean `follower`?"), "{shown}");
    let shown = of("kill the follower");
    assert!(shown.contains("`a follower`"), "{shown}");
}

#[test]
fn a_heading_may_have_a_colon_and_capitals() {
    let clean = "step \"a\"\n  create the cluster\nfinally\n  expect no invariant was violated\n";
    let typed = clean.replace("step", "Step:").replace("finally", "Finally:");
    let read = |text: &str| parse(&format!("{HEADING}{text}")).expect("a scenario");
    assert_eq!(read(&typed), read(clean));
}

#[test]
fn a_release_that_no_operator_runs_is_refused_with_those_that_are() {
    let shown = refused("cluster demo: size 1, version 3.4.30\nstep \"a\"\n  create the cluster\n");
    assert!(shown.contains("use a release of 3.5, 3.6 or 3.7"), "{shown}");
}

#[test]
fn a_bad_value_is_refused_with_examples() {
    let text = format!("{HEADING}step \"a\"\n  create the cluster\n  expect 1 member within 60\n");
    let shown = refused(&text);
    assert!(shown.contains("`60` is not a duration between 1ms and 24h, like 500ms"), "{shown}");
    assert!(shown.contains("a.scenario:4:26"), "{shown}");
}

#[test]
fn every_mistake_is_reported_in_one_go() {
    let text = "clustr demo: size 1, version 3.5.21\nstep \"a\n  scale to 99\nfinaly\n";
    let places: Vec<_> =
        parse(text).expect_err("mistakes").iter().map(|it| (it.line, it.column)).collect();
    assert_eq!(places, [(1, 1), (2, 6), (3, 12), (4, 1)]);
}

#[test]
fn a_line_that_ends_too_soon_says_what_is_missing() {
    let shown = refused(&format!("{HEADING}step \"a\"\n  expect 1 member for\n"));
    assert!(shown.contains("expected a duration, found the end of the line"), "{shown}");
    assert!(shown.contains("a.scenario:3:22"), "{shown}");
}

#[test]
fn an_action_after_finally_is_refused_with_what_may_stand_there() {
    let shown =
        refused(&format!("{HEADING}step \"a\"\n  create the cluster\nfinally\n  scale to 3\n"));
    assert!(shown.contains("expected `expect`, found `scale`"), "{shown}");
    assert!(shown.contains("allowed here: expect every acknowledged write is readable"), "{shown}");
}

#[test]
fn a_story_that_cannot_be_is_refused() {
    let cases = [
        ("scale to 3", "not created yet at this point: add `create the cluster` first"),
        ("create the cluster\ncreate the cluster", "already exists"),
        ("create the cluster\ncut off member 1 for 5s", "members are numbered from 0"),
        ("create the cluster\nkill two followers", "one member is the leader"),
        ("create the cluster\nkill other-0", "did you mean `demo-0`?"),
        ("create the cluster\nkill a zone", "add `volumes in zones`"),
        (
            "create the cluster\ncut the link between leader and leader for 1s",
            "two different members",
        ),
        ("multiply the traffic by 5 for 1s", "add a `traffic:` line"),
        ("multiply the traffic by 101 for 1s", "not a number from 2 to 100"),
        ("every 10ms: kill the operator", "at most once per second"),
        ("create the cluster\nscale to 1", "desired cluster size is already 1"),
        ("create the cluster\nexpect 3 members within 1s", "desired size is 1 at this point"),
        ("create the cluster\nexpect nothing is left within 1s", "the cluster was not deleted"),
        ("create the cluster\ndelete the cluster\nscale to 2", "was deleted before this point"),
        ("create the cluster\ndelete the cluster\nexpect nothing is left within 1s", "are kept"),
        (
            "create the cluster\nexpect every acknowledged write is readable",
            "add a `traffic:` line",
        ),
        (
            "create the cluster\nscale the second cluster to 3",
            "no second cluster at this point: add `create a second cluster",
        ),
        (
            "create the cluster\nexpect the user's own objects are untouched",
            "the user owns no objects",
        ),
        (
            "create the cluster\ndelete the Service named demo-client",
            "add `a Service named demo-client exists` first",
        ),
        ("create the cluster again from its manifest", "not created yet at this point"),
        (
            "create the cluster\ncopy the EtcdBackups back without their status",
            "there is no backup: add `back up the cluster` first",
        ),
        (
            "create the cluster\nexpect a drill passes within 5m",
            "add `schedule backups and drills every 2m` first",
        ),
        (
            "create the cluster\nscale to 0\nexpect a drill passes within 5m",
            "nothing is backed up while the cluster is at size 0",
        ),
        (
            "create the cluster\nallow more pods again",
            "add `set a pod quota equal to the cluster size` first",
        ),
        (
            "create the cluster\nexpect the EtcdBackup names \"quota\" within 1s",
            "no backup was requested before this point",
        ),
        (
            "create the cluster\ngive the word that was noted",
            "no approval was saved before this point",
        ),
        (
            "create a second cluster of size 1\nexpect the second cluster at size 3 within 1s",
            "desired size is 1 at this point",
        ),
    ];
    for (step, why) in cases {
        let shown = refused(&format!("{HEADING}step \"a\"\n{step}\n"));
        assert!(shown.contains(why), "{step}: {shown}");
    }
}

#[test]
fn missing_parts_are_named() {
    for (text, why) in [
        (
            "",
            "the scenario declares no cluster: add the line `cluster NAME: size SIZE, version VERSION`",
        ),
        (HEADING, "the scenario has no steps: add a `step"),
        ("cluster demo: size 1, version 3.5.21\nstep \"a\"\n", "has no actions or expectations"),
    ] {
        let shown = refused(text);
        assert!(shown.contains(why), "{shown}");
    }
}

#[test]
fn the_files_that_come_with_the_project_are_scenarios() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/files");
    for entry in std::fs::read_dir(folder).expect("the folder is there") {
        let path = entry.expect("readable").path();
        let text = std::fs::read_to_string(&path).expect("readable");
        let scenario = parse(&text).unwrap_or_else(|diagnostics| {
            panic!("{}", InvalidScenario { file: path.display().to_string(), diagnostics })
        });
        assert!(!scenario.story.is_empty(), "{} has no story on top", path.display());
    }
}

#[test]
fn every_sentence_of_the_table_can_be_written() {
    let filled = |form: &str| {
        let values = [
            ("<name>", "demo"),
            ("<seed>", "18446744073709551615"),
            ("<version>", "3.5.21"),
            ("<size>", "2"),
            ("<rate>", "5"),
            ("<count>", "1"),
            ("<keys>", "7"),
            ("<duration>", "5s"),
            ("<title>", "\"a title\""),
            ("members|member", "members"),
            ("requests|request", "requests"),
            ("<fault>", "kill the leader"),
            ("<member>", "member 2"),
            ("<nth>", "3rd"),
            ("<peer>", "the leader"),
            ("<delay>", "3s"),
            ("<factor>", "10"),
            ("<nodes>", "5"),
            ("<times>", "20"),
            ("<call>", "MemberAdd"),
            ("<kind>", "ConfigMap"),
            ("<condition>", "available"),
            ("<truth>", "false"),
            ("<mebibytes>", "512"),
            ("<gibibytes>", "2"),
            ("<ordinal>", "1"),
            ("<key>", "etcd.etcd.io/paused"),
            ("<value>", "\"true\""),
            ("<yaml>", "{size: 3}"),
            ("<expression>", "true"),
            ("<percent>", "20%"),
            ("<percentile>", "p99"),
        ];
        values.iter().fold(form.to_owned(), |text, (slot, value)| text.replace(slot, value))
    };
    for sentence in sentences() {
        let line = filled(&sentence.form);
        for place in sentence.places {
            let words = scenarios::scenario::lexer::split_words(&line).expect("no quote is open");
            let read = scenarios::scenario::matching::parse_statement(&words, *place);
            assert!(read.is_ok(), "{line}: {read:?}");
        }
        assert!(
            !format_pattern_for_help(&sentence.form).contains(['<', '>', '|']),
            "{}",
            format_pattern_for_help(&sentence.form)
        );
    }
}

fn span() -> impl Strategy<Value = Span> {
    (1u64..=86_400_000).prop_filter_map("a span", Span::from_millis)
}

fn title() -> impl Strategy<Value = String> {
    "[a-z0-9#:,]([a-zA-Z0-9 #:,'/é-]{0,20}[a-z0-9#])?"
}

/// Some fault at some moment; about members only while there are some.
fn strike(pick: u32, span: Span, members: bool) -> Strike {
    let kinds: Vec<Fault> = Fault::one_of_each_kind()
        .into_iter()
        .filter(|kind| members || kind.target().is_none())
        .collect();
    let pick = pick as usize + span.duration().as_millis() as usize;
    let targets = [
        FaultTarget::Leader,
        FaultTarget::Follower,
        FaultTarget::Learner,
        FaultTarget::Ordinal(pick as u32 % 9),
    ];
    let situations = AwaitedClusterState::ALL.map(|(_, situation)| FaultTrigger::When(situation));
    let every = FaultTrigger::Every(span.max(Span::SECOND), (pick % 3 == 0).then_some(20));
    let triggers = [FaultTrigger::Now, FaultTrigger::In(span), every].into_iter().chain(situations);
    let triggers: Vec<FaultTrigger> = triggers.collect();
    let fault = kinds[pick % kinds.len()].with_duration(span);
    let trigger = triggers[pick % triggers.len()];
    // Who is hit at once by number has to be there.
    let targets = if trigger == FaultTrigger::Now { &targets[..3] } else { &targets[..] };
    let fault = fault.with_target(targets[pick % targets.len()]);
    let fault = fault.with_trigger_call(
        1 + pick as u32 % 23,
        OperatorCall::ALL[pick % OperatorCall::ALL.len()].1,
    );
    Strike { trigger, fault }
}

fn change(pick: u32) -> Instruction {
    let version = EtcdVersion { major: 3, minor: 6, patch: 4 };
    match pick % 5 {
        0 => UPGRADE.to_instruction_with_args([SlotValue::Version(version)]),
        1 => LIMIT_MEMORY.to_instruction_with_args([SlotValue::Number(512)]),
        2 => GROW_VOLUMES.to_instruction_with_args([SlotValue::Number(2)]),
        3 => USE_MISSING_IMAGE.to_instruction(),
        _ => USE_VALID_IMAGE.to_instruction(),
    }
}

/// A story that makes sense: each wish becomes an instruction that fits where the story is.
fn instructions(size: u32, kept: bool, wishes: &[(u8, u32, Span)]) -> Vec<Instruction> {
    let mut told = vec![CREATE.to_instruction()];
    let mut now = Some(size);
    for (kind, wanted, span) in wishes {
        let instruction = match (kind % 10, now) {
            (0, Some(size)) if size != *wanted => {
                now = Some(*wanted);
                SCALE.to_instruction_with_args([SlotValue::Number(*wanted)])
            }
            (1, Some(count)) => Instruction::Expect(Expectation::Members { count, within: *span }),
            (2, Some(count)) => Instruction::Expect(Expectation::Stays { count, lasting: *span }),
            (3, Some(_)) => {
                now = None;
                DELETE.to_instruction()
            }
            (3, None) => {
                now = Some(size);
                CREATE.to_instruction()
            }
            (4, None) if kept => {
                Instruction::Expect(Expectation::OnlyVolumesLeft { within: *span })
            }
            (4, None) => Instruction::Expect(Expectation::NothingLeft { within: *span }),
            (5, Some(size)) if size > 0 => Instruction::Expect(Expectation::WritesReadable),
            (7, _) => Instruction::Do(Action::InjectFault(strike(*wanted, *span, now.is_some()))),
            (8, Some(_)) => Instruction::Expect(Expectation::StatusNames {
                text: "quorum, of \u{e9}".to_owned(),
                within: *span,
            }),
            (6, _) => Instruction::Expect(Expectation::NoViolation),
            (9, Some(_)) => change(*wanted),
            _ => Instruction::Do(Action::Wait(*span)),
        };
        told.push(instruction);
    }
    told
}

fn surroundings(pick: u32) -> KubernetesSetup {
    let reaches = [VolumeTopology::Everywhere, VolumeTopology::Node, VolumeTopology::Zone];
    let owned = UserObjectKind::ALL.into_iter().take(pick as usize % 4);
    KubernetesSetup {
        places: ClusterTopology {
            volumes: reaches[pick as usize % 3],
            control_plane: pick % 2 == 0,
        },
        installed: AdmissionAddOns { mesh: pick % 5 == 0, owned_pods_only: pick % 7 == 0 },
        own: owned.map(|kind| UserOwnedObject { kind, name: format!("mine-{pick}") }).collect(),
        ..KubernetesSetup::default()
    }
}

prop_compose! {
    fn scenario()(
        story in vec("([a-z#\"][a-z #\"]{0,20}[a-z#\"])?", 0..4),
        name in "[a-z]([a-z0-9-]{0,20}[a-z0-9])?",
        size in 0u32..=9,
        numbers in (0u32..100, 5u16..8, 0u16..60),
        deleted in any::<bool>(),
        rates in (0u32..=10_000, 0u32..=10_000, 1u32..=10_000),
        titles in vec(title(), 1..5),
        wishes in vec((any::<u8>(), 0u32..=9, span()), 0..20),
        last in option::of(Just(Expectation::NoViolation)),
    ) -> Scenario {
        let version = EtcdVersion { major: 3, minor: numbers.1, patch: numbers.2 };
        let volumes = if deleted { VolumeRetention::Deleted } else { VolumeRetention::Kept };
        let mut titles = titles;
        titles.sort();
        titles.dedup();
        let told = instructions(size, !deleted, &wishes);
        let share = told.len().div_ceil(titles.len()).max(1);
        let steps = told
            .chunks(share)
            .zip(titles)
            .map(|(part, title)| Step { title, instructions: part.to_vec() })
            .collect();
        Scenario {
            story,
            run_as: ScenarioOptions {
                seed: (numbers.0 > 50).then(|| u64::MAX - u64::from(numbers.0)),
                planted: (size > 6).then(|| "always-available".to_owned()),
                known: (size == 1).then(|| "etcd #1234: it's \u{fc}ber".to_owned()),
            },
            cluster: Cluster {
                name,
                size,
                version,
                volumes,
                tls: size % 2 == 0,
                quota_follows: size % 3 == 0,
                spec: None,
            },
            traffic: Some(Traffic { puts: rates.0, reads: rates.1, keys: rates.2 }),
            surroundings: surroundings(numbers.2.into()),
            unscripted: false,
            invariants: Vec::new(),
            steps,
            finally: last.into_iter().collect(),
        }
    }
}

proptest! {
    #[test]
    fn what_is_printed_parses_back_to_the_same(scenario in scenario()) {
        let text = scenario.to_string();
        let parsed = parse(&text).map_err(|diagnostics| {
            InvalidScenario { file: "printed".to_owned(), diagnostics }.to_string()
        });
        prop_assert_eq!(parsed, Ok(scenario));
    }

    #[test]
    fn no_text_makes_the_parser_panic(text in "(cluster|step|expect|[ -~\t\né]){0,60}") {
        if let Err(diagnostics) = parse(&text) {
            let shown = InvalidScenario { file: "x".to_owned(), diagnostics }.to_string();
            prop_assert!(shown.contains("--> x:"));
        }
    }
}

#[test]
fn what_other_peoples_tools_do_reads_as_it_prints() {
    let words = [
        "recreate the EtcdBackups without their status",
        "force-apply an invalid manifest",
        "set a pod quota equal to the cluster size",
        "remove the pod quota",
        "expose the pods through a custom Service",
    ];
    let last = ["delete the cluster", "recreate the cluster from its manifest"];
    let expected = "expect the EtcdBackup mentions \"quota\" within 5s";
    let lines = ["create the cluster", "back up the cluster", expected].into_iter();
    let lines = lines.chain(words).chain(last);
    let mut text = "cluster demo: size 3, version 3.5.21\n\nstep \"one\"\n".to_owned();
    lines.for_each(|line| text.push_str(&format!("  {line}\n")));
    let parsed = parse(&text).unwrap_or_else(|refused| panic!("{refused:?}"));
    assert_eq!(parsed.to_string(), text);
}

#[test]
fn every_edit_by_hand_and_the_word_read_as_they_print() {
    let edits = [
        "set the StatefulSet to 2 replicas by hand",
        "delete the StatefulSet by hand",
        "delete the ConfigMap by hand",
        "empty the ConfigMap by hand",
        "delete the Services by hand",
        "delete the PodDisruptionBudget by hand",
        "approve the pending request",
        "save the approval command",
        "force-apply the original manifest",
        "delete all PVCs",
        "a ConfigMap named demo-config exists",
        "create a second cluster of size 2",
    ];
    for edit in edits {
        let text = format!(
            "cluster demo: size 3, version 3.5.21\n\nstep \"one\"\n  create the cluster\n  {edit}\n"
        );
        let parsed = parse(&text).unwrap_or_else(|refused| panic!("{edit}: {refused:?}"));
        assert_eq!(parsed.to_string(), text);
    }
}

#[test]
fn what_people_write_is_read_as_what_they_mean() {
    for (typed, meant) in [
        ("kill leader", "kill the leader"),
        ("pause demo-0 for 1.5 m", "pause member 0 for 90s"),
        ("wait for 1d", "wait 24h"),
        ("expect one member", "expect 1 member within 5m"),
        ("expect available within 5m", "expect available is true within 5m"),
        ("every 2m, ten times: kill two followers", "every 2m, 10 times: kill 2 followers"),
        ("slow down the API server by 0.5s for 60s", "slow down the API server by 500ms for 1m"),
    ] {
        let read = parse(&format!("{HEADING}step \"a\"\ncreate the cluster\n{typed}\n"));
        assert_eq!(read.expect(typed).steps[0].instructions[1].to_string(), meant);
    }
}

#[test]
fn an_unknown_first_word_is_answered_by_its_meaning_and_in_few_lines() {
    for (typed, answer) in [
        ("partition the leader", "partition MEMBER for DURATION"),
        ("in 5s: isolate the leader", "partition MEMBER for DURATION"),
        ("after 5s: kill the leader", "in DURATION: FAULT"),
        ("repeat 20 times", "every DURATION, TIMES times: FAULT"),
        ("- kill the leader", "remove `-`"),
        ("xylophone", "`scenarios language`"),
    ] {
        let shown = refused(&format!("{HEADING}step \"a\"\n{typed}\n"));
        assert!(shown.contains(answer) && shown.lines().count() < 15, "{shown}");
    }
}
