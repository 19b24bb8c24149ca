//! Passes the operator's log lines to a run that keeps a detailed trace.

use std::cell::RefCell;

type Sink = Box<dyn Fn(String)>;

thread_local! {
    static SINK: RefCell<Option<Sink>> = const { RefCell::new(None) };
}

/// Forwards the lines that the operator logs on this thread, until it is dropped.
pub(crate) struct LogForwarding(());

impl LogForwarding {
    pub(crate) fn start(sink: impl Fn(String) + 'static) -> Self {
        SINK.set(Some(Box::new(sink)));
        Self(())
    }
}

impl Drop for LogForwarding {
    fn drop(&mut self) {
        SINK.set(None);
    }
}

pub(super) fn is_forwarding() -> bool {
    SINK.with_borrow(Option::is_some)
}

/// Formats the line only if a run has asked for it.
pub(super) fn forward(line: impl FnOnce() -> String) {
    SINK.with_borrow(|sink| {
        if let Some(sink) = sink {
            sink(line());
        }
    });
}
