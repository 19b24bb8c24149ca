//! The clock's unsafe code: `ptrace`, `waitpid`, and the machine code that replaces the vDSO's functions.

#![expect(
    unsafe_code,
    reason = "nix has no PTRACE_LISTEN, and loses the event of a real-time signal, which the JVM uses"
)]

use std::{arch::global_asm, mem::MaybeUninit, process::ExitStatus, ptr};

use libc::user_regs_struct as Registers;
use nix::errno::Errno;

/// The replacement starts with the monotonic and the wall-clock time, in nanoseconds. These functions follow.
pub(super) const REPLACED_FUNCTIONS: [(&str, u64); 3] =
    [("__vdso_clock_gettime", 16), ("__vdso_gettimeofday", 112), ("__vdso_time", 192)];

global_asm!(
    ".pushsection .rodata.stepped_clock_code, \"a\"",
    ".globl stepped_clock_code",
    ".hidden stepped_clock_code",
    "stepped_clock_code:",
    "2: .quad 0",
    "3: .quad 0",
    // clock_gettime(clock, timespec). The kernel answers for CPU time: clocks 2 and 3, and negative ones.
    "test edi, edi; js 4f",
    "lea eax, [rdi - 2]; cmp eax, 1; jbe 4f",
    "mov rax, [rip + 2b]",
    // Clocks 0, 5, 8 and 11 are wall clocks.
    "mov ecx, 0x921; bt ecx, edi; cmovc rax, [rip + 3b]",
    "xor edx, edx; mov ecx, 1000000000; div rcx",
    "mov [rsi], rax; mov [rsi + 8], rdx; xor eax, eax; ret",
    "4: mov eax, 228; syscall; ret",
    // gettimeofday(timeval or null, timezone)
    ".org 2b + 112",
    "test rdi, rdi; jz 5f",
    "mov rax, [rip + 3b]; xor edx, edx; mov ecx, 1000; div rcx",
    "xor edx, edx; mov ecx, 1000000; div rcx",
    "mov [rdi], rax; mov [rdi + 8], rdx",
    "5: xor eax, eax; ret",
    // time(seconds or null)
    ".org 2b + 192",
    "mov rax, [rip + 3b]; xor edx, edx; mov ecx, 1000000000; div rcx",
    "test rdi, rdi; jz 6f; mov [rdi], rax",
    "6: ret",
    ".org 2b + 256",
    ".popsection",
);

// SAFETY: the assembly above defines exactly these bytes, and nothing writes them.
unsafe extern "C" {
    #[link_name = "stepped_clock_code"]
    pub(super) safe static REPLACEMENT: [u8; 256];
}

/// A `ptrace` request that accesses no memory of this process.
#[derive(Clone, Copy)]
pub(super) enum TraceRequest {
    /// Traces the thread and its descendants, which are killed when the tracer ends.
    Seize,
    Interrupt,
    /// Resumes the thread, and delivers this signal unless it is 0.
    Continue(i32),
    /// Leaves the thread stopped until it gets `SIGCONT`.
    Listen,
}

pub(super) fn trace(thread: i32, request: TraceRequest) -> nix::Result<()> {
    let descendants =
        libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK;
    let (request, data) = match request {
        TraceRequest::Seize => {
            (libc::PTRACE_SEIZE, descendants | libc::PTRACE_O_TRACEEXEC | libc::PTRACE_O_EXITKILL)
        }
        TraceRequest::Interrupt => (libc::PTRACE_INTERRUPT, 0),
        TraceRequest::Continue(signal) => (libc::PTRACE_CONT, signal),
        TraceRequest::Listen => (libc::PTRACE_LISTEN, 0),
    };
    // SAFETY: these requests take no pointer.
    let result = unsafe { libc::ptrace(request, thread, ptr::null::<()>(), i64::from(data)) };
    Errno::result(result).map(drop)
}

pub(super) fn read_registers(thread: i32) -> nix::Result<Registers> {
    let mut registers = MaybeUninit::<Registers>::uninit();
    // SAFETY: the pointer is valid for the one struct that the kernel writes, and it has written all of it on success.
    unsafe {
        let target = registers.as_mut_ptr();
        Errno::result(libc::ptrace(libc::PTRACE_GETREGS, thread, ptr::null::<()>(), target))?;
        Ok(registers.assume_init())
    }
}

pub(super) fn write_registers(thread: i32, registers: &Registers) -> nix::Result<()> {
    // SAFETY: the kernel only reads the struct.
    let result = unsafe {
        libc::ptrace(libc::PTRACE_SETREGS, thread, ptr::null::<()>(), &raw const *registers)
    };
    Errno::result(result).map(drop)
}

/// Returns the ID of the thread or process that a stopped thread has just created.
pub(super) fn read_new_thread_id(thread: i32) -> nix::Result<i32> {
    let mut id = 0_u64;
    // SAFETY: the kernel writes one `unsigned long`.
    let result =
        unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, thread, ptr::null::<()>(), &raw mut id) };
    Errno::result(result).and(i32::try_from(id).map_err(|_| Errno::ERANGE))
}

/// Returns the next stop or exit among the threads that the calling thread traces.
pub(super) fn take_event(blocks: bool) -> Option<(i32, ExitStatus)> {
    let flags = libc::__WALL | libc::__WNOTHREAD | if blocks { 0 } else { libc::WNOHANG };
    let mut status = 0;
    // SAFETY: the kernel writes one `int`.
    let thread = unsafe { libc::waitpid(-1, &raw mut status, flags) };
    (thread > 0).then(|| (thread, std::os::unix::process::ExitStatusExt::from_raw(status)))
}
