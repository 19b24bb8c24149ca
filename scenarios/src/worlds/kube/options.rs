//! The command-line options of `--world kube`. They can be printed as arguments, to show how to repeat a run.

use std::{
    convert::Infallible,
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

use clap::{Args, ValueEnum};

/// Options of `--world kube`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[command(next_help_heading = "For --world kube")]
pub struct KubeOptions {
    /// Path of the kubeconfig. Defaults to KUBECONFIG, then ~/.kube/config.
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context to use. Required unless the current context is a local Kind cluster or simulator,
    /// or this program runs in a pod without a kubeconfig.
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// Run in this existing namespace. By default, a temporary namespace is created and deleted after the run.
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Keep the etcd cluster and its namespace if the run does not pass.
    #[arg(long)]
    pub keep: bool,
    /// The operator to test. With `--world kube`, pass `deployed` (already running in the cluster), `in-process` (built
    /// into this program) or the path of a local executable. With `--world serve` or `--world process`, pass a shell
    /// command that starts the operator, and also pass --adapter.
    #[arg(long, value_name = "deployed|in-process|PATH|COMMAND", default_value_t)]
    pub operator: OperatorChoice,
    /// The Deployment of the operator under test. Needed only if the cluster has several, or one that was not made
    /// from this project's manifests or chart.
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_deployment)]
    pub deployment: Option<(String, String)>,
    /// The etcd image repository, without a tag, to use instead of the default. The tag is `v` followed by the version.
    #[arg(long, value_name = "REPOSITORY")]
    pub image: Option<String>,
    /// A YAML file of shell commands for faults that need host access, such as powering off a node.
    #[arg(long, value_name = "FILE")]
    pub commands: Option<PathBuf>,
    /// How to connect to pods from this machine.
    #[arg(long, value_enum, default_value_t)]
    pub reach: PodConnectionMode,
}

fn parse_deployment(text: &str) -> Result<(String, String), &'static str> {
    let parts =
        text.split_once('/').filter(|(namespace, name)| !namespace.is_empty() && !name.is_empty());
    let (namespace, name) =
        parts.ok_or("write NAMESPACE/NAME, such as etcd-operator-system/etcd-operator")?;
    Ok((namespace.to_owned(), name.to_owned()))
}

/// The value of `--operator`: which operator the run tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum OperatorChoice {
    /// An operator that is already running in the cluster.
    #[default]
    Deployed,
    /// The operator that is compiled into this binary, run in this process.
    InProcess,
    /// An operator executable, run as a child process.
    Program(PathBuf),
}

impl FromStr for OperatorChoice {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text {
            "deployed" => Self::Deployed,
            "in-process" => Self::InProcess,
            path => Self::Program(PathBuf::from(path)),
        })
    }
}

impl fmt::Display for OperatorChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deployed => f.write_str("deployed"),
            Self::InProcess => f.write_str("in-process"),
            Self::Program(path) => path.display().fmt(f),
        }
    }
}

/// How to connect to pods from this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum PodConnectionMode {
    /// Connect to pod IPs if they are reachable, and otherwise use `kubectl port-forward`.
    #[default]
    Auto,
    /// Connect directly to pod IPs.
    Direct,
    /// Connect through `kubectl port-forward`.
    Forward,
}

impl KubeOptions {
    /// Returns the options as command-line arguments, omitting those that have their default value.
    #[must_use]
    pub(crate) fn to_arguments(&self) -> Vec<String> {
        let path = |path: &Path| path.display().to_string();
        let reach = self.reach.to_possible_value();
        let reach = reach.filter(|_| self.reach != PodConnectionMode::default());
        let operator = Some(self.operator.to_string());
        let operator = operator.filter(|_| self.operator != OperatorChoice::default());
        let valued = [
            ("--kubeconfig", self.kubeconfig.as_deref().map(path)),
            ("--context", self.context.clone()),
            ("--namespace", self.namespace.clone()),
            ("--operator", operator),
            (
                "--deployment",
                self.deployment.as_ref().map(|(namespace, name)| format!("{namespace}/{name}")),
            ),
            ("--image", self.image.clone()),
            ("--commands", self.commands.as_deref().map(path)),
            ("--reach", reach.map(|value| value.get_name().to_owned())),
        ];
        let given = valued.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?]));
        let keep = self.keep.then(|| "--keep".to_owned());
        given.flatten().chain(keep).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        kube: KubeOptions,
    }

    #[test]
    fn default_options_produce_no_arguments() {
        assert_eq!(KubeOptions::default().to_arguments(), Vec::<String>::new());
    }

    #[test]
    fn arguments_round_trip() {
        let options = KubeOptions {
            kubeconfig: Some("a b/config".into()),
            context: Some("kind-etcd".to_owned()),
            namespace: Some("demo".to_owned()),
            keep: true,
            operator: OperatorChoice::Program("target/debug/operator".into()),
            deployment: Some(("system".to_owned(), "operator".to_owned())),
            image: Some("quay.io/coreos/etcd".to_owned()),
            commands: Some("kind-config/commands.yaml".into()),
            reach: PodConnectionMode::Forward,
        };
        let arguments = ["line".to_owned()].into_iter().chain(options.to_arguments());
        assert_eq!(Line::parse_from(arguments).kube, options);
    }
}
