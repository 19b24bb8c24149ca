//! Finds the host library directories to mount into a container. Only dynamically linked executables need them;
//! official etcd releases are statically linked.

use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

const LIBRARY_DIRS: [&str; 5] = ["/lib", "/lib32", "/lib64", "/usr/lib", "/usr/lib64"];

/// ELF program header type that names the dynamic loader.
const ELF_PT_INTERP: u32 = 3;

/// Returns the host's library directories if `program` is dynamically linked, as Debian's etcd is.
pub(super) fn required_library_dirs(program: &Path) -> io::Result<Vec<&'static str>> {
    let folders = LIBRARY_DIRS.into_iter().filter(|folder| Path::new(folder).is_dir());
    Ok(if is_dynamically_linked(&File::open(program)?)? { folders.collect() } else { Vec::new() })
}

/// Whether `program` names a dynamic loader in its ELF headers. Fails unless it is a 64-bit little-endian ELF file.
fn is_dynamically_linked(program: &File) -> io::Result<bool> {
    if read_bytes_at::<6>(program, 0)? != *b"\x7fELF\x02\x01" {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the executable is not a 64-bit ELF binary. Use the binary itself, not a wrapper \
             script",
        ));
    }
    let table = u64::from_le_bytes(read_bytes_at(program, 32)?);
    let size = u16::from_le_bytes(read_bytes_at(program, 54)?);
    let count = u16::from_le_bytes(read_bytes_at(program, 56)?);
    for index in 0..count {
        let kind = read_bytes_at(program, table + u64::from(index) * u64::from(size))?;
        if u32::from_le_bytes(kind) == ELF_PT_INTERP {
            return Ok(true);
        }
    }
    Ok(false)
}

fn read_bytes_at<const N: usize>(file: &File, offset: u64) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dynamic_executable_needs_host_libraries() {
        // On glibc targets, the test executable is dynamically linked.
        if cfg!(target_env = "gnu") {
            let test = std::env::current_exe().unwrap();
            assert!(required_library_dirs(&test).unwrap().contains(&"/lib"));
        }
    }

    #[test]
    fn script_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let script = dir.path().join("etcd");
        std::fs::write(&script, "#!/bin/sh\n# long enough for a header\n").unwrap();
        let error = required_library_dirs(&script).unwrap_err();
        assert!(error.to_string().contains("ELF"), "{error}");
    }
}
