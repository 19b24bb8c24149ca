//! Renders a self-contained HTML index of several runs. Failures come first, each with a link to its page and a command
//! that reproduces it.

use super::{
    campaign::findings,
    format_elapsed,
    markup::{escape_markup, render_page_start},
};
use crate::{
    campaign::CampaignSummary,
    report::{Report, Verdict},
};

/// Renders an HTML page that lists `runs`, failures first. Each run is paired with the URL of its HTML report, if any.
#[must_use]
pub(crate) fn render_html(runs: &[(&Report, Option<&str>)]) -> String {
    let has_failed = |(report, _): &&(&Report, Option<&str>)| report.verdict != Verdict::Pass;
    let failed = runs.iter().filter(has_failed).count();
    let mut html = render_header(&format!("{failed} of {} runs failed", runs.len()), failed == 0);
    let passed = runs.iter().filter(|run| !has_failed(run));
    for (report, page) in runs.iter().filter(has_failed).chain(passed) {
        write_report_row(&mut html, report, *page);
    }
    html.push_str("</table>\n</body>\n</html>\n");
    html
}

/// Renders the HTML index of a fuzzing campaign's merged results. `url_for_seed` maps a seed to its page's URL, if any.
pub(crate) fn render_campaign_html(
    campaign: &CampaignSummary<'_>,
    url_for_seed: impl Fn(u64) -> Option<String>,
) -> String {
    let mut html = render_header(&campaign.headline(), campaign.verdict == Verdict::Pass);
    for failure in campaign.all_failure_entries() {
        let name = render_link(&failure.name, failure.seed.and_then(&url_for_seed).as_deref());
        let lines = std::iter::once(&failure.reason).chain(&failure.details);
        let lines: Vec<String> = lines.map(|line| escape_markup(line)).collect();
        html += &format!(
            "<tr class=\"failed\"><td>{}</td><td>{name}<br>{}<br><code>{}</code></td><td></td></tr>\n",
            escape_markup(&failure.verdict),
            lines.join("<br>"),
            escape_markup(&failure.reproduce),
        );
    }
    html.push_str("</table>\n<ul>\n");
    let known = campaign.known.iter().map(findings::format_known_cause);
    let coverage = findings::format_coverage_section(campaign.tally, true);
    let notes = campaign.campaign_level_errors().into_iter().chain(known).chain(coverage);
    html.extend(notes.map(|note| format!("<li>{}</li>\n", escape_markup(&note))));
    html + "</ul>\n</body>\n</html>\n"
}

/// Renders the start of the page, up to the first table row.
fn render_header(title: &str, passed: bool) -> String {
    let (class, verdict) = if passed { ("pass", "PASS") } else { ("fail", "FAILED") };
    let start = render_page_start(title, PAGE_CSS);
    format!("{start}<h1>{title} <span class=\"{class}\">{verdict}</span></h1>\n<table>\n")
}

fn render_link(name: &str, page: Option<&str>) -> String {
    match page {
        Some(page) => format!("<a href=\"{}\">{}</a>", escape_markup(page), escape_markup(name)),
        None => escape_markup(name),
    }
}

fn write_report_row(html: &mut String, report: &Report, page: Option<&str>) {
    let subject = &report.subject;
    let name = render_link(&format!("{}, seed {}", subject.scenario, subject.seed), page);
    let why = report.reason.as_ref().map_or(String::new(), |reason| {
        let reproduce = escape_markup(&subject.reproduce);
        format!("<br>{}<br><code>{}</code>", escape_markup(reason), reproduce)
    });
    *html += &format!(
        "<tr class=\"{}\"><td>{}</td><td>{name}{why}</td><td>{}</td></tr>\n",
        if report.verdict == Verdict::Pass { "" } else { "failed" },
        report.verdict,
        format_elapsed(report.took),
    );
}

const PAGE_CSS: &str = "
body { font: 14px/1.45 system-ui, sans-serif; margin: 1.5em; color: #1c1f23; background: #fff; }
h1 { font-size: 1.4em; }
h1 span { font-size: .7em; padding: .1em .5em; border-radius: .3em; color: #fff; }
.pass { background: #2c7a3f; }
.fail { background: #c0262d; }
td { padding: .15em .8em .15em 0; vertical-align: top; overflow-wrap: anywhere; }
td:first-child, td:last-child { white-space: nowrap; color: #667; }
tr.failed td:first-child { color: #c0262d; font-weight: 600; }
code { font: 12px/1.45 ui-monospace, monospace; background: #f4f5f7; }
";
