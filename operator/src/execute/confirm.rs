//! Rechecks preconditions immediately before an irreversible step. The planner decides which ones apply.
//!
//! Invariants: objects are read directly from the API server, because caches may be stale.

use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use tokio::time::Instant;

use super::{Executor, NotNow, WriteFailed, refused};
use crate::{
    api::EtcdCluster,
    object::Namespaced,
    observe::{Home, Observed, dismissed, home},
    plan::{Damage, Question},
    resources::FIELD_MANAGER,
};

/// How long an observation of the members stays valid before it must be repeated.
const LOOK_LASTS: Duration = Duration::from_millis(500);

impl Executor<'_> {
    /// Checks the preconditions in order and stops at the first that fails. `since` is when the members were observed.
    ///
    /// # Errors
    /// If an API request fails, or if the API server would reject the replacement pod.
    pub async fn ask_all(
        &self,
        questions: impl IntoIterator<Item = Question>,
        since: Instant,
        observed: &Observed,
    ) -> Result<Result<(), NotNow>, WriteFailed> {
        let yes = |is_so: bool, what| is_so.then_some(()).ok_or(NotNow::Stale(what));
        for question in questions {
            let answer = match question {
                Question::IsTooMany(id) => self.confirm_shrink(id, observed).await,
                Question::IsLost(ordinal, damage) => {
                    self.confirm_loss(ordinal, damage, observed).await
                }
                Question::IsDismissed(id) => match self.is_dismissed(id).await? {
                    true => self.confirm_all_but(since, Some(id), observed).await,
                    false => Err(NotNow::Stale("the EtcdCluster")),
                },
                Question::OthersAnswer(but) => {
                    let leaving = observed.answer_of(but).map(|it| it.member_id);
                    self.confirm_all_but(since, leaving, observed).await
                }
                Question::KeepsVolume(ordinal) => {
                    yes(self.keeps_its_volume(ordinal, observed).await, "the volume claim")
                }
                Question::LacksClaim(ordinal) => {
                    yes(self.lacks_claim(ordinal, observed).await?, "the volume claim")
                }
                Question::IsOpen(node) => self.confirm_open(node).await,
                Question::MayBeMade(ordinal) => Ok(self.try_template(ordinal, observed).await?),
                Question::MayStop => self.confirm_volumes(observed).await,
                Question::MakesRoom => yes(self.makes_room(observed).await?, "the EtcdCluster"),
            };
            if answer.is_err() {
                return Ok(answer);
            }
        }
        Ok(Ok(()))
    }

    /// Rechecks the spec and the remaining members' PVCs before a scale-down. Repeats the check once if it was slow:
    /// this process may have been paused while the user changed something.
    async fn confirm_shrink(&self, leaving: u64, observed: &Observed) -> Result<(), NotNow> {
        let ask = async || {
            tokio::try_join!(self.confirm_copies(leaving, observed), self.confirm_size()).map(drop)
        };
        let asked = Instant::now();
        ask().await?;
        if asked.elapsed() < LOOK_LASTS {
            return Ok(());
        }
        ask().await
    }

    /// Checks that no member's PVC has been deleted before all pods are stopped. The cache may not show a deletion yet.
    async fn confirm_volumes(&self, observed: &Observed) -> Result<(), NotNow> {
        let members = observed.status.members.iter();
        let identity = &self.desired.identity;
        let ordinals = members.filter_map(|member| identity.ordinal_of_name(&member.name));
        self.keep_their_volumes(ordinals, observed).await
    }

    async fn confirm_size(&self) -> Result<(), NotNow> {
        match self.reads_the_same().await {
            Ok(true) => Ok(()),
            _ => Err(NotNow::Stale("the EtcdCluster")),
        }
    }

    /// Checks that the remaining members keep their PVCs when member `leaving` is removed. A newly started operator's
    /// cache may miss a deletion.
    async fn confirm_copies(&self, leaving: u64, observed: &Observed) -> Result<(), NotNow> {
        let identity = &self.desired.identity;
        let members = observed.membership.members().unwrap_or_default().iter();
        let staying = members.filter(|member| member.id != leaving);
        let staying = staying.filter_map(|member| identity.ordinal_of_member(&member.peer_urls));
        self.keep_their_volumes(staying, observed).await
    }

    async fn keep_their_volumes(
        &self,
        members: impl Iterator<Item = u32>,
        observed: &Observed,
    ) -> Result<(), NotNow> {
        let identity = &self.desired.identity;
        let ours = ListParams::default().labels(&identity.selector());
        let claims = self.objects::<PersistentVolumeClaim>().list(&ours).await;
        let claims = claims.map_or_else(|_| Vec::new(), |list| list.items);
        for ordinal in members {
            let seen = observed.claims.get(&ordinal);
            if seen.is_some_and(|seen| seen.terminating) {
                // The planner already accounted for this deletion.
                continue;
            }
            let name = identity.claim(ordinal);
            let live = claims.iter().find(|claim| claim.name_any() == name);
            // A PVC without the operator's label is missing from the list, so get it by name.
            let keeps = match (seen, live) {
                (Some(seen), Some(live)) => is_kept(live, &seen.uid),
                _ => self.keeps_its_volume(ordinal, observed).await,
            };
            if !keeps {
                return Err(NotNow::Stale("the volume claim"));
            }
        }
        Ok(())
    }

    /// Checks that the pod and PVC that showed the data loss are still the observed ones.
    ///
    /// A termination message counts only if the pod is unchanged, because the member may be running again. Whether a
    /// volume is unreachable is read from the PV and the nodes, because the scheduler reports the same message for a
    /// zone that only temporarily has no node.
    async fn confirm_loss(
        &self,
        ordinal: u32,
        damage: Damage,
        observed: &Observed,
    ) -> Result<(), NotNow> {
        let identity = &self.desired.identity;
        let volume = observed.claims.get(&ordinal).and_then(|it| it.volume.as_ref());
        if let (Damage::VolumeUnreachable, Some(volume)) = (damage, volume)
            && home(&self.backend.kube, volume).await != Home::Gone
        {
            return Err(NotNow::Unproven {
                claim: identity.claim(ordinal),
                pod: identity.member(ordinal),
            });
        }
        let claim = observed.claims.get(&ordinal).map(|claim| claim.uid.clone());
        let (name, pod) = (identity.member(ordinal), observed.pods.get(&ordinal));
        let revision = pod.filter(|_| matches!(damage, Damage::Said(_) | Damage::NewerFormat));
        let revision = revision.map(|pod| pod.revision.as_str());
        let uid = pod.map(|pod| pod.uid.clone());
        if !self.is_still::<Pod>(&name, uid, revision).await {
            return Err(NotNow::Stale("the pod"));
        }
        let is_pending = observed.claims.get(&ordinal).is_some_and(|it| !it.has_volume());
        let rests_on_absence = claim.is_none() || (is_pending && damage == Damage::VolumeGoing);
        if rests_on_absence && !self.lacks_claim(ordinal, observed).await.unwrap_or(false) {
            return Err(NotNow::Stale("the volume claim"));
        }
        if !self.is_still::<PersistentVolumeClaim>(&identity.claim(ordinal), claim, None).await {
            return Err(NotNow::Stale("the volume claim"));
        }
        Ok(())
    }

    /// Checks that all voters except `leaving` still see a leader. Skipped if the observation at `since` is still
    /// recent.
    async fn confirm_all_but(
        &self,
        since: Instant,
        leaving: Option<u64>,
        observed: &Observed,
    ) -> Result<(), NotNow> {
        if since.elapsed() < LOOK_LASTS {
            return Ok(());
        }
        let voters = observed.voters_to_ask().into_iter();
        let others = voters.filter(|(_, report)| Some(report.member_id) != leaving);
        let asked = others.map(async |(door, _)| {
            let dial = self.backend.etcd.as_ref();
            let member = self.connections.through(dial, door).await.ok()?;
            member.report().await.ok()?.leader
        });
        if join_all(asked).await.iter().all(Option::is_some) {
            return Ok(());
        }
        Err(NotNow::Stale("the state of another member"))
    }

    /// Whether the live `remove-members` annotation still lists this external member.
    async fn is_dismissed(&self, id: u64) -> Result<bool, WriteFailed> {
        let (clusters, name) = (self.objects::<EtcdCluster>(), &self.desired.identity.name);
        let live = clusters.get_opt(name).await;
        let live = live.map_err(|source| refused("read", "EtcdCluster", name.clone(), source))?;
        let live = live.filter(|it| it.metadata.uid == self.cluster.metadata.uid);
        Ok(live.is_some_and(|it| dismissed(&it).contains(&id)))
    }

    pub(super) async fn is_still<K>(
        &self,
        name: &str,
        uid: Option<String>,
        revision: Option<&str>,
    ) -> bool
    where
        K: Namespaced,
    {
        let Ok(live) = self.objects::<K>().get_opt(name).await else {
            return false;
        };
        let now = live.as_ref().and_then(ResourceExt::resource_version);
        live.and_then(|live| live.uid()) == uid
            && revision.is_none_or(|seen| now.as_deref() == Some(seen))
    }

    /// Checks that the node is not cordoned. Passes if the node cannot be read, for example without RBAC permission.
    async fn confirm_open(&self, node: String) -> Result<(), NotNow> {
        let nodes: Api<Node> = Api::all(self.backend.kube.clone());
        let is_closed = nodes.get_opt(&node).await.is_ok_and(|found| {
            found.is_some_and(|it| it.spec.is_some_and(|spec| spec.unschedulable == Some(true)))
        });
        if is_closed { Err(NotNow::NodeClosed(node)) } else { Ok(()) }
    }

    /// Whether the member's observed PVC still exists and is not being deleted, so that its data outlives the pod.
    async fn keeps_its_volume(&self, ordinal: u32, observed: &Observed) -> bool {
        let Some(seen) = observed.claims.get(&ordinal) else {
            return true;
        };
        let claims = self.objects::<PersistentVolumeClaim>();
        let live = claims.get_opt(&self.desired.identity.claim(ordinal)).await;
        live.ok().flatten().is_some_and(|live| is_kept(&live, &seen.uid))
    }

    /// Whether the member still has no usable PVC. A PVC that the user has recreated, for example from a snapshot,
    /// lacks the operator's labels and is therefore not in the cache. This adds the labels.
    async fn lacks_claim(&self, ordinal: u32, observed: &Observed) -> Result<bool, WriteFailed> {
        let (identity, claims) = (&self.desired.identity, self.objects::<PersistentVolumeClaim>());
        let name = identity.claim(ordinal);
        let found = claims.get_opt(&name).await;
        let found = found
            .map_err(|source| refused("read", "PersistentVolumeClaim", name.clone(), source))?;
        let Some(claim) = found.filter(|it| it.metadata.deletion_timestamp.is_none()) else {
            return Ok(true);
        };
        let labels = identity.labels();
        if labels.iter().all(|(key, value)| claim.labels().get(key) == Some(value)) {
            let was_observed =
                observed.claims.get(&ordinal).is_some_and(|it| is_kept(&claim, &it.uid));
            return Ok(was_observed && claim.spec.is_none_or(|spec| spec.volume_name.is_none()));
        }
        let patch = Patch::Merge(serde_json::json!({"metadata": {"labels": labels}}));
        let params = PatchParams::apply(FIELD_MANAGER);
        let labelled = claims.patch(&name, &params, &patch).await;
        labelled.map_err(|source| refused("label", "PersistentVolumeClaim", name, source))?;
        Ok(false)
    }
}

/// Whether the PVC has the UID `seen` and is not being deleted.
fn is_kept(live: &PersistentVolumeClaim, seen: &str) -> bool {
    live.metadata.deletion_timestamp.is_none() && live.uid().as_deref() == Some(seen)
}
