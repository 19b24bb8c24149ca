//! Finds the etcd executables that pods run, and reads their versions.

use std::{
    collections::BTreeSet,
    env,
    ffi::OsStr,
    fmt, fs, io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

const ETCD_BIN_ENV: &str = "ETCD_BIN";

/// An etcd executable on this machine that has answered `--version`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdBinary {
    pub path: PathBuf,
    /// The version without a leading `v`, for example `3.5.21`.
    pub version: String,
}

impl fmt::Display for EtcdBinary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd {} ({})", self.version, self.path.display())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum FindEtcdError {
    /// No path was given, and etcd is not on the `PATH`.
    #[error(
        "failed to find etcd on the PATH. Set --etcd or ETCD_BIN to the path of an etcd binary.\n  \
         Your distribution's etcd-server package may be too old (before 3.5). You can download etcd \
         from https://github.com/etcd-io/etcd/releases"
    )]
    NotFound,
    /// The path is not a working etcd executable.
    #[error("cannot use {} as the etcd binary: {reason}. Check the value of {named_by}", path.display())]
    NotEtcd {
        path: PathBuf,
        /// The source of the path: `--etcd`, `ETCD_BIN` or `PATH`.
        named_by: &'static str,
        reason: String,
    },
}

impl EtcdBinary {
    /// Finds etcd through `--etcd`, then `ETCD_BIN`, then the `PATH`.
    ///
    /// # Errors
    ///
    /// If there is none, or if its `--version` output is not etcd's.
    pub fn find(etcd_flag: Option<&Path>) -> Result<Self, FindEtcdError> {
        let (etcd_bin_env, search_path) = (env::var_os(ETCD_BIN_ENV), env::var_os("PATH"));
        Self::find_in(etcd_flag, etcd_bin_env.as_deref(), search_path.as_deref())
    }

    /// Finds etcd like [`Self::find`], but `--etcd` or `ETCD_BIN` may name a folder of several versions. In it, each is a file
    /// such as `etcd-3.6.16`, or the file `etcd` in a subfolder, as a release archive unpacks. Never returns an empty list.
    pub(crate) fn find_all(etcd_flag: Option<&Path>) -> Result<Vec<Self>, FindEtcdError> {
        let variable = env::var_os(ETCD_BIN_ENV);
        let of_variable = variable.as_deref().map(|it| (Path::new(it), ETCD_BIN_ENV));
        let named = etcd_flag.map(|it| (it, "--etcd")).or(of_variable);
        let Some((folder, named_by)) = named.filter(|(it, _)| it.is_dir()) else {
            return Ok(vec![Self::find(etcd_flag)?]);
        };
        let not_etcd =
            |reason| FindEtcdError::NotEtcd { path: folder.to_owned(), named_by, reason };
        let entries = fs::read_dir(folder).map_err(|error| not_etcd(error.to_string()))?;
        let paths = entries.flatten().map(|it| it.path());
        let paths = paths.map(|path| if path.is_dir() { path.join("etcd") } else { path });
        let paths: BTreeSet<_> =
            paths.filter(|it| name_suffix(it).is_some() && it.is_file()).collect();
        // The folder may also hold the archives that the binaries came from.
        let tried = paths.iter().map(|it| Self::from_path(it, named_by));
        let (found, rejected): (Vec<_>, Vec<_>) = tried.partition(Result::is_ok);
        if found.is_empty() {
            let why = "the folder has no file named `etcd`, `etcd-VERSION` or `SUBFOLDER/etcd`";
            let first = rejected.into_iter().find_map(Result::err);
            return Err(first.unwrap_or_else(|| not_etcd(why.to_owned())));
        }
        Ok(found.into_iter().flatten().collect())
    }

    /// Returns the `etcdutl` beside this binary, with the same suffix: `etcdutl-3.6` for `etcd-3.6`.
    pub(crate) fn etcdutl(&self) -> Option<PathBuf> {
        let name = format!("etcdutl{}", name_suffix(&self.path)?);
        Some(self.path.with_file_name(name)).filter(|it| is_executable(it))
    }

    fn find_in(
        etcd_flag: Option<&Path>,
        etcd_bin_env: Option<&OsStr>,
        search_path: Option<&OsStr>,
    ) -> Result<Self, FindEtcdError> {
        if let Some(path) = etcd_flag {
            return Self::from_path(path, "--etcd");
        }
        if let Some(path) = etcd_bin_env.filter(|value| !value.is_empty()).map(Path::new) {
            return Self::from_path(path, ETCD_BIN_ENV);
        }
        let mut paths =
            search_path.into_iter().flat_map(env::split_paths).map(|dir| dir.join("etcd"));
        let path = paths.find(|path| is_executable(path)).ok_or(FindEtcdError::NotFound)?;
        Self::from_path(&path, "PATH")
    }

    fn from_path(path: &Path, named_by: &'static str) -> Result<Self, FindEtcdError> {
        let not_etcd = |reason| FindEtcdError::NotEtcd { path: path.to_owned(), named_by, reason };
        let found = fs::canonicalize(path).map_err(|error| not_etcd(error.to_string()))?;
        let text = run_version_command(&found).map_err(|error| not_etcd(error.to_string()))?;
        let version = parse_version_output(&text)
            .ok_or_else(|| not_etcd("its --version output contains no etcd version".to_owned()))?;
        Ok(Self { path: found, version: version.to_owned() })
    }
}

/// Returns what follows `etcd` in the file's name, or `None` for another program, such as `etcdctl`.
fn name_suffix(path: &Path) -> Option<&str> {
    let suffix = path.file_name()?.to_str()?.strip_prefix("etcd")?;
    let version = suffix.trim_start_matches(['-', '_', 'v']);
    (suffix.is_empty() || version.starts_with(|it: char| it.is_ascii_digit())).then_some(suffix)
}

fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
}

fn run_version_command(path: &Path) -> io::Result<String> {
    let output = Command::new(path).arg("--version").output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse_version_output(output: &str) -> Option<&str> {
    output.lines().find_map(|line| line.strip_prefix("etcd Version: ")).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_fake_etcd(dir: &Path, name: &str, version: &str) -> PathBuf {
        let path = dir.join(name);
        fs::write(&path, format!("#!/bin/sh\necho 'etcd Version: {version}'\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    #[test]
    fn the_option_wins_over_the_variable_and_the_variable_over_the_path() {
        let dir = tempfile::tempdir().unwrap();
        let dir = fs::canonicalize(dir.path()).unwrap();
        let option = write_fake_etcd(&dir, "one", "3.5.21");
        let variable = write_fake_etcd(&dir, "two", "3.6.16");
        write_fake_etcd(&dir, "etcd", "3.4.0");
        let (variable, search) = (Some(variable.as_os_str()), Some(dir.as_os_str()));
        let found = EtcdBinary::find_in(Some(&option), variable, search).unwrap();
        assert_eq!(found, EtcdBinary { path: option, version: "3.5.21".into() });
        let found = EtcdBinary::find_in(None, variable, search).unwrap();
        assert_eq!(found.version, "3.6.16");
        let found = EtcdBinary::find_in(None, Some(OsStr::new("")), search).unwrap();
        assert_eq!(found.version, "3.4.0", "an empty ETCD_BIN is ignored");
    }

    #[test]
    fn a_folder_has_versions_as_files_and_as_unpacked_releases() {
        let dir = tempfile::tempdir().unwrap();
        let release = dir.path().join("etcd-v3.6.16-linux-amd64");
        fs::create_dir(&release).unwrap();
        assert!(EtcdBinary::find_all(Some(dir.path())).is_err());
        write_fake_etcd(dir.path(), "etcd-3.5", "3.5.21");
        write_fake_etcd(dir.path(), "etcdctl-3.7", "3.7.1");
        write_fake_etcd(&release, "etcd", "3.6.16");
        write_fake_etcd(&release, "etcdutl", "3.6.16");
        fs::write(dir.path().join("etcd-v3.6.16-linux-amd64.tar.gz"), "").unwrap();
        let found = EtcdBinary::find_all(Some(dir.path())).unwrap();
        let found: Vec<_> = found.iter().map(|it| (&*it.version, it.etcdutl().is_some())).collect();
        assert_eq!(found, [("3.5.21", false), ("3.6.16", true)]);
    }

    #[test]
    fn not_found_error_explains_how_to_get_etcd() {
        let text = EtcdBinary::find_in(None, None, None).unwrap_err().to_string();
        for part in ["--etcd", "ETCD_BIN", "PATH", "etcd-io/etcd/releases", "etcd-server"] {
            assert!(text.contains(part), "{part} is missing in: {text}");
        }
    }

    #[test]
    fn invalid_explicit_path_fails_without_fallback() {
        let dir = tempfile::tempdir().unwrap();
        write_fake_etcd(dir.path(), "etcd", "3.6.16");
        let search = Some(dir.path().as_os_str());
        let text = EtcdBinary::find_in(Some(Path::new("/bin/true")), None, search).unwrap_err();
        assert!(text.to_string().contains("--version"), "{text}");
        let text = EtcdBinary::find_in(None, Some(OsStr::new("/no/such")), search).unwrap_err();
        assert!(text.to_string().contains("ETCD_BIN"), "{text}");
    }
}
