//! Entry point of the `kubectl etcd` plugin: connects, runs the command and prints its output.

mod flags;
mod suggested_commands;

use std::{
    io::{self, ErrorKind, IsTerminal, Write},
    path::PathBuf,
    process::ExitCode,
};

use clap::Parser;
use kubectl_etcd::{
    PluginError, Session,
    approve::approve_with_confirmation,
    backup,
    connect::{ConnectOptions, connect},
    lifecycle, list, manual, members, print_to_stderr, report,
    restore::{DEFAULT_TIMEOUT, restore_with_timeout},
    shell::{ShellOptions, run_shell},
    status,
};
use operator::error::error_chain_to_string;

use flags::{Cli, Command};
use suggested_commands::FlagsToRepeat;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    let connection = ConnectOptions::from(cli.connection);
    let flags = FlagsToRepeat::new(&connection);
    match run(cli.command, connection, &flags).await {
        Ok(code) => code,
        // The reader closed the pipe, as `head` does.
        Err(PluginError::Here { source, .. }) if source.kind() == ErrorKind::BrokenPipe => {
            ExitCode::SUCCESS
        }
        Err(failure) => {
            let why = flags.add_to_commands(&error_chain_to_string(&failure));
            print_to_stderr(&format!("error: {why}"));
            ExitCode::FAILURE
        }
    }
}

async fn run(
    command: Command,
    connection: ConnectOptions,
    flags: &FlagsToRepeat,
) -> Result<ExitCode, PluginError> {
    use Command::*;
    if let Manual { reason } = &command {
        return print_to_stdout(&manual::with_absolute_links(manual::find_section(reason)?));
    }
    // `flags` adds the context to the suggested commands, so the session need not.
    let session = &Session { context: None, ..connect(connection).await? };
    let progress = |line: &str| print_to_stderr(&flags.add_to_commands(line));
    let is_verbatim = matches!(command, Status { output: Some(_), .. } | Report { .. });
    let text = match command {
        Status { name: None, all_namespaces, output: Some(_) } => {
            list::list_as_json(session, all_namespaces).await?
        }
        Status { name: None, all_namespaces, .. } => {
            list::list_as_table(session, all_namespaces).await?
        }
        Status { name: Some(name), output: Some(_), .. } => {
            status::cluster_status_as_json(session, &name).await?
        }
        Status { name: Some(name), .. } => status::cluster_status(session, &name).await?,
        Members { name } => members::list_members(session, &name).await?,
        Approve { name, word, yes } => {
            let confirm = |what: &str| ask_to_confirm(&flags.add_to_commands(what), yes);
            approve_with_confirmation(session, &name, word.as_deref(), confirm, progress).await?
        }
        Restore { name, backup, yes, timeout } => {
            let confirm = |what: &str| ask_to_confirm(&flags.add_to_commands(what), yes);
            let timeout = timeout.map_or(Some(DEFAULT_TIMEOUT), |it| it.0);
            restore_with_timeout(session, &name, &backup, confirm, timeout, progress).await?
        }
        Restart { name, member } => lifecycle::restart(session, &name, member.as_deref()).await?,
        Fence { name, member } => lifecycle::fence(session, &name, &member, true).await?,
        Unfence { name, member } => lifecycle::fence(session, &name, &member, false).await?,
        Pause { name } => lifecycle::pause(session, &name).await?,
        Resume { name } => lifecycle::resume(session, &name).await?,
        Manual { reason } => manual::with_absolute_links(manual::find_section(&reason)?),
        Backup { name } => {
            backup::backup(session, &name, &mut io::stdout()).await?;
            String::new()
        }
        Report { name, output } => {
            let text = report::build_diagnostic_report(session, &name).await?;
            write_report(text, session, &name, output)?
        }
        Shell { name, user, member, command } => {
            let options = ShellOptions { user, member };
            let exit = run_shell(session, &name, &options, &command).await?;
            let code = exit.code().and_then(|code| u8::try_from(code).ok());
            return Ok(code.map_or(ExitCode::FAILURE, ExitCode::from));
        }
    };
    let text = if is_verbatim { text } else { flags.add_to_commands(&text) };
    print_to_stdout(text.trim_end())
}

/// Prints `prompt` and returns whether to proceed. With `assume_yes` (the `--yes` flag), returns true without asking.
/// Otherwise asks the user, or returns false if stdin is not a terminal.
fn ask_to_confirm(prompt: &str, assume_yes: bool) -> bool {
    if assume_yes || !io::stdin().is_terminal() {
        print_to_stderr(prompt);
        return assume_yes;
    }
    if write!(io::stderr(), "{prompt}. Continue? [y/N] ").is_err() {
        return false;
    }
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer);
    read.is_ok() && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

fn print_to_stdout(text: &str) -> Result<ExitCode, PluginError> {
    let written = if text.is_empty() { Ok(()) } else { writeln!(io::stdout(), "{text}") };
    let failed = |source| PluginError::Here { what: "print".to_owned(), source };
    written.map(|()| ExitCode::SUCCESS).map_err(failed)
}

fn write_report(
    text: String,
    session: &Session,
    name: &str,
    output: Option<PathBuf>,
) -> Result<String, PluginError> {
    let file = output.unwrap_or_else(|| {
        let now = session.backend.clock.now().strftime("%Y%m%d-%H%M%S");
        PathBuf::from(format!("etcd-report-{}-{name}-{now}.txt", session.namespace))
    });
    if file.as_os_str() == "-" {
        return Ok(text);
    }
    let failed = |source| PluginError::Here { what: format!("write {}", file.display()), source };
    std::fs::write(&file, text).map_err(failed)?;
    Ok(format!(
        "wrote the objects, events and logs of EtcdCluster {name} to {}, without Secrets. Review \
         the file before sharing it: logs may contain etcd key names",
        file.display()
    ))
}
