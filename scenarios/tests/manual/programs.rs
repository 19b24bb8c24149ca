//! Fills the folder that comes first on a session's PATH.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{self, Path, PathBuf},
};

use crate::Outcome;

/// Shell functions for the start of a session. The last four keep a block that lacks its `not tested` from changing the
/// machine.
pub(crate) const SHELL_FUNCTIONS: &str = r#"
refuse() { echo "the test does not run '$*': mark the block as not tested" >&2; return 127; }
cargo() {
    local words=" $* "
    [[ $words =~ ^\ run\ (--release\ )?--bin\ (scenarios|simulator|operator|kubectl-etcd)\ --\  ]] ||
        { refuse cargo "$@"; return; }
    while [[ $1 != -- ]]; do shift; done
    "${BASH_REMATCH[2]}" "${@:2}"
}
docker() { refuse docker "$@"; }
helm() { refuse helm "$@"; }
kind() { refuse kind "$@"; }
sudo() { refuse sudo "$@"; }
export -f refuse cargo docker helm kind sudo
"#;

/// Links the workspace's programs into `folder`.
pub(crate) fn link_built(folder: &Path) -> Outcome {
    for name in ["scenarios", "simulator", "operator", "kubectl-etcd"] {
        let program = Path::new(env!("CARGO_BIN_EXE_scenarios")).with_file_name(name);
        if !program.is_file() {
            return Err(format!(
                "{} is not built: run `cargo test --workspace --no-run`",
                program.display()
            ));
        }
        symlink(program, folder.join(name)).expect("a link");
    }
    Ok(())
}

/// Links kubectl or etcdctl into `folder`. Returns false if it is not installed.
pub(crate) fn link_installed(folder: &Path, name: &str) -> bool {
    let variables: &[&str] =
        if name == "etcdctl" { &["ETCDCTL_BIN_3_6", "ETCDCTL_BIN"] } else { &[] };
    let configured = variables.iter().filter_map(|it| env::var(it).ok());
    let found = configured.chain([name.to_owned()]).find_map(|it| find_program(&it));
    found.map(|program| symlink(program, folder.join(name)).expect("a link")).is_some()
}

/// Resolves a path, or a name on the PATH.
fn find_program(name: &str) -> Option<PathBuf> {
    let folders = if name.contains('/') { ".".into() } else { env::var_os("PATH")? };
    let mut candidates = env::split_paths(&folders).map(|folder| folder.join(name));
    path::absolute(candidates.find(|it| fs::metadata(it).is_ok_and(|it| it.is_file()))?).ok()
}
