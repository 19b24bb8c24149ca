//! The declared objects: written when they differ from what the plan says.
//!
//! Owns: Services, the budget, the members' configuration, the StatefulSet, and who owns volumes.
//! Always holds: an object that says all that it should is not written; names and configuration
//! come before the pods that need them. Nothing is written for a cluster that has changed or gone
//! meanwhile: Kubernetes would delete what has no owner, but not the volumes that its pods had got.
//! While nobody tells the membership, nothing is written on the word of a cache alone. Objects of
//! somebody else are left as they are.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use futures::future::try_join_all;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Service},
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

use super::{Executor, Seen, WriteFailed, create_rendered, refused};
use crate::{
    api::{EtcdClusterStatus, PeerConnections, RetentionPolicy, SpecVersion},
    object::Namespaced,
    observe::{self, LiveObjects, Observed, Stranger},
    plan::Plan,
    quantity,
    resources::{
        self, FIELD_MANAGER, FOLLOWED_ANNOTATION,
        data_of::{DATA_OF, DataOf},
        drift, member_config, services,
        stateful_set::{self, RENDERING},
    },
};

/// What the declared objects follow from: the membership, or else the configuration that it had last.
struct Basis<'a> {
    /// Whether etcd told the membership.
    is_told: bool,
    /// The configuration as the caches have it.
    config: Option<&'a ConfigMap>,
    /// Objects that are not ours to write.
    strangers: &'a [Stranger],
    /// Whether the API server has the same one, once it was asked.
    is_latest: OnceCell<bool>,
}

/// Words of the API server for an object that is not there, or not the one that was meant.
const NO_MORE: &str = "uid mismatch";

/// How the StatefulSet makes volumes: Kubernetes lets nobody change it.
fn claim_template(live: &LiveObjects) -> Option<&PersistentVolumeClaim> {
    let spec = live.stateful_set.as_ref()?.spec.as_ref()?;
    spec.volume_claim_templates.as_ref()?.first()
}

/// Whether a PVC records that its member has TLS peer URLs.
fn has_tls(claim: &PersistentVolumeClaim) -> bool {
    let data = claim.annotations().get(DATA_OF).and_then(|it| it.parse::<DataOf>().ok());
    data.is_some_and(|it| it.over_tls)
}

fn fixed_size(live: &LiveObjects) -> Option<&Quantity> {
    observe::requested(claim_template(live)?)
}

impl Executor<'_> {
    /// Brings the declared objects in line: names and configuration first, then the pods that need
    /// them.
    ///
    /// # Errors
    /// [`WriteFailed`]; what was written stays, the next reconcile goes on from there.
    pub async fn declare(
        &self,
        plan: &Plan,
        observed: &Observed,
        live: &LiveObjects,
    ) -> Result<(), WriteFailed> {
        if plan.config.is_none() && plan.replicas.is_none() {
            return Ok(());
        }
        let picture = self.picture(plan, live);
        if self.memory.is_unchanged(self.cluster, picture) {
            return Ok(());
        }
        let basis = Basis {
            is_told: observed.membership.members().is_some(),
            config: live.config_map.as_ref(),
            strangers: &observed.strangers,
            is_latest: OnceCell::new(),
        };
        if self.declare_all(plan, live, &basis).await? {
            self.memory.nothing_differs(self.cluster, picture);
        }
        Ok(())
    }

    /// All that the declared objects follow from, and the versions in which they were seen.
    fn picture(&self, plan: &Plan, live: &LiveObjects) -> u64 {
        let mut hasher = DefaultHasher::new();
        SpecVersion::of(self.cluster).hash(&mut hasher);
        // Not of the spec alone: members may have to trust somebody else.
        self.desired.template_hash.hash(&mut hasher);
        (&plan.config, plan.replicas, plan.protected_voters, plan.keeps_template).hash(&mut hasher);
        live.policy.is_some().hash(&mut hasher);
        let mut see = |metadata: Option<&ObjectMeta>| {
            let version = metadata.map(|it| (&it.uid, &it.resource_version));
            version.hash(&mut hasher);
        };
        see(live.stateful_set.as_ref().map(|it| &it.metadata));
        see(live.config_map.as_ref().map(|it| &it.metadata));
        see(live.budget.as_ref().map(|it| &it.metadata));
        let policy = live.policy.as_ref();
        see(policy.and_then(|it| it.as_ref().map(|it| &it.metadata)));
        live.services.values().for_each(|it| see(Some(&it.metadata)));
        live.claims.values().for_each(|it| see(Some(&it.metadata)));
        hasher.finish()
    }

    /// Whether all was as it should be already.
    async fn declare_all(
        &self,
        plan: &Plan,
        live: &LiveObjects,
        basis: &Basis<'_>,
    ) -> Result<bool, WriteFailed> {
        let desired = self.desired;
        let (mut as_is, mut refused) = (true, None);
        for service in [services::peer(desired), services::client(desired)] {
            match self.declare_service(&service, live, basis).await {
                // What Kubernetes does not take of it is told once everything else is as it should be.
                Err(failed) if failed.refusal().is_some() => refused = Some(failed),
                declared => as_is &= declared?,
            }
        }
        let budget = resources::budget(desired, plan.protected_voters);
        as_is &= self.apply(live.budget.as_ref(), &budget, basis).await?;
        as_is &= self.declare_policy(live, basis).await?;
        if let Some(files) = &plan.config {
            let config = resources::config_map(desired, files);
            let live = live.config_map.as_ref();
            let data = live.and_then(|config| config.data.as_ref());
            // A key too many is drift as well: it is the file of a member that is no more.
            if data == Some(files) {
                as_is &= self.apply(live, &config, basis).await?;
            } else {
                self.write(live, &config, basis).await?;
                as_is = false;
            }
        }
        if let Some(replicas) = plan.replicas {
            if self.volumes_are_small(live) || self.desired.retention == RetentionPolicy::Delete {
                self.make_claims(plan, live, basis).await?;
            }
            as_is &= self.declare_set(replicas, plan.keeps_template, live, basis).await?;
        }
        refused.map_or(Ok(as_is), Err)
    }

    async fn declare_service(
        &self,
        service: &Value,
        live: &LiveObjects,
        basis: &Basis<'_>,
    ) -> Result<bool, WriteFailed> {
        let name = service["metadata"]["name"].as_str().unwrap_or_default();
        let live = live.services.get(name);
        let customized = |it: &Service| it.annotations().get(services::CUSTOMIZED).cloned();
        let wanted = service["metadata"]["annotations"][services::CUSTOMIZED].as_str();
        if let Some(live) = live.filter(|it| customized(it).as_deref() != wanted) {
            // What the user has taken out goes with an apply alone.
            self.write(Some(live), service, basis).await?;
            return Ok(false);
        }
        let says_all = self.apply(live, service, basis).await?;
        match live.filter(|_| says_all && basis.strangers.is_empty()) {
            Some(live) => self.take_out_additions(live, service).await,
            None => Ok(says_all),
        }
    }

    async fn declare_policy(
        &self,
        live: &LiveObjects,
        basis: &Basis<'_>,
    ) -> Result<bool, WriteFailed> {
        let Some(known) = &live.policy else {
            return Ok(true);
        };
        if let Some(options) = &self.desired.network_policy {
            let wanted = resources::network_policy::network_policy(self.desired, options);
            return self.apply(known.as_ref(), &wanted, basis).await;
        }
        let uid = &self.desired.identity.uid;
        let Some(ours) = known.as_ref().filter(|it| observe::is_owned_by(*it, uid)) else {
            return Ok(true);
        };
        if !self.may_write(basis).await? {
            return Ok(false);
        }
        let (uid, revision) = (ours.uid().unwrap_or_default(), ours.resource_version());
        let seen = Seen::new(&uid, revision.as_ref());
        let deleted = self.delete::<NetworkPolicy>(ours.name_any(), seen, "the NetworkPolicy");
        deleted.await.map(|it| it.is_ok())
    }

    /// A cache that lags may show a cluster that has not begun yet, and a member that is told to begin
    /// it once more, and has lost its data, would begin an empty one. Or it shows members that have
    /// left, and pods would be made for them.
    async fn goes_by_the_latest(&self, basis: &Basis<'_>) -> Result<bool, WriteFailed> {
        if basis.is_told {
            return Ok(true);
        }
        let ask = || async {
            let identity = &self.desired.identity;
            let (name, owner) = (identity.config_map(), &identity.uid);
            let configs: Api<ConfigMap> = self.objects();
            let config = configs.get_opt(&name).await;
            let config = config.map_err(|source| refused("read", "ConfigMap", name, source))?;
            // What a deleted cluster of the same name has left says nothing about this one.
            let ours = config.filter(|it| observe::is_owned_by(it, owner));
            let cached = basis.config.and_then(ResourceExt::resource_version);
            Ok(ours.and_then(|it| it.resource_version()) == cached)
        };
        basis.is_latest.get_or_try_init(ask).await.copied()
    }

    /// One that is being deleted is left alone: it is made anew once it is gone.
    async fn declare_set(
        &self,
        replicas: u32,
        keeps_template: bool,
        live: &LiveObjects,
        basis: &Basis<'_>,
    ) -> Result<bool, WriteFailed> {
        let set = live.stateful_set.as_ref();
        if set.is_some_and(|set| set.metadata.deletion_timestamp.is_some()) {
            return Ok(true);
        }
        if let Some(set) =
            set.filter(|set| keeps_template || stateful_set::rendering(set) > RENDERING)
        {
            return self.scale_set(set, replicas, basis).await;
        }
        let size = &self.desired.storage_size;
        let mut wanted = stateful_set::stateful_set(self.desired, replicas, size);
        if let Some(template) = claim_template(live) {
            wanted["spec"]["volumeClaimTemplates"] = json!([template]);
        }
        // Its pods' volumes would outlive it, were its cluster no more.
        if set.is_none() && !self.reads_the_same().await? {
            return Ok(false);
        }
        let as_is = self.apply(set, &wanted, basis).await?;
        if let Some(set) = set.filter(|_| !as_is) {
            self.note_nodes(set, &wanted);
        }
        match set.filter(|_| as_is && basis.strangers.is_empty()) {
            Some(set) => self.take_out_additions(set, &wanted).await,
            None => Ok(as_is),
        }
    }

    /// A StatefulSet that a newer release has made keeps its template, and so does one whose members wait for their
    /// window; the number of pods follows the membership all the same.
    async fn scale_set(
        &self,
        set: &StatefulSet,
        replicas: u32,
        basis: &Basis<'_>,
    ) -> Result<bool, WriteFailed> {
        let live = set.spec.as_ref().and_then(|spec| spec.replicas);
        // What a cluster follows is noted down also while its pods are made as before.
        let note = self.desired.followed.as_ref();
        let note = note.filter(|_| stateful_set::rendering(set) <= RENDERING);
        let is_noted =
            note.is_none_or(|note| set.annotations().get(FOLLOWED_ANNOTATION) == Some(note));
        if live == i32::try_from(replicas).ok() && is_noted {
            return Ok(true);
        }
        if !self.may_write(basis).await? {
            return Ok(false);
        }
        let mut change = stateful_set::replicas_of(set, replicas);
        if let Some(note) = note {
            change["metadata"]["annotations"] = json!({FOLLOWED_ANNOTATION: note});
        }
        self.patch::<StatefulSet>(set.name_any(), change, "the StatefulSet").await.map(|_| false)
    }

    fn volumes_are_small(&self, live: &LiveObjects) -> bool {
        let size = self.volume_size(live.claims.values());
        fixed_size(live).is_some_and(|fixed| quantity::less(fixed, size))
    }

    /// What a new volume is to have: no less than the others, whose database it gets. They do not shrink with the spec.
    fn volume_size<'a>(
        &'a self,
        others: impl Iterator<Item = &'a PersistentVolumeClaim>,
    ) -> &'a Quantity {
        let sizes = others.filter_map(observe::lasting_size);
        sizes.fold(&self.desired.storage_size, quantity::larger)
    }

    /// The StatefulSet takes a claim that is there, so those that it would make too small, or without the
    /// owner that deletes them, are made before it needs them. Who is no member yet gets none: it would
    /// be taken for what is left of a predecessor.
    async fn make_claims(
        &self,
        plan: &Plan,
        live: &LiveObjects,
        basis: &Basis<'_>,
    ) -> Result<(), WriteFailed> {
        let identity = &self.desired.identity;
        let members = plan.config.iter().flat_map(BTreeMap::keys);
        let members = members.filter_map(|file| member_config::ordinal_of_file(identity, file));
        let missing: Vec<String> = members
            .filter(|ordinal| !live.claims.contains_key(ordinal))
            .map(|ordinal| identity.claim(ordinal))
            .collect();
        if missing.is_empty() || !self.may_write(basis).await? {
            return Ok(());
        }
        let class =
            claim_template(live).and_then(|it| it.spec.as_ref()?.storage_class_name.clone());
        let class = claim_template(live).map(|_| &class);
        let size = self.volume_size(live.claims.values());
        let made = missing.into_iter();
        let made = made.map(|name| self.make_claim(name, class, size));
        try_join_all(made).await.map(drop)
    }

    /// With the StorageClass that the others have, if there are others. Whether it was missing.
    pub(super) async fn make_claim(
        &self,
        name: String,
        class: Option<&Option<String>>,
        size: &Quantity,
    ) -> Result<bool, WriteFailed> {
        let mut claim = stateful_set::own_claim(self.desired, name.clone(), size);
        if let Some(class) = class {
            claim["spec"]["storageClassName"] = json!(class);
        }
        let made = create_rendered::<PersistentVolumeClaim>(&self.objects(), claim).await;
        made.map_err(|source| refused("create", "PersistentVolumeClaim", name, source))
    }

    /// Volumes follow the retention policy, whatever else is planned: whoever has it changed may delete
    /// the cluster in the next moment. To be kept, a claim is written at once. To be deleted, it is left
    /// alone until it is bound: a write in between makes the volume controller's own write conflict, and
    /// it tries again only at its next resync, up to 15 s later (seen on Kubernetes 1.34).
    ///
    /// # Errors
    /// [`WriteFailed`]; where Kubernetes refuses it for one claim, once all others are written.
    pub async fn own_claims(
        &self,
        live: &LiveObjects,
        status: &EtcdClusterStatus,
    ) -> Result<(), WriteFailed> {
        let identity = &self.desired.identity;
        // What was written last, and not what this look goes by: that may change with what members say.
        let over_tls = status.tls.as_ref().map(|tls| tls.peers == PeerConnections::Secure);
        let data_of = |claim: &PersistentVolumeClaim| {
            let member = status.members.iter().find(|it| it.volume == claim.metadata.uid)?;
            let data = DataOf {
                cluster: status.cluster_id.clone()?,
                member: member.id.clone(),
                claim: claim.metadata.uid.clone()?,
                version: member.version.clone()?,
                // An older CRD prunes `status.tls`.
                over_tls: over_tls.unwrap_or_else(|| self.desired.tls.is_some() && has_tls(claim)),
            };
            Some(data.to_string())
        };
        let delete = self.desired.retention == RetentionPolicy::Delete;
        let mut refused = None;
        for (ordinal, claim) in &live.claims {
            let is_owned = observe::is_owned_by(claim, &identity.uid);
            let phase = claim.status.as_ref().and_then(|it| it.phase.as_deref());
            let is_marked = stateful_set::is_marked(claim, &self.desired.claims);
            let may_wait = (delete || is_owned == delete) && phase != Some("Bound");
            let going = claim.metadata.deletion_timestamp.is_some();
            let said = claim.annotations().get(DATA_OF).cloned();
            let member = data_of(claim).or_else(|| said.clone());
            let as_is = is_owned == delete && is_marked && member == said;
            // Of a paused cluster, only that volumes are to be kept.
            let is_left_alone = self.desired.paused && (delete || !is_owned);
            if as_is || may_wait || going || is_left_alone || !self.is_latest().await? {
                continue;
            }
            let written = if is_owned && !delete {
                self.disown(claim).await
            } else {
                let name = identity.claim(*ordinal);
                let wanted = stateful_set::claim_ownership(self.desired, &name, member.as_deref());
                self.put(Some(claim), &wanted).await
            };
            match written {
                Err(failed) if failed.objection().is_some() => refused = refused.or(Some(failed)),
                written => written?,
            }
        }
        refused.map_or(Ok(()), Err)
    }

    /// Takes the owner from a claim that would be deleted with it. Server-side apply leaves one there that the claim was
    /// created with: it takes back only what was applied (Kubernetes documentation, "Server-Side Apply").
    async fn disown(&self, claim: &PersistentVolumeClaim) -> Result<(), WriteFailed> {
        let uid = &self.desired.identity.uid;
        let owners = claim.owner_references().iter();
        let others: Vec<_> = owners.filter(|owner| owner.uid != *uid).collect();
        let change = json!({"metadata": {
            "uid": claim.uid(),
            "resourceVersion": claim.resource_version(),
            "ownerReferences": others,
        }});
        let (name, what) = (claim.name_any(), "the volume claim");
        self.change::<PersistentVolumeClaim>(name, Patch::Merge, change, what).await.map(drop)
    }

    /// Writes what the live object does not say already. Whether it says all of it.
    async fn apply<K>(
        &self,
        live: Option<&K>,
        wanted: &Value,
        basis: &Basis<'_>,
    ) -> Result<bool, WriteFailed>
    where
        K: Namespaced,
    {
        let name = &wanted["metadata"]["name"];
        let mut strangers = basis.strangers.iter();
        if strangers.any(|it| it.kind == K::kind(&()) && *name == it.name) {
            return Ok(true);
        }
        // An apply leaves items that others have added, however often it is done.
        let says_all = |live: &K| {
            let live = json!(live);
            drift::says(&live, wanted)
                || drift::says(&drift::without_added_items(&live, wanted), wanted)
        };
        if live.is_some_and(says_all) {
            return Ok(true);
        }
        self.write(live, wanted, basis).await?;
        Ok(false)
    }

    async fn may_write(&self, basis: &Basis<'_>) -> Result<bool, WriteFailed> {
        Ok(self.is_latest().await? && self.goes_by_the_latest(basis).await?)
    }

    async fn write<K>(
        &self,
        live: Option<&K>,
        wanted: &Value,
        basis: &Basis<'_>,
    ) -> Result<(), WriteFailed>
    where
        K: Namespaced,
    {
        if self.may_write(basis).await? {
            self.put(live, wanted).await?;
        }
        Ok(())
    }

    /// Server-side apply, skipped when it was done a moment ago and the caches are behind. One that was seen and is
    /// gone is not made anew: its cluster may be gone too, and a cache has yet to show it.
    async fn put<K>(&self, live: Option<&K>, wanted: &Value) -> Result<(), WriteFailed>
    where
        K: Namespaced,
    {
        let name = wanted["metadata"]["name"].as_str().unwrap_or_default();
        let object = format!("{} {name}", K::kind(&()));
        let seen = live.and_then(ResourceExt::resource_version);
        if self.memory.is_applied(self.cluster, &object, wanted, seen.as_deref()) {
            return Ok(());
        }
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let mut to_this_one = wanted.clone();
        if let Some(uid) = live.and_then(ResourceExt::uid) {
            to_this_one["metadata"]["uid"] = json!(uid);
        }
        let patch = Patch::Apply(to_this_one);
        let mut applied = self.objects::<K>().patch(name, &params, &patch).await;
        if let (Err(kube::Error::Api(status)), Some(live)) = (&applied, live)
            && status.code == 422
            && status.message.contains("Duplicate value")
        {
            applied = self.write_ports(live, wanted).await;
        }
        if let Err(kube::Error::Api(status)) = &applied
            && status.code == 409
            && status.message.contains(NO_MORE)
        {
            return Ok(());
        }
        applied.map_err(|source| refused("apply", &K::kind(&()), name.to_owned(), source))?;
        self.memory.applied(self.cluster, object, wanted, seen);
        Ok(())
    }
}
