//! Applies the default etcd settings that a cluster was created with.
//!
//! The defaults differ between operator releases, so an annotation records which ones a cluster uses. Without the
//! annotation, a new cluster gets the latest defaults, and an existing cluster keeps etcd's built-in ones.

use k8s_openapi::{
    api::core::v1::PersistentVolumeClaim, apimachinery::pkg::api::resource::Quantity,
};
use kube::ResourceExt;

use super::{Desired, image_repository, version_from_image};
use crate::{
    api::EtcdCluster,
    cluster::defaults::EtcdDefaultsProfile,
    k8s::quantity,
    observe::{LiveObjects, is_owned_by, minimum_pvc_size, pvc_capacity, requested_storage_size},
    resources::{
        ETCD_DEFAULTS_PROFILE_ANNOTATION, member_config,
        pod::ETCD_CONTAINER,
        stateful_set::{LARGEST_SPEC_SIZE_ANNOTATION, PVC_REPLACEMENT_ALLOWED_ANNOTATION},
    },
};

/// The value of a PVC's `etcd.etcd.io/defaults` annotation if the cluster uses etcd's own default settings. The
/// annotation cannot simply be omitted, because that would look like a PVC from an earlier operator release.
const USE_ETCD_DEFAULTS_ANNOTATION_VALUE: &str = "etcd";

/// Fills in defaults for the settings that the spec omits. Adds PVC annotations that record which defaults were used.
pub(super) fn apply_defaults(desired: &mut Desired, cluster: &EtcdCluster, live: &LiveObjects) {
    let kept = current_image_if_version_rejected(cluster, desired, live)
        .or_else(|| current_image_if_downgrade_pending(cluster, desired, live));
    if let Some(image) = kept {
        desired.image = image;
    }
    desired.defaults = etcd_option_defaults_for_cluster(cluster, live, &desired.identity.uid);
    let size = largest_storage_size_ever_specified(desired, live);
    let claims = || live.claims.values().chain(live.unadopted_claims.values());
    let is_mismatched =
        claims().any(|claim| has_storage_spec_mismatch(claim, desired, &size, live));
    let uid = Some(&desired.identity.uid);
    // A cluster that was deleted during a StorageClass change leaves PVCs of two classes, which no spec can match.
    let is_half_migrated = claims().any(|it| {
        has_storage_class_other_than_desired(it, desired)
            && it.annotations().contains_key(PVC_REPLACEMENT_ALLOWED_ANNOTATION)
    }) && claims().any(|it| {
        pvc_capacity(it).is_some() && !has_storage_spec_mismatch(it, desired, &size, live)
    });
    let is_replaceable = !is_mismatched
        || is_half_migrated
        || claims().any(|it| it.annotations().get(PVC_REPLACEMENT_ALLOWED_ANNOTATION) == uid);
    if desired.defaults != EtcdDefaultsProfile::Etcd {
        let bytes =
            volume_bytes_to_derive_quota_from(desired, live, is_mismatched && is_replaceable);
        let limit = quota_limit_for_member_volumes(desired, live).unwrap_or(i64::MAX);
        desired.options = desired.defaults.fill_in_etcd_options(&desired.options, bytes);
        desired.options.quota_backend_bytes = desired.options.quota_backend_bytes.min(Some(limit));
    }
    keep_quota_that_the_database_needs(desired, cluster, live);
    let name = desired.defaults.to_annotation_value().unwrap_or(USE_ETCD_DEFAULTS_ANNOTATION_VALUE);
    desired.claims.annotations.insert(ETCD_DEFAULTS_PROFILE_ANNOTATION.to_owned(), name.to_owned());
    let annotation = PVC_REPLACEMENT_ALLOWED_ANNOTATION.to_owned();
    match is_replaceable {
        true => desired.claims.annotations.insert(annotation, desired.identity.uid.clone()),
        false => desired.claims.annotations.remove(&annotation),
    };
    desired.claims.annotations.insert(LARGEST_SPEC_SIZE_ANNOTATION.to_owned(), size.0);
}

/// Without a quota in the spec, the members keep theirs if the database exceeds the default, which would block writes.
fn keep_quota_that_the_database_needs(
    desired: &mut Desired,
    cluster: &EtcdCluster,
    live: &LiveObjects,
) {
    let default = desired.options.effective_quota_bytes();
    let database = cluster.status.as_ref().and_then(|it| it.largest_database_bytes());
    if cluster.spec.options.quota_backend_bytes.is_none()
        && database.is_some_and(|it| it >= default)
        && let Some(files) = live.config_map.as_ref().and_then(|it| it.data.as_ref())
        && let Some(current) = member_config::highest_quota_bytes(files).filter(|it| *it > default)
    {
        desired.options.quota_backend_bytes = Some(current);
    }
}

/// Whether the PVC `claim` has another StorageClass than the spec, or is larger than the spec asks for. A PVC that is
/// larger only because the user expanded it directly still matches the spec.
fn has_storage_spec_mismatch(
    claim: &PersistentVolumeClaim,
    desired: &Desired,
    largest_spec_size: &Quantity,
    live: &LiveObjects,
) -> bool {
    let size = &desired.storage_size;
    let was_lowered =
        quantity::is_less(size, largest_spec_size) || !live.unadopted_claims.is_empty();
    let is_larger = minimum_pvc_size(claim).is_some_and(|has| quantity::is_less(size, has));
    has_storage_class_other_than_desired(claim, desired) || was_lowered && is_larger
}

/// Removing the field undoes a change of the StorageClass that has not finished, for example because of a typo.
pub(super) fn forget_storage_class_unless_in_use(desired: &mut Desired, live: &LiveObjects) {
    if live.claims.values().any(|it| has_storage_class_other_than_desired(it, desired)) {
        desired.storage_class = None;
    }
}

fn has_storage_class_other_than_desired(claim: &PersistentVolumeClaim, desired: &Desired) -> bool {
    let has = claim.spec.as_ref().and_then(|it| it.storage_class_name.as_ref());
    desired.storage_class.as_ref().zip(has).is_some_and(|(class, has)| class != has)
}

/// Returns the highest value that `spec.storage.size` has ever had, as recorded in an annotation on the PVCs.
fn largest_storage_size_ever_specified(desired: &Desired, live: &LiveObjects) -> Quantity {
    let set = live.stateful_set.as_ref().and_then(|set| set.spec.as_ref());
    // A PVC without the annotation falls back to the size in the StatefulSet's claim template.
    let initial =
        set.and_then(|set| requested_storage_size(set.volume_claim_templates.as_ref()?.first()?));
    let earlier = live.claims.values().filter_map(|claim| {
        let recorded = claim.annotations().get(LARGEST_SPEC_SIZE_ANNOTATION).cloned().map(Quantity);
        // Cap the value at the PVC's current request, to ignore a failed expansion that the user has reverted.
        let requested = requested_storage_size(claim)?;
        Some(quantity::min_quantity(recorded.as_ref().or(initial)?, requested).clone())
    });
    earlier.fold(desired.storage_size.clone(), |one, other| {
        quantity::max_quantity(&one, &other).clone()
    })
}

/// Returns the image that members keep running if the operator has rejected the spec's etcd version.
///
/// The image is read from the StatefulSet. It cannot be derived from the running version, because each registry may
/// have its own tag format.
fn current_image_if_version_rejected(
    cluster: &EtcdCluster,
    desired: &Desired,
    live: &LiveObjects,
) -> Option<String> {
    let spec = &cluster.spec;
    let has_other_version =
        version_from_image(&spec.image).is_some_and(|it| it.to_string() != spec.version);
    if desired.version_refused.is_none() && !has_other_version {
        return None;
    }
    let image = etcd_image_in_pod_template(live)?;
    let is_same_version =
        version_from_image(&image).is_none_or(|release| release == desired.version);
    is_same_version.then_some(image)
}

/// Returns the image that members keep while etcd prepares a minor downgrade, if `spec.image` has its own tag or digest.
/// Such a registry may lack the default tag of the running version.
fn current_image_if_downgrade_pending(
    cluster: &EtcdCluster,
    desired: &Desired,
    live: &LiveObjects,
) -> Option<String> {
    let image = cluster.spec.image.as_str();
    if desired.downgrade.is_none() || image_repository(image) == image {
        return None;
    }
    // An image that names no version may already be the downgrade's target.
    etcd_image_in_pod_template(live).filter(|it| version_from_image(it) == Some(desired.version))
}

fn etcd_image_in_pod_template(live: &LiveObjects) -> Option<String> {
    let set = live.stateful_set.as_ref()?.spec.as_ref()?;
    let containers = &set.template.spec.as_ref()?.containers;
    let etcd = containers.iter().find(|it| it.name == ETCD_CONTAINER)?;
    etcd.image.clone()
}

/// Returns which default etcd settings the cluster uses. Looks for the annotation that records them on the StatefulSet,
/// then on the ConfigMap, then on the PVCs.
fn etcd_option_defaults_for_cluster(
    cluster: &EtcdCluster,
    live: &LiveObjects,
    uid: &str,
) -> EtcdDefaultsProfile {
    let set = live.stateful_set.as_ref().filter(|it| is_owned_by(*it, uid));
    let config = live.config_map.as_ref().filter(|it| is_owned_by(*it, uid));
    // A missing StatefulSet alone does not prove that the cluster is new, because the operator's cache may be stale.
    let is_new = set.is_none() && config.is_none() && !cluster.is_bootstrapped();
    let claims =
        live.claims.values().chain(live.unadopted_claims.values()).map(ResourceExt::annotations);
    let owned = [set.map(ResourceExt::annotations), config.map(ResourceExt::annotations)];
    let mut annotations = owned.into_iter().flatten().chain(claims);
    match annotations.find_map(|it| it.get(ETCD_DEFAULTS_PROFILE_ANNOTATION).cloned()) {
        Some(name) if name == USE_ETCD_DEFAULTS_ANNOTATION_VALUE => EtcdDefaultsProfile::Etcd,
        Some(name) => EtcdDefaultsProfile::from_annotation_value(&name),
        None if is_joining_external_cluster(cluster) => EtcdDefaultsProfile::Joined,
        None if is_new => EtcdDefaultsProfile::Bounded,
        None => EtcdDefaultsProfile::Etcd,
    }
}

fn is_joining_external_cluster(cluster: &EtcdCluster) -> bool {
    let wants_join = cluster.spec.bootstrap.as_ref().is_some_and(|it| it.join.is_some());
    let status = cluster.status.as_ref();
    wants_join && (!cluster.is_bootstrapped() || status.is_some_and(|it| it.guest))
}

/// Returns the volume size in bytes from which etcd's backend quota is computed.
///
/// - Normally, this is the largest existing volume. So the quota rises only after a volume has actually grown.
///   [`quota_limit_for_member_volumes`] then caps the quota.
/// - While volumes are being replaced (`is_replacing`), it is the smallest one. So etcd raises its NOSPACE alarm
///   before any volume is full.
fn volume_bytes_to_derive_quota_from(
    desired: &Desired,
    live: &LiveObjects,
    is_replacing: bool,
) -> i128 {
    let requested = quantity::parse_as_whole_units(&desired.storage_size).unwrap_or_default();
    // A pod that waits to join is recreated when the quota changes, so its volume must not change the quota.
    let files = live.config_map.as_ref().and_then(|it| it.data.as_ref());
    let members: Vec<u32> = (files.into_iter().flatten())
        .filter_map(|(name, _)| member_config::ordinal_of_file(&desired.identity, name))
        .collect();
    let claims = live.claims.iter().filter(|it| members.is_empty() || members.contains(it.0));
    let sizes = claims.filter_map(|(_, claim)| {
        let before = minimum_pvc_size(claim).and_then(quantity::parse_as_whole_units);
        let has = pvc_capacity(claim).and_then(quantity::parse_as_whole_units)?;
        Some(has.min(requested.max(before.unwrap_or_default())))
    });
    if is_replacing { sizes.min() } else { sizes.max() }.unwrap_or(requested)
}

/// Returns the highest quota that every member's volume can hold, so that expanding one PVC does not let the database
/// fill the others. The limit is never below a quota in the spec or the members' current quota, which the database may
/// already need.
fn quota_limit_for_member_volumes(desired: &Desired, live: &LiveObjects) -> Option<i64> {
    let files = live.config_map.as_ref()?.data.as_ref()?;
    let capacities = files.keys().filter_map(|name| {
        let claim = live.claims.get(&member_config::ordinal_of_file(&desired.identity, name)?)?;
        // The volume of a stopped member has grown already, and the kubelet resizes its file system at the next mount.
        let mut conditions = claim.status.iter().flat_map(|it| it.conditions.iter().flatten());
        let has_grown = conditions.any(|it| it.type_ == "FileSystemResizePending");
        quantity::parse_as_whole_units(
            requested_storage_size(claim).filter(|_| has_grown).or(pvc_capacity(claim))?,
        )
    });
    let for_smallest = desired.defaults.fill_in_etcd_options(&desired.options, capacities.min()?);
    for_smallest.quota_backend_bytes.max(member_config::highest_quota_bytes(files))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::{Client, client::Body};
    use serde_json::json;

    use super::*;
    use crate::{
        observe::fetch_uncached_objects,
        resources::{
            config_map,
            stateful_set::{claim_template, stateful_set},
            template_hash,
        },
        validate::validate,
    };

    fn cluster(status: serde_json::Value) -> EtcdCluster {
        serde_json::from_value(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "namespace": "n", "uid": "5f3e1c00-1111"},
            "spec": {"storage": {"size": "1Gi"}},
            "status": status,
        }))
        .expect("a cluster")
    }

    fn desired_with_defaults(cluster: &EtcdCluster, live: &LiveObjects) -> Desired {
        let mut desired = validate(cluster, "cluster.local").expect("a spec");
        apply_defaults(&mut desired, cluster, live);
        desired
    }

    fn quota_mib(cluster: &EtcdCluster, live: &LiveObjects) -> Option<i64> {
        let options = desired_with_defaults(cluster, live).options;
        options.quota_backend_bytes.map(|bytes| bytes >> 20)
    }

    /// Builds the StatefulSet and ConfigMap of a cluster created with `defaults`.
    fn live_objects(cluster: &EtcdCluster, defaults: EtcdDefaultsProfile) -> LiveObjects {
        let mut desired = validate(cluster, "cluster.local").expect("a spec");
        desired.defaults = defaults;
        let set = stateful_set(&desired, 3, &desired.storage_size);
        let config = config_map(&desired, &[].into());
        LiveObjects {
            stateful_set: serde_json::from_value(set).expect("a StatefulSet"),
            config_map: serde_json::from_value(config).expect("a ConfigMap"),
            ..LiveObjects::default()
        }
    }

    #[test]
    fn cluster_keeps_its_initial_defaults() {
        let (new, bootstrapped) = (cluster(json!({})), cluster(json!({"clusterID": "c"})));
        let nothing = LiveObjects::default();
        assert_eq!(quota_mib(&new, &nothing), Some(256));
        assert_eq!(quota_mib(&bootstrapped, &nothing), None, "the defaults are no longer recorded");
        let early = live_objects(&bootstrapped, EtcdDefaultsProfile::Etcd);
        assert_eq!((quota_mib(&new, &early), quota_mib(&bootstrapped, &early)), (None, None));
        let mut later = live_objects(&bootstrapped, EtcdDefaultsProfile::Lasting);
        assert_eq!(quota_mib(&bootstrapped, &later), Some(256));
        later.config_map = None;
        assert_eq!(quota_mib(&bootstrapped, &later), Some(256), "deleted by hand");
    }

    #[test]
    fn the_image_stays_when_another_version_is_refused() {
        let mut cluster = cluster(json!({"clusterID": "c", "version": "3.6.16"}));
        (cluster.spec.version, cluster.spec.image) =
            ("3.6.16".to_owned(), "registry.k8s.io/etcd:3.6.16-0".to_owned());
        let live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        let before = desired_with_defaults(&cluster, &live);
        for (version, image) in [
            ("3.6.17", "registry.k8s.io/etcd:3.6.16-0"),
            ("3.6.16", "registry.k8s.io/etcd:3.6.17-0"),
            ("3.6.1", "registry.k8s.io/etcd:3.6.1-0"),
        ] {
            (cluster.spec.version, cluster.spec.image) = (version.to_owned(), image.to_owned());
            let after = desired_with_defaults(&cluster, &live);
            assert_eq!(template_hash(&after), template_hash(&before), "{version}, {image}");
            assert!(after.refused.is_some() || after.version_refused.is_some());
        }
    }

    #[test]
    fn the_image_stays_until_a_downgrade_is_prepared() {
        let (running, target) = ("registry.k8s.io/etcd:3.6.16-0", "registry.k8s.io/etcd:3.5.26-0");
        let mut cluster = cluster(json!({"clusterID": "c", "version": "3.6.16"}));
        (cluster.spec.version, cluster.spec.image) = ("3.6.16".to_owned(), running.to_owned());
        let live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        let before = desired_with_defaults(&cluster, &live);

        (cluster.spec.version, cluster.spec.image) = ("3.5.26".to_owned(), target.to_owned());
        let preparing = desired_with_defaults(&cluster, &live);
        assert_eq!(preparing.image, running);
        assert_eq!(template_hash(&preparing), template_hash(&before));
        assert_eq!(preparing.downgrade.expect("a downgrade").image, target);
    }

    #[tokio::test]
    async fn cluster_keeps_its_defaults_while_caches_are_stale() {
        let cluster = cluster(json!({"clusterID": "c"}));
        let there = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        let set = serde_json::to_vec(&there.stateful_set).expect("a StatefulSet");
        let config = serde_json::to_vec(&there.config_map).expect("a ConfigMap");
        let server = tower::service_fn(move |request: Request<Body>| {
            let is_set = request.uri().path().ends_with("/statefulsets/demo");
            let object = if is_set { set.clone() } else { config.clone() };
            async move { Ok::<_, Infallible>(Response::new(Body::from(object))) }
        });
        let kube = Client::new(server, "n");
        let identity = validate(&cluster, "cluster.local").expect("a spec").identity;
        let seen = LiveObjects::default();
        let seen =
            fetch_uncached_objects(&seen, &cluster, &identity, &kube).await.expect("an answer");
        assert_eq!(quota_mib(&cluster, &seen), Some(256));
    }

    #[test]
    fn quota_grows_after_a_volume_is_expanded() {
        let mut cluster = cluster(json!({"clusterID": "c"}));
        let mut live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        cluster.spec.storage.size.0 = "8Gi".to_owned();
        let mut has = |capacity: &str| {
            let claim = json!({"status": {"capacity": {"storage": capacity}}});
            let claim = serde_json::from_value(claim).expect("a claim");
            live.claims = [(0, claim)].into();
            quota_mib(&cluster, &live)
        };
        assert_eq!(has("1Gi"), Some(256));
        assert_eq!(has("8Gi"), Some(3840));
        assert_eq!(has("100Gi"), Some(3840), "more than was asked for");
    }

    #[test]
    fn the_quota_stays_when_a_smaller_volume_is_refused() {
        let mut cluster = cluster(json!({"clusterID": "c"}));
        let mut live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        cluster.spec.storage.size.0 = "1Gi".to_owned();
        let claim = json!({
            "spec": {"resources": {"requests": {"storage": "8Gi"}}},
            "status": {"capacity": {"storage": "8Gi"}},
        });
        live.claims = [(0, serde_json::from_value(claim).expect("a claim"))].into();
        assert_eq!(quota_mib(&cluster, &live), Some(3840));
    }

    #[test]
    fn the_largest_spec_size_ignores_claims_that_were_enlarged_from_outside() {
        let mut cluster = cluster(json!({"clusterID": "c"}));
        let mut live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        for (spec, recorded, requested, expected) in [
            ("1Gi", Some("1Gi"), "10Gi", "1Gi"),
            ("1Gi", None, "10Gi", "1Gi"),
            // The spec is raised, and lowered after the claim has grown.
            ("8Gi", Some("1Gi"), "1Gi", "8Gi"),
            ("2Gi", Some("8Gi"), "8Gi", "8Gi"),
            ("512Mi", None, "1Gi", "1Gi"),
            // The StorageClass did not allow the expansion.
            ("1Gi", Some("8Gi"), "1Gi", "1Gi"),
        ] {
            cluster.spec.storage.size.0 = spec.to_owned();
            let claim = json!({
                "metadata": {"annotations": recorded.map(|it| json!({LARGEST_SPEC_SIZE_ANNOTATION: it}))},
                "spec": {"resources": {"requests": {"storage": requested}}},
            });
            live.claims = [(0, serde_json::from_value(claim).expect("a claim"))].into();
            let annotations = desired_with_defaults(&cluster, &live).claims.annotations;
            let largest = &annotations[LARGEST_SPEC_SIZE_ANNOTATION];
            assert_eq!(largest, expected, "{spec}, {recorded:?}, {requested}");
        }
    }

    #[test]
    fn only_an_edit_that_this_release_has_seen_allows_replacing_volumes() {
        let mut cluster = cluster(json!({"clusterID": "c"}));
        cluster.spec.storage.storage_class_name = Some("fast".to_owned());
        let own = cluster.uid();
        for (class, size, marked_by, expected) in [
            ("fast", "1Gi", None, true),
            ("slow", "1Gi", None, false),
            ("fast", "8Gi", None, false),
            ("slow", "8Gi", own.as_deref(), true),
            ("slow", "1Gi", Some("a deleted cluster"), false),
        ] {
            let mut annotations = json!({LARGEST_SPEC_SIZE_ANNOTATION: size});
            annotations[PVC_REPLACEMENT_ALLOWED_ANNOTATION] = json!(marked_by.unwrap_or_default());
            let claim = json!({
                "metadata": {"annotations": annotations},
                "spec": {"storageClassName": class, "resources": {"requests": {"storage": size}}},
                "status": {"capacity": {"storage": size}},
            });
            let claims = [(0, serde_json::from_value(claim).expect("a claim"))].into();
            let live = LiveObjects { claims, ..LiveObjects::default() };
            let annotations = desired_with_defaults(&cluster, &live).claims.annotations;
            let is_allowed = annotations.contains_key(PVC_REPLACEMENT_ALLOWED_ANNOTATION);
            assert_eq!(is_allowed, expected, "{class}, {size}, {marked_by:?}");
        }
    }

    #[test]
    fn the_quota_follows_the_first_volume_that_has_shrunk() {
        let cluster = cluster(json!({"clusterID": "c"}));
        let mut live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
        for (ordinal, size, quota) in [(0, "8Gi", 3840), (1, "1Gi", 256)] {
            let annotations = json!({LARGEST_SPEC_SIZE_ANNOTATION: "8Gi", PVC_REPLACEMENT_ALLOWED_ANNOTATION: cluster.uid()});
            let claim = json!({
                "metadata": {"annotations": annotations},
                "spec": {"resources": {"requests": {"storage": size}}},
                "status": {"capacity": {"storage": size}},
            });
            live.claims.insert(ordinal, serde_json::from_value(claim).expect("a claim"));
            assert_eq!(quota_mib(&cluster, &live), Some(quota));
        }
    }

    #[test]
    fn retained_volumes_keep_the_defaults_of_their_data() {
        use EtcdDefaultsProfile::{Bounded, Etcd, Joined, Lasting};
        let (new, bootstrapped) = (cluster(json!({})), cluster(json!({"clusterID": "c"})));
        for defaults in [Etcd, Lasting, Bounded, Joined] {
            let earlier = desired_with_defaults(&bootstrapped, &live_objects(&new, defaults));
            let retained = claim_template(&earlier, "data-0".to_owned(), &earlier.storage_size);
            let live =
                LiveObjects { unadopted_claims: [(0, retained)].into(), ..LiveObjects::default() };
            assert_eq!(desired_with_defaults(&new, &live).defaults, defaults);
        }
    }

    #[test]
    fn the_quota_rises_only_as_far_as_the_volumes_of_all_members_allow() {
        let cluster = cluster(json!({"clusterID": "c"}));
        // The third PVC belongs to no member.
        for (sizes, current, expected) in [
            (["8Gi", "1Gi", "1Gi"], 256, 256),
            (["8Gi", "2Gi", "1Gi"], 256, 768),
            (["8Gi", "8Gi", "1Gi"], 256, 3840),
            (["8Gi", "1Gi", "1Gi"], 3840_i64, 3840),
        ] {
            let mut live = live_objects(&cluster, EtcdDefaultsProfile::Lasting);
            let file =
                |at| (format!("demo-{at}.yaml"), format!("quota-backend-bytes: {}", current << 20));
            live.config_map.as_mut().expect("a ConfigMap").data = Some([0, 1].map(file).into());
            for (ordinal, size) in (0..).zip(sizes) {
                let claim = json!({
                    "spec": {"resources": {"requests": {"storage": size}}},
                    "status": {"capacity": {"storage": size}},
                });
                live.claims.insert(ordinal, serde_json::from_value(claim).expect("a claim"));
            }
            assert_eq!(quota_mib(&cluster, &live), Some(expected), "{sizes:?}");

            let stopped = json!({
                "spec": {"resources": {"requests": {"storage": "8Gi"}}},
                "status": {
                    "capacity": {"storage": "1Gi"},
                    "conditions": [{"type": "FileSystemResizePending", "status": "True"}],
                },
            });
            live.claims.insert(1, serde_json::from_value(stopped).expect("a claim"));
            assert_eq!(quota_mib(&cluster, &live), Some(3840));
        }
    }
}
