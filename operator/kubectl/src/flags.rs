//! What can be typed after `kubectl etcd`.
//!
//! Owns: commands, flags and their help.

use std::{path::PathBuf, time::Duration};

use clap::{Arg, Args, Parser, Subcommand, ValueEnum};
use jiff::SignedDuration;
use kubectl_etcd::connect;
use operator::identity::DEFAULT_DOMAIN;

const EXAMPLES: &str = "\
Examples:
  kubectl etcd status -A                                   all clusters, sick ones first
  kubectl etcd status demo                                 what is wrong with one, and what to do
  kubectl etcd shell demo -- etcdctl get / --prefix        etcdctl from your own machine
  kubectl etcd approve demo                                what needs your approval
  kubectl etcd report demo                                 one file for whoever helps you";

/// How something is printed for programs.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Output {
    Json,
}

/// `etcdcluster/demo` is `demo`, as for kubectl.
fn bare_name(typed: &str) -> Result<String, String> {
    match typed.split_once('/') {
        None => Ok(typed.to_owned()),
        Some((kind, name)) if kind.to_lowercase().starts_with("etcd") => Ok(name.to_owned()),
        Some((kind, _)) => Err(format!("{kind} is no EtcdCluster")),
    }
}

/// A time limit; `None` means no limit.
#[derive(Clone, Copy)]
pub(crate) struct Timeout(pub(crate) Option<Duration>);

#[derive(Debug, thiserror::Error)]
#[error("expected seconds or a duration such as 30s, 2m or 1h; 0 means no limit")]
struct InvalidTimeout;

/// Parses a timeout as kubectl parses `--request-timeout`.
fn parse_timeout(typed: &str) -> Result<Timeout, InvalidTimeout> {
    let with_unit = || Duration::try_from(typed.parse::<SignedDuration>().ok()?).ok();
    let limit = typed.parse().ok().map(Duration::from_secs).or_else(with_unit);
    Ok(Timeout(Some(limit.ok_or(InvalidTimeout)?).filter(|limit| !limit.is_zero())))
}

/// After `shell`, `--as` names an etcd user. This argument has the ID of the global `--as`, so clap uses it instead of
/// that flag there, and stores its value in [`Place`].
fn impersonate_in_shell() -> Arg {
    Arg::new("impersonate")
        .long("kube-as")
        .value_name("USER")
        .help("Kubernetes user to impersonate")
}

/// Etcd clusters on Kubernetes: what is wrong with them, and what to do.
///
/// It does what you may do yourself with kubectl, and nothing else.
#[derive(Parser)]
#[command(name = "kubectl-etcd", bin_name = "kubectl etcd", version, after_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) place: Place,
}

#[derive(Args)]
pub(crate) struct Place {
    /// Namespace of the cluster; that of the kubeconfig's context when left out.
    #[arg(long, short, global = true)]
    pub(crate) namespace: Option<String>,
    /// Context of the kubeconfig.
    #[arg(long, global = true)]
    pub(crate) context: Option<String>,
    /// The kubeconfig; KUBECONFIG or ~/.kube/config when left out.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Kubernetes user to impersonate. After `shell`, write --kube-as.
    #[arg(long = "as", global = true, value_name = "USER")]
    pub(crate) impersonate: Option<String>,
    /// Kubernetes group to impersonate; can be repeated.
    #[arg(long = "as-group", global = true, value_name = "GROUP")]
    pub(crate) impersonate_groups: Vec<String>,
    /// How long to wait for the API server to respond to one request, such as 30s; no limit by default.
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_timeout)]
    pub(crate) request_timeout: Option<Timeout>,
    /// DNS domain of the Kubernetes cluster.
    #[arg(long, global = true, env = "CLUSTER_DOMAIN", default_value = DEFAULT_DOMAIN, hide = true)]
    pub(crate) cluster_domain: String,
}

impl From<Place> for connect::Place {
    fn from(typed: Place) -> Self {
        Self {
            namespace: typed.namespace,
            context: typed.context,
            kubeconfig: typed.kubeconfig,
            cluster_domain: typed.cluster_domain,
            impersonate: typed.impersonate,
            impersonate_groups: typed.impersonate_groups,
            request_timeout: typed.request_timeout.and_then(|it| it.0),
        }
    }
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// What is wrong, what is being done about it, and what you can do. Without a name, all clusters: sick ones first.
    Status {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: Option<String>,
        /// Clusters of all namespaces.
        #[arg(long, short = 'A', conflicts_with_all = ["name", "namespace"])]
        all_namespaces: bool,
        /// Print JSON: the status and, for a named cluster, each member's own answer.
        #[arg(long, short, value_enum)]
        output: Option<Output>,
    },
    /// Its members: role, health, version, size and node.
    Members {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
    },
    /// Approve what the operator does not do by itself, since it may cost data. Without WORD, list what needs approval.
    Approve {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// What to approve, such as recover-quorum.
        word: Option<String>,
        /// Do not ask for confirmation before an action that can lose writes.
        #[arg(long, short)]
        yes: bool,
    },
    /// A shell in which etcdctl reaches the cluster, or one command: kubectl etcd shell demo -- etcdctl get / --prefix
    #[command(arg = impersonate_in_shell())]
    Shell {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// Log in as this EtcdUser, or as root; by default with the certificate that applications share.
        #[arg(long = "etcd-user", visible_alias = "as", value_name = "USER")]
        user: Option<String>,
        /// Reach this member alone: its name or number.
        #[arg(long, short)]
        member: Option<String>,
        /// The command.
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Back up a cluster at once, and wait for it.
    Backup {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
    },
    /// Restore a backup in place, and wait until the operator accepts or rejects the request.
    Restore {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// Name of an EtcdBackup, or @latest; with continuous backup also @REVISION or @TIME.
        backup: String,
        /// Do not ask.
        #[arg(long, short)]
        yes: bool,
        /// How long to wait for the operator; 10m by default, 0 for no limit. The request stays in place afterwards.
        #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
        timeout: Option<Timeout>,
    },
    /// Restart one member, or all of them one at a time.
    Restart {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// Name or number of the member.
        member: Option<String>,
    },
    /// Stop one member, and keep its pod and volume to look at.
    Fence {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// Name or number of the member.
        member: String,
    },
    /// Start the member again.
    Unfence {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// Name or number of the member.
        member: String,
    },
    /// Have the operator leave a cluster alone.
    Pause {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
    },
    /// End the pause.
    Resume {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
    },
    /// Write one file for whoever helps: objects, events and logs, without Secrets.
    Report {
        /// Name of the EtcdCluster.
        #[arg(value_parser = bare_name)]
        name: String,
        /// Where to; `-` prints it.
        #[arg(long, short, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// What to do about a reason or an alert, such as QuorumLost.
    Manual {
        /// The reason of a condition, or the name of an alert.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The Kubernetes user and the etcd user of a `shell` command line.
    fn users(line: &str) -> [String; 2] {
        let cli = Cli::try_parse_from(line.split(' ')).unwrap();
        let Command::Shell { user, .. } = cli.command else { panic!("not a shell: {line}") };
        [cli.place.impersonate, user].map(Option::unwrap_or_default)
    }

    #[test]
    fn as_after_shell_still_names_the_etcd_user() {
        assert_eq!(users("etcd shell demo --as root"), ["", "root"]);
        assert_eq!(users("etcd --as admin shell demo"), ["admin", ""]);
        assert_eq!(users("etcd --as admin shell demo --as root"), ["admin", "root"]);
        assert_eq!(users("etcd shell demo --kube-as admin --etcd-user root"), ["admin", "root"]);
    }

    #[test]
    fn timeouts_are_parsed_as_by_kubectl() {
        for (typed, millis) in [("5", 5000), ("1m30s", 90_000), ("1.5s", 1500), ("200ms", 200)] {
            assert_eq!(parse_timeout(typed).unwrap().0, Some(Duration::from_millis(millis)));
        }
        assert!(["0", "0s"].iter().all(|typed| parse_timeout(typed).unwrap().0.is_none()));
        assert!(["", "soon", "-1s"].iter().all(|typed| parse_timeout(typed).is_err()));
    }
}
