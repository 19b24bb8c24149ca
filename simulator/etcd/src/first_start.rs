//! The first start of a member without data: bootstraps a new cluster or joins an existing one, with etcd's validation
//! errors.
//!
//! Invariants: nothing is written to disk until all checks have passed.

use std::{collections::BTreeMap, time::Duration};

use etcd_client::proto::PbMember;
use tokio::time::{Instant, timeout};

use super::{
    bootstrap::{bootstrap_data_dir, initial_members, new_data_dir_for_join},
    config::Config,
    disk::DataDir,
    identity::cluster_id,
    peers::{
        connection::send_to_url,
        protocol::{EncodedPeerResponse, PeerOperation, PeerRequest, PeerResponse},
    },
    process::{LogLevel, ProcessEnvironment},
    url_comparison::check_urls_equal,
    urls::{Url, parse_initial_cluster, urls_to_strings},
    version::Version,
};

/// The peer URLs in `--initial-cluster`, by member name.
type InitialCluster = BTreeMap<String, Vec<Url>>;

/// How long to wait for each peer during etcd's "member has already been bootstrapped" check. In that check, a member
/// with an empty data directory asks its peers whether they have seen it run before.
const BOOTSTRAP_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The per-peer timeout when a joining member fetches the member list.
const MEMBER_LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// Creates the data directory of a member that has none, by bootstrapping or joining a cluster.
pub(super) async fn create_initial_data_dir(
    process: &ProcessEnvironment,
    config: &Config,
    version: Version,
) -> Result<DataDir, String> {
    let setup_error = |error| format!("error setting up initial cluster: {error}");
    let cluster = parse_initial_cluster(&config.initial_cluster).map_err(setup_error)?;
    config.check_retention()?;
    let Some(own_urls) = cluster.get(&config.name) else {
        let name = &config.name;
        return Err(format!(
            "couldn't find local name {name:?} in the initial cluster configuration"
        ));
    };
    let mut all: Vec<String> = cluster.values().flat_map(|urls| urls_to_strings(urls)).collect();
    all.sort();
    if all.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(format!("initial cluster {} has duplicate url", config.initial_cluster));
    }
    if config.existing {
        join_existing_cluster(process, config, version, &cluster).await
    } else {
        check_advertised_peer_urls(process, config, own_urls).await?;
        bootstrap_new_cluster(process, config, &cluster).await
    }
}

/// Bootstraps a member of a new cluster. Fails if a peer reports that this member has started before.
async fn bootstrap_new_cluster(
    process: &ProcessEnvironment,
    config: &Config,
    cluster: &InitialCluster,
) -> Result<DataDir, String> {
    let members = initial_members(cluster, &config.token);
    let own = members.iter().find(|member| member.name == config.name).map_or(0, |it| it.id);
    let peers = other_members_peer_urls(cluster, &config.name);
    let remote = fetch_membership(process, config, &peers, BOOTSTRAP_CHECK_TIMEOUT).await;
    let known = remote.and_then(|(members, _)| members.into_iter().find(|member| member.id == own));
    if known.is_some_and(|member| !member.client_ur_ls.is_empty()) {
        return Err(format!("member {own:x} has already been bootstrapped"));
    }
    let id = cluster_id(members.iter().map(|member| member.id));
    process.trace(format_args!("bootstraps cluster {id:x} with {} members", members.len()));
    Ok(bootstrap_data_dir(own, &members))
}

/// Joins an existing cluster, taking the member ID from that cluster's member list.
async fn join_existing_cluster(
    process: &ProcessEnvironment,
    config: &Config,
    version: Version,
    cluster: &InitialCluster,
) -> Result<DataDir, String> {
    let peers = other_members_peer_urls(cluster, &config.name);
    let remote = fetch_membership(process, config, &peers, MEMBER_LIST_TIMEOUT).await;
    let (existing, cluster_id) = remote.ok_or(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from \
         the given URLs",
    )?;
    let matched = member_ids_by_name(process, &existing, cluster).await.map_err(|error| {
        format!("error validating peerURLs {}: {error}", describe_cluster(cluster_id, &existing))
    })?;
    let own = *matched.get(&config.name).ok_or_else(|| {
        format!("member {:?} is not in the existing cluster's member list", config.name)
    })?;
    check_version_with_peers(process, config, version, &existing, own).await?;
    process.trace(format_args!("joins cluster {cluster_id:x}"));
    Ok(new_data_dir_for_join(own, cluster_id, &existing))
}

/// Finds the member ID for each name in `--initial-cluster`, by looking for the member in `existing` with the same peer
/// URLs. Two URLs also match if they resolve to the same address.
async fn member_ids_by_name(
    process: &ProcessEnvironment,
    existing: &[PbMember],
    cluster: &InitialCluster,
) -> Result<BTreeMap<String, u64>, String> {
    if existing.len() != cluster.len() {
        return Err("member count is unequal".to_owned());
    }
    let deadline = Instant::now() + Duration::from_secs(30);
    let mut ids = BTreeMap::new();
    'members: for member in existing {
        let mut last = String::from("<nil>");
        for (name, urls) in cluster {
            let urls = urls_to_strings(urls);
            match check_urls_equal(process, &member.peer_ur_ls, &urls, deadline).await {
                Ok(()) => {
                    ids.insert(name.clone(), member.id);
                    continue 'members;
                }
                Err(error) => last = error,
            }
        }
        let (id, urls) = (member.id, member.peer_ur_ls.join(" "));
        return Err(format!(
            "PeerURLs: no match found for existing member ({id:x}, [{urls}]), last resolver error ({last})"
        ));
    }
    Ok(ids)
}

/// Checks that a member running etcd `version` may join the cluster. Fails if a peer reports a newer cluster version,
/// or if no peer reports a cluster version.
async fn check_version_with_peers(
    process: &ProcessEnvironment,
    config: &Config,
    version: Version,
    members: &[PbMember],
    own_id: u64,
) -> Result<(), String> {
    let limit = version.quirks().version_probe_is_bounded.then(|| config.request_timeout());
    let mut compatible = false;
    for member in members.iter().filter(|member| member.id != own_id) {
        for url in member.peer_ur_ls.iter().filter_map(|url| Url::parse(url).ok()) {
            let reply = query_peer(process, config, &url, PeerOperation::Version, limit).await;
            let Some(reply) = reply else { continue };
            match reply.cluster_version.parse::<Version>() {
                Ok(theirs) if theirs > version.to_cluster_version() => {
                    return Err("incompatible with current running cluster".to_owned());
                }
                Ok(_) => compatible = true,
                Err(_) => {}
            }
            break;
        }
    }
    if compatible { Ok(()) } else { Err("incompatible with current running cluster".to_owned()) }
}

async fn query_peer(
    process: &ProcessEnvironment,
    config: &Config,
    url: &Url,
    operation: PeerOperation,
    request_timeout: Option<Duration>,
) -> Option<EncodedPeerResponse> {
    let request = PeerRequest::new(operation, 0, 0, 0);
    let response = send_to_url(process, url, &request, config.peer_dial_timeout());
    match request_timeout {
        Some(request_timeout) => timeout(request_timeout, response).await.ok()?.ok(),
        None => response.await.ok(),
    }
}

/// Returns the member list and cluster ID from the first peer that responds.
async fn fetch_membership(
    process: &ProcessEnvironment,
    config: &Config,
    urls: &[Url],
    timeout_per_peer: Duration,
) -> Option<(Vec<PbMember>, u64)> {
    for url in urls {
        let reply =
            query_peer(process, config, url, PeerOperation::Members, Some(timeout_per_peer)).await;
        let Some(reply) = reply else {
            let address = format!("{url}/members");
            process.log(LogLevel::Warn, "failed to get cluster response", &[("address", &address)]);
            continue;
        };
        let Some(PeerResponse::Members(members)) = reply.decode_response() else { return None };
        return (!members.is_empty()).then_some((members, reply.cluster));
    }
    None
}

/// Checks that the advertised peer URLs match this member's entry in `--initial-cluster`.
async fn check_advertised_peer_urls(
    process: &ProcessEnvironment,
    config: &Config,
    initial_cluster_urls: &[Url],
) -> Result<(), String> {
    let (advertised, initial_cluster_urls) =
        (urls_to_strings(&config.advertise_peer), urls_to_strings(initial_cluster_urls));
    let deadline = Instant::now() + Duration::from_secs(30);
    let Err(error) = check_urls_equal(process, &advertised, &initial_cluster_urls, deadline).await
    else {
        return Ok(());
    };
    let name = &config.name;
    let missing = |from: &[String], of: &[String]| {
        let missing = of.iter().filter(|url| !from.contains(url));
        missing.map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",")
    };
    let unadvertised = missing(&advertised, &initial_cluster_urls);
    if !unadvertised.is_empty() {
        return Err(format!(
            "--initial-cluster has {unadvertised} but missing from \
             --initial-advertise-peer-urls={} ({error})",
            advertised.join(",")
        ));
    }
    Err(format!(
        "--initial-advertise-peer-urls has {} but missing from --initial-cluster={name}={}",
        missing(&initial_cluster_urls, &advertised),
        advertised.join(",")
    ))
}

fn other_members_peer_urls(cluster: &InitialCluster, own_name: &str) -> Vec<Url> {
    let peers = cluster.iter().filter(|(name, _)| name.as_str() != own_name);
    let mut urls: Vec<Url> = peers.flat_map(|(_, urls)| urls.clone()).collect();
    urls.sort();
    urls
}

fn describe_cluster(cluster: u64, members: &[PbMember]) -> String {
    let ids: Vec<String> = members.iter().map(|member| format!("{:x}", member.id)).collect();
    format!("{{ClusterID:{cluster:x} Members:[{}]}}", ids.join(" "))
}
