//! Applies the cluster's Services, PodDisruptionBudget, NetworkPolicy, ConfigMap and StatefulSet, and creates
//! missing PVCs.
//!
//! Invariants:
//! - An object is written only if it has drifted, and never if it belongs to another owner.
//! - Services and configuration are written before the pods that need them.
//! - Nothing is written for an EtcdCluster that has since changed or been deleted. Recreating a deleted cluster's
//!   StatefulSet would leak PVCs: Kubernetes would garbage-collect the StatefulSet, but not the PVCs of its pods.
//! - While the membership is unknown, the cached ConfigMap is verified against the API server before any write.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use futures::future::{join3, try_join_all};
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim},
        networking::v1::NetworkPolicy,
    },
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::ObjectMeta},
};
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::{Executor, ObservedVersion, WriteFailed, create_from_json_if_missing, new_write_error};
use crate::{
    api::{DesiredStateFingerprint, RetentionPolicy},
    k8s::{object::NamespacedResource, quantity},
    observe::{self, LiveObjects, Observed, UnownedObject},
    plan::{Plan, must_service_select_by_serving_label},
    resources::{
        self, FIELD_MANAGER, LAST_VALID_SPEC_ANNOTATION, drift,
        kept_template::with_kept_template,
        member_config,
        network_policy::network_policy_admitting_operator,
        placement, pod, services,
        stateful_set::{self, POD_TEMPLATE_RENDERER_VERSION, pod_template_renderer_version},
        wal_commit,
    },
};

/// The source of the member list from which the operator renders the cluster's Kubernetes objects. The source is
/// normally etcd. If etcd cannot provide the list, the source is the ConfigMap that the operator last wrote.
struct MemberListSource<'a> {
    is_from_etcd: bool,
    config: Option<&'a ConfigMap>,
    /// Existing objects that have a name the cluster needs, but do not belong to it. The operator never writes them.
    unowned: &'a [UnownedObject],
    /// Cached result of [`Executor::is_member_list_current`]: whether `config` equals the ConfigMap in the API server.
    is_latest: OnceCell<bool>,
}

/// The annotations that stand for optional settings of an object. Drift detection does not see that a setting is no
/// longer wanted, but an apply removes it.
const OPTIONAL_SETTINGS_ANNOTATIONS: [&str; 4] = [
    resources::user_metadata::USER_METADATA_KEYS_ANNOTATION,
    services::SERVICE_OVERRIDES_HASH_ANNOTATION,
    placement::PREFERRED_PLACE_ANNOTATION,
    wal_commit::COMMITS_WAL_ANNOTATION,
];

/// Fragment of the API server's error for an apply whose target was deleted or replaced.
const UID_MISMATCH_MESSAGE: &str = "uid mismatch";

fn first_volume_claim_template(live: &LiveObjects) -> Option<&PersistentVolumeClaim> {
    let spec = live.stateful_set.as_ref()?.spec.as_ref()?;
    spec.volume_claim_templates.as_ref()?.first()
}

fn is_from_newer_release(set: &StatefulSet) -> bool {
    pod_template_renderer_version(set) > POD_TEMPLATE_RENDERER_VERSION
}

impl Executor<'_> {
    /// Applies the objects that have drifted: Services and configuration first, then the StatefulSet.
    ///
    /// # Errors
    /// [`WriteFailed`]. Completed writes are kept, and the next reconcile continues from there.
    pub(crate) async fn apply_objects(
        &self,
        plan: &Plan,
        observed: &Observed,
        live: &LiveObjects,
    ) -> Result<(), WriteFailed> {
        if plan.config.is_none() && plan.replicas.is_none() {
            return Ok(());
        }
        let selects_serving = must_service_select_by_serving_label(observed);
        let fingerprint = self.hash_desired_and_live_state(plan, selects_serving, live);
        if self.memory.are_objects_known_to_match_spec(self.cluster, fingerprint) {
            return Ok(());
        }
        let membership = MemberListSource {
            is_from_etcd: observed.membership.members().is_some(),
            config: live.config_map.as_ref(),
            unowned: &observed.unowned_objects,
            is_latest: OnceCell::new(),
        };
        if self.apply_drifted_objects(plan, observed, live, &membership).await? {
            self.memory.record_objects_in_sync(self.cluster, fingerprint);
        }
        Ok(())
    }

    /// Hashes the desired state and the `resourceVersion` of each live object. While this hash is unchanged, objects
    /// that were up to date need not be compared again.
    fn hash_desired_and_live_state(
        &self,
        plan: &Plan,
        selects_serving: bool,
        live: &LiveObjects,
    ) -> u64 {
        let mut hasher = DefaultHasher::new();
        DesiredStateFingerprint::from_cluster(self.cluster).hash(&mut hasher);
        // Writes that were skipped because of a changed annotation must be tried again.
        self.cluster.hash_request_annotations().hash(&mut hasher);
        // The template also depends on more than the spec, such as the trusted CAs.
        self.desired.template_hash.hash(&mut hasher);
        (&plan.config, plan.replicas, plan.protected_voters, plan.keeps_template).hash(&mut hasher);
        (&plan.template_repairs, &plan.preferred_place).hash(&mut hasher);
        (live.policy.is_some(), self.desired.has_others, selects_serving, plan.shrinks_volumes)
            .hash(&mut hasher);
        let mut see = |metadata: Option<&ObjectMeta>| {
            let version = metadata.map(|it| (&it.uid, &it.resource_version));
            version.hash(&mut hasher);
        };
        see(live.stateful_set.as_ref().map(|it| &it.metadata));
        see(live.config_map.as_ref().map(|it| &it.metadata));
        see(live.budget.as_ref().map(|it| &it.metadata));
        see(live.policy.as_ref().and_then(|it| it.as_ref().map(|it| &it.metadata)));
        live.services.values().for_each(|it| see(Some(&it.metadata)));
        live.claims.values().for_each(|it| see(Some(&it.metadata)));
        hasher.finish()
    }

    /// Applies every object that has drifted. Returns `true` if all were already up to date.
    async fn apply_drifted_objects(
        &self,
        plan: &Plan,
        observed: &Observed,
        live: &LiveObjects,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        let desired = self.desired;
        let (mut as_is, mut refused) = (true, None);
        let client_service = if must_service_select_by_serving_label(observed) {
            services::client_service_without_draining_pods
        } else {
            services::client_service
        };
        let (peers, clients) = (services::peer_service(desired), client_service(desired));
        let budget = resources::pod_disruption_budget(desired, plan.protected_voters);
        // These objects are independent of each other, and the pods of a new cluster wait for all three.
        let (peers, clients, budget) = join3(
            self.apply_service_and_check_was_in_sync(&peers, live, membership),
            self.apply_service_and_check_was_in_sync(&clients, live, membership),
            self.check_in_sync_or_apply(live.budget.as_ref(), &budget, membership),
        )
        .await;
        for service in [peers, clients] {
            match service {
                // Report a rejected Service only after all other objects have been applied.
                Err(failed) if failed.wait_reason_if_permanent().is_some() => {
                    refused = Some(failed)
                }
                declared => as_is &= declared?,
            }
        }
        as_is &= budget?;
        as_is &= self.apply_network_policy(live, membership).await?;
        if let Some(files) = &plan.config {
            let config = resources::config_map(desired, files);
            let live = live.config_map.as_ref();
            let data = live.and_then(|config| config.data.as_ref());
            // An extra key is also drift: it is the configuration file of a removed member.
            if data == Some(files) {
                as_is &= self.check_in_sync_or_apply(live, &config, membership).await?;
            } else {
                self.apply_if_spec_and_members_are_current(live, &config, membership).await?;
                as_is = false;
            }
        }
        if let Some(replicas) = plan.replicas {
            let deletes_pvcs = desired.retention == RetentionPolicy::Delete;
            // The template keeps its owner after a change to `Retain`.
            let has_owner = first_volume_claim_template(live)
                .is_some_and(|it| !it.owner_references().is_empty());
            if self.is_claim_template_too_small(plan, live) || deletes_pvcs || has_owner {
                self.create_missing_pvcs(plan, live, membership).await?;
            }
            self.create_pvc_of_candidate(plan, live, membership).await?;
            // On a slow API server, the writes above take seconds.
            if self.has_stopping_pods_become_unsafe(plan, observed).await {
                tracing::debug!(
                    cluster = desired.identity.name,
                    "not scaling the StatefulSet to 0 yet. A member's PVC was deleted or cannot be \
                     read, so stopping its pod could lose data"
                );
                return refused.map_or(Ok(false), Err);
            }
            as_is &= self.apply_stateful_set(replicas, plan, live, membership).await?;
        }
        refused.map_or(Ok(as_is), Err)
    }

    async fn apply_service_and_check_was_in_sync(
        &self,
        service: &Value,
        live: &LiveObjects,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        let name = service["metadata"]["name"].as_str().unwrap_or_default();
        let live = live.services.get(name);
        let is_in_sync = self.check_in_sync_or_apply(live, service, membership).await?;
        match live.filter(|_| is_in_sync && membership.unowned.is_empty()) {
            Some(live) => self.remove_manually_added_fields(live, service).await,
            None => Ok(is_in_sync),
        }
    }

    async fn apply_network_policy(
        &self,
        live: &LiveObjects,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        let Some(known) = &live.policy else { return Ok(true) };
        if let Some(options) = &self.desired.network_policy {
            let rendered =
                network_policy_admitting_operator(self.desired, options, self.operator_namespace);
            return self.check_in_sync_or_apply(known.as_ref(), &rendered, membership).await;
        }
        let uid = &self.desired.identity.uid;
        let Some(ours) = known.as_ref().filter(|it| observe::is_owned_by(*it, uid)) else {
            return Ok(true);
        };
        if !self.are_spec_and_member_list_up_to_date(membership).await? {
            return Ok(false);
        }
        let (uid, version) = (ours.uid().unwrap_or_default(), ours.resource_version());
        let seen = ObservedVersion::new(&uid, version.as_ref());
        let deleted =
            self.delete_if_unchanged::<NetworkPolicy>(ours.name_any(), seen, "the NetworkPolicy");
        deleted.await.map(|it| it.is_ok())
    }

    /// Whether the member list in `membership` is up to date. Always true for a list read from etcd. For a list from
    /// the cached ConfigMap, checks that the API server has the same version of the ConfigMap.
    ///
    /// Writing an outdated list is dangerous. A list from before bootstrap would let a member that lost its data
    /// bootstrap an empty cluster. A list with removed members would give them pods again.
    async fn is_member_list_current(
        &self,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        if membership.is_from_etcd {
            return Ok(true);
        }
        let ask = || async {
            let identity = &self.desired.identity;
            let (name, owner) = (identity.config_map_name(), &identity.uid);
            let configs: Api<ConfigMap> = self.namespaced_api();
            let config = configs.get_opt(&name).await;
            let config =
                config.map_err(|source| new_write_error("read", "ConfigMap", name, source))?;
            // Ignore a ConfigMap left by a deleted cluster of the same name.
            let ours = config.filter(|it| observe::is_owned_by(it, owner));
            let cached = membership.config.and_then(ResourceExt::resource_version);
            Ok(ours.and_then(|it| it.resource_version()) == cached)
        };
        membership.is_latest.get_or_try_init(ask).await.copied()
    }

    /// Applies the StatefulSet and returns `true` if no write was needed. If the StatefulSet is being deleted, does
    /// nothing; a later reconcile recreates it.
    async fn apply_stateful_set(
        &self,
        replicas: u32,
        plan: &Plan,
        live: &LiveObjects,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        let set = live.stateful_set.as_ref();
        if set.is_some_and(|set| set.metadata.deletion_timestamp.is_some()) {
            return Ok(true);
        }
        if let Some(set) = set.filter(|set| is_from_newer_release(set)) {
            return self.ensure_stateful_set_replicas(set, replicas, membership).await;
        }
        let size = self.size_for_new_pvc(plan, live);
        let mut rendered = stateful_set::stateful_set(self.desired, replicas, size);
        if let Some(template) = first_volume_claim_template(live) {
            rendered["spec"]["volumeClaimTemplates"] = json!([template]);
        }
        let image = self.agent_image.filter(|_| plan.commits_wal());
        let image = image.map(|it| (it, self.agent_pull_policy));
        if let Some(set) = set.filter(|_| plan.keeps_template) {
            let (repairs, place) = (&plan.template_repairs, &plan.preferred_place);
            let Some(changed) = with_kept_template(&rendered, &json!(set), repairs, place, image)
            else {
                return self.ensure_stateful_set_replicas(set, replicas, membership).await;
            };
            self.apply_if_spec_and_members_are_current(Some(set), &changed, membership).await?;
            return Ok(false);
        }
        placement::set_preferred_place(&mut rendered, &plan.preferred_place);
        wal_commit::set_wal_commit(&mut rendered, image);
        if self.supports_sleep_hooks().await? {
            pod::add_pre_stop_sleep(&mut rendered["spec"]["template"]);
        }
        // Confirm that the EtcdCluster still exists, or the new pods' PVCs would be orphaned.
        if set.is_none() && !self.is_live_spec_unchanged().await? {
            return Ok(false);
        }
        let as_is = self.check_in_sync_or_apply(set, &rendered, membership).await?;
        if let Some(set) = set.filter(|_| !as_is) {
            self.record_removed_node_selectors(set, &rendered);
        }
        match set.filter(|_| as_is && membership.unowned.is_empty()) {
            Some(set) => self.remove_manually_added_fields(set, &rendered).await,
            None => Ok(as_is),
        }
    }

    /// Whether the API server accepts the `sleep` action in lifecycle hooks. Before Kubernetes 1.30, the API server
    /// drops the action and then rejects the empty hook. An `exec` hook is no alternative, because the etcd image has
    /// no `sleep` program.
    async fn supports_sleep_hooks(&self) -> Result<bool, WriteFailed> {
        let ask = || async {
            match self.backend.kube.apiserver_version().await {
                // Some providers append a `+`.
                Ok(it) => Ok(it.minor.trim_end_matches('+').parse().is_ok_and(|it: u32| it >= 30)),
                Err(kube::Error::Api(it)) if [403, 404].contains(&it.code) => Ok(false),
                Err(source) => Err(new_write_error("read", "path", "/version".to_owned(), source)),
            }
        };
        self.memory.supports_sleep_hooks.get_or_try_init(ask).await.copied()
    }

    /// Sets the StatefulSet's replicas without changing its pod template. The template must stay as it is if a newer
    /// operator release rendered it, or if a template change is waiting for a maintenance window.
    async fn ensure_stateful_set_replicas(
        &self,
        set: &StatefulSet,
        replicas: u32,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        let live = set.spec.as_ref().and_then(|spec| spec.replicas);
        // Record the last valid spec even while the pod template stays unchanged.
        let note = self.desired.followed.as_ref().filter(|_| !is_from_newer_release(set));
        let is_noted =
            note.is_none_or(|note| set.annotations().get(LAST_VALID_SPEC_ANNOTATION) == Some(note));
        if live == i32::try_from(replicas).ok() && is_noted {
            return Ok(true);
        }
        if !self.are_spec_and_member_list_up_to_date(membership).await? {
            return Ok(false);
        }
        let mut change = stateful_set::replicas_patch(set, replicas);
        if let Some(note) = note {
            change["metadata"]["annotations"] = json!({LAST_VALID_SPEC_ANNOTATION: note});
        }
        let scaled = self.strategic_patch::<StatefulSet>(set.name_any(), change, "the StatefulSet");
        scaled.await.map(|_| false)
    }

    fn is_claim_template_too_small(&self, plan: &Plan, live: &LiveObjects) -> bool {
        let size = self.size_for_new_pvc(plan, live);
        let fixed = first_volume_claim_template(live).and_then(observe::requested_storage_size);
        fixed.is_some_and(|fixed| quantity::is_less(fixed, size))
    }

    /// Returns the size for a new PVC. This is the size in the spec, raised to that of the largest existing PVC so that
    /// the database fits. If the plan is shrinking the volumes, only the spec counts.
    fn size_for_new_pvc<'a>(&'a self, plan: &Plan, live: &'a LiveObjects) -> &'a Quantity {
        let existing = live.claims.values().filter(|_| !plan.shrinks_volumes);
        let sizes = existing.filter_map(observe::minimum_pvc_size);
        sizes.fold(&self.desired.storage_size, quantity::max_quantity)
    }

    /// Creates the missing PVCs of current members. This is not left to the StatefulSet controller, whose PVCs could be
    /// too small or have the wrong owner.
    async fn create_missing_pvcs(
        &self,
        plan: &Plan,
        live: &LiveObjects,
        membership: &MemberListSource<'_>,
    ) -> Result<(), WriteFailed> {
        let identity = &self.desired.identity;
        let members = plan.config.iter().flat_map(BTreeMap::keys);
        let members = members.filter_map(|file| member_config::ordinal_of_file(identity, file));
        let missing = members.filter(|ordinal| !live.claims.contains_key(ordinal));
        let missing: Vec<String> = missing.map(|ordinal| identity.pvc_name(ordinal)).collect();
        if missing.is_empty() || !self.are_spec_and_member_list_up_to_date(membership).await? {
            return Ok(());
        }
        let create = |name: String| {
            let claim = self.render_pvc(&name, plan, live);
            self.create_object_if_missing::<PersistentVolumeClaim>(name, claim)
        };
        try_join_all(missing.into_iter().map(create)).await.map(drop)
    }

    /// A rejection must not block the plan's action. The status reports it once the candidate's pod is overdue.
    async fn create_pvc_of_candidate(
        &self,
        plan: &Plan,
        live: &LiveObjects,
        membership: &MemberListSource<'_>,
    ) -> Result<(), WriteFailed> {
        let Some(ordinal) = plan.candidate.filter(|it| !live.claims.contains_key(it)) else {
            return Ok(());
        };
        if !self.are_spec_and_member_list_up_to_date(membership).await? {
            return Ok(());
        }
        let name = self.desired.identity.pvc_name(ordinal);
        let mut claim = self.render_pvc(&name, plan, live);
        claim["metadata"]["annotations"][stateful_set::FOR_NEW_MEMBER_ANNOTATION] = json!("true");
        match self.create_object_if_missing::<PersistentVolumeClaim>(name, claim).await {
            Err(failed) if failed.wait_reason_if_permanent().is_none() => Err(failed),
            _ => Ok(()),
        }
    }

    /// The PVC has the StorageClass of the claim template, if there is one, even if that names none.
    fn render_pvc(&self, name: &str, plan: &Plan, live: &LiveObjects) -> Value {
        let size = self.size_for_new_pvc(plan, live);
        let mut claim =
            stateful_set::claim_with_owner_reference(self.desired, name.to_owned(), size);
        if let Some(template) = first_volume_claim_template(live) {
            let class = template.spec.as_ref().and_then(|it| it.storage_class_name.as_deref());
            claim["spec"]["storageClassName"] = json!(class);
            claim["metadata"]["annotations"][stateful_set::ORIGINAL_STORAGE_REQUEST_ANNOTATION] =
                json!(stateful_set::format_class_and_size(class, size));
        }
        claim
    }

    pub(super) async fn create_object_if_missing<K: NamespacedResource>(
        &self,
        name: String,
        object: Value,
    ) -> Result<bool, WriteFailed> {
        let created = create_from_json_if_missing::<K>(&self.namespaced_api(), object).await;
        created.map_err(|source| new_write_error("create", &K::kind(&()), name, source))
    }

    /// Applies `rendered` if the live object has drifted from it. Returns `true` if no write was needed.
    async fn check_in_sync_or_apply<K: NamespacedResource>(
        &self,
        live: Option<&K>,
        rendered: &Value,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        let name = &rendered["metadata"]["name"];
        let mut unowned = membership.unowned.iter();
        if unowned.any(|it| it.kind == K::kind(&()) && *name == it.name) {
            return Ok(true);
        }
        // Ignore list items added by other field managers, because an apply never removes them.
        let is_in_sync = |live: &K| {
            let live = json!(live);
            let marks = |it: &Value| {
                OPTIONAL_SETTINGS_ANNOTATIONS.map(|key| it["metadata"]["annotations"][key].clone())
            };
            marks(&live) == marks(rendered)
                && (drift::is_in_sync(&live, rendered)
                    || drift::is_in_sync(
                        &drift::without_extra_list_items(&live, rendered),
                        rendered,
                    ))
        };
        if live.is_some_and(is_in_sync) {
            return Ok(true);
        }
        self.apply_if_spec_and_members_are_current(live, rendered, membership).await?;
        Ok(false)
    }

    async fn are_spec_and_member_list_up_to_date(
        &self,
        membership: &MemberListSource<'_>,
    ) -> Result<bool, WriteFailed> {
        Ok(self.is_spec_current().await? && self.is_member_list_current(membership).await?)
    }

    async fn apply_if_spec_and_members_are_current<K: NamespacedResource>(
        &self,
        live: Option<&K>,
        rendered: &Value,
        membership: &MemberListSource<'_>,
    ) -> Result<(), WriteFailed> {
        if self.are_spec_and_member_list_up_to_date(membership).await? {
            self.server_side_apply(live, rendered).await?;
        }
        Ok(())
    }

    /// Writes `rendered` with server-side apply. `live` is the cached copy of the object, if there is one. An object
    /// that was deleted after it was cached is not recreated.
    pub(super) async fn server_side_apply<K: NamespacedResource>(
        &self,
        live: Option<&K>,
        rendered: &Value,
    ) -> Result<(), WriteFailed> {
        let name = rendered["metadata"]["name"].as_str().unwrap_or_default();
        let object = format!("{} {name}", K::kind(&()));
        let seen = live.and_then(ResourceExt::resource_version);
        // Do not repeat a write that the cache does not show yet.
        if self.memory.is_already_applied(self.cluster, &object, rendered, seen.as_deref()) {
            return Ok(());
        }
        let params = PatchParams::apply(FIELD_MANAGER).force();
        // The UID keeps the apply from recreating a deleted object, whose EtcdCluster may be gone too.
        let mut with_uid = rendered.clone();
        if let Some(uid) = live.and_then(ResourceExt::uid) {
            with_uid["metadata"]["uid"] = json!(uid);
        }
        let patch = Patch::Apply(with_uid);
        let mut applied = self.namespaced_api::<K>().patch(name, &params, &patch).await;
        if let (Err(kube::Error::Api(status)), Some(live)) = (&applied, live)
            && status.code == 422
            && status.message.contains("Duplicate value")
        {
            applied = self.restore_desired_ports(live, rendered).await;
        }
        if let Err(kube::Error::Api(status)) = &applied
            && status.code == 409
            && status.message.contains(UID_MISMATCH_MESSAGE)
        {
            return Ok(());
        }
        let applied = applied
            .map_err(|source| new_write_error("apply", &K::kind(&()), name.to_owned(), source))?;
        if let Some(version) = applied.resource_version().filter(|it| Some(it) == seen.as_ref()) {
            self.memory.record_rewritten_object(self.cluster, object.clone(), rendered, version);
        }
        self.memory.record_applied_object(self.cluster, object, rendered, seen);
        Ok(())
    }
}
