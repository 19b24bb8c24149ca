//! The report as one HTML page, without scripts or outside resources.

use super::Report;
use crate::markup::{escape_markup, render_page_start};

const STYLE: &str = "body{font:15px/1.45 system-ui,sans-serif;max-width:70rem;margin:2rem auto;padding:0 1rem}\
h2{margin-top:2rem;border-top:1px solid #ccc;padding-top:1rem;font-size:1.2rem}summary{font-weight:600;cursor:pointer}\
pre{background:#f5f5f5;padding:.6rem;white-space:pre-wrap;overflow-wrap:anywhere;font-size:13px}\
del{color:#a11;text-decoration:none}ins{color:#060;text-decoration:none}mark{background:#fe9}";

impl Report {
    pub(super) fn to_html(&self) -> String {
        let mut page = render_page_start(&format!("simulator check: {}", self.controller), STYLE);
        page += &format!(
            "<h1>{}</h1>\n{}",
            escape_markup(&self.verdict_line()),
            render_lines(&self.setting())
        );
        for (name, finding) in self.numbered_alarms() {
            page += &format!("<h2>{name}: {}</h2>\n", escape_markup(&finding.summary));
            page.extend(finding.sections().iter().map(render_section));
        }
        let notes = self.note_sections();
        if !notes.is_empty() {
            page += "<h2>Notes</h2>\n";
            page.extend(notes.iter().map(render_section));
        }
        page + "</body>\n</html>\n"
    }
}

fn render_section((heading, lines): &(&str, Vec<String>)) -> String {
    let is_long = lines.len() > 12 && !lines.iter().any(|it| it.starts_with(['+', '-']));
    let open = if is_long { "" } else { " open" };
    format!(
        "<details{open}><summary>{}</summary>{}</details>\n",
        escape_markup(heading),
        render_lines(lines)
    )
}

fn render_lines(lines: &[String]) -> String {
    let render = |line: &String| {
        let tags = [("--- ", "mark"), ("- ", "del"), ("+ ", "ins")];
        match tags.iter().find(|(start, _)| line.starts_with(start)) {
            Some((_, tag)) => format!("<{tag}>{}</{tag}>", escape_markup(line)),
            None => escape_markup(line),
        }
    };
    format!("<pre>{}</pre>", lines.iter().map(render).collect::<Vec<_>>().join("\n"))
}
