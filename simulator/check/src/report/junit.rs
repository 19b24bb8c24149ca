//! JUnit XML: one failed test case for each finding. Without a finding, the only case is the verdict.

use super::Report;
use crate::markup::{escape_markup, write_test_case};

impl Report {
    pub(super) fn to_junit(&self) -> String {
        let mut cases = String::new();
        for (number, finding) in (1..).zip(&self.findings) {
            let name = format!("finding {number}: {}", finding.summary);
            write_test_case(&mut cases, &self.controller, &name, 0.0, Some(&finding.to_text()));
        }
        let alarms = self.numbered_alarms().skip(self.findings.len());
        let alarms: String = alarms.map(|(name, it)| format!("{name}: {}", it.to_text())).collect();
        let failure = self.reason.as_ref().map(|why| format!("undecided: {why}\n{alarms}"));
        if self.findings.is_empty() {
            write_test_case(
                &mut cases,
                &self.controller,
                "verdict",
                self.seconds,
                failure.as_deref(),
            );
        }
        let output = [self.setting().join("\n"), alarms, self.notes_to_text(), self.verdict_line()]
            .join("\n");
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"{}\" tests=\"{}\" \
             failures=\"{}\" time=\"{:.3}\">\n{cases}    <system-out>{}</system-out>\n  </testsuite>\n</testsuites>\n",
            escape_markup(&self.controller),
            self.findings.len().max(1),
            self.findings.len() + usize::from(failure.is_some()),
            self.seconds,
            escape_markup(&output),
        )
    }
}
