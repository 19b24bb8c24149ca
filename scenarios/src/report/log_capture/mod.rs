//! Captures errors and reconcile plans from the operator's log, and all its lines for a detailed trace.
//!
//! Each thread has its own records, because a simulation runs on one thread. Nothing is captured from an operator that
//! runs in another process.

mod lines;
mod plans;

use std::{cell::RefCell, fmt};

use tracing::{
    Event, Level, Metadata, Subscriber,
    field::{Field, Visit},
    level_filters::LevelFilter,
    subscriber::Interest,
};
use tracing_subscriber::{
    Layer,
    layer::{Context, Filter},
    registry::LookupSpan,
};

pub use self::plans::{LoggedPlannerDecision, LoggedReconcilePlans};
pub(crate) use self::{lines::LogForwarding, plans::take_logged_plans};

/// The name under which a violation is reported when the operator logs an error.
pub(crate) const NO_ERROR_LOGGED_INVARIANT: &str = "the operator reports no bug of its own";

thread_local! {
    static CAPTURED_ERRORS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

const MAX_CAPTURED_ERRORS: usize = 20;

/// A `tracing` layer that captures the errors and reconcile decisions that the operator logs.
#[derive(Debug)]
pub(crate) struct OperatorLogCaptureLayer;

/// Returns the operator's error messages that were captured on this thread.
#[must_use]
pub(crate) fn captured_errors() -> Vec<String> {
    CAPTURED_ERRORS.with_borrow(Clone::clone)
}

/// Returns a `tracing` layer that captures the operator's errors and reconcile plans. Unless the run keeps a trace, all
/// other log events are filtered out before they are formatted.
#[must_use]
pub fn error_and_plan_capture_layer<S>() -> impl Layer<S>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    OperatorLogCaptureLayer.with_filter(ErrorAndPlanLogFilter)
}

struct ErrorAndPlanLogFilter;

fn is_captured(metadata: &Metadata<'_>) -> bool {
    metadata.target().starts_with("operator")
        && (*metadata.level() == Level::ERROR || plans::is_plan_log_event(metadata))
}

fn belongs_in_trace(metadata: &Metadata<'_>) -> bool {
    metadata.is_event()
        && metadata.target().starts_with("operator")
        && *metadata.level() <= Level::DEBUG
}

impl<S> Filter<S> for ErrorAndPlanLogFilter {
    fn enabled(&self, metadata: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        is_captured(metadata) || belongs_in_trace(metadata) && lines::is_forwarding()
    }

    /// Decides once per log statement whether to capture it, so that libraries' debug logging costs almost nothing.
    fn callsite_enabled(&self, metadata: &'static Metadata<'static>) -> Interest {
        match (is_captured(metadata), belongs_in_trace(metadata)) {
            (true, _) => Interest::always(),
            (false, true) => Interest::sometimes(),
            (false, false) => Interest::never(),
        }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }
}

impl<S: Subscriber> Layer<S> for OperatorLogCaptureLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        lines::forward(|| {
            let mut text = LogEventText(format!("{} ", event.metadata().level()));
            event.record(&mut text);
            text.0.trim_end().to_owned()
        });
        if !is_captured(event.metadata()) {
            return;
        }
        if *event.metadata().level() != Level::ERROR {
            return plans::buffer_logged_reconcile_plan(event);
        }
        let mut text = LogEventText(String::new());
        event.record(&mut text);
        CAPTURED_ERRORS.with_borrow_mut(|errors| {
            if errors.len() < MAX_CAPTURED_ERRORS {
                errors.push(text.0);
            }
        });
    }
}

struct LogEventText(String);

impl Visit for LogEventText {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        use fmt::Write;
        // Skip the plan, which is available by rerunning with logs. Writing to a `String` cannot fail.
        let _ = match field.name() {
            "plan" => Ok(()),
            "message" => write!(self.0, "{value:?} "),
            name => write!(self.0, "{name}={value:?} "),
        };
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn only_operator_errors_are_captured() {
        let subscriber = tracing_subscriber::registry().with(error_and_plan_capture_layer());
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(target: "operator::x", "a warning");
            tracing::error!(target: "kube", "an error from a library");
            tracing::error!(target: "operator::x", plan = "long", finding = 7, "a bug");
        });
        assert_eq!(captured_errors(), ["a bug finding=7 "]);
    }
}
