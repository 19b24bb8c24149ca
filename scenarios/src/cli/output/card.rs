//! Renders the score cards (per-operator results) of `scenarios card` as text and as a side-by-side HTML page. Every
//! failure has a command that reproduces it.

use std::collections::BTreeSet;

use super::markup::{escape_markup, render_page_start};
use crate::report::card::{
    offered::describe_unsupported_line,
    score::{ScoreCard, ScoreCardFailureCategory, ScoredRun},
};

#[must_use]
pub(crate) fn summarize_run(run: &ScoredRun) -> String {
    let mut parts = Vec::new();
    if run.not_judged.is_some() {
        parts.push("inconclusive".to_owned());
    }
    let failed: Vec<&str> = run.wrong.keys().map(|category| category.name()).collect();
    if !failed.is_empty() {
        parts.push(format!("failed the {} checks", failed.join(" and ")));
    }
    if run.not_judged.is_none() && !run.wrong.contains_key(&ScoreCardFailureCategory::GetsThere) {
        let outcome = if failed.is_empty() { "passed in" } else { "the run took" };
        parts.push(format!("{outcome} {} s", run.took_ms / 1000));
        if !run.never_came.is_empty() {
            parts.push("at least one scheduled fault was never injected".to_owned());
        }
    }
    parts.join("; ")
}

fn problems_with_category_labels(run: &ScoredRun) -> Vec<(&str, &String)> {
    let wrong = run.wrong.iter().map(|(aspect, what)| (aspect.name(), what));
    let never_came = run.never_came.iter().map(|fault| ("not injected", fault));
    wrong.chain(run.not_judged.iter().map(|why| ("inconclusive", why))).chain(never_came).collect()
}

/// Renders each operator's test results as text. The summaries come last, so that they stay on screen after a long list
/// of failures.
#[must_use]
pub(crate) fn render_text(cards: &[ScoreCard], setup_description: &str) -> String {
    let line = |heading: &str, text: &str| format!("  {heading:<12} {text}\n");
    let mut text = String::new();
    for card in cards {
        for run in card.runs.iter().filter(|run| !problems_with_category_labels(run).is_empty()) {
            text += &format!("{}, {}\n", card.operator, run.story);
            let problems = problems_with_category_labels(run).into_iter();
            text.extend(problems.map(|(heading, what)| line(heading, what)));
            text += &line("reproduce:", &run.reproduce);
        }
        for (scenario, sentence) in &card.not_offered {
            text += &format!(
                "{}: skipped the scenario `{scenario}`, because this operator does not support \
                 {}\n",
                card.operator,
                describe_unsupported_line(sentence)
            );
        }
    }
    for card in cards {
        text += &format!("\n{}\n", card.operator);
        text.extend(card.summary_rows().iter().map(|(heading, what)| line(heading, what)));
    }
    format!("{text}\n{setup_description}\n")
}

#[must_use]
pub(crate) fn render_html(cards: &[ScoreCard], setup_description: &str) -> String {
    let row = |heading: &str, cell: &dyn Fn(&ScoreCard) -> String| {
        let cells = cards
            .iter()
            .map(|it| format!("<td><b>{}</b>{}</td>", escape_markup(&it.operator), cell(it)));
        format!("<tr><th>{}</th>{}</tr>\n", escape_markup(heading), cells.collect::<String>())
    };
    let head = row("", &|card| escape_markup(&card.operator));
    let headings = ScoreCard::default().summary_rows().into_iter().enumerate();
    let sums: String = headings
        .map(|(at, (heading, _))| row(heading, &|card| escape_markup(&card.summary_rows()[at].1)))
        .collect();
    let run_stories = cards.iter().flat_map(|it| &it.runs).map(|run| &run.story);
    let scenarios = run_stories.chain(cards.iter().flat_map(|it| it.not_offered.keys()));
    let scenarios: String = BTreeSet::from_iter(scenarios)
        .iter()
        .map(|story| row(story, &|card| render_scenario_result_cell(card, story)))
        .collect();
    let start = render_page_start("Score cards", PAGE_CSS);
    format!(
        "{start}<h1>Score \
         cards</h1>\n<p>{}</p>\n<table><thead>{head}</thead>\n{sums}</table>\n<h2>Scenarios</h2>\n<table><thead>{head}</thead>\n{scenarios}</table>\n</body>\n</html>\n",
        escape_markup(setup_description)
    )
}

fn render_scenario_result_cell(card: &ScoreCard, scenario_name: &str) -> String {
    if let Some(sentence) = card.not_offered.get(scenario_name) {
        return format!("<span class=\"neither\">not offered: {}</span>", escape_markup(sentence));
    }
    card.runs.iter().filter(|run| run.story == scenario_name).map(render_run_details).collect()
}

fn render_run_details(run: &ScoredRun) -> String {
    let class = match (&run.not_judged, run.wrong.is_empty()) {
        (Some(_), true) => "neither",
        (None, true) => "pass",
        (_, false) => "fail",
    };
    let found = problems_with_category_labels(run)
        .into_iter()
        .map(|(heading, what)| format!("<p>{heading}: {}</p>", escape_markup(what)));
    let link =
        run.page.iter().map(|it| format!("<p><a href=\"{}\">the run</a></p>", escape_markup(it)));
    format!(
        "<details><summary class=\"{class}\">{}</summary>{}<code>{}</code></details>",
        summarize_run(run),
        found.chain(link).collect::<String>(),
        escape_markup(&run.reproduce)
    )
}

const PAGE_CSS: &str = "
body { font: 14px/1.45 system-ui, sans-serif; margin: 1.5em; color: #1c1f23; background: #fff; }
h1 { font-size: 1.4em; }
table { width: 100%; table-layout: fixed; border-collapse: collapse; }
thead { position: sticky; top: 0; background: #f4f5f7; font-weight: 700; }
tr { border-bottom: 1px solid #dde; }
th, td { padding: .25em .6em; text-align: left; vertical-align: top; overflow-wrap: anywhere; }
td b { display: none; }
summary { cursor: pointer; }
code { font: 12px/1.45 ui-monospace, monospace; background: #f4f5f7; }
.pass { color: #2c7a3f; }
.fail { color: #c0262d; }
.neither { color: #667; }
@media (max-width: 800px) {
  thead { display: none; }
  th, td, td b { display: block; }
  td b { font-weight: 400; font-size: .85em; color: #667; }
}
";
