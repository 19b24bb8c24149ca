//! Errors from creating the sandbox. Permission errors name the sysctl that causes them, if one is set.

use std::{fmt::Write as _, fs, io};

use nix::errno::Errno;

/// A failure to create or enter the run's namespaces.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    #[error("failed to {step}: {source}{advice}")]
    Refused {
        step: &'static str,
        source: io::Error,
        /// Suggested remedies, each on its own line.
        advice: String,
    },
    /// The process has already started a second thread, so Linux does not let it create a user namespace.
    #[error(
        "failed to create namespaces: this process already has more than one thread. This is a bug \
         in the test program, which must create its Linux namespaces at the start of `main`"
    )]
    TooLate,
    /// The command could not be re-executed inside the namespaces.
    #[error(
        "failed to re-execute this command in the test sandbox (private Linux namespaces): {source}"
    )]
    Start { source: io::Error },
    /// The parent process that supervises the sandbox has already exited, so nothing would clean up after the run.
    #[error("failed to set up the test sandbox: the parent process exited during startup")]
    Orphan,
}

impl SandboxError {
    pub(super) fn from_unshare_errno(errno: Errno) -> Self {
        match errno {
            Errno::EINVAL => Self::TooLate,
            errno => Self::from_failed_step("create namespaces", errno.into()),
        }
    }

    /// Returns the error for `step`, which reads after "failed to". A refusal gets advice.
    #[must_use]
    pub fn from_failed_step(step: &'static str, source: io::Error) -> Self {
        let errno = source.raw_os_error().map(Errno::from_raw);
        let is_denied = matches!(errno, Some(Errno::EPERM | Errno::EACCES | Errno::ENOSPC));
        let setting = |path: &str| fs::read_to_string(path).ok();
        let advice = if is_denied { permission_advice(setting) } else { String::new() };
        Self::Refused { step, source, advice }
    }
}

/// Sysctls that can block unprivileged user namespaces: name, blocking value, allowing value.
const USER_NAMESPACE_SYSCTLS: [(&str, &str, &str); 3] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "16384"),
];

fn permission_advice(read_sysctl: impl Fn(&str) -> Option<String>) -> String {
    let mut text = String::from(
        "\nThis test needs a sandbox made of Linux namespaces, but this user is not allowed to \
         create one.",
    );
    let mut advice = "Run the test as root. If you use a container, start it with --privileged";
    for (name, blocking, allowing) in USER_NAMESPACE_SYSCTLS {
        let path = format!("/proc/sys/{}", name.replace('.', "/"));
        if read_sysctl(&path).is_some_and(|value| value.trim() == blocking) {
            advice = "Alternatively, run the test as root";
            // Writing to a `String` cannot fail.
            let _ = write!(
                text,
                "\n  The sysctl {name}={blocking} forbids it. To allow it, run: sudo sysctl -w \
                 {name}={allowing}"
            );
        }
    }
    format!("{text}\n  {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_blocking_sysctl() {
        let text = permission_advice(|path| {
            (path == "/proc/sys/kernel/apparmor_restrict_unprivileged_userns").then(|| "1\n".into())
        });
        let remedy = "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0";
        assert!(text.contains(remedy), "{text}");
        assert!(!text.contains("unprivileged_userns_clone"), "{text}");
        assert!(text.contains("as root"), "{text}");
    }

    #[test]
    fn advice_suggests_privileged_container_by_default() {
        let text = permission_advice(|_| None);
        assert!(text.contains("--privileged"), "{text}");
    }

    #[test]
    fn missing_file_gets_no_permission_advice() {
        let shown =
            SandboxError::from_failed_step("mount", io::Error::from(Errno::ENOENT)).to_string();
        assert!(!shown.contains("as root"), "{shown}");
    }
}
