//! The trace: an ordered log of every request, fault and state change in a simulation.
//!
//! Old lines may be discarded. The trace's hash still covers every line ever recorded, so it can compare whole runs.

use std::{collections::VecDeque, fmt::Display, sync::Arc, time::Duration};

use parking_lot::Mutex;

use crate::clock::Clock;

#[derive(Clone, Debug)]
pub struct TraceLine {
    /// The zero-based position in the trace.
    pub ordinal: u64,
    /// The time since the simulation started.
    pub at: Duration,
    /// The component that recorded the line, such as `api`, `kubelet`, `etcd/demo-0`, `net` or `fault`.
    pub who: String,
    pub what: String,
}

/// An append-only log of simulation events. Clones share the same log.
#[derive(Clone)]
pub struct Trace {
    clock: Clock,
    inner: Arc<Mutex<TraceHashAndLines>>,
}

struct TraceHashAndLines {
    hash: u64,
    next: u64,
    lines: VecDeque<TraceLine>,
    keep: usize,
}

const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;

impl Trace {
    /// Creates an empty trace that keeps the last `keep` lines. The hash covers all lines.
    #[must_use]
    pub fn new(clock: Clock, keep: usize) -> Self {
        let record = TraceHashAndLines { hash: FNV_OFFSET, next: 0, lines: VecDeque::new(), keep };
        Self { clock, inner: Arc::new(Mutex::new(record)) }
    }

    pub fn record(&self, component: impl Display, event: impl Display) {
        let at = self.clock.elapsed();
        let mut record = self.inner.lock();
        let (who, what) = (component.to_string(), event.to_string());
        let text = format!("{} {who} {what}\n", at.as_micros());
        let line = TraceLine { ordinal: record.next, at, who, what };
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
        record.hash = text.bytes().fold(record.hash, mix);
        record.next += 1;
        if record.lines.len() == record.keep {
            record.lines.pop_front();
        }
        record.lines.push_back(line);
    }

    /// Returns the 64-bit FNV-1a hash of all lines recorded so far.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.inner.lock().hash
    }

    /// Returns the trace lines from `first_index` onward, except old lines that the trace has already discarded.
    #[must_use]
    pub fn lines_since(&self, first_index: u64) -> Vec<TraceLine> {
        let record = self.inner.lock();
        record.lines.iter().filter(|line| line.ordinal >= first_index).cloned().collect()
    }
}
