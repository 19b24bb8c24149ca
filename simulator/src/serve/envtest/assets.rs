//! Writes the folder for `KUBEBUILDER_ASSETS`.
//!
//! Invariants: a real `etcd` or `kube-apiserver` in the folder is never replaced.

use std::{
    env, fs, io,
    os::unix::fs::symlink,
    path::{self, Path, PathBuf},
};

use super::{EnvtestError, EnvtestProgram};

/// Fills `folder` with links to the running program, and to the `kubectl` on the `PATH`, which a few suites use.
/// Returns the folder's absolute path.
///
/// # Errors
/// If the folder cannot be written, or already has other programs of these names.
pub fn write_envtest_assets(folder: &Path) -> Result<PathBuf, EnvtestError> {
    let failed = |path: &Path, source| EnvtestError::Write { path: path.to_owned(), source };
    let folder = path::absolute(folder).map_err(|it| failed(folder, it))?;
    let simulator = env::current_exe().map_err(|it| failed(&folder, it))?;
    fs::create_dir_all(&folder).map_err(|it| failed(&folder, it))?;
    let links = EnvtestProgram::ALL.map(|it| folder.join(it.file_name()));
    let is_own =
        |link: &Path| fs::read_link(link).is_ok_and(|it| it.file_name() == simulator.file_name());
    if let Some(foreign) = links.iter().find(|it| it.exists() && !is_own(it)) {
        return Err(EnvtestError::ForeignFile(foreign.clone()));
    }
    for link in &links {
        replace_link(&simulator, link).map_err(|it| failed(link, it))?;
    }
    let link = folder.join("kubectl");
    let search_path = env::var_os("PATH").unwrap_or_default();
    let kubectl = env::split_paths(&search_path)
        .map(|it| it.join("kubectl"))
        .find(|it| it.is_absolute() && it.is_file());
    if let Some(kubectl) = kubectl.filter(|_| !link.exists()) {
        replace_link(&kubectl, &link).map_err(|it| failed(&link, it))?;
    }
    Ok(folder)
}

/// Replaces `link` in one step, because a suite that runs at the same time may start it.
fn replace_link(target: &Path, link: &Path) -> io::Result<()> {
    let draft = link.with_extension(format!("{}.tmp", std::process::id()));
    symlink(target, &draft)?;
    fs::rename(&draft, link)
}
