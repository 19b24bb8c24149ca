//! Runs unscripted scenarios: actions may overlap in any way, and the [oracles](crate::oracles) check the result.
//!
//! An action that is impossible in the current state is skipped. Clients keep running through quorum loss. Their
//! history ends only when the user makes a request that may lose writes, and a new one starts when that request is
//! closed. The ledger client covers the time in between.

mod checks;
mod requests;
mod state;

use chaos::{Observation, Violation, fault::Damage};

pub(super) use self::state::Oracles;
use super::{Run, Stopped};
use crate::{
    faults::Fault,
    inputs::placeholder,
    oracles::{
        advice::{self, Advice},
        durability::Kind,
    },
    run::About,
    scenario::{
        Deed,
        actions::{Data, generic::ANNOTATE, meddling::DELETE_CLAIMS, others::DELETE_EXTERNAL},
    },
    user::{Cluster, User},
    world::WorldFailed,
};

impl Run<'_> {
    /// Performs a user action, or skips it if the cluster's state does not allow it.
    pub(super) async fn try_deed(&mut self, deed: &Deed) -> Result<(), Stopped> {
        // The oracles read volumes and the backup store, and generated manifests must not reach a real cluster.
        self.user.require_simulated_kubernetes("run an unscripted scenario")?;
        if deed.is(&ANNOTATE) {
            let value = self.expand(deed.quoted()).await?;
            let typed = Advice::Annotate { key: deed.key().to_owned(), value: value.clone() };
            self.annotate(deed.key(), &value, self.is_advised(&typed)).await?;
            return self.look().await;
        }
        match deed.row.data {
            Data::Ends => {
                self.stop_traffic().await;
                self.deleted = Some(self.user.elapsed());
            }
            Data::GoesBack => self.open_request(Kind::Restore, deed.to_string(), None).await,
            Data::Moves => self.note_resize(),
            _ if deed.is(&DELETE_CLAIMS) || deed.is(&DELETE_EXTERNAL) => self.note_destroyed(),
            _ => {}
        }
        let act = async |user: &User, cluster: &Cluster| (deed.row.act)(user, cluster, deed).await;
        let is_done = self.attempt(deed, act).await?;
        if matches!(deed.row.data, Data::Begins | Data::BeginsAgain | Data::Returns) {
            self.oracles.is_creation_rejected = !is_done && self.oracles.spec.was_pruned();
            self.request_new_cluster().await?;
            self.oracles.ledger.get_or_insert_with(|| self.user.start_ledger());
        }
        self.look().await
    }

    /// Runs `act`, and skips `line` if Kubernetes or etcd rejects it. Returns whether it succeeded.
    async fn attempt(
        &mut self,
        line: &impl ToString,
        act: impl AsyncFn(&User, &Cluster) -> Result<(), WorldFailed>,
    ) -> Result<bool, Stopped> {
        let done = self.patiently(async |user, cluster| match act(user, cluster).await {
            Err(refused @ (WorldFailed::Kubernetes { .. } | WorldFailed::Etcd(_))) => {
                Ok(Some(refused))
            }
            other => other.map(|()| None),
        });
        let refused = done.await?;
        if let Some(refused) = &refused {
            self.skip(line, &refused.to_string());
        }
        Ok(refused.is_none())
    }

    /// Passes an observation to the oracles, and returns the violations that they find.
    pub(super) async fn ask_oracles(
        &mut self,
        look: &Observation,
    ) -> Result<Vec<Violation>, Stopped> {
        let object = self.patiently(async |user, cluster| user.cluster_object(&cluster.name).await);
        self.oracles.object = object.await?.unwrap_or_default();
        let violations = self.oracles.judge(look, !self.faults.is_over(), self.user.now());
        // The invariants accept one new cluster ID per count, and a restore may start long after its request.
        self.went_back += u32::from(self.oracles.requests.awaits_restore());
        let is_serving = self.oracles.is_serving(look.at);
        let is_there = look.resource.is_some() || !look.others.is_empty();
        if is_serving && is_there && self.traffic.is_none() && !self.oracles.requests.any_open() {
            // After a quorum recovery, etcd reuses the revisions of lost writes.
            self.told = 0;
            self.start_traffic_anew();
        }
        Ok(violations)
    }

    /// Runs the command that a status condition recommends, if the simulated user's reaction delay has passed.
    pub(super) async fn follow_advice(&mut self) -> Result<(), Stopped> {
        let Some(resource) = self.last.as_ref().and_then(|look| look.resource.as_ref()) else {
            return Ok(());
        };
        let Some(due) = self.user.due_advice(resource) else { return Ok(()) };
        let is_current = self.is_advised(&due);
        match &due {
            Advice::Annotate { key, value } => {
                if value.contains(placeholder::BACKUP) && !self.has_backup() {
                    return Ok(());
                }
                let value = self.expand(value).await?;
                let command = self.note_advice(format!("annotate {key}={value}"));
                self.attempt(&command, async |user, _| user.prepare_external_members(key).await)
                    .await?;
                self.annotate(key, &value, is_current).await
            }
            Advice::Delete(objects) => {
                self.note_destroyed();
                for (kind, name) in objects {
                    let command = self.note_advice(format!("delete {kind} {name}"));
                    self.attempt(&command, async |user, _| user.delete_object(kind, name).await)
                        .await?;
                }
                Ok(())
            }
        }
    }

    /// Whether a status condition currently recommends `command`.
    fn is_advised(&self, command: &Advice) -> bool {
        let resource = self.last.iter().flat_map(|look| &look.resource);
        resource.flat_map(advice::in_conditions).any(|it| it == *command)
    }

    async fn expand(&mut self, text: &str) -> Result<String, Stopped> {
        self.patiently(async |user, cluster| user.expand(&cluster.name, text).await).await
    }

    fn has_backup(&self) -> bool {
        self.last.iter().flat_map(|look| &look.backups).any(|it| it.content.is_some())
    }

    fn note_advice(&mut self, command: String) -> String {
        let what = format!("follows the advice to {command}");
        self.note(format!("user: {what}"));
        self.mark(About::User, what, None);
        command
    }

    fn note_destroyed(&mut self) {
        self.destroyed = Some(self.user.elapsed());
        self.oracles.note_damage();
    }

    /// Notifies the oracles of a fault that is about to be injected.
    pub(super) fn before_fault(&mut self, fault: &Fault) {
        let row = fault.row();
        if row.destroys_data {
            self.oracles.note_damage();
        }
        match row.damage {
            Some(Damage::StoreObject) => {
                self.oracles.has_lost_backup |= fault.lasts().is_none();
                self.oracles.requests.drop_floors();
            }
            Some(Damage::Schema) => self.oracles.spec.note_pruned_fields(),
            _ => {}
        }
    }
}
