//! Escapes text for XML and HTML, and renders the parts that the reports of `scenarios` share.

/// Renders a page up to its `<body>` tag.
#[must_use]
pub fn render_page_start(title: &str, css: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{}</title>\n\
         <style>{css}</style>\n</head>\n<body>\n",
        escape_markup(title)
    )
}

/// Appends a JUnit test case to `xml`.
pub fn write_test_case(
    xml: &mut String,
    class: &str,
    name: &str,
    seconds: f64,
    failure_message: Option<&str>,
) {
    let (class, name) = (escape_markup(class), escape_markup(name));
    let head = format!("    <testcase classname=\"{class}\" name=\"{name}\" time=\"{seconds:.3}\"");
    *xml += &match failure_message {
        None => format!("{head}/>\n"),
        Some(why) => {
            let (first, all) =
                (escape_markup(why.lines().next().unwrap_or_default()), escape_markup(why));
            format!(
                "{head}>\n      <failure message=\"{first}\">{all}</failure>\n    </testcase>\n"
            )
        }
    };
}

/// Escapes text for element content and attribute values. Control characters other than newline and tab become `?`.
#[must_use]
pub fn escape_markup(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            c if c.is_control() && c != '\n' && c != '\t' => escaped.push('?'),
            '\u{fffe}' | '\u{ffff}' => escaped.push('?'),
            c => escaped.push(c),
        }
    }
    escaped
}
