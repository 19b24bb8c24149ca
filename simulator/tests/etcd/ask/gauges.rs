//! The test script commands that read a member's `/metrics`.
//!
//! The applied index is reported as the change since the previous read, because its initial value varies between runs.

use std::collections::BTreeMap;

use crate::{arm::Arm, play::Play};

pub(crate) async fn gauges<A: Arm>(play: &mut Play<'_, A>, name: &str) -> String {
    let Some((200, page)) = play.arm.page(name, "/metrics").await else {
        return "unreachable".to_owned();
    };
    let shown: BTreeMap<&str, &str> =
        page.lines().filter_map(|line| line.split_once(' ')).collect();
    let gauge = |name: &str| {
        let value = shown.get(name).and_then(|value| value.parse::<f64>().ok());
        value.map_or(-1, |value| value as i64)
    };
    let (committed, applied) = (
        gauge("etcd_server_proposals_committed_total"),
        gauge("etcd_server_proposals_applied_total"),
    );
    let change = match play.applied.insert(name.to_owned(), applied) {
        Some(before) => format!("{:+}", applied - before),
        None => (applied > 0).to_string(),
    };
    let committed = match committed {
        0 => "none",
        all if all == applied => "as many",
        _ => "others",
    };
    let size = gauge("etcd_mvcc_db_total_size_in_bytes") > 0;
    format!(
        "has leader {}, is leader {}, revision {}, applied {change}, committed {committed}, has a size {size}",
        gauge("etcd_server_has_leader"),
        gauge("etcd_server_is_leader"),
        gauge("etcd_debugging_mvcc_current_revision"),
    )
}

/// Reports how many peers the member is and is not connected to, from `etcd_network_active_peers`.
pub(crate) async fn connected<A: Arm>(play: &mut Play<'_, A>, name: &str) -> String {
    let Some((200, page)) = play.arm.page(name, "/metrics").await else {
        return "unreachable".to_owned();
    };
    let told = page.lines().filter(|line| line.starts_with("etcd_network_active_peers{"));
    let (with, without): (Vec<&str>, Vec<&str>) = told.partition(|line| line.ends_with(" 1"));
    format!("connected to {}, not to {}", with.len(), without.len())
}
