//! `scenarios adapter`: tests an adapter, the file that tells the harness how to work with an etcd operator.
//!
//! Creates one cluster, and prints the value of each expression in the adapter, or why the expression has no value.

use std::sync::Arc;

use chaos::adapter::ExpressionEvaluationSummary;

use super::{CommandError, CommandResult, adapter_setup};
use crate::{
    cli::AdapterCommandArgs,
    report::{
        AdapterNotes, Verdict,
        run::{RunEvent, RunRequest, WorldKind},
    },
    scenario::parse,
    worlds,
};

const SMOKE_SCENARIO: &str = "cluster demo: size 1, version 3.5.21
traffic: 5 puts and 5 reads per second over 5 keys
step \"create\"
  create the cluster
  expect 1 member within 60s
  expect every acknowledged write is readable
  wait 2s
";

pub(super) fn run_smoke_test(options: &AdapterCommandArgs) -> CommandResult<Verdict> {
    let adapter = adapter_setup::load_adapter(&options.adapter)?;
    let entered = worlds::prepare_world_for_third_party_operator(
        WorldKind::Serve,
        None,
        &adapter,
        (&options.operator, &worlds::ThirdPartyOptions { second_build: None, real_time: false }),
    );
    let world = adapter_setup::into_prepared_world(entered)?;
    let mut scenario =
        parse(SMOKE_SCENARIO).expect("the scenario is a constant that a test covers");
    scenario.cluster.version = options.etcd_version;
    let request =
        RunRequest { adapter: Some(Arc::clone(&adapter)), ..RunRequest::new(scenario, 1) };
    let mut on_event = |event| {
        if let RunEvent::Happened(entry) = event {
            println!("{:>6.1} s  {}", entry.at.as_secs_f64(), entry.what);
        }
    };
    let ran = world.run(&request, &mut on_event);
    let outcome = ran.map_err(|failed| CommandError::Cannot(failed.to_string()))?.outcome;
    println!();
    let mut verdict = outcome.verdict;
    for (key, expression) in adapter.expressions() {
        let ExpressionEvaluationSummary { last, has_said } = expression.evaluation_summary();
        let last = last.map(|it| it.unwrap_or_else(|why| why));
        let input = if key == "pods" { "pod" } else { "custom resource for the etcd cluster" };
        let unevaluated = format!("never evaluated, because the test found no {input}");
        // This cluster has no memory limit and is never resized, so these two may stay empty.
        if has_said || ["read.memory", "read.target"].contains(&key) {
            println!("{key:<16} {}", last.unwrap_or(unevaluated));
        } else {
            let detail = match last {
                Some(last) => format!(
                    "this expression in the adapter file never returned a \
                    usable value. Correct the expression. Its last result was: {last}"
                ),
                None => format!("this expression must return a value, but was {unevaluated}"),
            };
            println!("{key:<16} FAILS: {detail}");
            verdict = verdict.worse(Verdict::Liveness);
        }
    }
    let remarks = outcome.remarks.iter().flat_map(AdapterNotes::to_report_lines);
    let why = outcome.reason.map(|reason| format!("why: {reason}"));
    why.into_iter().chain(outcome.said).chain(remarks).for_each(|line| println!("{line}"));
    println!("{}  {}", verdict.to_string().to_uppercase(), adapter.operator);
    Ok(verdict)
}
