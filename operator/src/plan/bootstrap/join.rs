//! Checks whether a new EtcdCluster can join an existing etcd cluster (`spec.bootstrap.join`). Members are then added
//! as in any scale-up.
//!
//! Invariants: these checks never change the existing cluster. Once the status records the existing cluster's ID, the
//! operator never bootstraps an empty cluster for this EtcdCluster.

use std::net::IpAddr;

use super::join_security::{find_client_access_problem, why_peer_is_inaccessible};
use crate::{
    api::version::EtcdVersion,
    cluster::defaults::{database_capacity_bytes, required_volume_bytes},
    etcd::Member,
    k8s::quantity,
    observe::{JoinTargetCluster, MemberOfClusterToJoin, Observed},
    plan::{Plan, Waiting, bootstrap},
    validate::Desired,
};

/// The lowest etcd 3.5 patch version that new members may run when they join an existing cluster.
///
/// In older versions a learner passes the readiness probe, and so receives client requests that it cannot serve. That
/// can last long in a join, because the learner's promotion may need the user's approval.
const MIN_ETCD_3_5_PATCH_FOR_JOIN: u16 = 19;

/// The error message if the operator cannot read an external voter's metrics. Follows the name of that voter.
///
/// Before it promotes a learner, the operator checks in the leader's metrics that the learner is connected. Any voter
/// may become the leader, so all voters must serve metrics.
pub(in crate::plan) const METRICS_UNREADABLE_MESSAGE: &str = "does not serve /metrics at its \
    client URL. The operator needs those metrics to check that new members are reachable. If that \
    member runs with --listen-client-http-urls, remove the flag";

/// Returns a plan that accepts or rejects the request to join an external etcd cluster (`spec.bootstrap.join`). Returns
/// `None` if there is no such request.
pub(in crate::plan) fn plan_join_if_requested(
    desired: &Desired,
    observed: &Observed,
) -> Option<Plan> {
    let host = observed.external_members.host.as_ref()?;
    if let Some(earlier) = bootstrap::wait_reason_for_leftover_pvcs(desired, observed) {
        return Some(Plan::wait(earlier));
    }
    let found = host.found.as_ref().map_err(Clone::clone);
    let checked =
        found.and_then(|it| why_cannot_join(desired, &host.endpoints, it).map_or(Ok(it), Err));
    Some(Plan::wait(match checked {
        Ok(it) => Waiting::Joining { cluster: it.id, others: comma_separated_names(&it.members) },
        Err(why) => Waiting::JoinRefused { endpoints: host.endpoints.join(", "), why },
    }))
}

fn comma_separated_names(members: &[Member]) -> String {
    members.iter().map(member_name_or_id).collect::<Vec<_>>().join(", ")
}

fn member_name_or_id(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

fn why_cannot_join(
    desired: &Desired,
    endpoints: &[String],
    target: &JoinTargetCluster,
) -> Option<String> {
    if let Some(why) = find_client_access_problem(desired, endpoints, target) {
        return Some(why);
    }
    let EtcdVersion { major, minor, patch } = desired.version;
    if (major, minor) == (3, 5) && patch < MIN_ETCD_3_5_PATCH_FOR_JOIN {
        return Some(format!(
            "in etcd 3.5.{patch}, a member that is still joining passes the readiness probe, so \
             clients would reach a member that cannot serve them. Set spec.version to \
             3.5.{MIN_ETCD_3_5_PATCH_FOR_JOIN} or later"
        ));
    }
    let of_members = target.members.iter().find_map(|member| {
        let why = why_member_blocks_join(desired, target, member)?;
        Some(format!("member {} {why}", member_name_or_id(member)))
    });
    of_members.or_else(|| find_quota_or_volume_size_problem(desired, target))
}

/// Returns why `member` prevents the join, for example "has no leader". The caller prepends "member NAME".
fn why_member_blocks_join(
    desired: &Desired,
    target: &JoinTargetCluster,
    member: &Member,
) -> Option<String> {
    let leave = format!("`etcdctl member remove {:x}`", member.id);
    if let Some(why) = why_member_looks_managed(desired, member, &leave) {
        return Some(why);
    }
    if let Some(url) = member.peer_urls.iter().find(|url| is_loopback_url(url)) {
        let scheme = if url.starts_with("https:") { "https" } else { "http" };
        return Some(format!(
            "advertises the peer URL {url}, which other hosts cannot reach. Make the member \
             listen on an address of its host (--listen-peer-urls), and run `etcdctl member \
             update {:x} --peer-urls={scheme}://ADDRESS:2380`",
            member.id
        ));
    }
    if member.learner {
        let why = "is a learner, and etcd allows only one learner at a time. Promote or remove \
            that learner first";
        return Some(why.to_owned());
    }
    let MemberOfClusterToJoin { report, serves_metrics, .. } = match target.says.get(&member.id) {
        Some(Ok(details)) => details,
        Some(Err(why)) => {
            return Some(format!(
                "does not answer the operator ({why}). If that member is permanently gone, run {leave}"
            ));
        }
        None => {
            return Some(format!(
                "does not answer. If that member is permanently gone, run {leave}"
            ));
        }
    };
    if report.leader.is_none() {
        return Some("has no leader. Check that it can reach a majority of the members".to_owned());
    }
    if let Some(error) = report.errors.first() {
        let versions = target.members.iter().map(|it| {
            target.says.get(&it.id)?.as_ref().ok()?.report.version.parse::<EtcdVersion>().ok()
        });
        return Some(describe_member_error(error.trim(), versions));
    }
    if !serves_metrics {
        return Some(format!(
            "{METRICS_UNREADABLE_MESSAGE}. Alternatively, restore a snapshot instead of joining"
        ));
    }
    why_version_blocks_join(desired, &report.version)
        .or_else(|| why_peer_is_inaccessible(desired, target, member))
}

/// Returns why the operator would mistake `member` for one of its own. `leave` is the command that removes `member`.
fn why_member_looks_managed(desired: &Desired, member: &Member, leave: &str) -> Option<String> {
    let identity = &desired.identity;
    if let Some(ordinal) = identity.ordinal_of_member(&member.peer_urls) {
        let ours = identity.member_name(ordinal);
        return Some(format!(
            "of that cluster already has the peer URL that the new pod {ours} would use. If that \
             member is left over from a deleted EtcdCluster with this name, run {leave}. Otherwise \
             recreate this EtcdCluster under another name"
        ));
    }
    // After the join, `controller/member_setup.rs` would adopt this domain as the cluster's own.
    let domain = identity.domain_from_peer_urls(&member.peer_urls)?;
    Some(format!(
        "has the DNS name of one of this EtcdCluster's pods, apart from the cluster domain \
         {domain}, so the operator would mistake it for its own member. Recreate this EtcdCluster \
         under another name or in another namespace"
    ))
}

/// Describes an error that a member reports. `versions` has the etcd version of every member, or `None` if unknown.
fn describe_member_error(
    error: &str,
    mut versions: impl Iterator<Item = Option<EtcdVersion>>,
) -> String {
    if !error.contains("NOSPACE") {
        return format!("reports {error}. Fix this error first");
    }
    let remedy = if versions.all(|it| it.is_some_and(EtcdVersion::is_defragmentation_safe)) {
        "Compact and defragment the existing cluster, then disarm the alarm"
    } else {
        "Raise the members' --quota-backend-bytes, then disarm the alarm. Do not defragment etcd \
         older than 3.5.23, or 3.6.0 to 3.6.4, because that can corrupt data"
    };
    format!("reports {error}. {remedy}")
}

fn why_version_blocks_join(desired: &Desired, version: &str) -> Option<String> {
    let Ok(runs) = version.parse::<EtcdVersion>() else {
        let why = format!("reports the version {version:?}, which is not a valid etcd version");
        return Some(why);
    };
    if let Err(faulty) = runs.check_known_bugs() {
        let least = faulty.least;
        return Some(format!(
            "runs etcd {runs}, which has known bugs that can lose members or data. Upgrade the \
             member to {least} first"
        ));
    }
    let target = desired.version;
    let differs = runs.is_later_minor_than(target) || target.is_later_minor_than(runs);
    differs.then(|| {
        format!(
            "runs etcd {runs}, and new members must run the same minor version. Set \
             spec.version to a release of {}.{}",
            runs.major, runs.minor
        )
    })
}

/// Whether the URL's host is `localhost`, a loopback address or the unspecified address.
fn is_loopback_url(url: &str) -> bool {
    let parsed = url.parse::<http::Uri>().ok();
    let host = parsed.as_ref().and_then(http::Uri::host).unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|it| it.is_loopback() || it.is_unspecified())
}

/// Returns an error message if the new members' quota or volumes are too small for the database of the cluster that
/// they join. Joining anyway would raise a `NOSPACE` alarm, which blocks writes in the whole cluster.
fn find_quota_or_volume_size_problem(
    desired: &Desired,
    target: &JoinTargetCluster,
) -> Option<String> {
    let details = || target.says.values().flatten();
    let is_explicit = desired.options.quota_backend_bytes.is_some();
    if !is_explicit && details().any(|it| it.quota.is_none()) {
        let why = "the existing members do not report their backend quota. Set \
            spec.options.quotaBackendBytes to the value that they use";
        return Some(why.to_owned());
    }
    let quota = details().filter_map(|it| it.quota).max().unwrap_or_default();
    let size = details().map(|it| it.report.db_size).max().unwrap_or_default();
    let (needed, ours) = (quota.max(size), desired.options.effective_quota_bytes());
    if ours < needed {
        return Some(format!(
            "the existing cluster's database can grow to {} MiB, but the new members' quota is {} \
             MiB. Set spec.options.quotaBackendBytes to {needed}",
            needed >> 20,
            ours >> 20
        ));
    }
    let room = database_capacity_bytes(quantity::parse_as_whole_units(&desired.storage_size)?);
    (room < 2 * i128::from(size)).then(|| {
        let mebibytes = (required_volume_bytes(size) >> 20) + 1;
        format!(
            "the existing database takes {} MiB, too much for the new members' volumes. Set \
             spec.storage.size to {mebibytes}Mi or more",
            size >> 20
        )
    })
}

#[cfg(test)]
mod tests {
    use super::describe_member_error;

    #[test]
    fn defragmentation_is_advised_only_if_safe_on_every_member() {
        let message = |other: &str| {
            let versions = ["3.5.23", other].into_iter().map(|it| it.parse().ok());
            describe_member_error("alarm:NOSPACE", versions)
        };
        assert!(message("3.6.5").contains("Compact and defragment"));
        for version in ["3.5.22", "3.6.4", "unknown"] {
            let message = message(version);
            assert!(!message.contains("Compact and defragment"), "{message}");
            assert!(message.contains("--quota-backend-bytes"), "{message}");
        }
    }
}
