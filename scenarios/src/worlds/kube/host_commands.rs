//! Runs the shell commands in the user's `--commands` file. They inject faults that need access to the nodes, such as
//! powering off a node.
//!
//! The user supplies the commands because they depend on whether a node is a machine, a container or a Linux namespace.
//! If a command is missing, the error names it. If a command fails, the error quotes the last line of its stderr.
//!
//! The file is a YAML map from command name to a line for `sh`:
//!
//! ```yaml
//! node-off: docker stop --time 0 "$NODE"
//! node-on: docker start "$NODE"
//! ```

use std::{collections::BTreeMap, io, path::Path, process::Stdio, time::Duration};

use chaos::{
    text,
    world::{WorldOperationError, WorldResult, unsupported_error},
};
use serde::{Deserialize, Serialize};
use tokio::{process::Command, time::timeout};

/// Timeout for one host command. It must allow for powering on a node.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// A fault command that the user defines in the `--commands` file. It gets its target in variables such as `$NODE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum HostFaultCommand {
    /// `kill -9` on the process in container `$CONTAINER_ID` of pod `$POD` on `$NODE`.
    Kill,
    /// Suspends the container's process with `SIGSTOP`.
    Pause,
    /// Resumes the container's process with `SIGCONT`.
    Resume,
    /// Drops all packets from `$FROM_IP` to `$TO_IP`, in that direction only. One of the two pods is on `$NODE`.
    Cut,
    /// Undoes every `cut` from `$FROM_IP` to `$TO_IP`. Optional. The pods may be gone.
    Uncut,
    /// Removes all network partitions.
    Heal,
    /// Powers off `$NODE` abruptly.
    NodeOff,
    /// Powers on `$NODE`, with its disk intact.
    NodeOn,
    /// Stops the kubelet of `$NODE`; its containers keep running.
    KubeletDown,
    KubeletUp,
    /// Suspends the API server process, so that requests hang.
    ApiFreeze,
    /// Resumes the suspended API server process.
    ApiThaw,
    /// Kills the API server process, so that connections are refused.
    ApiKill,
    ApiStart,
    /// Deletes all files of the PersistentVolume `$VOLUME`, which a local volume has in `$VOLUME_PATH` on `$NODE`.
    Wipe,
    /// Overwrites a record in each write-ahead log on that volume.
    Corrupt,
}

impl HostFaultCommand {
    /// Returns the command's key in the `--commands` file.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Cut => "cut",
            Self::Uncut => "uncut",
            Self::Heal => "heal",
            Self::NodeOff => "node-off",
            Self::NodeOn => "node-on",
            Self::KubeletDown => "kubelet-down",
            Self::KubeletUp => "kubelet-up",
            Self::ApiFreeze => "api-freeze",
            Self::ApiThaw => "api-thaw",
            Self::ApiKill => "api-kill",
            Self::ApiStart => "api-start",
            Self::Wipe => "wipe",
            Self::Corrupt => "corrupt",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ConfiguredHostShellCommands(BTreeMap<HostFaultCommand, String>);

pub(crate) type CommandEnv = Vec<(&'static str, String)>;

impl ConfiguredHostShellCommands {
    /// Reads a `--commands` file.
    ///
    /// # Errors
    ///
    /// Returns a message for the user if the file cannot be read or parsed.
    pub(crate) fn from_file(path: &Path) -> Result<Self, String> {
        let text = text::read_file(path);
        let text = text.map_err(|error| format!("failed to read {}: {error}", path.display()))?;
        let invalid =
            |why: String| format!("{} is not a valid commands file: {why}", path.display());
        text::check_plain_punctuation(&text).map_err(|found| invalid(format!("it has {found}")))?;
        let commands: Self = serde_saphyr::from_str(&text).map_err(|it| invalid(it.to_string()))?;
        // YAML's quotes around a command hide its characters from the first check.
        for (name, command) in &commands.0 {
            text::check_plain_punctuation(command)
                .map_err(|found| invalid(format!("the command `{}` has {found}", name.name())))?;
        }
        Ok(commands)
    }

    /// Fails if the command is not defined, naming the command to add to the `--commands` file.
    pub(crate) fn check_command_is_defined(&self, command: HostFaultCommand) -> WorldResult {
        if self.0.contains_key(&command) {
            return Ok(());
        }
        let name = command.name();
        Err(unsupported_error(&format!(
            ". This fault needs a shell command that you supply. Define the command `{name}` in a \
             YAML file, and pass that file with --commands FILE. See \
             docs/harness/real-clusters.md"
        )))
    }

    /// Runs a host command. Fails if it is not defined, exits with an error, or times out.
    pub(crate) async fn run(&self, command: HostFaultCommand, env: &CommandEnv) -> WorldResult {
        self.check_command_is_defined(command)?;
        let line = &self.0[&command];
        let why = match timeout(COMMAND_TIMEOUT, run_shell(line, env)).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {} s", COMMAND_TIMEOUT.as_secs()),
        };
        let doing = format!("the `{}` command from the --commands file (`{line}`)", command.name());
        Err(WorldOperationError::Host { doing, why })
    }
}

async fn run_shell(line: &str, env: &CommandEnv) -> io::Result<()> {
    let mut command = Command::new("sh");
    command.args(["-c", line]).envs(env.iter().map(|(name, value)| (name, value)));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let output = command.spawn()?.wait_with_output().await?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let last_line = stderr.trim().lines().last().unwrap_or("no output on stderr");
    Err(io::Error::other(format!("{last_line} ({})", output.status)))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn parse_table(text: &str) -> ConfiguredHostShellCommands {
        serde_saphyr::from_str(text).expect("a table")
    }

    #[tokio::test]
    async fn a_command_gets_its_target_in_the_environment() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("out").display().to_string();
        let commands = parse_table(&format!("node-off: echo \"${{NODE#node-}}\" > {file}"));
        let env = vec![("NODE", "node-3".to_owned())];
        commands.run(HostFaultCommand::NodeOff, &env).await.expect("it runs");
        assert_eq!(std::fs::read_to_string(file).expect("written"), "3\n");
    }

    #[tokio::test]
    async fn a_failed_command_reports_its_last_stderr_line() {
        let commands = parse_table("heal: echo first >&2; echo no such switch >&2; exit 3");
        let failed = commands.run(HostFaultCommand::Heal, &CommandEnv::new()).await;
        let text = failed.expect_err("it fails").to_string();
        assert!(text.contains("no such switch"), "{text}");
        assert!(!text.contains("first >&2; echo no such switch: "), "{text}");
    }

    #[tokio::test]
    async fn an_undefined_command_is_named_in_the_error() {
        let failed = ConfiguredHostShellCommands::default()
            .run(HostFaultCommand::NodeOff, &CommandEnv::new())
            .await;
        let text = failed.expect_err("it is not there").to_string();
        assert!(text.contains("the command `node-off`"), "{text}");
    }

    #[test]
    fn the_file_is_read_however_it_was_saved() {
        let plain = "# don't\nnode-off: docker stop \"$NODE\"\nnode-on: docker start \"$NODE\"\n";
        let utf16 = [0xfeff].into_iter().chain(plain.encode_utf16());
        let saved = [
            plain.as_bytes().to_vec(),
            format!("\u{feff}{}", plain.replace('\n', "\r\n")).into_bytes(),
            utf16.flat_map(u16::to_le_bytes).collect(),
        ];
        for bytes in saved {
            let mut file = tempfile::NamedTempFile::new().expect("a file");
            file.write_all(&bytes).expect("written");
            assert_eq!(ConfiguredHostShellCommands::from_file(file.path()), Ok(parse_table(plain)));
        }
    }

    #[test]
    fn a_curly_quote_is_rejected_instead_of_rewritten() {
        for command in ["docker stop \u{201c}$NODE\u{201d}", "'docker stop \u{201c}$NODE\u{201d}'"]
        {
            let mut file = tempfile::NamedTempFile::new().expect("a file");
            writeln!(file, "node-off: {command}").expect("written");
            let error = ConfiguredHostShellCommands::from_file(file.path()).expect_err(command);
            assert!(error.contains("a curly quote (U+201C)"), "{error}");
        }
    }

    #[test]
    fn an_unsupported_encoding_is_rejected_with_the_line_number() {
        let mut file = tempfile::NamedTempFile::new().expect("a file");
        file.write_all(b"node-off: true\nnode-on: echo \x93on\x94\n").expect("written");
        let error = ConfiguredHostShellCommands::from_file(file.path()).expect_err("Windows-1252");
        assert!(error.contains("line 2"), "{error}");
    }

    #[test]
    fn an_unknown_command_name_is_rejected() {
        let error = serde_saphyr::from_str::<ConfiguredHostShellCommands>("node-of: true")
            .expect_err("refused");
        assert!(error.to_string().contains("node-off"), "{error}");
    }
}
