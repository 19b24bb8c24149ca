//! Configuration files of the members, so that the official image runs as it is: no shell, no
//! init script, no sidecar.
//!
//! Owns: the content of each file.
//! Always holds: `initial-cluster-state: new` appears only in files made by [`bootstrap_files`], and
//! `force-new-cluster` only in those made by [`forced_file`]; the data dir is named after the
//! member's ID. etcd reads the `initial-*` settings only while its data dir is empty (etcd docs,
//! "Configuration options"). A member that has started once is given nobody to join: with its data
//! it needs nobody, and without it it must not come back under its old identity, since it would
//! have forgotten what it promised (Raft 5.2, persistent state). etcd then exits and says so.
//! Deliberately does not know: which members exist; it is told.

use std::collections::{BTreeMap, BTreeSet};

use super::tls;
use crate::{
    api::flag_lines,
    desired::Desired,
    etcd::Member,
    identity::{DATA_MOUNT, Identity, METRICS_PORT, data_dir},
};

const EXISTING: &str = "initial-cluster-state: existing";
const NEW: &str = "initial-cluster-state: new";
const FORCE: &str = "force-new-cluster: true";
/// A switch that is neither on nor off: every release of etcd ends there, before it has looked at its data. A user's own
/// line for it beside this one is refused as well.
const STOPPED: &str = "strict-reconfig-check: stopped by its user";
/// A comment, to etcd.
const EARLIER_POD: &str = "# in place of pod";

/// Files with which the first members bootstrap the cluster themselves. The operator writes them only to finish a bootstrap
/// that an earlier release has started.
#[must_use]
pub fn bootstrap_files(
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
) -> BTreeMap<String, String> {
    files_with(NEW, desired, members, &BTreeSet::new(), &[])
}

/// Files for the members of a cluster that exists, of whom some have started.
#[must_use]
pub fn files(
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
    started: &BTreeSet<u32>,
) -> BTreeMap<String, String> {
    files_with(EXISTING, desired, members, started, &[])
}

/// The same beside members that somebody else runs. etcd compares URLs, so these go by their IDs: names may be the same.
#[must_use]
pub fn files_beside(
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
    started: &BTreeSet<u32>,
    others: &[&Member],
) -> BTreeMap<String, String> {
    files_with(EXISTING, desired, members, started, others)
}

fn files_with(
    state: &str,
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
    started: &BTreeSet<u32>,
    others: &[&Member],
) -> BTreeMap<String, String> {
    let (identity, files) = (&desired.identity, Files::of(desired));
    let urls = others.iter().flat_map(|it| it.peer_urls.iter().map(|url| (it.id, url)));
    let others = urls.map(|(id, url)| format!("{id:x}={url}"));
    let ours = Some(initial_cluster(identity, members.keys().copied())).filter(|it| !it.is_empty());
    let everybody = ours.into_iter().chain(others).collect::<Vec<_>>().join(",");
    let file = |(ordinal, id): (&u32, &u64)| {
        let file = if started.contains(ordinal) {
            files.of_started(*ordinal, *id)
        } else {
            let name = identity.member(*ordinal);
            files.file(*ordinal, *id, &name, &everybody, state)
        };
        (file_name(identity, *ordinal), file)
    };
    members.iter().map(file).collect()
}

/// The file of a member that has started once.
#[must_use]
pub fn started_file(desired: &Desired, ordinal: u32, id: u64) -> String {
    Files::of(desired).of_started(ordinal, id)
}

/// The one file with which a survivor starts as a cluster of its own. The name says so, and etcd
/// shows it in the membership for as long as the process runs that read this file.
#[must_use]
pub fn forced_file(
    desired: &Desired,
    ordinal: u32,
    id: u64,
    recovery: u32,
) -> BTreeMap<String, String> {
    let identity = &desired.identity;
    let name = identity.recovering_member(ordinal, recovery);
    let itself = format!("{name}={}", identity.peer_url(ordinal));
    let file = Files::of(desired).file(ordinal, id, &name, &itself, EXISTING) + FORCE + "\n";
    [(file_name(identity, ordinal), file)].into()
}

/// The same files with a note of the pod that ran before them: one that serves nobody cannot be asked
/// with which file it was started.
#[must_use]
pub fn in_place_of(mut files: BTreeMap<String, String>, pod: &str) -> BTreeMap<String, String> {
    for file in files.values_mut() {
        *file += &format!("{EARLIER_POD}: {pod}\n");
    }
    files
}

/// The same file for a member that is not to start.
#[must_use]
pub fn stopped(file: &str) -> String {
    format!("{}{STOPPED}\n", started_again(file))
}

/// The same file for one that is.
#[must_use]
pub fn started_again(file: &str) -> String {
    file.replace(&format!("{STOPPED}\n"), "")
}

/// Whether a file keeps its member from starting.
#[must_use]
pub fn is_stopped(file: &str) -> bool {
    file.lines().any(|line| line == STOPPED)
}

/// The UID of the pod that such a note names.
#[must_use]
pub fn earlier_pod(file: &str) -> Option<&str> {
    setting(file, EARLIER_POD)
}

/// The same file for a cluster that has begun.
#[must_use]
pub fn joining(file: &str) -> String {
    file.replace(NEW, EXISTING)
}

/// The same file with the settings that are wanted now; who its member is, and whom it joins, stays. None for one
/// that does not say so.
#[must_use]
pub fn with_settings(desired: &Desired, ordinal: u32, file: &str) -> Option<String> {
    let (name, id) = (member_name(file)?, member_id(file)?);
    let initial_cluster = setting(file, "initial-cluster")?;
    let state =
        [NEW, EXISTING].into_iter().find(|state| file.lines().any(|line| line == *state))?;
    let rendered = Files::of(desired).file(ordinal, id, name, initial_cluster, state);
    Some(match earlier_pod(file) {
        Some(pod) => format!("{rendered}{EARLIER_POD}: {pod}\n"),
        None => rendered,
    })
}

/// What a file says of its member, and whom it joins. The rest is how it is set up.
const OF_THE_MEMBER: [&str; 6] = [
    "name",
    "data-dir",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
];

/// The same files with the settings of the `live` ones, for members whose pod template stays as it is.
#[must_use]
pub fn with_live_settings(
    files: BTreeMap<String, String>,
    live: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let as_before = |(name, wanted): (String, String)| {
        let model = live.get_key_value(&name).or_else(|| live.first_key_value());
        let text = match model {
            Some((model, text)) => set_up_like(&wanted, &name, text, model),
            None => wanted,
        };
        (name, text)
    };
    files.into_iter().map(as_before).collect()
}

fn set_up_like(wanted: &str, name: &str, live: &str, model: &str) -> String {
    let host = |file: &str| format!("//{}.", file.trim_end_matches(".yaml"));
    let is_for_one = |line: &str| [FORCE, STOPPED].contains(&line) || line.starts_with(EARLIER_POD);
    let lines = live.lines().filter(|line| !is_for_one(line));
    let lines = lines.map(|line| {
        let key = line.split_once(": ").map(|(key, _)| key);
        let own = key.filter(|key| OF_THE_MEMBER.contains(key));
        match own.and_then(|key| Some((key, setting(wanted, key)?))) {
            Some((key, value)) => format!("{key}: {value}\n"),
            None => format!("{}\n", line.replace(&host(model), &host(name))),
        }
    });
    let own = wanted.lines().filter(|line| is_for_one(line)).map(|line| format!("{line}\n"));
    lines.chain(own).collect()
}

/// Name of a member's file in the ConfigMap.
#[must_use]
pub fn file_name(identity: &Identity, ordinal: u32) -> String {
    format!("{}.yaml", identity.member(ordinal))
}

/// Whose file this is, by its name.
#[must_use]
pub fn ordinal_of_file(identity: &Identity, name: &str) -> Option<u32> {
    identity.ordinal_of_name(name.strip_suffix(".yaml")?)
}

/// Whether a file belongs to a cluster that exists.
#[must_use]
pub fn joins_existing(file: &str) -> bool {
    file.lines().any(|line| line == EXISTING)
}

/// Whether a file makes the member that reads it a cluster of its own.
#[must_use]
pub fn forces_new_cluster(file: &str) -> bool {
    file.lines().any(|line| line == FORCE)
}

/// The ID of the member that a file is for, read from the name of its data dir.
#[must_use]
pub fn member_id(file: &str) -> Option<u64> {
    let dir = setting(file, "data-dir")?;
    let id = dir.strip_prefix(DATA_MOUNT)?.strip_prefix('/')?;
    u64::from_str_radix(id, 16).ok()
}

/// Where the others reach the member that a file is for.
#[must_use]
pub fn peer_url(file: &str) -> Option<&str> {
    setting(file, "initial-advertise-peer-urls")
}

/// The name that a file gives to its member.
#[must_use]
pub fn member_name(file: &str) -> Option<&str> {
    setting(file, "name")
}

fn setting<'a>(file: &'a str, key: &str) -> Option<&'a str> {
    file.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
}

/// The value of etcd's `initial-cluster` for these members.
pub(super) fn initial_cluster(
    identity: &Identity,
    ordinals: impl IntoIterator<Item = u32>,
) -> String {
    let entry = |ordinal| format!("{}={}", identity.member(ordinal), identity.peer_url(ordinal));
    ordinals.into_iter().map(entry).collect::<Vec<_>>().join(",")
}

/// The lines that are the same for every member and take effect with its next start.
///
/// The limit of learners is there from the beginning, also for 3.5, which reads past what it does
/// not know. Each member judges by its own limit whether a learner was added: after an upgrade in
/// which one member started with an older file, they would disagree on the membership for ever
/// (`ValidateConfigurationChange` in etcd's `membership/cluster.go`).
pub(super) fn settings(desired: &Desired) -> String {
    let learners = ("max-learners", desired.defaults.learners().to_string());
    let flags = flag_lines(&desired.options.flags, desired.version.has_feature_gates());
    desired
        .options
        .settings()
        .into_iter()
        .chain([learners])
        .chain(with_gates(compact_hash_check(desired), flags.gates))
        .chain(flags.lines)
        .map(|(name, value)| format!("{name}: {value}\n"))
        .chain([tls::settings(desired)])
        .collect()
}

/// A feature gate from 3.6 on, which refuses a file that has both. etcd raises an alarm for the member that differs
/// from a majority; its other check, at the start of a member, only tells that two of them differ, and would keep a
/// sound one from starting beside a corrupt one.
fn compact_hash_check(desired: &Desired) -> Option<(&'static str, String)> {
    let is_on = desired.options.compact_hash_check?;
    let is_on = is_on && desired.version.compares_soundly();
    Some(if desired.version.has_feature_gates() {
        ("feature-gates", format!("CompactHashCheck={is_on}"))
    } else {
        ("experimental-compact-hash-check-enabled", is_on.to_string())
    })
}

/// One line has all feature gates.
fn with_gates(
    check: Option<(&'static str, String)>,
    gates: Vec<String>,
) -> Option<(&'static str, String)> {
    if gates.is_empty() {
        return check;
    }
    let check = check.map(|(_, check)| check);
    Some(("feature-gates", check.into_iter().chain(gates).collect::<Vec<_>>().join(",")))
}

/// What the files of one cluster have in common.
struct Files<'a> {
    desired: &'a Desired,
    settings: String,
}

impl<'a> Files<'a> {
    fn of(desired: &'a Desired) -> Self {
        Self { desired, settings: settings(desired) }
    }

    fn of_started(&self, ordinal: u32, id: u64) -> String {
        let identity = &self.desired.identity;
        let name = identity.member(ordinal);
        let itself = initial_cluster(identity, [ordinal]);
        self.file(ordinal, id, &name, &itself, EXISTING)
    }

    fn file(
        &self,
        ordinal: u32,
        id: u64,
        name: &str,
        initial_cluster: &str,
        state: &str,
    ) -> String {
        let Self { desired, settings } = self;
        let identity = &desired.identity;
        format!(
            "name: {name}\n\
             data-dir: {data_dir}\n\
             listen-client-urls: {listen}\n\
             listen-peer-urls: {listen_for_peers}\n\
             listen-metrics-urls: http://0.0.0.0:{METRICS_PORT}\n\
             advertise-client-urls: {client_url}\n\
             initial-advertise-peer-urls: {peer_url}\n\
             initial-cluster: {initial_cluster}\n\
             {state}\n\
             initial-cluster-token: {token}\n\
             {settings}",
            data_dir = data_dir(id),
            listen = tls::client_urls(desired, "0.0.0.0"),
            listen_for_peers = tls::peer_listeners(desired),
            client_url = tls::client_urls(desired, &identity.host(ordinal)),
            peer_url = identity.peer_url(ordinal),
            token = identity.uid,
        )
    }
}
