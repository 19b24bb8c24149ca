//! A cluster that begins as part of one that runs.
//!
//! Owns: what has to hold before anything is changed there.
//! Always holds: the other cluster is only read. From the moment when the status has its ID, this one never begins empty.
//! Deliberately does not know: how members are added; from then on it is growth like any other.

use std::net::IpAddr;

use super::{Plan, Waiting, bootstrap};
use crate::{
    defaults::{room_for_databases, volume_for},
    etcd::Member,
    observe::{HostCluster, HostMember, Observed},
    quantity,
    validate::Desired,
    version::EtcdVersion,
};

/// The first release of 3.5 whose learners are not ready: before, clients are sent to one that waits for the user's word.
const LEARNERS_WAIT_ASIDE: u16 = 19;

/// Only the leader's metrics show whether it reaches a learner, and any voter may become the leader.
pub(super) const NEEDS_METRICS: &str = "the operator cannot read /metrics at its client URL, and needs that to promote a learner safely: serve that URL over plain HTTP and without --listen-client-http-urls";

/// Whether it can be joined. None where nothing is to be.
pub(super) fn plan(desired: &Desired, observed: &Observed) -> Option<Plan> {
    let host = observed.others.host.as_ref()?;
    if let Some(earlier) = bootstrap::beside(desired, observed) {
        return Some(Plan::wait(earlier));
    }
    let found = host.found.as_ref().map_err(Clone::clone);
    let checked = found.and_then(|it| refused(desired, it).map_or(Ok(it), Err));
    Some(Plan::wait(match checked {
        Ok(cluster) => Waiting::Joining { cluster: cluster.id, others: names(&cluster.members) },
        Err(why) => Waiting::JoinRefused { endpoints: host.endpoints.join(", "), why },
    }))
}

fn names(members: &[Member]) -> String {
    members.iter().map(name).collect::<Vec<_>>().join(", ")
}

fn name(member: &Member) -> String {
    if member.name.is_empty() { format!("{:x}", member.id) } else { member.name.clone() }
}

/// What speaks against it, with what to do.
fn refused(desired: &Desired, host: &HostCluster) -> Option<String> {
    if host.authenticates {
        return Some(
            "its authentication is on, and the members here have no login: `etcdctl auth disable`, and enable it again once the others have left"
                .to_owned(),
        );
    }
    if !desired.serves_plain() {
        let why = "its clients come without TLS, and would be refused here: set spec.tls.mode to Preferred until all of them have moved";
        return Some(why.to_owned());
    }
    if (desired.version.major, desired.version.minor) == (3, 5)
        && desired.version.patch < LEARNERS_WAIT_ASIDE
    {
        return Some(format!(
            "set spec.version to 3.5.{LEARNERS_WAIT_ASIDE} or later: before, clients are sent to members that do not serve yet"
        ));
    }
    let of_members = host.members.iter().find_map(|member| {
        let why = unfit(desired, host, member)?;
        Some(format!("{}: {why}", name(member)))
    });
    of_members.or_else(|| too_large(desired, host))
}

fn unfit(desired: &Desired, host: &HostCluster, member: &Member) -> Option<String> {
    let identity = &desired.identity;
    if let Some(url) = member.peer_urls.iter().find(|url| url.starts_with("https://")) {
        return Some(format!(
            "members reach it over TLS ({url}), and those here could not: begin with a snapshot of it instead"
        ));
    }
    let leave = format!("`etcdctl member remove {:x}`", member.id);
    if let Some(ordinal) = identity.ordinal_of_member(&member.peer_urls) {
        let ours = identity.member(ordinal);
        return Some(format!(
            "it has the address of {ours}: if an earlier EtcdCluster of this name has left it there, {leave}; else give this one another name"
        ));
    }
    if let Some(url) = member.peer_urls.iter().find(|url| is_at_home(url)) {
        return Some(format!(
            "it tells other members that it is at {url}, where everybody finds himself: have it listen at an address of its host (--listen-peer-urls), and `etcdctl member update {:x} --peer-urls=http://ADDRESS:2380`",
            member.id
        ));
    }
    if member.learner {
        return Some(
            "it is a learner, and etcd takes one at a time: promote or remove it first".to_owned(),
        );
    }
    let HostMember { report, serves_metrics, .. } = match host.says.get(&member.id) {
        Some(Ok(says)) => says,
        Some(Err(why)) => {
            return Some(format!(
                "it does not answer the operator: {why}; if it is gone for good, {leave}"
            ));
        }
        None => return Some(format!("it does not answer; if it is gone for good, {leave}")),
    };
    if report.leader.is_none() {
        return Some("it sees no leader".to_owned());
    }
    if let Some(error) = report.errors.first() {
        return Some(format!("it reports {}: mend that first", error.trim()));
    }
    if !serves_metrics {
        return Some(format!("{NEEDS_METRICS}, or begin with a snapshot instead"));
    }
    incompatible_version(desired, &report.version)
}

fn incompatible_version(desired: &Desired, version: &str) -> Option<String> {
    let Ok(runs) = version.parse::<EtcdVersion>() else {
        return Some(format!("it runs {version:?}, which is no release of etcd"));
    };
    if let Err(faulty) = runs.check() {
        let least = faulty.least;
        return Some(format!(
            "it runs etcd {runs}, which costs members or data: upgrade it to {least} first"
        ));
    }
    let wanted = desired.version;
    let differs = runs.is_later_minor_than(wanted) || wanted.is_later_minor_than(runs);
    differs.then(|| {
        format!(
            "it runs etcd {runs}: set spec.version to a release of {}.{}",
            runs.major, runs.minor
        )
    })
}

/// Whether a URL leads everybody to himself.
fn is_at_home(url: &str) -> bool {
    let parsed = url.parse::<http::Uri>().ok();
    let host = parsed.as_ref().and_then(http::Uri::host).unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|it| it.is_loopback() || it.is_unspecified())
}

/// A member that cannot take the database raises an alarm, and the whole cluster takes no writes.
fn too_large(desired: &Desired, host: &HostCluster) -> Option<String> {
    let says = || host.says.values().flatten();
    let is_said = desired.options.quota_backend_bytes.is_some();
    if !is_said && says().any(|it| it.quota.is_none()) {
        let why = "its members do not tell how large their databases may become: set spec.options.quotaBackendBytes to what they have";
        return Some(why.to_owned());
    }
    let quota = says().filter_map(|it| it.quota).max().unwrap_or_default();
    let size = says().map(|it| it.report.db_size).max().unwrap_or_default();
    let (needed, ours) = (quota.max(size), desired.options.quota());
    if ours < needed {
        return Some(format!(
            "its databases may have {} MiB, and those here {}: set spec.options.quotaBackendBytes to {needed}",
            needed >> 20,
            ours >> 20
        ));
    }
    let room = room_for_databases(quantity::units(&desired.storage_size)?);
    (room < 2 * i128::from(size)).then(|| {
        let mebibytes = (volume_for(size) >> 20) + 1;
        format!(
            "its database takes {} MiB: set spec.storage.size to {mebibytes}Mi or more",
            size >> 20
        )
    })
}
