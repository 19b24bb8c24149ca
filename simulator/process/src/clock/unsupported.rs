//! Stands in for the tracer on processors other than x86-64, and refuses every process.

use std::{io, process::ExitStatus, time::Duration};

use tokio::sync::oneshot;

use super::{ClockValues, Survey};

pub(super) struct Tracer;

impl Tracer {
    pub(super) fn new(_: ClockValues) -> Self {
        Self
    }

    pub(super) fn attach(&mut self, _: i32) -> io::Result<oneshot::Receiver<ExitStatus>> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "the processor is not x86-64"))
    }

    pub(super) fn set_elapsed(&mut self, _: Duration) {}

    pub(super) fn survey(&mut self, _: bool) -> Survey {
        Survey { is_idle: true, has_run: false, next_timeout: None }
    }

    pub(super) fn kill_all(&mut self) -> io::Result<()> {
        Ok(())
    }
}
