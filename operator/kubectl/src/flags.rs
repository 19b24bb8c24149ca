//! Commands, flags and help text of `kubectl etcd`.

use std::{path::PathBuf, time::Duration};

use clap::{Arg, Args, Parser, Subcommand, ValueEnum};
use jiff::SignedDuration;
use kubectl_etcd::connect;
use operator::cluster::identity::DEFAULT_DOMAIN;

const HELP_EXAMPLES: &str = "\
Examples:
  kubectl etcd status -A                                   list all clusters, unhealthy ones first
  kubectl etcd status demo                                 show a cluster's problems and next steps
  kubectl etcd shell demo -- etcdctl get / --prefix        run etcdctl from your machine
  kubectl etcd approve demo                                list pending approvals
  kubectl etcd report demo                                 write a diagnostic report";

/// Machine-readable output format.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum OutputFormat {
    Json,
}

/// Parses a cluster name, accepting both `demo` and `etcdcluster/demo` as kubectl does.
fn parse_cluster_name(argument: &str) -> Result<String, String> {
    match argument.split_once('/') {
        None => Ok(argument.to_owned()),
        Some((kind, name)) if is_cluster_kind(kind) => Ok(name.to_owned()),
        Some((kind, _)) => {
            Err(format!("resource type {kind:?} is not supported; pass NAME or etcdcluster/NAME"))
        }
    }
}

/// Whether `kind` names the EtcdCluster resource. A version and an API group may follow after a dot.
fn is_cluster_kind(kind: &str) -> bool {
    let resource = kind.split_once('.').map_or(kind, |(resource, _)| resource);
    ["etcd", "etcdcluster", "etcdclusters"].iter().any(|it| resource.eq_ignore_ascii_case(it))
}

/// A time limit; `None` means no limit.
#[derive(Clone, Copy)]
pub(crate) struct OptionalTimeout(pub(crate) Option<Duration>);

#[derive(Debug, thiserror::Error)]
#[error("expected seconds or a duration such as 30s, 2m or 1h; 0 means no limit")]
struct InvalidTimeout;

/// Parses a timeout as kubectl parses `--request-timeout`.
fn parse_timeout(argument: &str) -> Result<OptionalTimeout, InvalidTimeout> {
    let with_unit = || Duration::try_from(argument.parse::<SignedDuration>().ok()?).ok();
    let limit = argument.parse().ok().map(Duration::from_secs).or_else(with_unit);
    Ok(OptionalTimeout(Some(limit.ok_or(InvalidTimeout)?).filter(|limit| !limit.is_zero())))
}

/// Defines `--kube-as`, the Kubernetes impersonation flag of `shell`. That command uses `--as` for the etcd user.
///
/// `--kube-as` has the same clap ID as the global `--as`, so clap stores its value in the same [`ConnectFlags`] field.
fn kube_impersonation_flag() -> Arg {
    let flag = Arg::new("impersonate").long("kube-as").value_name("USER");
    flag.help("Kubernetes user to impersonate")
}

/// Inspect and manage etcd clusters on Kubernetes.
///
/// The plugin uses your kubeconfig and needs no permissions beyond your own.
#[derive(Parser)]
#[command(name = "kubectl-etcd", bin_name = "kubectl etcd", version, after_help = HELP_EXAMPLES)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) connection: ConnectFlags,
}

#[derive(Args)]
pub(crate) struct ConnectFlags {
    /// Namespace of the cluster. Defaults to the namespace of the kubeconfig context.
    #[arg(long, short, global = true)]
    pub(crate) namespace: Option<String>,
    /// The kubeconfig context to use.
    #[arg(long, global = true)]
    pub(crate) context: Option<String>,
    /// Path of the kubeconfig file. Defaults to KUBECONFIG or ~/.kube/config.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Kubernetes user to impersonate. With the `shell` command, use --kube-as instead.
    #[arg(long = "as", global = true, value_name = "USER")]
    pub(crate) impersonate: Option<String>,
    /// Kubernetes group to impersonate; can be repeated.
    #[arg(long = "as-group", global = true, value_name = "GROUP")]
    pub(crate) impersonate_groups: Vec<String>,
    /// How long to wait for the API server to respond to one request, such as 30s; no limit by default.
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_timeout)]
    pub(crate) request_timeout: Option<OptionalTimeout>,
    /// DNS domain of the Kubernetes cluster.
    #[arg(long, global = true, env = "CLUSTER_DOMAIN", default_value = DEFAULT_DOMAIN, hide = true)]
    pub(crate) cluster_domain: String,
}

impl From<ConnectFlags> for connect::ConnectOptions {
    fn from(typed: ConnectFlags) -> Self {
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
    /// Show a cluster's problems, the operator's progress and the next steps. Without a name, list all clusters,
    /// unhealthy ones first.
    Status {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: Option<String>,
        /// List clusters in all namespaces.
        #[arg(long, short = 'A', conflicts_with_all = ["name", "namespace"])]
        all_namespaces: bool,
        /// Print JSON: the status and, for a named cluster, the live state of each member.
        #[arg(long, short, value_enum)]
        output: Option<OutputFormat>,
    },
    /// List a cluster's members with their role, health, version, database size and node.
    Members {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
    },
    /// Approve an action that the operator does not take automatically, such as a quorum recovery. Without WORD, list
    /// the pending approvals.
    Approve {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// The pending approval to grant, such as recover-quorum.
        word: Option<String>,
        /// Do not ask for confirmation before an action that can lose writes.
        #[arg(long, short)]
        yes: bool,
    },
    /// Open a shell with etcdctl configured for the cluster, or run one command: kubectl etcd shell demo -- etcdctl get
    /// / --prefix
    #[command(arg = kube_impersonation_flag())]
    Shell {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// Log in as this EtcdUser, or as root. Defaults to the client certificate that applications share.
        #[arg(long = "etcd-user", visible_alias = "as", value_name = "USER")]
        user: Option<String>,
        /// Connect only to this member, given by name or ordinal.
        #[arg(long, short)]
        member: Option<String>,
        /// Command to run instead of an interactive shell.
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Take a backup now and wait for it to complete.
    Backup {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
    },
    /// Restore a backup in place, and wait until the operator accepts or rejects the request.
    Restore {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// What to restore: an EtcdBackup's name, or @latest. With continuous backup, also @REVISION or @TIME.
        backup: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
        /// How long to wait for the operator; 10m by default, 0 for no limit. A timeout does not cancel the restore.
        #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
        timeout: Option<OptionalTimeout>,
    },
    /// Restart one member, or all of them one at a time.
    Restart {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// Name or ordinal of the member. Defaults to all members.
        member: Option<String>,
    },
    /// Stop one member, and keep its pod and volume for inspection.
    Fence {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// Name or ordinal of the member.
        member: String,
    },
    /// Start a fenced member again.
    Unfence {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// Name or ordinal of the member.
        member: String,
    },
    /// Stop the operator from making changes to a cluster.
    Pause {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
    },
    /// Let the operator manage a paused cluster again.
    Resume {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
    },
    /// Write a diagnostic report with the cluster's objects, events and logs. Secrets are not included.
    Report {
        /// Name of the EtcdCluster.
        #[arg(value_parser = parse_cluster_name)]
        name: String,
        /// File to write the report to; `-` prints it to stdout.
        #[arg(long, short, value_name = "FILE")]
        output: Option<PathBuf>,
    },
    /// Show troubleshooting steps for a condition reason or an alert, such as QuorumLost.
    Manual {
        /// The reason of a condition, or the name of an alert.
        reason: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses a `shell` command line and returns its Kubernetes user and its etcd user.
    fn parse_shell_users(line: &str) -> [String; 2] {
        let cli = Cli::try_parse_from(line.split(' ')).unwrap();
        let Command::Shell { user, .. } = cli.command else { panic!("not a shell: {line}") };
        [cli.connection.impersonate, user].map(Option::unwrap_or_default)
    }

    #[test]
    fn as_after_shell_still_names_the_etcd_user() {
        assert_eq!(parse_shell_users("etcd shell demo --as root"), ["", "root"]);
        assert_eq!(parse_shell_users("etcd --as admin shell demo"), ["admin", ""]);
        assert_eq!(parse_shell_users("etcd --as admin shell demo --as root"), ["admin", "root"]);
        let explicit = parse_shell_users("etcd shell demo --kube-as admin --etcd-user root");
        assert_eq!(explicit, ["admin", "root"]);
    }

    #[test]
    fn only_an_etcdcluster_names_a_cluster() {
        for typed in ["demo", "etcd/demo", "EtcdCluster/demo", "etcdclusters.etcd.etcd.io/demo"] {
            assert_eq!(parse_cluster_name(typed).as_deref(), Ok("demo"));
        }
        for typed in ["etcdbackup/demo", "etcduser.etcd.etcd.io/demo", "pod/demo"] {
            assert!(parse_cluster_name(typed).is_err(), "{typed}");
        }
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
