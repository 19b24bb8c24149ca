//! The Prometheus `/metrics` endpoint: a subset of etcd's metrics, formatted as etcd formats them.
//!
//! It responds even when the member has no quorum.

use std::{fmt::Write as _, sync::Arc};

use crate::{member::Member, server::Server};

pub(super) fn render_metrics(server: &Arc<Server>) -> String {
    let mut text = String::new();
    for (name, value) in server.with_member(gauge_values) {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "# TYPE {name} gauge\n{name} {}", format_metric_value(value));
    }
    // A lower bound: two syncs create the write-ahead log, and one more saves its first entries.
    let syncs = 2 + u8::from(server.with_member(Member::applied_index) > 0);
    let _ = writeln!(text, "etcd_disk_wal_fsync_duration_seconds_count {syncs}");
    let local = server.with_member(Member::id);
    let _ =
        writeln!(text, "# TYPE etcd_server_id gauge\netcd_server_id{{server_id=\"{local:x}\"}} 1");
    for (remote, is_connected) in server.peers().peer_ids_with_connected_flag() {
        let (name, value) = ("etcd_network_active_peers", i64::from(is_connected));
        let _ = writeln!(text, "{name}{{Local=\"{local:x}\",Remote=\"{remote:x}\"}} {value}");
    }
    let version = server.with_member(Member::version);
    text + &format!(
        "# TYPE etcd_server_version gauge\netcd_server_version{{server_version=\"{version}\"}} 1\n"
    )
}

fn gauge_values(member: &Member) -> [(&'static str, i64); 9] {
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let (committed, applied) = member.committed_and_applied_for_metrics();
    let store = &member.state().store;
    [
        ("etcd_debugging_mvcc_current_revision", store.revision()),
        ("etcd_mvcc_db_total_size_in_bytes", member.db_size_bytes()),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", member.db_size_in_use_bytes()),
        ("etcd_server_has_leader", i64::from(member.leader() != 0)),
        ("etcd_server_is_leader", i64::from(member.is_leader())),
        ("etcd_server_is_learner", i64::from(member.is_learner())),
        ("etcd_server_proposals_applied_total", number(applied)),
        ("etcd_server_proposals_committed_total", number(committed)),
        ("etcd_server_quota_backend_bytes", member.config().quota),
    ]
}

/// Formats a number like Go's Prometheus client, which uses exponent notation from one million upwards.
fn format_metric_value(value: i64) -> String {
    if value.unsigned_abs() < 1_000_000 {
        return value.to_string();
    }
    let digits = value.unsigned_abs().to_string();
    let (first, rest) = digits.split_at(1);
    let rest = rest.trim_end_matches('0');
    let (sign, point) = (if value < 0 { "-" } else { "" }, if rest.is_empty() { "" } else { "." });
    format!("{sign}{first}{point}{rest}e+{:02}", digits.len() - 1)
}

#[cfg(test)]
mod tests {
    use super::format_metric_value;

    #[test]
    fn numbers_are_formatted_like_the_go_client() {
        let printed =
            [0, 24_576, 999_999, 1_000_000, 1_234_567, 2_147_483_648].map(format_metric_value);
        let expected = ["0", "24576", "999999", "1e+06", "1.234567e+06", "2.147483648e+09"];
        assert_eq!(printed, expected);
    }
}
