//! Maintains a hosts file so that programs outside the simulation can resolve etcd members by name.
//!
//! The file holds a copy of this machine's `/etc/hosts`, followed by all cluster DNS records. Updates keep the inode,
//! so the file can be mounted over `/etc/hosts`. A file that this program did not write is never overwritten.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs::{self, File, OpenOptions},
    io::{self, Seek, Write as _},
    net::IpAddr,
    path::{Path, PathBuf},
};

use super::kubeconfig::{GENERATED_FILE_HEADER, can_overwrite};
use crate::checksum::with_checksum_line;

#[derive(Debug, thiserror::Error)]
#[error("write the hosts file {path}: {source}. Choose another path with --hosts")]
pub struct HostsFileError {
    path: PathBuf,
    source: io::Error,
}

type DnsRecords = BTreeMap<String, BTreeSet<IpAddr>>;

/// The generated hosts file, which is deleted on drop unless the user has edited it.
pub(super) struct HostsFile {
    path: PathBuf,
    file: File,
    system_hosts: String,
    written: Option<DnsRecords>,
}

impl HostsFile {
    pub(super) fn create(path: &Path) -> Result<Self, HostsFileError> {
        let failed = |source| HostsFileError { path: path.to_owned(), source };
        if !can_overwrite(path).map_err(failed)? {
            let why =
                "the file exists and was not written by `simulator serve`, or was edited since";
            return Err(failed(io::Error::other(why)));
        }
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path);
        Ok(Self {
            path: path.to_owned(),
            file: file.map_err(failed)?,
            system_hosts: fs::read_to_string("/etc/hosts").unwrap_or_default(),
            written: None,
        })
    }

    /// Rewrites the file if `names` has changed.
    pub(super) fn update(&mut self, names: DnsRecords) -> Result<(), HostsFileError> {
        if self.written.as_ref() == Some(&names) {
            return Ok(());
        }
        let lines = format_hosts_file_lines(&names);
        let text = format!("{GENERATED_FILE_HEADER}\n{}\n{lines}", self.system_hosts);
        self.overwrite(&with_checksum_line(&text))
            .map_err(|source| HostsFileError { path: self.path.clone(), source })?;
        self.written = Some(names);
        Ok(())
    }

    fn is_edited(&self) -> bool {
        self.written.is_some() && can_overwrite(&self.path).is_ok_and(|can| !can)
    }

    fn overwrite(&mut self, text: &str) -> io::Result<()> {
        if self.is_edited() {
            return Err(io::Error::other("the file was edited, and an update would undo that"));
        }
        self.file.rewind()?;
        self.file.write_all(text.as_bytes())?;
        self.file.set_len(text.len() as u64)
    }
}

impl Drop for HostsFile {
    fn drop(&mut self) {
        if !self.is_edited() {
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn format_hosts_file_lines(names: &DnsRecords) -> String {
    let mut text = String::new();
    for (name, addresses) in names {
        for address in addresses {
            let _ = writeln!(text, "{address} {name}.svc.cluster.local {name}.svc {name}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_updated_and_removed_on_drop() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hosts");
        let mut file = HostsFile::create(&path).unwrap();
        let members = |count: u8| -> DnsRecords {
            let member = |n: u8| {
                let address = IpAddr::from([127, 16, 0, n]);
                (format!("demo-{n}.demo.default"), BTreeSet::from([address]))
            };
            (0..count).map(member).collect()
        };
        file.update(members(2)).unwrap();
        file.update(members(1)).unwrap();
        let text = fs::read_to_string(&path).unwrap();
        let member = "\n127.16.0.0 demo-0.demo.default.svc.cluster.local demo-0.demo.default.svc demo-0.demo.default\n";
        assert!(text.contains(member), "{text}");
        assert!(!text.contains("demo-1"), "{text}");
        drop(file);
        assert!(!path.exists());
    }

    #[test]
    fn an_edited_file_is_neither_updated_nor_removed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hosts");
        let mut file = HostsFile::create(&path).unwrap();
        file.update(DnsRecords::default()).unwrap();
        let edited = fs::read_to_string(&path).unwrap() + "127.0.0.2 mine\n";
        fs::write(&path, &edited).unwrap();
        file.update([("demo".to_owned(), BTreeSet::new())].into()).unwrap_err();
        drop(file);
        assert_eq!(fs::read_to_string(&path).unwrap(), edited);
    }

    #[test]
    fn a_foreign_file_is_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hosts");
        fs::write(&path, "127.0.0.1 localhost").unwrap();
        let error = HostsFile::create(&path).err().unwrap().to_string();
        assert!(error.contains("--hosts"), "{error}");
        assert_eq!(fs::read_to_string(&path).unwrap(), "127.0.0.1 localhost");
    }
}
