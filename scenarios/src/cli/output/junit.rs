//! JUnit XML output: one test suite per run, one test case per step.
//!
//! Invariants: a run that did not pass has exactly one failure, even if no step failed.

pub(super) use simulator_check::markup::write_test_case;

use super::markup::escape_markup;
use crate::report::{Report, RunParameters, Verdict};

#[must_use]
pub(crate) fn render_xml(runs: &[Report]) -> String {
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n");
    for run in runs {
        write_test_suite(&mut xml, run);
    }
    xml.push_str("</testsuites>\n");
    xml
}

/// Renders a suite whose only test case is its verdict.
pub(crate) fn render_single_verdict(
    name: &str,
    seconds: f64,
    failure: Option<&str>,
    output: &str,
) -> String {
    let mut case = String::new();
    write_test_case(&mut case, name, "verdict", seconds, failure);
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"{}\" \
         tests=\"1\" failures=\"{}\" time=\"{seconds:.3}\">\n{case}    \
         <system-out>{}</system-out>\n  </testsuite>\n</testsuites>\n",
        escape_markup(name),
        u8::from(failure.is_some()),
        escape_markup(output),
    )
}

fn write_test_suite(xml: &mut String, run: &Report) {
    let subject = &run.subject;
    let RunParameters { scenario, world, seed, etcd_version, .. } = subject;
    let name = escape_markup(&format!("{scenario} ({world}, seed {seed}, etcd {etcd_version})"));
    let mut cases = String::new();
    let mut verdict = (run.verdict != Verdict::Pass).then(|| {
        let reason = run.reason.as_deref().unwrap_or("unknown reason");
        let mut lines = vec![format!("{}: {reason}", run.verdict)];
        lines.extend(run.failure_explanation());
        lines.push(format!("reproduce: {}", subject.reproduce));
        lines.join("\n")
    });
    let skipped = run.known.as_ref().map(|known| {
        let why = verdict.take().unwrap_or_default();
        let head = escape_markup(&format!("known to fail: {known}"));
        format!("      <skipped message=\"{head}\">{}</skipped>\n", escape_markup(&why))
    });
    let failures = usize::from(verdict.is_some());
    for step in &run.steps {
        // A violation may be detected during a step that succeeded. The `verdict` case then reports it.
        let failed = step.failed.as_ref().and_then(|_| verdict.take());
        let took = step.wall.as_secs_f64();
        write_test_case(&mut cases, &subject.scenario, &step.title, took, failed.as_deref());
    }
    let is_in_step = failures > 0 && verdict.is_none();
    match skipped {
        Some(skipped) => {
            let class = escape_markup(&subject.scenario);
            let head =
                format!("    <testcase classname=\"{class}\" name=\"verdict\" time=\"0.000\">");
            cases += &format!("{head}\n{skipped}    </testcase>\n");
        }
        // The failed step has the failure, and a passing `verdict` would contradict it.
        None if is_in_step => {}
        None => write_test_case(&mut cases, &subject.scenario, "verdict", 0.0, verdict.as_deref()),
    }
    let not_tested = [run.why_run_is_incompletely_tested(), run.environment_limits()].concat();
    if !not_tested.is_empty() {
        cases +=
            &format!("    <system-out>{}</system-out>\n", escape_markup(&not_tested.join("\n")));
    }
    let tests = run.steps.len() + usize::from(!is_in_step);
    let time = run.wall.as_secs_f64();
    *xml += &format!(
        "  <testsuite name=\"{name}\" tests=\"{tests}\" failures=\"{failures}\" time=\"{time:.3}\">\n{cases}  </testsuite>\n"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_did_not_pass_has_a_failure_with_its_reproduce_line() {
        let run = Report {
            verdict: Verdict::Safety,
            reason: Some("a < b & \"c\"".to_owned()),
            said: vec!["status: Ready=False: InvalidSpec: why".to_owned()],
            ..Report::example_for_tests()
        };
        let xml = render_xml(&[run]);
        assert!(xml.contains("tests=\"1\" failures=\"1\""), "{xml}");
        assert!(xml.contains("safety: a &lt; b &amp; &quot;c&quot;"), "{xml}");
        assert!(xml.contains("\nstatus: Ready=False: InvalidSpec: why\n"), "{xml}");
        assert!(xml.contains("reproduce: scenarios run walk --seed 7"), "{xml}");
    }

    #[test]
    fn an_undecided_run_is_a_failure() {
        let xml =
            render_xml(&[Report { verdict: Verdict::Undecided, ..Report::example_for_tests() }]);
        assert!(xml.contains("failures=\"1\"") && xml.contains("message=\"undecided: "), "{xml}");
    }
}
