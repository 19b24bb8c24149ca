//! From what the user wrote to what can be planned.
//!
//! Owns: the checks that a schema cannot state, or that an older schema may have let through.
//! What else decides what is wanted is in `validate/facts.rs`.
//! Always holds: after this step nobody reads the raw spec again; a version that etcd cannot go to
//! is never rendered: the one that runs is, until the spec names another.
//! Deliberately does not know: the state of the cluster, except for the versions that its status
//! recorded.

mod client_certificates;
mod defaults;
mod facts;
mod followed;

use kube::ResourceExt;

pub use crate::desired::Desired;
pub(crate) use facts::{Facts, MemberSetup, Release, desired};
pub(crate) use followed::{BackedUp, Followed, followed, for_backups};

use rustls::pki_types::ServerName;

use crate::{
    api::{EtcdCluster, EtcdClusterSpec, EtcdClusterStatus, MAX_SIZE, PAUSED, TlsMode, TlsOptions},
    defaults::Defaults,
    desired::{Downgrade, Listeners, Tls},
    identity::{Identity, MAINTENANCE_ANNOTATION, RECOVERY_ANNOTATION},
    quantity, resources,
    version::{EtcdVersion, Faulty, NotAVersion, PathRefused, Running, SUPPORTED},
};

/// A spec that cannot be planned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// What stands in a field cannot be.
    #[error("{0}")]
    Fields(String),
    /// Over the limit.
    #[error("spec.size is {size}: set it to a number from 0 to {MAX_SIZE}")]
    Size {
        /// What the user wrote.
        size: u32,
    },
    /// Not a version.
    #[error("spec.version: {0}")]
    Version(#[from] NotAVersion),
    /// Two versions.
    #[error(
        "spec.image has the tag {tag:?} and spec.version is {version}: leave the tag out, or make them the same"
    )]
    ImageTag {
        /// The tag.
        tag: String,
        /// The version in the spec.
        version: EtcdVersion,
    },
    /// A version this operator does not know how to run.
    #[error("spec.version {version} is not supported: use a release of {SUPPORTED}")]
    Unsupported {
        /// What the user wrote.
        version: EtcdVersion,
    },
    /// Not for a new cluster.
    #[error(transparent)]
    Faulty(#[from] Faulty),
    /// Not an amount of bytes.
    #[error("spec.storage.size {size:?} is not an amount of bytes: write it like 8Gi")]
    StorageSize {
        /// What the user wrote.
        size: String,
    },
    /// Too short for the heartbeat.
    #[error(
        "spec.options.electionTimeoutMs is {election}, heartbeatIntervalMs {heartbeat}: make it at least 5 times as long"
    )]
    ElectionTimeout {
        /// Milliseconds.
        election: i64,
        /// Milliseconds.
        heartbeat: i64,
    },
    /// A label or annotation that is not the user's.
    #[error("spec.podTemplate.metadata has {key}, which is reserved: choose another key")]
    ReservedKey {
        /// Which one.
        key: String,
    },
    /// Nobody can connect to it.
    #[error("spec.tls.dnsNames has {name:?}, which is neither a DNS name nor an IP address")]
    DnsName {
        /// What the user wrote.
        name: String,
    },
    /// The cluster cannot begin with these.
    #[error("spec.tls: {0}")]
    Certificates(String),
    /// The cluster begins once somebody has signed one.
    #[error("{0}")]
    CertificateAwaited(String),
    /// The operator issues no certificates while the cluster is paused.
    #[error("{0}: to have the operator issue certificates, remove the annotation {PAUSED}")]
    PausedWithoutCertificates(String),
    /// The API server always sets these; their absence means that this object never was stored.
    #[error("metadata.{field} is missing: the object does not come from an API server")]
    Metadata {
        /// Which one.
        field: &'static str,
    },
}

/// Checks the resource. What a cluster has already decides nothing here: see `validate/facts.rs`.
///
/// # Errors
/// See [`Invalid`]; each names the field and what is allowed.
pub fn validate(cluster: &EtcdCluster, domain: &str) -> Result<Desired, Invalid> {
    let mut desired = checked(cluster, domain)?;
    desired.template_hash = resources::template_hash(&desired);
    Ok(desired)
}

/// The version that is wanted, if the rest can be followed.
fn readable(spec: &EtcdClusterSpec) -> Result<EtcdVersion, Invalid> {
    if !spec.refused.is_empty() {
        return Err(Invalid::Fields(spec.refused.join("; ")));
    }
    if spec.size > MAX_SIZE {
        return Err(Invalid::Size { size: spec.size });
    }
    let wanted: EtcdVersion = spec.version.parse()?;
    if !wanted.is_supported() {
        return Err(Invalid::Unsupported { version: wanted });
    }
    if quantity::units(&spec.storage.size).is_none_or(|bytes| bytes < 1) {
        let size = spec.storage.size.0.clone();
        return Err(Invalid::StorageSize { size });
    }
    let (heartbeat, election) = (spec.options.heartbeat_ms(), spec.options.election_ms());
    if election < heartbeat.saturating_mul(5) {
        return Err(Invalid::ElectionTimeout { election, heartbeat });
    }
    if let Some(key) = spec.pod_template.metadata.reserved() {
        return Err(Invalid::ReservedKey { key: key.to_owned() });
    }
    Ok(wanted)
}

/// The same without the hash of what members get, which goes over all of it.
fn checked(cluster: &EtcdCluster, domain: &str) -> Result<Desired, Invalid> {
    let spec = &cluster.spec;
    let wanted = readable(spec)?;
    let Runs { version, version_refused, mut refused, downgrade, image } =
        runs(spec, running(cluster.status.as_ref()), wanted)?;
    let tls = match spec.tls.as_ref().map(tls) {
        None => None,
        Some((tls, None)) => tls,
        Some((tls, Some(invalid))) if cluster.has_begun() => {
            refused.get_or_insert(format!("{invalid}; it is left out"));
            tls
        }
        Some((_, Some(invalid))) => return Err(invalid),
    };
    Ok(Desired {
        identity: identity(cluster, domain)?,
        size: spec.size,
        version,
        version_refused,
        refused,
        downgrade,
        image,
        storage_size: spec.storage.size.clone(),
        storage_class: spec.storage.storage_class_name.clone(),
        retention: spec.storage.retention_policy,
        resources: spec.resources.clone(),
        options: spec.options.clone(),
        defaults: Defaults::Etcd,
        defragmentation: spec.defragmentation.unwrap_or_default(),
        maintenance: spec.maintenance.clone(),
        approved_at: cluster.annotations().get(MAINTENANCE_ANNOTATION).cloned(),
        paused: cluster.is_paused(),
        fenced: cluster.fenced(),
        tls,
        peers: Listeners::Plain,
        accepted: None,
        has_others: false,
        network_policy: spec.network_policy.clone(),
        client_service: spec.client_service.clone().unwrap_or_default(),
        claims: spec.storage.metadata.clone(),
        pod_template: spec.pod_template.unfolded(),
        template_hash: String::new(),
        recovery_token: cluster.annotations().get(RECOVERY_ANNOTATION).cloned(),
        followed: None,
        generation: cluster.metadata.generation,
        deleting: cluster.metadata.deletion_timestamp.is_some(),
    })
}

/// Which release members are to run, and what of the spec is not followed in that.
struct Runs {
    version: EtcdVersion,
    version_refused: Option<PathRefused>,
    refused: Option<String>,
    downgrade: Option<Downgrade>,
    image: String,
}

/// A cluster that runs goes on with what it has, whatever the user writes meanwhile.
fn runs(
    spec: &EtcdClusterSpec,
    running: Option<Running>,
    wanted: EtcdVersion,
) -> Result<Runs, Invalid> {
    let asked = image(&spec.image, wanted, wanted);
    let Some(running) = running else {
        let image = asked?;
        wanted.check()?;
        return Ok(Runs {
            version: wanted,
            version_refused: None,
            refused: None,
            downgrade: None,
            image,
        });
    };
    let path = running.may_become(wanted);
    let (version, downgrade) = match (&asked, path) {
        (Ok(image), Ok(())) if running.goes_behind(wanted) => {
            let (to, image) = (wanted, image.clone());
            (running.latest, Some(Downgrade { to, image }))
        }
        (Ok(_), Ok(())) => (wanted, None),
        _ => (running.latest, None),
    };
    let image = match &asked {
        Ok(_) => image(&spec.image, wanted, version)?,
        Err(_) => format!("{}:v{version}", repository(&spec.image)),
    };
    Ok(Runs {
        version,
        version_refused: path.err().filter(|_| asked.is_ok()),
        refused: asked.err().map(|invalid| format!("{invalid}; members go on with {version}")),
        downgrade,
        image,
    })
}

/// What is wanted with the names that can be had, and what is wrong with another one.
fn tls(options: &TlsOptions) -> (Option<Tls>, Option<Invalid>) {
    let is_name = |name: &&String| {
        let name = name.strip_prefix("*.").unwrap_or(name);
        ServerName::try_from(name).is_ok()
    };
    let (names, others): (Vec<&String>, _) = options.dns_names.iter().partition(is_name);
    let others: Vec<&String> = others;
    let invalid = others.first().map(|name| Invalid::DnsName { name: (*name).clone() });
    let tls = (options.mode != TlsMode::Disabled).then(|| Tls {
        mode: options.mode,
        client_certificates: options.client_certificates,
        dns_names: names.into_iter().cloned().collect(),
        secret: options.secret_ref.as_ref().map(|it| it.name.clone()),
        issuer: options.issuer_ref.clone(),
        kept: None,
    });
    (tls, invalid)
}

/// The same for the earlier minor release that is wanted, once databases are prepared for it.
#[must_use]
pub fn downgraded(mut desired: Desired) -> Desired {
    if let Some(Downgrade { to, image }) = desired.downgrade.take() {
        (desired.version, desired.image) = (to, image);
        desired.template_hash = resources::template_hash(&desired);
    }
    desired
}

/// An image without its tag or digest.
pub(crate) fn repository(image: &str) -> &str {
    let name = image.rfind('/').map_or(0, |slash| slash + 1);
    let end = image[name..].find([':', '@']);
    end.map_or(image, |end| &image[..name + end])
}

/// A tag or a digest of the user's own stands, for registries that name releases in another way. It says which
/// version runs, so it goes by the version that is wanted, and is left out where that one is refused.
fn image(image: &str, wanted: EtcdVersion, runs: EtcdVersion) -> Result<String, Invalid> {
    let repository = repository(image);
    let tag = &image[repository.len()..];
    if tag.is_empty() || wanted != runs {
        return Ok(format!("{repository}:v{runs}"));
    }
    match release(image) {
        Some(version) if version != wanted => {
            let tag = tag.trim_start_matches(':').split('@').next();
            Err(Invalid::ImageTag { tag: tag.unwrap_or_default().to_owned(), version: wanted })
        }
        _ => Ok(image.to_owned()),
    }
}

/// The release that the tag of an image names, if it names one.
pub(crate) fn release(image: &str) -> Option<EtcdVersion> {
    let tag = image[repository(image).len()..].strip_prefix(':')?;
    let tag = tag.split('@').next()?.trim_start_matches('v');
    tag.split('-').next()?.parse().ok()
}

/// Who a cluster is. Nobody knows yet how its members reach each other.
pub(crate) fn identity(cluster: &EtcdCluster, domain: &str) -> Result<Identity, Invalid> {
    let missing = |field| Invalid::Metadata { field };
    Ok(Identity {
        name: cluster.name_any(),
        namespace: cluster.namespace().ok_or(missing("namespace"))?,
        uid: cluster.uid().ok_or(missing("uid"))?,
        domain: domain.to_owned(),
        secure_peers: false,
        volumes: None,
    })
}

/// What the status says of its members; nothing before the cluster has begun.
fn running(status: Option<&EtcdClusterStatus>) -> Option<Running> {
    let read = |text: &String| text.parse::<EtcdVersion>().ok();
    let latest = status?.version.as_ref().and_then(read)?;
    let members = status?.members.iter();
    let earliest = members.filter_map(|member| member.version.as_ref().and_then(read));
    let earliest = earliest.min().unwrap_or(latest);
    Some(Running { latest, earliest })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_may_have_a_tag_or_a_digest_of_its_own() {
        let version = |text: &str| text.parse::<EtcdVersion>().expect("a version");
        let (old, new) = (version("3.5.21"), version("3.5.26"));
        let of = |name: &str| image(name, new, new).map_err(|invalid| invalid.to_string());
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
        let stays = image("quay.io/coreos/etcd:v3.5.26", new, old);
        assert_eq!(stays.as_deref(), Ok("quay.io/coreos/etcd:v3.5.21"));
    }
}
