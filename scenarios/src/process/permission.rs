//! Errors from creating the sandbox. Permission errors name the sysctl that causes them, if one is set.

use std::{fmt::Write as _, fs, io};

use nix::errno::Errno;

/// A failure to create or enter the run's namespaces.
#[derive(Debug, thiserror::Error)]
pub enum CannotEnter {
    #[error("failed to {step}: {source}{advice}")]
    Refused {
        step: &'static str,
        source: io::Error,
        /// Suggested remedies, each on its own line.
        advice: String,
    },
    /// The process already has other threads.
    #[error(
        "failed to create namespaces: this process already has threads; enter the sandbox at \
         the start of main"
    )]
    TooLate,
    /// The command could not be re-executed inside the namespaces.
    #[error("failed to re-execute this command inside its namespaces: {source}")]
    Start { source: io::Error },
    /// The supervisor has exited, so nothing would clean up after the run.
    #[error("failed to start the sandbox: its supervisor process has exited")]
    Orphan,
}

impl CannotEnter {
    pub(super) fn namespaces(errno: Errno) -> Self {
        match errno {
            Errno::EINVAL => Self::TooLate,
            errno => Self::step("create namespaces", errno.into()),
        }
    }

    pub(super) fn step(step: &'static str, source: io::Error) -> Self {
        let refused = matches!(
            source.raw_os_error().map(Errno::from_raw),
            Some(Errno::EPERM | Errno::EACCES | Errno::ENOSPC)
        );
        let setting = |path: &str| fs::read_to_string(path).ok();
        let advice = if refused { advice(setting) } else { String::new() };
        Self::Refused { step, source, advice }
    }
}

/// Sysctls that can block unprivileged user namespaces: name, blocking value, allowing value.
const SETTINGS: [(&str, &str, &str); 3] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "16384"),
];

fn advice(setting: impl Fn(&str) -> Option<String>) -> String {
    let mut text = String::from(
        "\nreal processes need a private network namespace, and this user is not allowed to \
         create one",
    );
    let mut found = false;
    for (name, closed, open) in SETTINGS {
        let path = format!("/proc/sys/{}", name.replace('.', "/"));
        if setting(&path).is_some_and(|value| value.trim() == closed) {
            found = true;
            // Writing to a `String` cannot fail.
            let _ = write!(text, "\n  {name} is {closed}: sudo sysctl -w {name}={open}");
        }
    }
    text.push_str("\n  or run this command as root");
    if !found {
        text.push_str("; in a container, start the container with --privileged");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_that_closes_the_door_is_named_with_its_remedy() {
        let text = advice(|path| {
            (path == "/proc/sys/kernel/apparmor_restrict_unprivileged_userns").then(|| "1\n".into())
        });
        assert!(
            text.contains("sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0"),
            "{text}"
        );
        assert!(!text.contains("unprivileged_userns_clone"), "{text}");
        assert!(text.contains("as root"), "{text}");
    }

    #[test]
    fn without_a_known_cause_the_container_is_suspected() {
        let text = advice(|_| None);
        assert!(text.contains("--privileged"), "{text}");
    }

    #[test]
    fn a_missing_file_brings_no_advice_on_permissions() {
        let shown = CannotEnter::step("mount", io::Error::from(Errno::ENOENT)).to_string();
        assert!(!shown.contains("as root"), "{shown}");
    }
}
