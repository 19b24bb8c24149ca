//! The last words of real members, as the kubelet keeps them, and what they are taken to mean.

use operator::etcd::exit_cause::ExitCause;

/// Last 2048 bytes of real etcd's log on damaged data.
macro_rules! words {
    ($name:literal) => {
        [
            include_str!(concat!("last_words/", $name, "-3.5.21.txt")),
            include_str!(concat!("last_words/", $name, "-3.6.16.txt")),
        ]
    };
}

#[test]
fn the_words_of_3_5_and_3_6_are_understood() {
    for (words, meaning) in [
        (words!("no-data"), Some(ExitCause::NoData)),
        (words!("no-log"), Some(ExitCause::NoData)),
        (words!("log-lost"), Some(ExitCause::LogLost)),
        (words!("log-garbled"), Some(ExitCause::LogCorrupt)),
        (words!("log-crc"), Some(ExitCause::LogCorrupt)),
        (words!("database-garbled"), Some(ExitCause::DatabaseCorrupt)),
        (words!("snapshot-database-missing"), Some(ExitCause::DatabaseCorrupt)),
        (words!("no-configuration"), Some(ExitCause::NoConfiguration)),
        (words!("fenced"), Some(ExitCause::Fenced)),
        (words!("left-behind"), Some(ExitCause::LeftBehind)),
        // A bus error: its cause has scrolled out of what the kubelet keeps.
        (words!("database-cut-short"), None),
    ] {
        for text in words {
            assert_eq!(ExitCause::from_message(text), meaning, "{text}");
        }
    }
}

/// Programs that were built with Go before 1.24 name the field by another path, as the official ones of 3.5.22 and before.
#[test]
fn who_is_fenced_is_known_by_the_words_of_older_builds_too() {
    for text in words!("fenced") {
        let older = text.replace("configYAML.Config.", "configYAML.");
        assert_ne!(older, text);
        assert_eq!(ExitCause::from_message(&older), Some(ExitCause::Fenced));
    }
}

/// What ends those whose volumes came back as earlier copies, once the one with today's is there. 3.5 says nothing.
#[test]
fn members_whose_logs_have_parted_have_lost_nothing() {
    let raft = "panic: entry 12 conflict with committed entry [committed(40)]";
    let leader = include_str!("last_words/volume-of-before-3.6.16.txt");
    for words in [raft, leader] {
        let meaning = ExitCause::from_message(words);
        assert_eq!(meaning, Some(ExitCause::Parted));
        assert!(meaning.is_some_and(|it| !it.is_data_loss()));
    }
}

#[test]
fn a_failed_start_for_another_reason_is_no_loss() {
    for words in [
        r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp 0.0.0.0:2380: bind: address already in use"}"#,
        r#"{"level":"fatal","msg":"discovery failed","error":"cannot be downgraded"}"#,
        "",
    ] {
        assert_eq!(ExitCause::from_message(words), None, "{words}");
    }
}
