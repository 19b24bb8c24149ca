//! Computes the etcd revision up to which all writes must survive a restore or recovery (the *floor*).

use bytes::Bytes;
use chaos::Observation;
use serde_json::Value;

use super::{durability::RevisionThatMustSurvive, state::UnscriptedOracleState};
use crate::checks::store::stored_revisions;

impl UnscriptedOracleState {
    fn is_promised_time(&self, target: &str) -> bool {
        let promised = self.restorable_times.as_ref();
        target.parse().is_ok_and(|time| promised.is_some_and(|it| it.contains(&time)))
    }

    /// Returns the revision up to which all writes must survive a recovery. This is the highest revision that the
    /// backup store can restore or that a responding voter has.
    pub(crate) fn floor_for_recovery(
        &self,
        store: &[(String, Bytes)],
        settled: Option<&Observation>,
    ) -> Option<RevisionThatMustSurvive> {
        let because = "the backup store had every write up to revision";
        let stored = stored_revisions(store, &self.lineage);
        let stored = stored.map(|it| RevisionThatMustSurvive { revision: it.restorable, because });
        stored.max(self.highest_voter_revision(settled))
    }

    /// `settled` is the last observation, if the operator can reach all the data that it shows.
    pub(crate) fn highest_voter_revision(
        &self,
        settled: Option<&Observation>,
    ) -> Option<RevisionThatMustSurvive> {
        let pods =
            settled.iter().flat_map(|observed| &observed.pods).filter(|pod| !pod.volume_going);
        let voters = pods.filter_map(|pod| pod.member.as_ref()).filter(|member| {
            !member.learner && format!("{:x}", member.cluster) == self.lineage.cluster_id
        });
        let because = "a surviving member had revision";
        voters.map(|it| RevisionThatMustSurvive { revision: it.revision, because }).max()
    }

    /// Returns the durability requirement for a restore to `revision`: all writes up to that revision must survive.
    ///
    /// Returns `None` after a quorum recovery, because etcd then reuses revision numbers for different writes.
    pub(crate) fn floor_for_restore_to(
        &self,
        revision: Option<i64>,
    ) -> Option<RevisionThatMustSurvive> {
        let revision = revision.filter(|_| self.lineage.recoveries == 0)?;
        Some(RevisionThatMustSurvive { revision, because: "the user asked to restore revision" })
    }

    /// Returns the revision of the last acknowledged write. A new cluster that reuses the volumes of the deleted
    /// cluster `uid` must still have that write. Returns `None` if this cannot be required: `uid` is not the most
    /// recent cluster, or some of its data was destroyed.
    pub(crate) fn floor_on_reused_volumes(&self, uid: &str) -> Option<RevisionThatMustSurvive> {
        let last = self.ledger.as_ref()?.lock().last_acknowledged()?;
        let is_intact = uid == self.lineage.uid && !self.is_damaged;
        let because = "those volumes held every write up to revision";
        is_intact.then_some(RevisionThatMustSurvive { revision: last.revision, because })
    }

    /// Records whether the restore that the annotation `value` requests must succeed.
    pub(crate) fn record_restore_annotation(
        &mut self,
        value: &str,
        floor: Option<&RevisionThatMustSurvive>,
        is_recommended: bool,
    ) {
        let names_backup = floor.is_some() && !value.contains('@');
        let is_promised = value.split_once('@').is_some_and(|it| self.is_promised_time(it.1));
        self.is_in_place_restore_possible = is_recommended || names_backup || is_promised;
        // The status recommends a restore only for an outage, and rejects it once that has ended.
        self.was_restore_obstructed = value.contains("/outage-");
    }

    /// Records whether the `spec.bootstrap.restore` of the recreated cluster `object` must succeed, and returns its floor.
    pub(crate) fn record_bootstrap(
        &mut self,
        object: &Value,
        read_store: impl Fn() -> Vec<(String, Bytes)>,
    ) -> Option<RevisionThatMustSurvive> {
        let restore = &object["spec"]["bootstrap"]["restore"];
        let is_named = restore["from"].as_str().is_some_and(|it| it != "latest");
        let floor = match &restore["to"] {
            _ if restore["cluster"].is_null() || is_named => None,
            // If the store has a gap, the restore has to fail instead of stopping there.
            Value::Null => {
                stored_revisions(&read_store(), &self.lineage).map(|it| RevisionThatMustSurvive {
                    revision: it.highest,
                    because: "the backup store had data up to revision",
                })
            }
            to => self.floor_for_restore_to(to.as_i64().or_else(|| to.as_str()?.parse().ok())),
        };
        let is_promised =
            !is_named && restore["to"].as_str().is_some_and(|it| self.is_promised_time(it));
        // Without a UID, the name may stand for several clusters in the store.
        let is_unique =
            restore["cluster"].as_str().is_some_and(|it| it.ends_with(&self.lineage.uid));
        self.is_bootstrap_restore_possible =
            is_unique && (restore["to"].is_null() && floor.is_some() || is_promised);
        floor
    }
}
