//! Renders the operator's write calls, each with the planner rule that caused it.

use super::{escape_markup, format_seconds, run_log::RunLog};
use crate::report::{log_capture::LoggedReconcilePlans, run::ClusterSnapshot};

const MAX_INITIALLY_VISIBLE_WRITES: usize = 15;

/// Returns how often the operator made each kind of write request, as recorded in `snapshot`. Skips writes to Leases
/// and Events, which do not change the etcd cluster.
pub(super) fn writes_except_leases_and_events(
    snapshot: &ClusterSnapshot,
) -> impl Iterator<Item = (&str, u64)> {
    let writes = snapshot.writes.iter().map(|(call, count)| (call.as_str(), *count));
    let mut writes: Vec<_> = writes
        .filter(|(call, _)| !call.ends_with(" leases") && !call.ends_with(" events"))
        .collect();
    writes.sort_by_key(|(call, _)| snapshot.write_order.iter().position(|it| it == call));
    writes.into_iter()
}

/// Returns text for the HTML report that names the planner rule which caused the operator's write request `call`.
///
/// If no rule caused the write, as with a status update, lists the rules that were active at the time. Returns `None`
/// if the operator logged no planner decisions.
pub(super) fn rule_for_write(call: &str, plans: &LoggedReconcilePlans) -> Option<String> {
    let acting = plans.plans_that_may_have_caused_call(call).into_iter();
    let acting = acting.filter_map(|plan| plan.rule.as_ref().zip(plan.action.as_ref()));
    let names = acting.map(|(rule, action)| format!("{rule} ({action})"));
    if let Some(rules) = join_deduplicated_names(names) {
        return Some(rules);
    }
    let in_effect = plans.new_plans_or_previous();
    match join_deduplicated_names(in_effect.iter().filter_map(|plan| plan.rule.clone())) {
        Some(rules) => Some(format!("during: {rules}")),
        None => (!in_effect.is_empty()).then(|| "routine reconciliation".to_owned()),
    }
}

fn join_deduplicated_names(names: impl Iterator<Item = String>) -> Option<String> {
    let mut names: Vec<String> = names.collect();
    names.dedup();
    (!names.is_empty()).then(|| names.join("; "))
}

/// Renders an HTML table of the operator's write requests and the planner rules that caused them. Returns an empty
/// string if the planner's decisions were not recorded, as when the operator runs in a separate process.
pub(super) fn render_operator_writes_table(log: &RunLog) -> String {
    let (mut rows, mut has_plans) = (Vec::new(), false);
    for snapshot in log.snapshots() {
        for (call, count) in writes_except_leases_and_events(snapshot) {
            let rule = rule_for_write(call, &snapshot.plans);
            has_plans |= rule.is_some();
            rows.push(format!(
                "<tr><td>{}</td><td>{count} × {}</td><td>{}</td></tr>\n",
                format_seconds(snapshot.at),
                escape_markup(call),
                escape_markup(&rule.unwrap_or_default()),
            ));
        }
    }
    if !has_plans {
        return String::new();
    }
    let mut html = String::from(
        "<h2>The operator's write requests, and which rule in its decision logic caused each \
         one</h2>\n",
    );
    let (earlier, last) = rows.split_at(rows.len().saturating_sub(MAX_INITIALLY_VISIBLE_WRITES));
    if !earlier.is_empty() {
        html += &format!(
            "<details>\n<summary>{} earlier rows</summary>\n<table>\n{}</table>\n</details>\n",
            earlier.len(),
            earlier.concat(),
        );
    }
    html + "<table>\n" + &last.concat() + "</table>\n"
}
