//! Doing what the plan says.
//!
//! Owns: every write to Kubernetes objects and every call that changes the membership.
//! Always holds: a declared object is written only when it drifted. Before the first change of a reconcile
//! the cluster is read again, live: what a cache that lags says is not what anybody wants any more.
//! What a destructive step relies on is read again right before it. Every other change of an object
//! is one of the revision that was seen: caches that are behind would have it made again as fast as
//! the API server answers.
//! Deliberately does not know: why; the plan leaves it no choices.

mod additions;
mod compare;
mod confirm;
mod create;
mod declare;
mod drills;
mod follow;
mod outcome;
mod restart;
mod restore;
mod seed;
#[cfg(test)]
mod stale_cache_tests;
mod tasks;
mod volumes;
mod write;

use std::collections::BTreeMap;

use kube::{Api, Resource};
use tokio::{sync::OnceCell, time::Instant};

pub(crate) use create::{create_agent, create_missing, create_rendered};
pub use outcome::{NotNow, Outcome, WriteFailed};
use write::Seen;
pub(crate) use write::{delete_lost, delete_only, write_status};

use crate::{
    api::{EtcdCluster, SpecVersion},
    backend::Backend,
    etcd::MemberClient,
    lease_guard::LeaseGuard,
    memory::Memory,
    observe::{Connections, Observed},
    plan::{Action, Plan},
    validate::Desired,
};

fn refused(verb: &'static str, kind: &str, name: String, source: kube::Error) -> WriteFailed {
    WriteFailed { verb, kind: kind.to_owned(), name, source }
}

/// Carries plans out.
pub struct Executor<'a> {
    /// The world.
    pub backend: &'a Backend,
    /// Open connections to members.
    pub connections: &'a Connections,
    /// What is remembered of the cluster.
    pub memory: &'a Memory,
    /// The cluster as this reconcile knows it.
    pub cluster: &'a EtcdCluster,
    /// What is wanted.
    pub desired: &'a Desired,
    /// Whether the API server knows the cluster like that too, once it was asked.
    pub latest: &'a OnceCell<bool>,
    /// Asked before each change of etcd; the client of Kubernetes asks by itself.
    pub(crate) lease: &'a LeaseGuard,
    /// Image of the operator, for pods that work for a cluster; None while nobody has told it.
    pub agent_image: Option<&'a str>,
    /// When nodes pull it.
    pub agent_pull_policy: Option<&'a str>,
    /// Environment variables of these pods.
    pub agent_variables: &'a BTreeMap<String, String>,
    /// What was taken out of the pod template, since the cluster's spec does not say it.
    pub taken_out: OnceCell<Vec<String>>,
}

impl Executor<'_> {
    /// Takes the plan's one action.
    ///
    /// # Errors
    /// [`WriteFailed`] when Kubernetes refuses; what etcd refuses is an [`Outcome`].
    pub async fn act(&self, plan: &Plan, observed: &Observed) -> Result<Outcome, WriteFailed> {
        let Some(action) = plan.action.clone() else {
            return Ok(Outcome::Nothing);
        };
        if !self.is_latest().await? {
            let why = NotNow::Stale("the EtcdCluster");
            return Ok(Outcome::NotNow { action, why });
        }
        let (pods, claims) = (&observed.pods, &observed.claims);
        let pod = |ordinal, uid| Seen::new(uid, pods.get(ordinal).map(|it| &it.revision));
        let claim = |ordinal, uid| Seen::new(uid, claims.get(ordinal).map(|it| &it.revision));
        let result = match &action {
            Action::DeleteClaim { ordinal, uid } => {
                self.delete_claim(*ordinal, claim(ordinal, uid)).await?
            }
            Action::RestartPod { ordinal, uid, why } => {
                let pod = pod(ordinal, uid);
                let questions = action.asked_before(observed);
                match self.ask_all(questions, Instant::now(), observed).await? {
                    Ok(()) => self.restart_pod(*ordinal, pod, *why, plan, observed).await?,
                    Err(why) => Err(why),
                }
            }
            Action::GrowVolume { ordinal, uid, size } => {
                let claim = claim(ordinal, uid);
                self.grow_volume(*ordinal, claim, size).await?
            }
            Action::UpdateImage { ordinal, uid } => {
                self.update_image(
                    *ordinal,
                    pod(ordinal, uid),
                    observed.template_image(self.desired),
                )
                .await?
            }
            Action::WakeKubelet { ordinal, uid } => {
                self.resync_pod(*ordinal, pod(ordinal, uid)).await?
            }
            Action::KeepVolume { ordinal, uid, volume } => {
                let claim = claim(ordinal, uid);
                self.keep_volume(*ordinal, claim, volume).await?
            }
            _ => self.change_membership(&action, observed).await?,
        };
        Ok(match result {
            Ok(()) => Outcome::Done(action),
            Err(why) => Outcome::NotNow { action, why },
        })
    }

    async fn change_membership(
        &self,
        action: &Action,
        observed: &Observed,
    ) -> Result<Result<(), NotNow>, WriteFailed> {
        let began = Instant::now();
        let member = match self.member_to_ask(action, observed).await {
            Ok(member) => member,
            Err(why) => return Ok(Err(why)),
        };
        Ok(match self.ask_all(action.asked_before(observed), began, observed).await? {
            Ok(()) => self.ask_member(&member, action).await,
            Err(why) => Err(why),
        })
    }

    async fn ask_member(&self, member: &MemberClient, action: &Action) -> Result<(), NotNow> {
        self.lease.check()?;
        match action {
            Action::AddLearner { ordinal } => {
                let url = self.desired.identity.peer_url(*ordinal);
                member.add_learner(&url).await.map(drop)?;
            }
            Action::Promote { id, .. } => member.promote(*id).await?,
            Action::MoveLeader { id, .. } | Action::PassLeadership { id, .. } => {
                member.move_leader(*id).await?;
            }
            Action::RemoveMember { id, .. } | Action::RemoveOther { id, .. } => {
                member.remove(*id).await?;
            }
            Action::UpdatePeerUrl { ordinal, id, secure } => {
                let identity = &self.desired.identity;
                let url = identity.peer_url_over(*ordinal, *secure);
                member.update_peer_url(*id, &url).await?;
            }
            Action::DisarmAlarm { id } => member.disarm_corrupt(*id).await?,
            Action::DisarmSpaceAlarm { id } => member.disarm_space(*id).await?,
            Action::Defragment { .. } => member.defragment().await?,
            Action::EnableDowngrade { to } => member.enable_downgrade(*to).await?,
            Action::CancelDowngrade => member.cancel_downgrade().await?,
            Action::DeleteClaim { .. }
            | Action::RestartPod { .. }
            | Action::UpdateImage { .. }
            | Action::WakeKubelet { .. }
            | Action::KeepVolume { .. }
            | Action::GrowVolume { .. } => {}
        }
        Ok(())
    }

    /// Whether what this reconcile knows of the cluster is the latest word. Acting on an older one is what
    /// Sieve calls time travel. Asked once per reconcile.
    ///
    /// # Errors
    /// When the API server does not tell.
    pub async fn is_latest(&self) -> Result<bool, WriteFailed> {
        let ask = || async {
            // The API server has the last word, and may have given it already.
            Ok(self.memory.is_latest(self.cluster) || self.reads_the_same().await?)
        };
        self.latest.get_or_try_init(ask).await.copied()
    }

    /// The same as of now.
    async fn reads_the_same(&self) -> Result<bool, WriteFailed> {
        let (clusters, name) = (self.objects::<EtcdCluster>(), &self.desired.identity.name);
        let live = clusters.get_opt(name).await;
        let live = live.map_err(|source| refused("read", "EtcdCluster", name.clone(), source))?;
        live.iter().for_each(|live| self.memory.hear(live));
        Ok(live.is_some_and(|live| SpecVersion::of(&live) == SpecVersion::of(self.cluster)))
    }

    /// The leader, since it answers without forwarding; else any other voter. What a member does to itself, only
    /// that one can be asked for.
    async fn member_to_ask(
        &self,
        action: &Action,
        observed: &Observed,
    ) -> Result<MemberClient, NotNow> {
        let may_ask = |member: u64| match action {
            Action::RemoveMember { id, .. } | Action::RemoveOther { id, .. } => member != *id,
            Action::Defragment { id, .. } => member == *id,
            _ => true,
        };
        let mut last = "no voter answers".to_owned();
        let voters = observed.voters_to_ask().into_iter();
        for (door, _) in voters.filter(|(_, report)| may_ask(report.member_id)) {
            match self.connections.through(self.backend.etcd.as_ref(), door).await {
                Ok(client) => return Ok(client),
                Err(why) => last = why,
            }
        }
        Err(NotNow::NobodyToAsk(last))
    }

    /// Objects of a kind in the namespace of the cluster.
    pub(crate) fn objects<K>(&self) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.backend.kube.clone(), &self.desired.identity.namespace)
    }
}
