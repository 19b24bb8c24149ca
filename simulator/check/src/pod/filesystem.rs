//! Gives the program the host's files, with room for its volumes.
//!
//! The root is a tmpfs. It repeats the folders above the mount paths, and binds all their other entries from the host.
//! So a volume can be anywhere, without privileges and without a change on the host.
//!
//! Invariants: neither this module nor a write to a volume changes a file of the host.

use std::{
    collections::BTreeSet,
    env, fs,
    io::{self, ErrorKind},
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::{Path, PathBuf},
};

use nix::{
    mount::{MsFlags, mount},
    sys::statvfs::{FsFlags, statvfs},
    unistd::chroot,
};
use serde_json::Value;
use simulator_kubernetes::object::Meta;
use simulator_process::TMPFS_MOUNT_POINT;

/// New entries of these folders are private to the trial.
const PRIVATE_FOLDERS: [&str; 2] = ["/tmp", "/etc"];
/// The first has the sockets of the host's daemons, through which a program could reach the network.
const EMPTY_FOLDERS: [&str; 2] = ["/run", "/var/run/secrets"];
const RESOLVER_FILES: [&str; 3] = ["/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf"];
const NONE: Option<&str> = None;

struct PodRoot {
    /// The files that the program gets instead of the host's.
    replaced_files: BTreeSet<PathBuf>,
    /// The folders that show only the `needed` entries of the host, and those read-only.
    volumes: BTreeSet<PathBuf>,
    /// The folders that are on the tmpfs.
    repeated: BTreeSet<PathBuf>,
    /// The working directory, and the paths in the command and the environment.
    needed: Vec<PathBuf>,
}

/// Changes the root of the calling thread, which must have its own mount namespace. `template` is the pod's template.
pub(crate) fn enter_pod_filesystem(
    template: &Value,
    container: &Value,
    command: &[String],
) -> io::Result<()> {
    let working_directory = env::current_dir()?;
    let root = PodRoot::new(template, container, needed_paths(&working_directory, command));
    mount(Some("pod"), TMPFS_MOUNT_POINT, Some("tmpfs"), MsFlags::empty(), Some("mode=0755"))?;
    // Otherwise `/sys` would contain the new root again.
    mount(NONE, TMPFS_MOUNT_POINT, NONE, MsFlags::MS_UNBINDABLE, NONE)?;
    root.repeated.iter().try_for_each(|it| fs::create_dir_all(in_new_root(it)))?;
    root.repeated.iter().try_for_each(|it| root.show_entries(it))?;
    chroot(TMPFS_MOUNT_POINT)?;
    env::set_current_dir(working_directory)
}

/// Makes names resolve only through `hosts`, and through the DNS server on loopback.
pub(super) fn write_resolver_files(hosts: &str) -> io::Result<()> {
    let contents =
        [hosts, "nameserver 127.0.0.1\n", "passwd: files\ngroup: files\nhosts: files dns\n"];
    RESOLVER_FILES
        .iter()
        .zip(contents)
        .try_for_each(|(path, content)| set_pod_file(path, Some(content.as_bytes())))
}

/// Writes a file of the pod, or removes it without `content`. Fails rather than change the host.
pub(super) fn set_pod_file(path: &str, content: Option<&[u8]>) -> io::Result<()> {
    let nearest = Path::new(path).ancestors().skip(1).find_map(|it| fs::metadata(it).ok());
    if nearest.map(|it| it.dev()) != Some(fs::metadata("/")?.dev()) {
        let why = format!(
            "{path} is in a volume, but your command needs the host's files there. Move those"
        );
        return Err(io::Error::other(why));
    }
    match content {
        Some(content) => {
            fs::create_dir_all(Path::new(path).parent().unwrap_or(Path::new("/")))?;
            // A program that watches the file must not see it half written. A volume may also hold scripts.
            let draft = format!("{path}..new");
            fs::write(&draft, content)?;
            fs::set_permissions(&draft, fs::Permissions::from_mode(0o755))?;
            fs::rename(draft, path)
        }
        None => fs::remove_file(path)
            .or_else(|it| if it.kind() == ErrorKind::NotFound { Ok(()) } else { Err(it) }),
    }
}

fn needed_paths(working_directory: &Path, command: &[String]) -> Vec<PathBuf> {
    let words = command
        .iter()
        .flat_map(|it| it.split(['=', ':', ' ']))
        .map(|it| working_directory.join(it));
    let variables =
        env::vars_os().flat_map(|(_, value)| env::split_paths(&value).collect::<Vec<_>>());
    let paths = words.chain(variables).chain([working_directory.to_owned()]);
    paths
        .filter(|it| it.is_absolute() && it.exists())
        .flat_map(|it| [resolve_links(&it), it])
        .collect()
}

fn is_single_file(template: &Value, mount: &Value) -> bool {
    let has_files = |volume: &Value| {
        let kinds = ["secret", "configMap", "projected", "downwardAPI"];
        volume["name"] == mount["name"] && kinds.iter().any(|kind| volume[kind].is_object())
    };
    ["/subPath", "/subPathExpr"].iter().any(|it| !mount.text(it).is_empty())
        && template.items("/spec/volumes").iter().any(has_files)
}

/// Resolves the symbolic links in the part of `path` that exists.
fn resolve_links(path: &Path) -> PathBuf {
    let resolve = |it: &Path| Some(fs::canonicalize(it).ok()?.join(path.strip_prefix(it).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned()).components().collect()
}

fn in_new_root(path: &Path) -> PathBuf {
    Path::new(TMPFS_MOUNT_POINT).join(path.strip_prefix("/").unwrap_or(path))
}

impl PodRoot {
    fn new(template: &Value, container: &Value, needed: Vec<PathBuf>) -> Self {
        let (files, folders): (Vec<_>, Vec<_>) =
            container.items("/volumeMounts").iter().partition(|it| is_single_file(template, it));
        let files =
            files.iter().map(|it| it.text("/mountPath")).chain(RESOLVER_FILES).map(Path::new);
        let replaced_files: BTreeSet<_> = files
            .filter_map(|it| Some(resolve_links(it.parent()?).join(it.file_name()?)))
            .collect();
        let volumes = folders.iter().map(|it| it.text("/mountPath")).chain(EMPTY_FOLDERS);
        let volumes: BTreeSet<_> = volumes.map(|it| resolve_links(Path::new(it))).collect();
        let private = PRIVATE_FOLDERS.map(|it| resolve_links(Path::new(it)));
        let parents = replaced_files.iter().filter_map(|it| it.parent());
        let repeated = volumes.iter().chain(&private).map(PathBuf::as_path).chain(parents);
        let repeated = repeated.flat_map(Path::ancestors).map(Path::to_owned).collect();
        Self { replaced_files, volumes, repeated, needed }
    }

    /// Adds the host's entries of `folder` to its copy.
    fn show_entries(&self, folder: &Path) -> io::Result<()> {
        let is_volume = self.volumes.iter().any(|it| folder.starts_with(it));
        // The folder may not exist, or the user may not be allowed to list it.
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            let is_hidden = is_volume && !self.needed.iter().any(|it| it.starts_with(&path));
            if is_hidden || self.replaced_files.contains(&path) || self.repeated.contains(&path) {
                continue;
            }
            match entry.file_type().and_then(|kind| show_entry(&path, kind, is_volume)) {
                // Another program has just removed the entry.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                result => result?,
            }
        }
        Ok(())
    }
}

fn show_entry(path: &Path, kind: fs::FileType, is_read_only: bool) -> io::Result<()> {
    let target = in_new_root(path);
    if kind.is_symlink() {
        return symlink(fs::read_link(path)?, target);
    } else if kind.is_dir() {
        fs::create_dir(&target)?;
    } else if kind.is_file() {
        fs::write(&target, "")?;
    } else {
        return Ok(());
    }
    mount(Some(path), &target, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
    if is_read_only {
        // In a user namespace, a remount must keep these flags, which have the same values in both sets.
        let locked = statvfs(&target)?.flags()
            & (FsFlags::ST_NOSUID | FsFlags::ST_NODEV | FsFlags::ST_NOEXEC);
        let flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
        mount(NONE, &target, NONE, flags | MsFlags::from_bits_truncate(locked.bits()), NONE)?;
    }
    Ok(())
}
