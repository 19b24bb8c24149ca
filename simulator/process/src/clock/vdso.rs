//! Makes a traced process read the time from a value that the tracer writes.
//!
//! Go, libc and therefore every other runtime read the time through the vDSO, a small library that the kernel maps
//! into each process. A write through `/proc/PID/mem` changes only that process's copy.

use std::{
    fs::{self, File},
    io,
    ops::Range,
    os::unix::fs::FileExt,
    sync::LazyLock,
};

use object::{Endianness, Object, ObjectSymbol, read::elf::ElfFile64};

use super::{
    ClockValues,
    kernel::{REPLACED_FUNCTIONS, REPLACEMENT},
};

const JUMP_OPCODE: u8 = 0xe9;
const JUMP_LENGTH: u64 = 5;

/// The offsets of the replaced functions, which are the same in all processes.
static FUNCTION_OFFSETS: LazyLock<io::Result<Vec<u64>>> = LazyLock::new(find_function_offsets);

/// The memory of a process whose vDSO has been changed.
pub(super) struct ProcessMemory {
    pub(super) file: File,
    replacement_address: u64,
}

impl ProcessMemory {
    /// Redirects the time functions of `process`, and sets its time.
    pub(super) fn take_over_clock(process: i32, now: ClockValues) -> io::Result<Self> {
        let offsets = FUNCTION_OFFSETS.as_ref().map_err(|it| io::Error::other(it.to_string()))?;
        let file = File::options().read(true).write(true).open(format!("/proc/{process}/mem"))?;
        let vdso = find_vdso(&process.to_string())?;
        // The mapping ends with section headers and padding, which no loader reads.
        let replacement_address = vdso.end - REPLACEMENT.len() as u64;
        let memory = Self { file, replacement_address };
        let code_offset = REPLACED_FUNCTIONS[0].1;
        let code = &REPLACEMENT[code_offset as usize..];
        memory.file.write_all_at(code, replacement_address + code_offset)?;
        memory.set_time(now)?;
        for (offset, (_, target)) in offsets.iter().zip(REPLACED_FUNCTIONS) {
            let entry = vdso.start + offset;
            let distance = (replacement_address + target - entry - JUMP_LENGTH).to_le_bytes();
            memory.file.write_all_at(&[&[JUMP_OPCODE], &distance[..4]].concat(), entry)?;
        }
        Ok(memory)
    }

    pub(super) fn set_time(&self, now: ClockValues) -> io::Result<()> {
        let values = [now.monotonic, now.wall].map(|it| (it.as_nanos() as u64).to_le_bytes());
        self.file.write_all_at(values.as_flattened(), self.replacement_address)
    }
}

fn find_vdso(process: &str) -> io::Result<Range<u64>> {
    let maps = fs::read(format!("/proc/{process}/maps"))?;
    let maps = String::from_utf8_lossy(&maps);
    let parse = |line: &str| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        Some(u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?)
    };
    let range = maps.lines().find(|line| line.ends_with("[vdso]")).and_then(parse);
    range.ok_or_else(|| io::Error::other("the process has no vDSO"))
}

fn find_function_offsets() -> io::Result<Vec<u64>> {
    let vdso = find_vdso("self")?;
    let mut image = vec![0; (vdso.end - vdso.start) as usize];
    File::open("/proc/self/mem")?.read_exact_at(&mut image, vdso.start)?;
    let library = ElfFile64::<Endianness>::parse(&*image);
    let library = library.map_err(|error| io::Error::other(error.to_string()))?;
    let find = |(name, _): &(&str, u64)| {
        let symbol = library.dynamic_symbols().find(|it| it.name() == Ok(name));
        symbol.map(|it| it.address()).ok_or_else(|| io::Error::other(format!("no {name} found")))
    };
    REPLACED_FUNCTIONS.iter().map(find).collect()
}
