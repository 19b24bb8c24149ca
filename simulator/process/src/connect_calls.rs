//! Shows the addresses that programs pass to `connect`, `sendto` and `sendmsg`. A failed connection to a Unix socket leaves no other trace.
//!
//! A seccomp filter holds each call until the runtime has seen it. So a [`SteppedClock`](crate::SteppedClock) does not jump
//! in between.

#![expect(unsafe_code, reason = "nix has no seccomp, and libseccomp would need a C library")]

use std::{
    future::pending,
    io::{self, IoSliceMut},
    mem::offset_of,
    os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd},
    panic::resume_unwind,
    thread,
};

use nix::{
    errno::Errno,
    poll::{PollFd, PollFlags, PollTimeout, poll},
    sys::uio::{RemoteIoVec, process_vm_readv},
    unistd::Pid,
};
use tokio::{
    io::{Interest, unix::AsyncFd},
    task::coop::consume_budget,
};

/// While a signal is pending, the listener may report an error instead of its calls.
const EVENTS: Interest = Interest::READABLE.add(Interest::ERROR);

/// The `connect` calls of some processes and their descendants. Once it is dropped, these calls fail.
pub struct ConnectCalls(OwnedFd);

impl ConnectCalls {
    /// Runs `spawn` on a new thread, whose filter the processes that it starts inherit. Use it inside the sandbox.
    ///
    /// # Errors
    /// If the kernel refuses the filter, for example because this process already has such a filter. `spawn` has not run then.
    pub fn of_children<T: Send>(spawn: impl FnOnce() -> T + Send) -> io::Result<(T, Self)> {
        thread::scope(|scope| {
            let run = || install_filter().map(|listener| (spawn(), Self(listener)));
            let thread = thread::Builder::new().spawn_scoped(scope, run)?;
            thread.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    /// Passes the thread and the `sockaddr_un.sun_path` of each call for a Unix socket to `inspect`, before the kernel runs it.
    ///
    /// # Errors
    /// If this process may not read the memory of the others, or the kernel is older than 5.5.
    pub async fn inspect_unix(self, mut inspect: impl FnMut(Pid, &[u8])) -> io::Result<!> {
        // SAFETY: an `OwnedFd` stays open and the same.
        let listener = unsafe { AsyncFd::register_with_interest(self.0, EVENTS) }?;
        loop {
            consume_budget().await;
            let mut ready = listener.ready(EVENTS).await?;
            if ready.ready().is_read_closed() {
                return pending().await;
            }
            if has_call(listener.get_ref()) {
                // With these errors, a signal has interrupted the call or ended the thread.
                match pass_call(listener.get_ref(), &mut inspect) {
                    Ok(()) | Err(Errno::ENOENT | Errno::ESRCH | Errno::EINTR) => {}
                    Err(error) => return Err(error.into()),
                }
            } else {
                ready.clear_ready();
            }
        }
    }
}

fn install_filter() -> io::Result<OwnedFd> {
    let step = |code: u32, k, jt, jf| libc::sock_filter { code: code as u16, jt, jf, k };
    let load =
        |offset: usize| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0);
    let skip_if = |value: i64, then, otherwise| {
        step(libc::BPF_JMP | libc::BPF_JEQ, value as u32, then, otherwise)
    };
    let mut filter = [
        load(offset_of!(libc::seccomp_data, nr)),
        skip_if(libc::SYS_connect, 4, 0),
        skip_if(libc::SYS_sendmsg, 3, 0),
        skip_if(libc::SYS_sendto, 0, 3),
        // The length of the address, which is 0 for `send`.
        load(offset_of!(libc::seccomp_data, args) + 5 * size_of::<u64>()),
        skip_if(0, 1, 0),
        step(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF, 0, 0),
        step(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0),
    ];
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // Without SPEC_ALLOW, kernels before 5.16 slow the program down with mitigations.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: the kernel only reads the program, and returns a new file descriptor.
    unsafe {
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        let listener = libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program);
        Ok(OwnedFd::from_raw_fd(Errno::result(listener)? as i32))
    }
}

/// Receiving a call would block without one, even with `O_NONBLOCK`.
fn has_call(listener: &OwnedFd) -> bool {
    let mut polled = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
    while poll(&mut polled, PollTimeout::ZERO) == Err(Errno::EINTR)
        || polled[0].revents() == Some(PollFlags::POLLERR)
    {}
    polled[0].revents().is_some_and(|it| it.contains(PollFlags::POLLIN))
}

fn pass_call(listener: &OwnedFd, inspect: &mut impl FnMut(Pid, &[u8])) -> nix::Result<()> {
    // SAFETY: the struct has only integers. The kernel requires zeros in it, and writes nothing beyond it.
    let call = unsafe {
        let mut call: libc::seccomp_notif = std::mem::zeroed();
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        Errno::result(libc::ioctl(listener.as_raw_fd(), request, &raw mut call))?;
        call
    };
    let thread = Pid::from_raw(call.pid.cast_signed());
    match read_address(thread, &call.data) {
        // The call will fail in the same way.
        Err(Errno::EFAULT) => {}
        address => {
            if let Some(path) = address?.strip_prefix(&(libc::AF_UNIX as u16).to_ne_bytes()) {
                inspect(thread, path);
            }
        }
    }
    let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
    let reply = libc::seccomp_notif_resp { id: call.id, val: 0, error: 0, flags };
    let send = || {
        // SAFETY: the kernel only reads the struct.
        Errno::result(unsafe {
            libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const reply)
        })
    };
    // Without a reply, the thread would wait forever.
    std::iter::repeat_with(send).find(|it| *it != Err(Errno::EINTR)).transpose().map(drop)
}

fn read_address(thread: Pid, call: &libc::seccomp_data) -> nix::Result<Vec<u8>> {
    let read = |base: u64, target: &mut [u8]| {
        let source = RemoteIoVec { base: base as usize, len: target.len() };
        process_vm_readv(thread, &mut [IoSliceMut::new(target)], &[source])
    };
    let [base, length] = match (call.nr.into(), call.args) {
        (libc::SYS_sendmsg, [_, header, ..]) => {
            // `msg_name` and `msg_namelen`
            let mut fields = [[0; 8]; 2];
            read(header, fields.as_flattened_mut())?;
            fields.map(u64::from_le_bytes)
        }
        (libc::SYS_connect, [_, base, length, ..]) | (_, [.., base, length]) => [base, length],
    };
    let mut address = vec![0; size_of::<libc::sockaddr_un>().min(length as u32 as usize)];
    read(base, &mut address).map(|_| address)
}
