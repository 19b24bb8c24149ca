//! The flags of `operator run` for an operator that many teams share: restrictions, shards and fleet-wide limits.

use std::num::NonZeroUsize;

use clap::{ArgAction, Args, builder::BoolishValueParser};
use kube::core::Selector;
use operator::{
    Options, api::TenantPolicy, controller::ShardSelectors, k8s::label_selector::parse_selector,
    memory::RolloutLimits, resources::FIELD_MANAGER,
};

#[derive(Args)]
#[command(next_help_heading = "Multi-tenancy")]
pub(crate) struct TenancyFlags {
    /// Reject specs with privileged pod fields, externalIPs, or ServiceAccounts, issuers and join targets that are not
    /// listed.
    #[arg(
        long,
        env = "RESTRICTED",
        action = ArgAction::Set,
        value_parser = BoolishValueParser::new(),
        num_args = 0..=1,
        default_value_t = false,
        default_missing_value = "true"
    )]
    restricted: bool,
    /// ServiceAccounts other than `default` that specs may use in restricted mode, as NAME or NAMESPACE/NAME, separated
    /// by commas.
    #[arg(long, env = "ALLOWED_SERVICE_ACCOUNTS", value_delimiter = ',')]
    allowed_service_accounts: Vec<String>,
    /// cert-manager issuers that specs may use in restricted mode, as NAME, KIND/NAME or Issuer/*, separated by commas.
    #[arg(long, env = "ALLOWED_ISSUERS", value_delimiter = ',')]
    allowed_issuers: Vec<String>,
    /// Hosts outside its own namespace that a cluster may join, as HOST or *.SUFFIX, separated by commas. Without this
    /// flag and --restricted, any host is allowed.
    #[arg(long, env = "ALLOWED_JOIN_TARGETS", value_delimiter = ',')]
    allowed_join_targets: Vec<String>,
    /// Run as the shard with this name, which manages only the clusters that its selectors match. Its Lease is
    /// etcd-operator-NAME.
    #[arg(long, env = "SHARD", value_parser = parse_shard_name)]
    shard: Option<String>,
    /// Label selector for the EtcdClusters of this shard, such as `shard=a`.
    #[arg(long, env = "CLUSTER_SELECTOR", requires = "shard", value_parser = parse_selector)]
    cluster_selector: Option<Selector>,
    /// Label selector for the namespaces of this shard.
    #[arg(long, env = "NAMESPACE_SELECTOR", requires = "shard", value_parser = parse_selector)]
    namespace_selector: Option<Selector>,
    /// Number of clusters that may restart members at the same time after an operator upgrade. Defaults to 4.
    #[arg(long, env = "ROLLOUT_WIDTH")]
    rollout_width: Option<NonZeroUsize>,
    /// Number of clusters whose restarted member stays down before that rollout halts. Defaults to 1.
    #[arg(long, env = "ROLLOUT_MAX_FAILURES")]
    rollout_max_failures: Option<NonZeroUsize>,
    /// Number of scheduled backups that may run at the same time. One namespace gets at most a quarter. Defaults to 64.
    #[arg(long, env = "MAX_CONCURRENT_BACKUPS")]
    max_concurrent_backups: Option<NonZeroUsize>,
}

impl TenancyFlags {
    pub(crate) fn is_sharded(&self) -> bool {
        self.shard.is_some()
    }

    pub(crate) fn lease_name(&self) -> String {
        self.shard.as_ref().map_or(FIELD_MANAGER.to_owned(), |it| format!("{FIELD_MANAGER}-{it}"))
    }

    /// Returns the default options, with these flags applied.
    pub(crate) fn into_options(self) -> Options {
        let defaults = Options::default();
        let or_default = |flag: Option<NonZeroUsize>, default| flag.map_or(default, usize::from);
        Options {
            policy: TenantPolicy {
                restricted: self.restricted,
                allowed_service_accounts: trim_entries(&self.allowed_service_accounts),
                allowed_issuers: trim_entries(&self.allowed_issuers),
                allowed_join_targets: trim_entries(&self.allowed_join_targets),
            },
            shard: self.shard.map(|_| ShardSelectors {
                clusters: self.cluster_selector.unwrap_or_default(),
                namespaces: self.namespace_selector.filter(|it| !it.selects_all()),
            }),
            rollout: RolloutLimits {
                width: or_default(self.rollout_width, defaults.rollout.width),
                max_failures: or_default(self.rollout_max_failures, defaults.rollout.max_failures),
            },
            max_concurrent_backups: or_default(
                self.max_concurrent_backups,
                defaults.max_concurrent_backups,
            ),
            ..defaults
        }
    }
}

fn trim_entries(entries: &[String]) -> Vec<String> {
    entries.iter().map(|it| it.trim().to_owned()).filter(|it| !it.is_empty()).collect()
}

fn parse_shard_name(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    let is_valid =
        (1..=40).contains(&name.len()) && name.chars().all(is_allowed) && !name.ends_with('-');
    let why = "use at most 40 lower-case letters, digits and `-`, and do not end with `-`";
    is_valid.then(|| name.to_owned()).ok_or(why)
}
