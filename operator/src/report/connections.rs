//! Computes `status.endpoints` and `status.tls`. Both describe the current state, not the desired one.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::truncate_to_seconds;
use crate::{
    api::{PeerConnections, TlsMode, TlsStatus},
    observe::Observed,
    resources::member_config,
    validate::Desired,
};

/// Returns the client Service's URLs: an `https` URL if every member serves TLS, and an `http` URL if every member
/// accepts plaintext. Both can apply at once. If neither does, returns the URLs that are already in the status.
pub(super) fn client_endpoints(desired: &Desired, observed: &Observed) -> Vec<String> {
    let plain = desired.identity.client_service_url();
    let secure = plain.replacen("http://", "https://", 1);
    let modes = || observed.pods.values().map(|pod| pod.tls);
    let all_secure = modes().all(|mode| mode.is_some());
    let all_plain = modes().all(|mode| mode != Some(TlsMode::Required));
    match (observed.pods.is_empty(), all_secure, all_plain) {
        (true, ..) if desired.tls.is_some() => vec![secure],
        (true, ..) | (false, false, true) => vec![plain],
        (false, true, true) => vec![secure, plain],
        (false, true, false) => vec![secure],
        // Some members serve only TLS and others only plaintext.
        (false, false, false) => observed.status.endpoints.clone(),
    }
}

pub(super) fn tls_status(desired: &Desired, observed: &Observed) -> Option<TlsStatus> {
    let Some(not_after) = observed.certificates.as_ref()?.not_after else {
        // While TLS is being disabled, only this record shows that missing certificates must be recreated.
        return observed.status.tls.clone().filter(|_| desired.tls.is_none());
    };
    Some(TlsStatus {
        client_secret_name: Some(desired.identity.client_tls_secret_name()),
        not_after: Some(Time(truncate_to_seconds(not_after))),
        peers: current_peer_tls_mode(desired, observed),
    })
}

/// Returns whether peer connections use TLS, according to the membership. Falls back to the previous status, then to
/// the members' configuration files, then to the desired state.
#[must_use]
pub(crate) fn current_peer_tls_mode(desired: &Desired, observed: &Observed) -> PeerConnections {
    let identity = &desired.identity;
    let from_etcd = observed.membership.members().map(|members| {
        let urls = members.iter().flat_map(|member| &member.peer_urls);
        let ours = urls.filter(|url| identity.ordinal_of_url(url).is_some());
        ours.map(|url| url.starts_with("https://")).collect::<BTreeSet<bool>>()
    });
    let written = || {
        let files = observed.config.iter().flat_map(BTreeMap::values);
        let urls = files.filter_map(|file| member_config::peer_url(file));
        urls.map(|url| url.starts_with("https://")).collect()
    };
    let from_etcd = from_etcd.filter(|it| !it.is_empty());
    // An older CRD prunes `status.tls`, and external members with peer TLS would reject a member without it.
    let mut all_urls =
        observed.membership.members().into_iter().flatten().flat_map(|it| &it.peer_urls);
    if from_etcd.is_none() && desired.tls.is_some() && all_urls.any(|it| it.starts_with("https://"))
    {
        return PeerConnections::Secure;
    }
    let status = &observed.status;
    if from_etcd.is_none() && status.cluster_id.is_some() {
        return status.tls.as_ref().map(|it| it.peers).unwrap_or_default();
    }
    let over_tls: BTreeSet<bool> = from_etcd.unwrap_or_else(written);
    match (over_tls.contains(&true), over_tls.contains(&false)) {
        (true, true) => PeerConnections::Mixed,
        (true, false) => PeerConnections::Secure,
        (false, true) => PeerConnections::Plain,
        (false, false) if identity.secure_peers => PeerConnections::Secure,
        (false, false) => PeerConnections::Plain,
    }
}
