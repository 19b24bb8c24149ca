//! Runs unscripted scenarios: actions may overlap in any way, and the [oracles](crate::oracles) judge the result.
//!
//! An action that is impossible at its moment is skipped. Clients keep running through quorum loss. Their history ends only
//! when the user makes a request that may lose writes, and a new one starts when that request is closed. The ledger client
//! covers the time in between.

mod checks;
mod requests;

use std::{sync::Arc, time::Duration};

use chaos::{Observation, Violation, fault::Damage, observation::Resource};
use operator::{api::PAUSED, identity::RESTORE_ANNOTATION};
use parking_lot::Mutex;
use serde_json::Value;

use super::{Run, Stopped};
use crate::{
    faults::Fault,
    inputs::placeholder,
    oracles::{
        advice::{self, Advice},
        durability::{Kind, Lineage, Requests, Seen},
        ledger::Ledger,
        spec::SpecOracle,
    },
    run::About,
    scenario::{
        Deed,
        actions::{Data, generic::ANNOTATE, meddling::DELETE_CLAIMS},
    },
    user::{Cluster, User},
    world::WorldFailed,
};

/// The cluster counts as serving for this long after the ledger client sent a write that was acknowledged.
const RECENT_WRITE: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Oracles {
    /// `None` until the user creates a cluster.
    ledger: Option<Arc<Mutex<Ledger>>>,
    requests: Requests,
    spec: SpecOracle,
    /// The EtcdCluster at the last observation; `null` while there is none.
    object: Arc<Value>,
    /// The last lineage that a status showed.
    lineage: Lineage,
    /// Whether a fault or the user has destroyed data since all members last agreed.
    is_damaged: bool,
    /// Whether a fault has removed an object from the backup store.
    has_lost_backup: bool,
    /// Whether the last restore was one that a condition recommended, and not the user's own idea.
    is_restore_advised: bool,
    /// The cluster has reached an end state that is correct, but in which the remaining expectations do not apply.
    is_finished: bool,
}

impl Oracles {
    /// When the last acknowledged write of the ledger was sent.
    fn last_write(&self) -> Option<Duration> {
        Some(self.ledger.as_ref()?.lock().last_acknowledged()?.sent)
    }

    fn note_damage(&mut self) {
        self.is_damaged = true;
        self.requests.drop_floors();
    }

    fn judge(&mut self, look: &Observation, has_fault: bool) -> Vec<Violation> {
        let resource = look.resource.as_ref();
        let lineage = lineage(&self.object);
        // Losses first: a request closes as soon as the ledger has seen its result.
        let losses = self.ledger.iter().flat_map(|ledger| ledger.lock().take_losses());
        let mut violations: Vec<_> = losses.filter_map(|it| self.requests.judge(&it)).collect();
        violations.extend(self.spec.judge(look, &self.object, has_fault));
        let is_running = |it: &Resource| {
            it.condition("Available") == Some(true) && !it.annotations.contains_key(PAUSED)
        };
        self.requests.observe(&Seen {
            at: look.at,
            lineage: lineage.as_ref(),
            is_undisturbed: !has_fault && resource.is_some_and(is_running),
            restore: resource.and_then(|it| it.annotations.get(RESTORE_ANNOTATION)),
            rejects_restore: resource.and_then(degraded_reason) == Some("RestorePending"),
            last_write: self.last_write(),
        });
        if let Some(lineage) = lineage {
            self.lineage = lineage;
        }
        violations
    }
}

fn lineage(object: &Value) -> Option<Lineage> {
    Some(Lineage {
        uid: object["metadata"]["uid"].as_str()?.to_owned(),
        cluster_id: object["status"]["clusterID"].as_str()?.to_owned(),
        recoveries: object["status"]["recoveries"].as_u64().unwrap_or(0),
    })
}

/// The reason of the `Degraded` condition while it is true.
fn degraded_reason(resource: &Resource) -> Option<&str> {
    let mut conditions = resource.conditions.iter();
    Some(&conditions.find(|it| it.kind == "Degraded" && it.holds == Some(true))?.reason)
}

impl Run<'_> {
    /// Has the user do something, or skips it if the cluster's state does not allow it.
    pub(super) async fn try_deed(&mut self, deed: &Deed) -> Result<(), Stopped> {
        if deed.is(&ANNOTATE) {
            self.annotate(deed.key(), deed.quoted(), false).await?;
            return self.look().await;
        }
        match deed.row.data {
            Data::Ends => {
                self.stop_traffic().await;
                self.deleted = Some(self.user.elapsed());
            }
            Data::GoesBack => self.open_request(Kind::Restore, deed.to_string(), None).await,
            Data::Moves => self.note_resize(),
            _ if deed.is(&DELETE_CLAIMS) => self.note_destroyed(),
            _ => {}
        }
        self.attempt(async |user, cluster| (deed.row.act)(user, cluster, deed).await).await?;
        if matches!(deed.row.data, Data::Begins | Data::BeginsAgain | Data::Returns) {
            self.request_new_cluster().await?;
            self.oracles.ledger.get_or_insert_with(|| self.user.start_ledger());
        }
        self.look().await
    }

    /// Does something that Kubernetes or etcd may refuse in the cluster's current state.
    async fn attempt(
        &mut self,
        act: impl AsyncFn(&User, &Cluster) -> Result<(), WorldFailed>,
    ) -> Result<(), Stopped> {
        let done = self.patiently(async |user, cluster| match act(user, cluster).await {
            Err(refused @ (WorldFailed::Kubernetes { .. } | WorldFailed::Etcd(_))) => {
                Ok(Some(refused))
            }
            other => other.map(|()| None),
        });
        if let Some(refused) = done.await? {
            self.note(format!("user: skipped, {refused}"));
        }
        Ok(())
    }

    /// Passes an observation to the oracles, and returns what they find.
    pub(super) async fn ask_oracles(
        &mut self,
        look: &Observation,
    ) -> Result<Vec<Violation>, Stopped> {
        let object = self.patiently(async |user, cluster| user.cluster_object(&cluster.name).await);
        self.oracles.object = object.await?.unwrap_or_default();
        let has_fault = !self.faults.is_over();
        let violations = self.oracles.judge(look, has_fault);
        let is_serving = self.oracles.last_write().is_some_and(|at| at + RECENT_WRITE > look.at);
        let is_settled =
            look.resource.as_ref().is_some_and(|it| look.settled_at(it.wanted).is_ok());
        let is_recent =
            self.destroyed.is_some_and(|at| self.oracles.last_write() <= Some(at + RECENT_WRITE));
        self.oracles.is_damaged &= !(is_serving && is_settled && !has_fault && !is_recent);
        let is_there = look.resource.is_some() || !look.others.is_empty();
        if is_serving && is_there && self.traffic.is_none() && !self.oracles.requests.any_open() {
            // After a quorum recovery, etcd gives out the revisions of lost writes a second time.
            self.told = 0;
            self.start_traffic_anew();
        }
        Ok(violations)
    }

    /// Runs the recommended command that is due, if there is one.
    pub(super) async fn follow_advice(&mut self) -> Result<(), Stopped> {
        let Some(resource) = self.last.as_ref().and_then(|look| look.resource.as_ref()) else {
            return Ok(());
        };
        let Some(due) = self.user.due_advice(resource) else { return Ok(()) };
        let is_current = advice::in_conditions(&resource.conditions).any(|it| it == due);
        match &due {
            Advice::Annotate { key, value } => {
                if value.contains(placeholder::BACKUP) && !self.has_backup() {
                    return Ok(());
                }
                self.note_advice(format!("annotate {key}={value}"));
                self.attempt(async |user, _| user.prepare_external_members(key).await).await?;
                self.annotate(key, value, is_current).await
            }
            Advice::Delete(objects) => {
                self.note_destroyed();
                for (kind, name) in objects {
                    self.note_advice(format!("delete {kind} {name}"));
                    self.attempt(async |user, _| user.delete_object(kind, name).await).await?;
                }
                Ok(())
            }
        }
    }

    fn has_backup(&self) -> bool {
        self.last.iter().flat_map(|look| &look.backups).any(|it| it.content.is_some())
    }

    fn note_advice(&mut self, command: String) {
        let what = format!("follows the advice to {command}");
        self.note(format!("user: {what}"));
        self.mark(About::User, what, None);
    }

    fn note_destroyed(&mut self) {
        self.destroyed = Some(self.user.elapsed());
        self.oracles.note_damage();
    }

    /// Tells the oracles about a fault that is about to be injected.
    pub(super) async fn before_fault(&mut self, fault: &Fault) {
        let row = fault.row();
        if row.destroys_data {
            self.oracles.note_damage();
        }
        match row.damage {
            Some(Damage::StoreObject) => {
                self.oracles.has_lost_backup = true;
                self.oracles.requests.drop_floors();
            }
            Some(Damage::Schema) => self.oracles.spec.note_pruned_fields(),
            _ => {}
        }
        // The user's own members bootstrap an empty cluster when they lose their data.
        let has_external = self.last.as_ref().is_some_and(|look| !look.others.is_empty());
        if row.destroys_data && has_external {
            self.open_request(Kind::UndetectableFault, fault.to_string(), None).await;
        }
    }
}
