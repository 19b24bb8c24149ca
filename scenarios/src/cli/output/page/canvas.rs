//! A minimal SVG writer that maps time to pixels. All text is escaped, and a shape's `hint` becomes its tooltip.

use std::time::Duration;

use super::escape_markup;

/// The width in pixels that is reserved for the lane names, left of the chart.
pub(super) const LEFT_MARGIN: f64 = 200.0;
const RIGHT_MARGIN: f64 = 24.0;
const SCREEN_WIDTH: f64 = 1100.0;

/// The minimum zoom factor in a narrow window. Smaller text would be unreadable.
const MIN_ZOOM: f64 = 0.8;

/// A position or a size, in pixels.
type Point = (f64, f64);

/// An SVG drawing with a horizontal time axis. Lanes are added from top to bottom.
pub(super) struct Canvas {
    shapes: String,
    /// Copies of the row labels for the right edge, with their positions. In a narrow window the chart opens scrolled
    /// to the right, which hides the labels on the left.
    names: Vec<(Point, String)>,
    /// The time at the left edge.
    from: Duration,
    /// Pixels per second.
    scale: f64,
    width: f64,
}

impl Canvas {
    pub(super) fn new(from: Duration, to: Duration) -> Self {
        let seconds = to.saturating_sub(from).as_secs_f64().max(1.0);
        // Short runs fill one screen; long runs scroll, up to a few screens.
        Self::with_width(from, seconds, (seconds * 9.0).clamp(SCREEN_WIDTH, 6000.0))
    }

    pub(super) fn fitting_one_screen(from: Duration, to: Duration) -> Self {
        Self::with_width(from, to.saturating_sub(from).as_secs_f64().max(1.0), SCREEN_WIDTH)
    }

    fn with_width(from: Duration, seconds: f64, drawn: f64) -> Self {
        Self {
            shapes: String::new(),
            names: Vec::new(),
            from,
            scale: drawn / seconds,
            width: LEFT_MARGIN + drawn + RIGHT_MARGIN,
        }
    }

    pub(super) fn time_to_x(&self, at: Duration) -> f64 {
        LEFT_MARGIN + at.saturating_sub(self.from).as_secs_f64() * self.scale
    }

    pub(super) fn right_edge(&self) -> f64 {
        self.width - RIGHT_MARGIN
    }

    pub(super) fn pixels_per_second(&self) -> f64 {
        self.scale
    }

    pub(super) fn draw_rect(&mut self, (x, y): Point, size: Point, fill: &str, hint: &str) {
        let (width, height, hint) = (size.0.max(1.0), size.1, render_svg_tooltip(hint));
        self.shapes += &format!(
            "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\" fill=\"{fill}\">{hint}</rect>\n"
        );
    }

    pub(super) fn draw_line(&mut self, (x, y): Point, (x2, y2): Point, style: &str) {
        self.shapes +=
            &format!("<line x1=\"{x:.1}\" y1=\"{y:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\" {style}/>\n");
    }

    pub(super) fn draw_staircase_line(&mut self, points: &[Point], style: &str) {
        let start = points.iter().take(1).map(|(x, y)| format!("M{x:.1} {y:.1}"));
        let steps = points.iter().skip(1).map(|(x, y)| format!(" H{x:.1} V{y:.1}"));
        let path: String = start.chain(steps).collect();
        self.shapes += &format!("<path d=\"{path}\" fill=\"none\" {style}/>\n");
    }

    pub(super) fn draw_dot(&mut self, (x, y): Point, radius: f64, fill: &str, hint: &str) {
        self.shapes += &format!(
            "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"{radius:.1}\" fill=\"{fill}\">{}</circle>\n",
            render_svg_tooltip(hint)
        );
    }

    /// Draws text, black and left-aligned unless `style` overrides that.
    pub(super) fn draw_text(&mut self, (x, y): Point, text: &str, style: &str) {
        let text = escape_markup(text);
        self.shapes += &format!("<text x=\"{x:.1}\" y=\"{y:.1}\" {style}>{text}</text>\n");
    }

    /// Draws the label of a chart row at the left edge. Narrow windows also show a copy at the right edge.
    pub(super) fn draw_lane_name(&mut self, y: f64, text: &str) {
        self.draw_text((LEFT_MARGIN - 8.0, y), text, "text-anchor=\"end\" fill=\"#445\"");
        self.names.push(((self.right_edge() + 8.0, y), text.to_owned()));
    }

    pub(super) fn into_svg_html(mut self, height: f64) -> String {
        for (end, name) in std::mem::take(&mut self.names) {
            self.draw_text(end, &name, "class=\"narrow\"");
        }
        format!(
            "<div class=\"picture\"><svg xmlns=\"http://www.w3.org/2000/svg\" \
             style=\"width: max({:.0}px, min(100%, {:.0}px))\" viewBox=\"0 0 {:.0} {height:.0}\">\n{}</svg></div>\n",
            self.width * MIN_ZOOM,
            self.width,
            self.width,
            self.shapes
        )
    }
}

fn render_svg_tooltip(hint: &str) -> String {
    if hint.is_empty() { String::new() } else { format!("<title>{}</title>", escape_markup(hint)) }
}
