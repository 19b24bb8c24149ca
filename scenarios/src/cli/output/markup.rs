//! The parts that all HTML pages share.

pub(super) use simulator_check::markup::{escape_markup, render_page_start};

const EMBEDDED_JSON_START: &str = "<script type=\"application/json\" id=\"run\">";

/// Renders the command that reproduces a run: as text for the reader, and as JSON for `scenarios replay`.
pub(crate) fn render_reproduce_command(command: &str, trace_hash: Option<&str>) -> String {
    let json = serde_json::json!({"reproduce": command, "trace_hash": trace_hash});
    // A `<` could end the script element.
    let json = json.to_string().replace('<', "\\u003c");
    let text = escape_markup(command);
    format!("<p>reproduce: <code>{text}</code></p>\n{EMBEDDED_JSON_START}{json}</script>\n")
}

/// Returns the JSON that [`render_reproduce_command`] has put into `page`.
pub(crate) fn embedded_json(page: &str) -> Option<&str> {
    Some(page.split_once(EMBEDDED_JSON_START)?.1.split_once("</script>")?.0)
}
