//! The command line of `simulator check`.

use std::{path::PathBuf, time::Duration};

use clap::{Args, builder::NonEmptyStringValueParser};
use simulator_kubernetes::search::COMMAND_KIND;
use simulator_net::go_duration::parse_go_duration_seconds;

#[derive(Args, Debug)]
#[command(
    after_help = "Exit codes: 0 without a finding, 1 for a finding, 5 if undecided, 64 for bad input."
)]
pub struct CheckOptions {
    /// The manifests that deploy the controller: a file or a folder. Can be repeated.
    #[arg(long, required = true, value_name = "PATH")]
    pub(crate) install: Vec<PathBuf>,
    /// A folder of manifests, or one file. Each file is a step, applied in name order. The check then deletes their
    /// objects, and creates them again.
    #[arg(long, value_name = "PATH")]
    pub(crate) steps: PathBuf,
    /// The container that COMMAND stands for, if the manifests have several.
    #[arg(long, value_name = "DEPLOYMENT[/CONTAINER]")]
    pub(crate) container: Option<String>,
    /// Try only the faults whose description contains this text, such as "step 2: crash". With "none", no fault is tried.
    #[arg(long, value_name = "TEXT")]
    pub(crate) fault: Option<String>,
    /// Do not compare this kind, this field of it, or the commands with this text. Examples: Secret:/data/password, exec:ping.
    /// Can be repeated.
    #[arg(long, value_name = "KIND[:PATH]", value_parser = parse_ignored_field)]
    pub(crate) ignore: Vec<(String, String)>,
    /// Ignore failed connections whose address contains this text. Write it as the report does: a DNS name without a port,
    /// IP:PORT, udp:IP:PORT or unix:PATH. "unix:" alone turns off the watching of Unix sockets. Can be repeated.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) ignore_connection: Vec<String>,
    /// A CEL expression that must hold after every change. Example: "pods.size() <= 4". Can be repeated.
    #[arg(long, value_name = "EXPRESSION")]
    pub(crate) invariant: Vec<String>,
    /// How long the controller must go without writing for a step to have settled [default: 6m, or 30s in real time].
    #[arg(long, value_name = "DURATION", value_parser = parse_quiet_period)]
    pub(crate) quiet_period: Option<Duration>,
    /// Do not give the controller a virtual clock.
    #[arg(long)]
    pub(crate) real_time: bool,
    /// The number of parallel trials [default: one more than the cores, or 16 in real time].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) jobs: Option<u16>,
    /// Print the report as JSON.
    #[arg(long)]
    pub(crate) json: bool,
    /// Also write a JUnit report to this file.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Also write an HTML report to this file.
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// The controller's program, after `--`. It gets the container's arguments, environment and mounts.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

impl CheckOptions {
    pub(crate) fn ignores_connection(&self, address: &str) -> bool {
        self.ignore_connection.iter().any(|text| address.contains(text))
    }

    /// Returns the shell command that repeats this check with only the faults that match `fault`, or with all.
    pub(crate) fn command_to_repeat(&self, fault: Option<&str>) -> String {
        let mut options: Vec<(&str, String)> = Vec::new();
        options.extend(self.install.iter().map(|it| ("--install", it.display().to_string())));
        options.push(("--steps", self.steps.display().to_string()));
        options.extend(self.container.iter().map(|it| ("--container", it.clone())));
        for (kind, path) in &self.ignore {
            options.push(("--ignore", format!("{kind}:{path}").trim_end_matches(':').to_owned()));
        }
        options.extend(self.ignore_connection.iter().map(|it| ("--ignore-connection", it.clone())));
        options.extend(self.invariant.iter().map(|it| ("--invariant", it.clone())));
        options.extend(
            self.quiet_period.map(|it| ("--quiet-period", format!("{}s", it.as_secs_f64()))),
        );
        options.extend(fault.map(|it| ("--fault", it.to_owned())));
        let mut words = vec!["simulator", "check"];
        words.extend(options.iter().flat_map(|(name, value)| [name, value.as_str()]));
        words.extend(self.real_time.then_some("--real-time"));
        words.push("--");
        words.extend(self.command.iter().map(String::as_str));
        shlex::try_join(words).expect("arguments of a process contain no NUL")
    }
}

/// The value of `--fault` that runs only the reference.
pub(crate) const NO_FAULT: &str = "none";

fn parse_ignored_field(text: &str) -> Result<(String, String), String> {
    let (kind, path) = text.split_once(':').unwrap_or((text, ""));
    if kind.is_empty()
        || kind.contains(['/', '.', ' '])
        || !(path.is_empty() || path.starts_with('/') || kind == COMMAND_KIND)
    {
        return Err(
            "expected a kind and a path as the report shows it, such as Secret:/data/password"
                .into(),
        );
    }
    Ok((kind.to_owned(), path.trim_end_matches('/').to_owned()))
}

fn parse_quiet_period(text: &str) -> Result<Duration, String> {
    let seconds = parse_go_duration_seconds(text).ok().filter(|it| (1.0..=86_400.0).contains(it));
    seconds
        .map(Duration::from_secs_f64)
        .ok_or_else(|| "expected 1s to 24h, such as 90s or 10m".into())
}
