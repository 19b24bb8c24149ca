//! Renders the members' etcd configuration files, so that the official image runs without a shell, init script or
//! sidecar.
//!
//! Invariants:
//! - Only [`bootstrap_config_files`] writes `initial-cluster-state: new`, and only [`config_file_with_force_new_cluster`] writes
//!   `force-new-cluster`.
//! - The data directory is named after the member ID.
//! - A member that lost its data must not rejoin under its old ID (Raft 5.2). So after its first start, a member lists
//!   only itself in `initial-cluster`. etcd reads that setting only if the data directory is empty (etcd docs,
//!   "Configuration options"). In that case, the member has no peer to join and exits with an error.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::tls;
use crate::{
    agent::protocol::{FORCE_NEW_CLUSTER_LINE, RECOVERY_ON_HOLD_LINE},
    api::{EtcdOptions, render_flags},
    cluster::{
        desired::Desired,
        identity::{ClusterIdentity, DATA_MOUNT, METRICS_PORT, data_dir},
    },
    etcd::Member,
};

const CLUSTER_STATE_EXISTING_LINE: &str = "initial-cluster-state: existing";
const CLUSTER_STATE_NEW_LINE: &str = "initial-cluster-state: new";
const WAL_COMMIT_COMMENT_PREFIX: &str = "# an init container commits the log; failing since:";
/// A deliberately invalid config line that keeps a member from starting ("fences" it). The value is not a boolean, so
/// every etcd release exits before touching its data, even if the file also has a valid value for this key.
const CONFIG_LINE_TO_BLOCK_STARTUP: &str = "strict-reconfig-check: stopped by its user";

/// Renders member config files with `initial-cluster-state: new`, with which the members form a new cluster. Used only
/// to finish a bootstrap that an earlier operator release started.
#[must_use]
pub fn bootstrap_config_files(
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
) -> BTreeMap<String, String> {
    render_member_config_files(CLUSTER_STATE_NEW_LINE, desired, members, &BTreeSet::new(), &[])
}

/// Renders the etcd config files for the members of an existing cluster, keyed by file name. `members` maps pod
/// ordinals to member IDs. `started` holds the ordinals of the members that have run before. The `initial-cluster` of
/// such a member lists only the member itself.
#[must_use]
pub fn config_files_for_existing_cluster(
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
    started: &BTreeSet<u32>,
) -> BTreeMap<String, String> {
    render_member_config_files(CLUSTER_STATE_EXISTING_LINE, desired, members, started, &[])
}

/// Renders the config files for a cluster that also has `external` members, which this operator does not run. In
/// `initial-cluster`, each external member is listed under its ID, because its real name may not be unique. This is
/// safe, because etcd compares only the URLs.
#[must_use]
pub(crate) fn config_files_with_external_members(
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
    started: &BTreeSet<u32>,
    external: &[&Member],
) -> BTreeMap<String, String> {
    render_member_config_files(CLUSTER_STATE_EXISTING_LINE, desired, members, started, external)
}

fn render_member_config_files(
    cluster_state_line: &str,
    desired: &Desired,
    members: &BTreeMap<u32, u64>,
    started: &BTreeSet<u32>,
    external: &[&Member],
) -> BTreeMap<String, String> {
    let (identity, files) = (&desired.identity, MemberConfigRenderer::new(desired));
    let urls = external.iter().flat_map(|it| it.peer_urls.iter().map(|url| (it.id, url)));
    let external = urls.map(|(id, url)| format!("{id:x}={url}"));
    let ours =
        Some(format_initial_cluster(identity, members.keys().copied())).filter(|it| !it.is_empty());
    let all_peers = ours.into_iter().chain(external).collect::<Vec<_>>().join(",");
    let file = |(ordinal, id): (&u32, &u64)| {
        let file = if started.contains(ordinal) {
            files.render_for_started_member(*ordinal, *id)
        } else {
            let name = identity.member_name(*ordinal);
            files.render(*ordinal, *id, &name, &all_peers, cluster_state_line)
        };
        (file_name(identity, *ordinal), file)
    };
    members.iter().map(file).collect()
}

/// Renders the config file of a member that has started before. Its `initial-cluster` lists only the member itself.
#[must_use]
pub fn config_for_started_member(desired: &Desired, ordinal: u32, id: u64) -> String {
    MemberConfigRenderer::new(desired).render_for_started_member(ordinal, id)
}

/// Renders the config file that restarts a surviving member with `force-new-cluster`, to recover from quorum loss. The
/// file also gives the member a new name. Once etcd lists that name, the operator knows that the file has taken effect.
#[must_use]
pub fn config_file_with_force_new_cluster(
    desired: &Desired,
    ordinal: u32,
    id: u64,
    recovery_number: u32,
) -> BTreeMap<String, String> {
    let identity = &desired.identity;
    let name = identity.member_name_during_quorum_recovery(ordinal, recovery_number);
    let itself = format!("{name}={}", identity.peer_url(ordinal));
    let renderer = MemberConfigRenderer::new(desired);
    let file = renderer.render(ordinal, id, &name, &itself, CLUSTER_STATE_EXISTING_LINE);
    [(file_name(identity, ordinal), format!("{file}{FORCE_NEW_CLUSTER_LINE}\n"))].into()
}

/// How far a quorum recovery is with committing the survivor's write-ahead log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WalCommit {
    pub(crate) stage: WalCommitStage,
    pub(crate) failing_since: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WalCommitStage {
    /// The survivor may still have a pod without the init container, so etcd must not start.
    OnHold,
    Released,
    /// The recovery runs without the init container.
    Skipped,
}

/// Records `progress` in the config file of a quorum recovery. Unless the init container is skipped, it does the work of
/// `force-new-cluster`, and the flag becomes a comment. etcd would apply it again at every restart of its container.
pub(crate) fn with_wal_commit(
    mut files: BTreeMap<String, String>,
    progress: WalCommit,
) -> BTreeMap<String, String> {
    let since = progress.failing_since.map(|it| it.to_string()).unwrap_or_default();
    let comment = format!("{WAL_COMMIT_COMMENT_PREFIX}{since}\n");
    let lines = match progress.stage {
        WalCommitStage::OnHold => format!("{comment}{RECOVERY_ON_HOLD_LINE}\n"),
        WalCommitStage::Released => comment,
        WalCommitStage::Skipped => return files,
    };
    for file in files.values_mut() {
        *file =
            file.replace(FORCE_NEW_CLUSTER_LINE, &format!("# {FORCE_NEW_CLUSTER_LINE}")) + &lines;
    }
    files
}

pub(crate) fn wal_commit_in_config(file: &str) -> WalCommit {
    let comment = file.lines().find_map(|it| it.strip_prefix(WAL_COMMIT_COMMENT_PREFIX));
    let stage = match (comment, file.lines().any(|it| it == RECOVERY_ON_HOLD_LINE)) {
        (Some(_), true) => WalCommitStage::OnHold,
        (Some(_), false) => WalCommitStage::Released,
        (None, _) => WalCommitStage::Skipped,
    };
    WalCommit { stage, failing_since: comment.and_then(|it| it.parse().ok()) }
}

/// Adds an invalid line to a member's config `file`, so that etcd exits at startup. This "fences" the member.
#[must_use]
pub fn config_with_startup_blocked(file: &str) -> String {
    format!("{}{CONFIG_LINE_TO_BLOCK_STARTUP}\n", config_with_startup_unblocked(file))
}

/// Undoes [`config_with_startup_blocked`]: removes the invalid line from an etcd config `file`, so that the member can start
/// again.
#[must_use]
pub(crate) fn config_with_startup_unblocked(file: &str) -> String {
    file.replace(&format!("{CONFIG_LINE_TO_BLOCK_STARTUP}\n"), "")
}

/// Whether an etcd config `file` has the invalid line that [`config_with_startup_blocked`] adds to keep a member from
/// starting.
#[must_use]
pub fn is_startup_blocked(file: &str) -> bool {
    file.lines().any(|line| line == CONFIG_LINE_TO_BLOCK_STARTUP)
}

/// Returns the file with `initial-cluster-state` changed from `new` to `existing`.
#[must_use]
pub(crate) fn with_existing_as_cluster_state(file: &str) -> String {
    file.replace(CLUSTER_STATE_NEW_LINE, CLUSTER_STATE_EXISTING_LINE)
}

/// Updates a member's etcd config `file` to the desired settings. Keeps the member's name, ID, `initial-cluster` and
/// `initial-cluster-state`, and returns `None` if any of these is missing from `file`.
#[must_use]
pub(crate) fn config_with_desired_settings(
    desired: &Desired,
    ordinal: u32,
    file: &str,
) -> Option<String> {
    let (name, id) = (member_name(file)?, member_id(file)?);
    let initial_cluster = setting_value(file, "initial-cluster")?;
    let state = [CLUSTER_STATE_NEW_LINE, CLUSTER_STATE_EXISTING_LINE]
        .into_iter()
        .find(|state| file.lines().any(|line| line == *state))?;
    Some(MemberConfigRenderer::new(desired).render(ordinal, id, name, initial_cluster, state))
}

/// The keys of etcd's configuration file that identify a member and its initial cluster, as opposed to tuning etcd.
const MEMBER_IDENTITY_KEYS: [&str; 6] = [
    "name",
    "data-dir",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "initial-cluster-state",
    "initial-cluster-token",
];

/// Returns the new config `files`, but with the etcd settings of the currently deployed (`live`) files. Used while a
/// rollout is postponed, because the new settings may not work with the old pod template.
#[must_use]
pub(crate) fn with_live_settings(
    files: BTreeMap<String, String>,
    live: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let as_before = |(name, desired_file): (String, String)| {
        let source = live.get_key_value(&name).or_else(|| live.first_key_value());
        let text = match source {
            Some((source, text)) => {
                config_file_with_live_settings(&desired_file, &name, text, source)
            }
            None => desired_file,
        };
        (name, text)
    };
    files.into_iter().map(as_before).collect()
}

fn config_file_with_live_settings(
    desired_file: &str,
    desired_file_name: &str,
    live_file: &str,
    live_file_name: &str,
) -> String {
    let host = |file: &str| format!("//{}.", file.trim_end_matches(".yaml"));
    let is_member_specific = |line: &str| {
        [RECOVERY_ON_HOLD_LINE, CONFIG_LINE_TO_BLOCK_STARTUP].contains(&line)
            || forces_new_cluster(line)
            || line.starts_with(WAL_COMMIT_COMMENT_PREFIX)
    };
    let lines = live_file.lines().filter(|line| !is_member_specific(line));
    let lines = lines.map(|line| {
        let key = line.split_once(": ").map(|(key, _)| key);
        let own = key.filter(|key| MEMBER_IDENTITY_KEYS.contains(key));
        match own.and_then(|key| Some((key, setting_value(desired_file, key)?))) {
            Some((key, value)) => format!("{key}: {value}\n"),
            None => format!("{}\n", line.replace(&host(live_file_name), &host(desired_file_name))),
        }
    });
    let own = desired_file.lines().filter(|line| is_member_specific(line));
    lines.chain(own.map(|line| format!("{line}\n"))).collect()
}

#[must_use]
pub fn file_name(identity: &ClusterIdentity, ordinal: u32) -> String {
    format!("{}.yaml", identity.member_name(ordinal))
}

#[must_use]
pub(crate) fn ordinal_of_file(identity: &ClusterIdentity, name: &str) -> Option<u32> {
    identity.ordinal_of_name(name.strip_suffix(".yaml")?)
}

#[must_use]
pub fn is_config_for_existing_cluster(file: &str) -> bool {
    file.lines().any(|line| line == CLUSTER_STATE_EXISTING_LINE)
}

/// Whether `file` has `force-new-cluster`, for etcd or for the init container of a quorum recovery.
#[must_use]
pub fn forces_new_cluster(file: &str) -> bool {
    file.lines().any(|line| line.trim_start_matches("# ") == FORCE_NEW_CLUSTER_LINE)
}

/// Reads the member ID from the text of an etcd config file, where the ID is the last part of the `data-dir` path.
#[must_use]
pub fn member_id(file: &str) -> Option<u64> {
    let dir = setting_value(file, "data-dir")?;
    let id = dir.strip_prefix(DATA_MOUNT)?.strip_prefix('/')?;
    u64::from_str_radix(id, 16).ok()
}

#[must_use]
pub(crate) fn peer_url(file: &str) -> Option<&str> {
    setting_value(file, "initial-advertise-peer-urls")
}

#[must_use]
pub fn member_name(file: &str) -> Option<&str> {
    setting_value(file, "name")
}

/// Returns the highest backend quota in the members' configuration files. A file without one has etcd's default.
pub(crate) fn highest_quota_bytes(files: &BTreeMap<String, String>) -> Option<i64> {
    let default = EtcdOptions::default().effective_quota_bytes();
    let quotas = files.values().map(|it| setting_value(it, "quota-backend-bytes")?.parse().ok());
    quotas.map(|quota| quota.filter(|it| *it > 0).unwrap_or(default)).max()
}

/// Returns the configuration `files` with another quota.
pub(crate) fn with_quota(
    mut files: BTreeMap<String, String>,
    quota: i64,
) -> BTreeMap<String, String> {
    for file in files.values_mut() {
        let line = format!("quota-backend-bytes: {quota}\n");
        *file = match setting_value(file, "quota-backend-bytes") {
            Some(old) => file.replace(&format!("quota-backend-bytes: {old}\n"), &line),
            None => format!("{file}{line}"),
        };
    }
    files
}

fn setting_value<'a>(file: &'a str, key: &str) -> Option<&'a str> {
    file.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
}

pub(super) fn format_initial_cluster(
    identity: &ClusterIdentity,
    ordinals: impl IntoIterator<Item = u32>,
) -> String {
    let entry =
        |ordinal| format!("{}={}", identity.member_name(ordinal), identity.peer_url(ordinal));
    ordinals.into_iter().map(entry).collect::<Vec<_>>().join(",")
}

/// Renders the config lines that all members share. They take effect at a member's next start.
pub(super) fn shared_config_lines(desired: &Desired) -> String {
    // etcd 3.5 ignores `max-learners`. It is written anyway, so that all members have the same limit after an upgrade.
    // Each member checks a new learner against its own limit. If one rejected a learner that the others accept, they
    // would disagree on the membership forever (`ValidateConfigurationChange` in etcd's `membership/cluster.go`).
    let learners = ("max-learners", desired.defaults.max_learners().to_string());
    let flags = render_flags(&desired.options.flags, desired.version.has_feature_gates());
    let gates =
        merge_into_feature_gates_setting(config_entry_for_compact_hash_check(desired), flags.gates);
    let entries = desired.options.config_file_entries().into_iter().chain([learners]).chain(gates);
    let entries = entries.map(|(name, value)| (name.to_owned(), value)).chain(flags.lines);
    let lines: String = entries.map(|(name, value)| format!("{name}: {value}\n")).collect();
    lines + &tls::tls_config_lines(desired)
}

/// Returns the config entry that turns etcd's compact hash check (corruption detection) on or off. The entry is a flag
/// before etcd 3.6, and a feature gate from 3.6 on. etcd 3.6 rejects a file that has both forms.
///
/// The operator uses this check because it identifies the member that differs from the majority. etcd's other check, at
/// startup, cannot tell which of two members is corrupt, so it could keep the healthy one from starting.
fn config_entry_for_compact_hash_check(desired: &Desired) -> Option<(&'static str, String)> {
    let is_on = desired.options.compact_hash_check?;
    let is_on = is_on && desired.version.is_compact_hash_check_safe();
    Some(if desired.version.has_feature_gates() {
        ("feature-gates", format!("CompactHashCheck={is_on}"))
    } else {
        ("experimental-compact-hash-check-enabled", is_on.to_string())
    })
}

fn merge_into_feature_gates_setting(
    hash_check_setting: Option<(&'static str, String)>,
    gates: Vec<String>,
) -> Option<(&'static str, String)> {
    if gates.is_empty() {
        return hash_check_setting;
    }
    let check = hash_check_setting.map(|(_, check)| check);
    Some(("feature-gates", check.into_iter().chain(gates).collect::<Vec<_>>().join(",")))
}

struct MemberConfigRenderer<'a> {
    desired: &'a Desired,
    settings: String,
}

impl<'a> MemberConfigRenderer<'a> {
    fn new(desired: &'a Desired) -> Self {
        Self { desired, settings: shared_config_lines(desired) }
    }

    fn render_for_started_member(&self, ordinal: u32, id: u64) -> String {
        let identity = &self.desired.identity;
        let name = identity.member_name(ordinal);
        let itself = format_initial_cluster(identity, [ordinal]);
        self.render(ordinal, id, &name, &itself, CLUSTER_STATE_EXISTING_LINE)
    }

    fn render(
        &self,
        ordinal: u32,
        id: u64,
        name: &str,
        peers: &str,
        cluster_state_line: &str,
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
             initial-cluster: {peers}\n\
             {cluster_state_line}\n\
             initial-cluster-token: {token}\n\
             {settings}",
            data_dir = data_dir(id),
            listen = tls::comma_separated_client_urls(desired, "0.0.0.0"),
            listen_for_peers = tls::listen_peer_urls(desired),
            client_url =
                tls::comma_separated_client_urls(desired, &identity.member_dns_name(ordinal)),
            peer_url = identity.peer_url(ordinal),
            token = identity.uid,
        )
    }
}
