//! Validates an EtcdCluster spec and converts it to [`Desired`].
//!
//! This module checks the rules that a schema cannot express or that an older CRD may lack. Only
//! `validate/desired_state.rs` and its helpers read objects other than the EtcdCluster.
//!
//! Invariants:
//! - The rest of a reconcile reads [`Desired`], never the raw spec.
//! - If etcd cannot upgrade or downgrade to the requested version, the members keep the running version.

mod client_certificates;
mod defaults;
pub(crate) mod desired_state;
mod inputs;
mod last_valid_spec;
mod omitted_fields;
mod pruned_fields;
mod working_image;

use kube::ResourceExt;

pub use crate::cluster::desired::Desired;
pub(crate) use desired_state::desired_state;
pub(crate) use inputs::{CurrentMemberConfig, DesiredStateInputs, EtcdRelease};
pub use last_valid_spec::is_decryption_key_missing;
pub(crate) use last_valid_spec::{
    LastValidSpec, SpecForBackups, describe_kept_settings, patch_for_dropped_settings,
    resolve_valid_spec, spec_for_backups,
};
pub(crate) use pruned_fields::was_pruned_by_old_crd;

use rustls::pki_types::ServerName;

use crate::{
    api::{
        EtcdCluster, EtcdClusterSpec, EtcdClusterStatus, MAX_CLUSTER_SIZE, PAUSED_ANNOTATION,
        SpecError, TlsMode, TlsOptions,
        version::{
            BuggyEtcdVersionError, EtcdVersion, ParseVersionError, RunningVersionRange,
            SUPPORTED_VERSIONS, VersionChangeError,
        },
    },
    cluster::{
        defaults::EtcdDefaultsProfile,
        desired::{DesiredTls, DowngradeTarget, PeerListenerTlsMode},
        identity::{ClusterIdentity, MAINTENANCE_ANNOTATION, RECOVER_QUORUM_ANNOTATION},
    },
    k8s::quantity,
    resources,
};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSpec {
    #[error("{0}")]
    Fields(String),
    /// `spec.size` exceeds the maximum.
    #[error("spec.size is {size}: set it to a number from 0 to {MAX_CLUSTER_SIZE}")]
    Size { size: u32 },
    #[error("spec.version: {0}")]
    Version(#[from] ParseVersionError),
    /// The image tag and `spec.version` name different versions.
    #[error(
        "spec.image has the tag {tag:?} but spec.version is {version}: leave the tag out, or \
         set spec.version to match it"
    )]
    ImageTag { tag: String, version: EtcdVersion },
    /// The operator does not support this etcd version.
    #[error("spec.version {version} is not supported: use a release of etcd {SUPPORTED_VERSIONS}")]
    Unsupported { version: EtcdVersion },
    /// A new cluster requests an etcd version with a known serious bug.
    #[error(transparent)]
    Faulty(#[from] BuggyEtcdVersionError),
    /// `spec.storage.size` is not a positive byte quantity.
    #[error("spec.storage.size {size:?} is not a valid size: write a quantity such as 8Gi")]
    StorageSize { size: String },
    /// The election timeout is less than five heartbeat intervals.
    #[error(
        "spec.options.electionTimeoutMs is {election} and heartbeatIntervalMs is {heartbeat}: set the \
         election timeout to at least 5 times the heartbeat interval"
    )]
    ElectionTimeout {
        /// Election timeout in milliseconds.
        election: i64,
        /// Heartbeat interval in milliseconds.
        heartbeat: i64,
    },
    /// The pod template sets a reserved label or annotation.
    #[error(
        "spec.podTemplate.metadata sets the label or annotation {key}, which is reserved: \
     choose another key"
    )]
    ReservedKey { key: String },
    /// An entry of `spec.tls.dnsNames` is neither a DNS name nor an IP address.
    #[error("spec.tls.dnsNames has {name:?}, which is neither a DNS name nor an IP address")]
    DnsName { name: String },
    /// The cluster cannot bootstrap because its certificates are unusable.
    #[error("the cluster has no usable TLS certificates. Reason: {0}")]
    Certificates(String),
    /// The cluster cannot bootstrap until an external issuer signs its certificate.
    #[error("{0}")]
    CertificateAwaited(String),
    /// The cluster lacks certificates, and the operator cannot issue them because the cluster is paused.
    #[error("{0}. To unpause the cluster, remove the annotation {PAUSED_ANNOTATION}")]
    PausedWithoutCertificates(String),
    /// A metadata field that the API server always sets is missing, so the object was never stored.
    #[error(
        "metadata.{field} is missing. Use an EtcdCluster that was read from the API server, which always \
         sets this field"
    )]
    Metadata { field: &'static str },
    /// An older CRD made the API server prune fields of `spec.bootstrap` before the cluster was bootstrapped.
    #[error(
        "the API server dropped fields of spec.bootstrap, because an older CRD was installed. The \
         cluster would start with the wrong data, so the operator has stopped creating it. Install \
         the current CRD, then apply the EtcdCluster's manifest again"
    )]
    BootstrapPruned,
}

/// Validates an EtcdCluster and returns its desired state. Does not read the cluster's StatefulSet, pods or PVCs;
/// `validate/desired_state.rs` takes them into account.
///
/// # Errors
/// See [`InvalidSpec`]; each error names the field and the allowed values.
pub fn validate(cluster: &EtcdCluster, domain: &str) -> Result<Desired, InvalidSpec> {
    let mut desired = validate_without_template_hash(cluster, domain)?;
    desired.template_hash = resources::template_hash(&desired);
    Ok(desired)
}

/// Validates the fields that do not depend on the status, and returns the parsed `spec.version`.
fn validate_fields(spec: &EtcdClusterSpec) -> Result<EtcdVersion, InvalidSpec> {
    if !spec.refused.is_empty() {
        return Err(InvalidSpec::Fields(SpecError::join_as_sentences(&spec.refused)));
    }
    if spec.size > MAX_CLUSTER_SIZE {
        return Err(InvalidSpec::Size { size: spec.size });
    }
    let target: EtcdVersion = spec.version.parse()?;
    if !target.is_supported() {
        return Err(InvalidSpec::Unsupported { version: target });
    }
    if quantity::parse_as_whole_units(&spec.storage.size).is_none_or(|bytes| bytes < 1) {
        let size = spec.storage.size.0.clone();
        return Err(InvalidSpec::StorageSize { size });
    }
    let (heartbeat, election) =
        (spec.options.effective_heartbeat_ms(), spec.options.effective_election_timeout_ms());
    if election < heartbeat.saturating_mul(5) {
        return Err(InvalidSpec::ElectionTimeout { election, heartbeat });
    }
    if let Some(key) = spec.pod_template.metadata.first_reserved_key() {
        return Err(InvalidSpec::ReservedKey { key: key.to_owned() });
    }
    Ok(target)
}

/// Like [`validate`], but does not compute the pod template hash, so that the caller can first change other fields.
fn validate_without_template_hash(
    cluster: &EtcdCluster,
    domain: &str,
) -> Result<Desired, InvalidSpec> {
    validate_for_running_versions(cluster, domain, running_versions(cluster.status.as_ref()))
}

/// Like [`validate_without_template_hash`], but checks `spec.version` against `running` instead of the status.
fn validate_for_running_versions(
    cluster: &EtcdCluster,
    domain: &str,
    running: Option<RunningVersionRange>,
) -> Result<Desired, InvalidSpec> {
    let spec = &cluster.spec;
    let target = validate_fields(spec)?;
    let ChosenEtcdVersion { version, version_refused, mut refused, downgrade, image } =
        choose_version(spec, running, target)?;
    let tls = match spec.tls.as_ref().map(sanitize_tls_options) {
        None => None,
        Some((tls, None)) => tls,
        Some((tls, Some(invalid))) if cluster.is_bootstrapped() => {
            refused.get_or_insert(format!(
                "{invalid}. The operator leaves that name out of the certificates"
            ));
            tls
        }
        Some((_, Some(invalid))) => return Err(invalid),
    };
    let secret_metadata = spec.tls.as_ref().and_then(|it| it.client_secret_metadata.clone());

    Ok(Desired {
        identity: cluster_identity(cluster, domain)?,
        size: spec.size,
        version,
        version_refused,
        is_rollback_rejected: version.is_later_minor_than(target) && downgrade.is_none(),
        refused,
        downgrade,
        image,
        storage_size: spec.storage.size.clone(),
        storage_class: spec.storage.storage_class_name.clone(),
        retention: spec.storage.retention_policy,
        resources: spec.resources.clone(),
        options: spec.options.clone(),
        defaults: EtcdDefaultsProfile::Etcd,
        defragmentation: spec.defragmentation.unwrap_or_default(),
        maintenance: spec.maintenance.clone(),
        replace_member_after: spec.replacement_delay().unwrap_or_default(),
        approved_at: cluster.annotations().get(MAINTENANCE_ANNOTATION).cloned(),
        paused: cluster.is_paused(),
        fenced: cluster.fenced_member_names(),
        tls,
        peers: PeerListenerTlsMode::Plain,
        accepted: None,
        has_others: false,
        is_migrated: spec.bootstrap.as_ref().is_some_and(|it| it.join.is_some()),
        postponed_version: None,
        has_joined_authentication: false,
        withholds_lost_ca_restarts: false,
        trusts_joined_peers: false,
        network_policy: spec.network_policy.clone(),
        client_service: spec.client_service.clone().unwrap_or_default(),
        claims: spec.claim_metadata(),
        pod_template: spec.member_pod_template(),
        client_secret_metadata: secret_metadata.unwrap_or_default(),
        common_metadata: spec.common_metadata.clone().unwrap_or_default(),
        template_hash: String::new(),
        recovery_token: cluster.annotations().get(RECOVER_QUORUM_ANNOTATION).cloned(),
        followed: None,
        generation: cluster.metadata.generation,
        deleting: cluster.metadata.deletion_timestamp.is_some(),
    })
}

/// The etcd version and image that members should run. If the spec's version was rejected, also holds the reason.
struct ChosenEtcdVersion {
    version: EtcdVersion,
    version_refused: Option<VersionChangeError>,
    refused: Option<String>,
    downgrade: Option<DowngradeTarget>,
    image: String,
}

/// Chooses the etcd version and image. A running cluster keeps its version if the spec requests an invalid one.
fn choose_version(
    spec: &EtcdClusterSpec,
    running: Option<RunningVersionRange>,
    spec_version: EtcdVersion,
) -> Result<ChosenEtcdVersion, InvalidSpec> {
    let target_image = image_for_version(&spec.image, spec_version, spec_version);
    let Some(running) = running else {
        let image = target_image?;
        spec_version.check_known_bugs()?;
        return Ok(ChosenEtcdVersion {
            version: spec_version,
            version_refused: None,
            refused: None,
            downgrade: None,
            image,
        });
    };
    let path = running.check_version_change_to(spec_version);
    let (version, downgrade) = match (&target_image, path) {
        (Ok(image), Ok(())) if running.is_minor_downgrade(spec_version) => {
            (running.latest, Some(DowngradeTarget { to: spec_version, image: image.clone() }))
        }
        (Ok(_), Ok(())) => (spec_version, None),
        _ => (running.latest, None),
    };
    let image = match &target_image {
        Ok(_) => image_for_version(&spec.image, spec_version, version)?,
        Err(_) => format!("{}:v{version}", image_repository(&spec.image)),
    };
    let version_refused = path.err().filter(|_| target_image.is_ok());
    let refused =
        target_image.err().map(|why| format!("{why}. The members keep running etcd {version}"));
    Ok(ChosenEtcdVersion { version, version_refused, refused, downgrade, image })
}

/// Returns the TLS settings with only the valid DNS names, and an error for the first invalid name.
fn sanitize_tls_options(options: &TlsOptions) -> (Option<DesiredTls>, Option<InvalidSpec>) {
    let is_name = |it: &&String| ServerName::try_from(it.strip_prefix("*.").unwrap_or(it)).is_ok();
    let (names, invalid): (Vec<&String>, Vec<_>) = options.dns_names.iter().partition(is_name);
    let invalid = invalid.first().map(|name| InvalidSpec::DnsName { name: (*name).clone() });
    let tls = (options.mode != TlsMode::Disabled).then(|| DesiredTls {
        mode: options.mode,
        client_certificates: options.client_certificates,
        dns_names: names.into_iter().cloned().collect(),
        secret: options.secret_ref.as_ref().map(|it| it.name.clone()),
        issuer: options.issuer_ref.clone(),
        kept: None,
    });
    (tls, invalid)
}

/// Sets the version and image in `desired` to the downgrade target. Call this once etcd is ready for the downgrade.
#[must_use]
pub(crate) fn switch_to_downgrade_target(mut desired: Desired) -> Desired {
    if let Some(DowngradeTarget { to, image }) = desired.downgrade.take() {
        (desired.version, desired.image) = (to, image);
        desired.template_hash = resources::template_hash(&desired);
    }
    desired
}

pub(crate) fn image_repository(image: &str) -> &str {
    let name = image.rfind('/').map_or(0, |slash| slash + 1);
    let end = image[name..].find([':', '@']);
    end.map_or(image, |end| &image[..name + end])
}

/// Returns the image that runs etcd `member_version`: the repository of `image`, tagged `v{member_version}`.
///
/// If `member_version` equals `spec_version` and `image` already has a tag or digest, returns `image` unchanged. The
/// user's registry may have its own tag format.
fn image_for_version(
    image: &str,
    spec_version: EtcdVersion,
    member_version: EtcdVersion,
) -> Result<String, InvalidSpec> {
    let repository = image_repository(image);
    let tag = &image[repository.len()..];
    if tag.is_empty() || spec_version != member_version {
        return Ok(format!("{repository}:v{member_version}"));
    }
    match version_from_image(image) {
        Some(version) if version != spec_version => {
            let tag = tag.trim_start_matches(':').split('@').next();
            let tag = tag.unwrap_or_default().to_owned();
            Err(InvalidSpec::ImageTag { tag, version: spec_version })
        }
        _ => Ok(image.to_owned()),
    }
}

pub(crate) fn version_from_image(image: &str) -> Option<EtcdVersion> {
    let tag = image[image_repository(image).len()..].strip_prefix(':')?;
    let tag = tag.split('@').next()?.trim_start_matches('v');
    tag.split('-').next()?.parse().ok()
}

/// Builds the cluster's [`ClusterIdentity`] from its metadata. The caller sets `secure_peers` and `volumes` later.
pub(crate) fn cluster_identity(
    cluster: &EtcdCluster,
    domain: &str,
) -> Result<ClusterIdentity, InvalidSpec> {
    let missing = |field| InvalidSpec::Metadata { field };
    Ok(ClusterIdentity {
        name: cluster.name_any(),
        namespace: cluster.namespace().ok_or(missing("namespace"))?,
        uid: cluster.uid().ok_or(missing("uid"))?,
        domain: domain.to_owned(),
        secure_peers: false,
        volumes: None,
    })
}

/// Returns the range of member versions recorded in the status, or `None` before bootstrap.
fn running_versions(status: Option<&EtcdClusterStatus>) -> Option<RunningVersionRange> {
    let read = |text: &String| text.parse::<EtcdVersion>().ok();
    let latest = status?.version.as_ref().and_then(read)?;
    let members = status?.members.iter();
    let earliest = members.filter_map(|member| member.version.as_ref().and_then(read));
    let earliest = earliest.min().unwrap_or(latest);
    Some(RunningVersionRange { latest, earliest, may_have_run_3_5: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_may_have_a_tag_or_a_digest_of_its_own() {
        let version = |text: &str| text.parse::<EtcdVersion>().expect("a version");
        let (old, new) = (version("3.5.21"), version("3.5.26"));
        let of =
            |name: &str| image_for_version(name, new, new).map_err(|invalid| invalid.to_string());
        for (given, rendered) in [
            ("gcr.io/etcd-development/etcd", "gcr.io/etcd-development/etcd:v3.5.26"),
            ("registry:5000/etcd", "registry:5000/etcd:v3.5.26"),
            ("registry.k8s.io/etcd:3.5.26-0", "registry.k8s.io/etcd:3.5.26-0"),
            ("quay.io/coreos/etcd:v3.5.26", "quay.io/coreos/etcd:v3.5.26"),
            ("etcd:mine", "etcd:mine"),
            ("etcd@sha256:0123", "etcd@sha256:0123"),
        ] {
            assert_eq!(of(given).as_deref(), Ok(rendered));
        }
        let refused = of("quay.io/coreos/etcd:v3.5.21").expect_err("two versions");
        assert!(refused.contains("leave the tag out"), "{refused}");
        let stays = image_for_version("quay.io/coreos/etcd:v3.5.26", new, old);
        assert_eq!(stays.as_deref(), Ok("quay.io/coreos/etcd:v3.5.21"));
    }
}
