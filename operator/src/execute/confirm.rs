//! The second look right before a step that cannot be taken back.
//!
//! Owns: how each question is asked, and what speaks against the step.
//! Always holds: it is read from the API server itself, since caches lag.
//! Deliberately does not know: when a question matters; the plan does.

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

/// What was seen of members is good for this long.
const LOOK_LASTS: Duration = Duration::from_millis(500);

impl Executor<'_> {
    /// Asks until something speaks against the step. What members were seen to do is as old as `since`.
    ///
    /// # Errors
    /// When the API server does not tell, or would not make what comes after the step.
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

    /// What speaks against removing a healthy member is asked anew each time, and twice where the answers are old by the
    /// time they are read: this process may have stood still, and the user gone on.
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

    /// No member's data may go with its pod when all are stopped: somebody may have deleted a claim, and the caches not
    /// show it yet.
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

    /// The others keep the data of the one that leaves; somebody may have deleted a claim of theirs, and
    /// an operator that has just started may have been told the past.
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
                // That was planned with.
                continue;
            }
            let name = identity.claim(ordinal);
            let live = claims.iter().find(|claim| claim.name_any() == name);
            // One that lacks our label is asked for by its name.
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

    /// The evidence for a loss lies in a pod and a volume; both must still be the ones that were seen. What
    /// a member said when it ended counts only while its pod has not changed since: it may run again.
    /// That no node can mount a volume is read from the volume and the nodes themselves: the scheduler's
    /// words are the same for a zone that has no node for the moment.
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

    /// A member goes, or is restarted, since the others were well when they were looked at. Where the API server has
    /// taken its time since, they are asked again.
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
        Err(NotNow::Stale("another member"))
    }

    /// Whether the user's word still names a member that somebody else runs.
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

    /// Who may not read nodes restarts as if all were open.
    async fn confirm_open(&self, node: String) -> Result<(), NotNow> {
        let nodes: Api<Node> = Api::all(self.backend.kube.clone());
        let is_closed = nodes.get_opt(&node).await.is_ok_and(|found| {
            found.is_some_and(|it| it.spec.is_some_and(|spec| spec.unschedulable == Some(true)))
        });
        if is_closed { Err(NotNow::NodeClosed(node)) } else { Ok(()) }
    }

    /// Whether the data of a member outlives its pod: somebody may have deleted the claim a moment ago.
    async fn keeps_its_volume(&self, ordinal: u32, observed: &Observed) -> bool {
        let Some(seen) = observed.claims.get(&ordinal) else {
            return true;
        };
        let claims = self.objects::<PersistentVolumeClaim>();
        let live = claims.get_opt(&self.desired.identity.claim(ordinal)).await;
        live.ok().flatten().is_some_and(|live| is_kept(&live, &seen.uid))
    }

    /// Answers [`Question::LacksClaim`]. A PVC that the user has recreated, for example from a snapshot, lacks the
    /// operator's labels and is therefore not in the cache. This adds the labels.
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

/// Whether a claim is the one that was seen, and nobody has deleted it.
fn is_kept(live: &PersistentVolumeClaim, seen: &str) -> bool {
    live.metadata.deletion_timestamp.is_none() && live.uid().as_deref() == Some(seen)
}
