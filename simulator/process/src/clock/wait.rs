//! Reads the timeout of the system call in which a thread waits, and makes such a call time out.

use std::{fs::File, os::unix::fs::FileExt, time::Duration};

use libc::user_regs_struct as Registers;

/// The results of a system call that a stop has interrupted: `EINTR`, and the kernel's requests for a restart.
const INTERRUPTED_RESULTS: [i64; 4] =
    [-4, RESTART_IF_HANDLER_ALLOWS, -514, RESTART_WITH_SAVED_STATE];
pub(super) const RESTART_IF_HANDLER_ALLOWS: i64 = -512;
pub(super) const RESTART_ALWAYS: i64 = -513;
/// After this result, the call continues as `restart_syscall`, with the same arguments.
pub(super) const RESTART_WITH_SAVED_STATE: i64 = -516;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SystemCall {
    pub(super) number: i64,
    pub(super) arguments: [u64; 6],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timeout {
    /// The call may be waiting for the disk, or for nothing at all.
    NotAWait,
    Never,
    After(Duration),
    AtMonotonic(Duration),
    AtWallClock(Duration),
}

impl SystemCall {
    /// Parses `/proc/TID/syscall`. Returns `None` for a thread that is running.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        let mut call = Self { number: words.next()?.parse().ok()?, arguments: [0; 6] };
        for (argument, word) in call.arguments.iter_mut().zip(words) {
            *argument = u64::from_str_radix(word.trim_start_matches("0x"), 16).ok()?;
        }
        Some(call)
    }

    pub(super) fn timeout(&self, memory: &File) -> Timeout {
        let [first, second, third, fourth, fifth, _] = self.arguments;
        let timespec = |address, timeout| read_timeout(memory, address, 1, timeout);
        let milliseconds = |value: u64| {
            u64::try_from(value as i32)
                .map_or(Timeout::Never, |it| Timeout::After(Duration::from_millis(it)))
        };
        match self.number {
            libc::SYS_futex => {
                let is_wall_clock = second as i32 & libc::FUTEX_CLOCK_REALTIME != 0;
                match second as i32 & libc::FUTEX_CMD_MASK {
                    libc::FUTEX_WAIT => timespec(fourth, Timeout::After),
                    libc::FUTEX_WAIT_BITSET => timespec(fourth, absolute(is_wall_clock)),
                    _ => Timeout::NotAWait,
                }
            }
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => milliseconds(fourth),
            libc::SYS_epoll_pwait2 => timespec(fourth, Timeout::After),
            libc::SYS_poll => milliseconds(third),
            libc::SYS_ppoll => timespec(third, Timeout::After),
            libc::SYS_select => read_timeout(memory, fifth, 1000, Timeout::After),
            libc::SYS_pselect6 => timespec(fifth, Timeout::After),
            libc::SYS_nanosleep => timespec(first, Timeout::After),
            libc::SYS_clock_nanosleep if second as i32 & libc::TIMER_ABSTIME == 0 => {
                timespec(third, Timeout::After)
            }
            libc::SYS_clock_nanosleep => {
                timespec(third, absolute(first as i32 == libc::CLOCK_REALTIME))
            }
            _ => Timeout::NotAWait,
        }
    }

    /// Changes a stopped thread so that this call times out. Returns `false` if the thread has left the call.
    pub(super) fn time_out(&self, registers: &mut Registers, memory: &File) -> bool {
        let Registers { rdi, rsi, rdx, r10, r8, r9, .. } = *registers;
        let is_same_call = [self.number, libc::SYS_restart_syscall]
            .contains(&registers.orig_rax.cast_signed())
            && self.arguments == [rdi, rsi, rdx, r10, r8, r9];
        if !is_same_call || !INTERRUPTED_RESULTS.contains(&registers.rax.cast_signed()) {
            return false;
        }
        let result = match self.number {
            // The kernel restarts these with the remaining time in the caller's memory, and clears their results.
            libc::SYS_select | libc::SYS_pselect6 => return memory.write_at(&[0; 16], r8).is_ok(),
            libc::SYS_ppoll => return memory.write_at(&[0; 16], rdx).is_ok(),
            libc::SYS_futex => -libc::ETIMEDOUT,
            _ => 0,
        };
        registers.rax = i64::from(result).cast_unsigned();
        true
    }
}

fn absolute(is_wall_clock: bool) -> fn(Duration) -> Timeout {
    if is_wall_clock { Timeout::AtWallClock } else { Timeout::AtMonotonic }
}

/// Reads a `timespec` or `timeval`, whose second field counts in `unit_nanoseconds`.
fn read_timeout(
    memory: &File,
    address: u64,
    unit_nanoseconds: u64,
    timeout: fn(Duration) -> Timeout,
) -> Timeout {
    if address == 0 {
        return Timeout::Never;
    }
    let mut fields = [[0; 8]; 2];
    if memory.read_exact_at(fields.as_flattened_mut(), address).is_err() {
        return Timeout::NotAWait;
    }
    let [seconds, fraction] = fields.map(u64::from_le_bytes);
    let fraction = Duration::from_nanos(fraction.saturating_mul(unit_nanoseconds));
    timeout(Duration::from_secs(seconds).saturating_add(fraction))
}
