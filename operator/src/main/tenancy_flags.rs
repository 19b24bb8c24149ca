//! The flags of `operator run` for an operator that many teams share: restrictions, shards and fleet-wide limits.

use std::net::IpAddr;

use clap::{ArgAction, Args, builder::BoolishValueParser};
use kube::core::Selector;
use operator::{
    Options,
    api::TenantPolicy,
    controller::ShardSelectors,
    k8s::{label_selector::parse_selector, lookup::is_url_safe_object_name},
    memory::RolloutLimits,
    resources::FIELD_MANAGER,
};
use tracing::{info, warn};

#[derive(Args)]
#[command(next_help_heading = "Multi-tenancy")]
pub(crate) struct TenancyFlags {
    /// Reject privileged pod fields and externalIPs, and any ServiceAccount, issuer or join target that the --allowed-*
    /// flags do not list.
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
    #[arg(long, env = "ALLOWED_SERVICE_ACCOUNTS", value_delimiter = ',', value_parser = parse_service_account)]
    allowed_service_accounts: Vec<String>,
    /// cert-manager issuers that specs may use in restricted mode, as NAME, KIND/NAME or Issuer/*, separated by commas.
    #[arg(long, env = "ALLOWED_ISSUERS", value_delimiter = ',', value_parser = parse_issuer)]
    allowed_issuers: Vec<String>,
    /// Hosts that spec.bootstrap.join may point to outside the cluster's own namespace, as HOST, *.SUFFIX or *,
    /// separated by commas. Without --restricted, an EtcdCluster that consents need not be listed.
    #[arg(long, env = "ALLOWED_JOIN_TARGETS", value_delimiter = ',', value_parser = parse_join_target)]
    allowed_join_targets: Vec<String>,
    /// Run as the shard with this name. A shard manages only the clusters that match --cluster-selector and
    /// --namespace-selector. Its leader election Lease is named etcd-operator-NAME.
    #[arg(long, env = "SHARD", value_parser = parse_shard_name)]
    shard: Option<String>,
    /// Label selector for the EtcdClusters of this shard, such as `shard=a`. Needs --shard.
    #[arg(long, env = "CLUSTER_SELECTOR", requires = "shard", value_parser = parse_selector)]
    cluster_selector: Option<Selector>,
    /// Label selector for the namespaces whose clusters this shard manages. Needs --shard.
    #[arg(long, env = "NAMESPACE_SELECTOR", requires = "shard", value_parser = parse_selector)]
    namespace_selector: Option<Selector>,
    /// Number of clusters that may restart members at the same time after an operator upgrade. Defaults to 4.
    #[arg(long, env = "ROLLOUT_WIDTH", value_parser = parse_count)]
    rollout_width: Option<usize>,
    /// After an operator upgrade, stop restarting members once this many clusters have failed. A cluster counts as
    /// failed if a restarted member is not ready within five minutes. Defaults to 1.
    #[arg(long, env = "ROLLOUT_MAX_FAILURES", value_parser = parse_count)]
    rollout_max_failures: Option<usize>,
    /// Number of scheduled backups that may run at the same time. One namespace may use at most a quarter of this
    /// number. Defaults to 64.
    #[arg(long, env = "MAX_CONCURRENT_BACKUPS", value_parser = parse_count)]
    max_concurrent_backups: Option<usize>,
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
        let has_lists =
            !(self.allowed_issuers.is_empty() && self.allowed_service_accounts.is_empty());
        if has_lists && !self.restricted {
            warn!(
                "--allowed-issuers and --allowed-service-accounts have no effect without --restricted"
            );
        }
        if self.restricted || self.is_sharded() {
            let selectors = [&self.cluster_selector, &self.namespace_selector];
            let [clusters, namespaces] = selectors.map(|it| it.as_ref().map(Selector::to_string));
            info!(
                restricted = self.restricted,
                shard = self.shard,
                clusters,
                namespaces,
                "multi-tenancy settings"
            );
        }
        let defaults = Options::default();
        Options {
            policy: TenantPolicy {
                restricted: self.restricted,
                allowed_service_accounts: without_empty_entries(self.allowed_service_accounts),
                allowed_issuers: without_empty_entries(self.allowed_issuers),
                allowed_join_targets: without_empty_entries(self.allowed_join_targets),
            },
            shard: self.shard.map(|_| ShardSelectors {
                clusters: self.cluster_selector.unwrap_or_default(),
                namespaces: self.namespace_selector.filter(|it| !it.selects_all()),
            }),
            rollout: RolloutLimits {
                width: self.rollout_width.unwrap_or(defaults.rollout.width),
                max_failures: self.rollout_max_failures.unwrap_or(defaults.rollout.max_failures),
            },
            max_concurrent_backups: self
                .max_concurrent_backups
                .unwrap_or(defaults.max_concurrent_backups),
            ..defaults
        }
    }
}

fn without_empty_entries(entries: Vec<String>) -> Vec<String> {
    entries.into_iter().filter(|it| !it.is_empty()).collect()
}

fn parse_count(text: &str) -> Result<usize, &'static str> {
    text.trim().parse().ok().filter(|it| *it > 0).ok_or("expected a whole number, 1 or more")
}

/// Trims and validates one entry of a comma-separated flag value. Fails with `hint` if the entry is invalid. An empty
/// entry is accepted, to allow a trailing comma.
fn parse_flag_list_entry(
    text: &str,
    is_valid: fn(&str) -> bool,
    hint: &'static str,
) -> Result<String, &'static str> {
    Some(text.trim()).filter(|it| it.is_empty() || is_valid(it)).map(str::to_owned).ok_or(hint)
}

fn parse_service_account(text: &str) -> Result<String, &'static str> {
    let is_valid = |it: &str| it.splitn(2, '/').all(is_url_safe_object_name);
    parse_flag_list_entry(text, is_valid, "expected NAME or NAMESPACE/NAME")
}

fn parse_issuer(text: &str) -> Result<String, &'static str> {
    let is_valid =
        |it: &str| it.strip_suffix("/*").unwrap_or(it).splitn(2, '/').all(is_url_safe_object_name);
    parse_flag_list_entry(text, is_valid, "expected NAME, KIND/NAME or Issuer/*")
}

fn parse_join_target(text: &str) -> Result<String, &'static str> {
    let is_valid = |it: &str| {
        it == "*"
            || it.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || is_url_safe_object_name(it.strip_prefix("*.").unwrap_or(it))
    };
    let hint = "expected HOST, *.SUFFIX or *, such as etcd.example.org or *.example.org. URLs, ports \
                and CIDR ranges are not allowed";
    parse_flag_list_entry(text, is_valid, hint)
}

fn parse_shard_name(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    let is_valid = (1..=40).contains(&name.len())
        && name.chars().all(is_allowed)
        && name.trim_matches('-') == name;
    let why = "use at most 40 lower-case letters, digits and `-`, with no `-` at either end";
    is_valid.then(|| name.to_owned()).ok_or(why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_entry_that_could_never_match_is_rejected() {
        for valid in [" *.legacy.svc", "fd00::1", "10.0.0.1", "*", ""] {
            assert_eq!(parse_join_target(valid).as_deref(), Ok(valid.trim()));
        }
        assert!(
            ["*old", "http://old:2379", "10.0.0.0/8"]
                .iter()
                .all(|it| parse_join_target(it).is_err())
        );
        assert!(parse_service_account("team-a/etcd").is_ok());
        assert!(parse_service_account("team-a/*").is_err());
        assert!(parse_issuer("Issuer/*").is_ok() && parse_issuer("*").is_err());
    }
}
