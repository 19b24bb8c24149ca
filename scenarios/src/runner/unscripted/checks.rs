//! The expectations that end an unscripted scenario; see [`Oracle`].

use std::time::Duration;

use chaos::{Observation, observation::Resource};
use operator::identity::RESTORE_ANNOTATION;
use serde_json::{Value, json};

use super::{
    Run, Stopped,
    state::{degraded_reason, release},
};
use crate::{
    inputs::{TABLE, Yaml, document},
    oracles::{advice, objects::Settings, spec},
    report::Verdict,
    scenario::{Expectation, Oracle},
    user::beside,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Time a dead end must persist before it is accepted. The operator offers a recovery one minute after quorum loss.
const DEAD_END_AFTER: Duration = Duration::from_secs(150);

/// Reasons of the `Degraded` condition that indicate a lost quorum.
const WITHOUT_QUORUM: [&str; 3] = ["QuorumLost", "MembershipUnknown", "Recovering"];

/// The result of one poll.
enum Progress {
    Done,
    /// The part of the expectation that is not met yet.
    Waiting(String),
    /// The expectation cannot be met, for a reason that the conditions report and that is not the operator's fault.
    DeadEnd(String),
}

impl Run<'_> {
    pub(in crate::runner) async fn check(
        &mut self,
        expectation: &Expectation,
        oracle: &Oracle,
    ) -> Result<(), Stopped> {
        match oracle {
            _ if self.oracles.is_finished => {
                self.skip(expectation, "the cluster is in an unrecoverable state");
                Ok(())
            }
            _ if self.oracles.is_creation_rejected && self.seen().is_err() => {
                self.skip(expectation, "the API server rejected the creation of the cluster");
                Ok(())
            }
            Oracle::Recovers => self.recovers(expectation).await,
            Oracle::Converges => self.converges(expectation).await,
            Oracle::BackupSucceeds => self.backup_succeeds(expectation).await,
            Oracle::EditHasEffect(patch) => self.edit_has_effect(expectation, patch).await,
            Oracle::SameAsNew => self.same_as_new(expectation).await,
        }
    }

    async fn poll(
        &mut self,
        expectation: &Expectation,
        progress: impl AsyncFn(&mut Self) -> Result<Progress, Stopped>,
    ) -> Result<(), Stopped> {
        let deadline = self.user.elapsed() + expectation.longest();
        let mut dead_end_since = None;
        loop {
            self.look().await?;
            let now = self.user.elapsed();
            match progress(self).await? {
                Progress::Done => return Ok(()),
                Progress::DeadEnd(why)
                    if now >= *dead_end_since.get_or_insert(now) + DEAD_END_AFTER =>
                {
                    self.skip(expectation, &format!("the cluster cannot make progress: {why}"));
                    self.oracles.is_finished = true;
                    return Ok(());
                }
                Progress::DeadEnd(_) => {}
                Progress::Waiting(missing) if now >= deadline => {
                    let reason = format!("`{expectation}` did not come true: {missing}");
                    return Err(Stopped::new(Verdict::Liveness, reason));
                }
                Progress::Waiting(_) => dead_end_since = None,
            }
            self.pass_up_to(POLL_INTERVAL, POLL_INTERVAL).await?;
        }
    }

    fn seen(&self) -> Result<(&Observation, &Resource), Stopped> {
        let seen = self.last.as_ref().and_then(|look| Some((look, look.resource.as_ref()?)));
        let reason = "the EtcdCluster does not exist, so there is nothing to check".to_owned();
        seen.ok_or(Stopped::new(Verdict::Crash, reason))
    }

    async fn recovers(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        let began = self.user.elapsed();
        self.poll(expectation, async |run| {
            let (look, resource) = run.seen()?;
            // While it rejects the spec, the operator does not finish a resize or a join.
            let keeps_members = spec::rejection(&run.oracles.object).is_some()
                && look.pods.iter().all(|pod| pod.ready);
            if !keeps_members && look.members_agree(resource.wanted).is_err() {
                return Ok(run.dead_end(look, resource).unwrap_or_else(|| stuck(resource)));
            }
            let needs_copy_by_hand = !run.has_backup()
                && look.pods.iter().all(|pod| pod.volume_going)
                && advice::names_step(resource, "`etcdctl snapshot save`");
            let is_served =
                run.oracles.last_write() > Some(began) && run.user.serves_new_client().await;
            Ok(match (is_served, resource.condition("Available")) {
                (true, Some(true)) => Progress::Done,
                (true, _) => stuck(resource),
                (false, _) if needs_copy_by_hand => {
                    Progress::DeadEnd("all its PVCs are deleted, and it has no backup".to_owned())
                }
                (false, _) => {
                    Progress::Waiting("the members agree, but clients are not served".to_owned())
                }
            })
        })
        .await
    }

    fn dead_end(&self, look: &Observation, resource: &Resource) -> Option<Progress> {
        let (oracles, reason) = (&self.oracles, degraded_reason(resource)?);
        let object = &oracles.object;
        let has_restore = resource.annotations.contains_key(RESTORE_ANNOTATION)
            || object["status"]["clusterID"].is_null()
                && object["spec"]["bootstrap"]["restore"].is_object();
        let must_restore = oracles.is_restore_possible
            && !oracles.has_lost_backup
            && !skips_a_minor_release(object)
            && release(&resource.version) >= oracles.newest_release;
        let is_rejected = match reason {
            "Restoring" | "RestorePending" => has_restore && !must_restore,
            "JoinRefused" | "EarlierClusterKept" => true,
            _ => false,
        };
        if is_rejected {
            return Some(Progress::DeadEnd(format!(
                "its restore, join or volume source was rejected ({reason})"
            )));
        }
        let has_external_copy = look.others.iter().any(|pod| pod.member.is_some());
        if reason == "QuorumLost"
            && has_external_copy
            && advice::names_step(resource, "stop the external members")
        {
            return Some(Progress::DeadEnd(
                "the conditions require manual steps on external members".to_owned(),
            ));
        }
        if !oracles.is_damaged || self.has_backup() || !WITHOUT_QUORUM.contains(&reason) {
            return None;
        }
        self.without_usable_copy(look, resource).map(Progress::DeadEnd)
    }

    /// Returns why the simulated user cannot recover from the members' volumes, or `None` if recovery is possible.
    ///
    /// Simulated volumes have no database file to restore. If only learners have data, the run ends once the advice
    /// names a PVC and data directory that really hold a copy.
    fn without_usable_copy(&self, look: &Observation, resource: &Resource) -> Option<String> {
        let lasting = look.pods.iter().filter(|pod| !pod.volume_going);
        let copies: Vec<_> = lasting.filter(|pod| self.user.has_data(pod)).collect();
        if copies.is_empty() {
            return Some("no volume or backup holds its data".to_owned());
        }
        let recorded = || self.oracles.object["status"]["members"].as_array().into_iter().flatten();
        let only_learners = copies.iter().all(|pod| match &pod.member {
            Some(member) => member.learner,
            None => recorded().any(|it| it["name"] == pod.name.as_str() && it["learner"] == true),
        });
        let named = copies.iter().find(|pod| {
            let mut members = self.user.members_with_data(pod).into_iter();
            only_learners && members.any(|id| advice::names_database(resource, &pod.name, id))
        })?;
        Some(format!(
            "the conditions point to the data of learner {}, which the simulator cannot restore",
            named.name
        ))
    }

    async fn converges(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        self.poll(expectation, async |run| {
            let (look, resource) = run.seen()?;
            let is_ready = resource.condition("Ready") == Some(true)
                && resource.condition("Progressing") == Some(false);
            Ok(match (spec::rejection(&run.oracles.object), look.settled_at(resource.wanted)) {
                (Some((reason, _)), _) => {
                    Progress::DeadEnd(format!("its spec is rejected ({reason})"))
                }
                (None, Ok(())) if is_ready => Progress::Done,
                (None, _) if awaits_impossible_backup(&run.oracles.object) => Progress::DeadEnd(
                    "its version change needs a backup, and the simulator does not provide the \
                     configured store"
                        .to_owned(),
                ),
                (None, Err(missing)) if is_ready => {
                    Progress::Waiting(format!("the cluster is Ready, but {missing}"))
                }
                (None, _) => run.dead_end(look, resource).unwrap_or_else(|| stuck(resource)),
            })
        })
        .await
    }

    async fn backup_succeeds(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        if !TABLE.has_reachable_store(&self.oracles.object["spec"]) {
            self.skip(expectation, "the spec has no backup store that the simulator provides");
            return Ok(());
        }
        let name = format!("check-{}", self.user.elapsed().as_millis());
        let backup = Yaml::from(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": self.scenario.cluster.name}},
        }));
        self.patiently(async |user, cluster| user.apply(&cluster.name, &backup).await).await?;
        self.poll(expectation, async |run| {
            let mut backups = run.seen()?.0.backups.iter();
            Ok(match backups.any(|it| it.name == name && it.content.is_some()) {
                true => Progress::Done,
                false => Progress::Waiting(
                    "the cluster is healthy, but its backup does not complete".to_owned(),
                ),
            })
        })
        .await
    }

    async fn settings(&mut self, cluster: &Value) -> Result<Settings, Stopped> {
        self.patiently(async |user, _| user.settings_of(cluster).await).await
    }

    async fn edit_has_effect(
        &mut self,
        expectation: &Expectation,
        patch: &Yaml,
    ) -> Result<(), Stopped> {
        let cluster = self.oracles.object.clone();
        let before = self.settings(&cluster).await?;
        self.note(format!("user: patch the spec with {patch}"));
        self.note_resize();
        self.patiently(async |user, cluster| user.patch_spec(&cluster.name, patch).await).await?;
        self.poll(expectation, async |run| {
            let is_rejected = spec::rejection(&run.oracles.object).is_some();
            Ok(match is_rejected || run.settings(&cluster).await? != before {
                true => Progress::Done,
                false => Progress::Waiting(format!(
                    "the edit of {} changes no object, and no condition rejects it",
                    document::first_path(patch.value())
                )),
            })
        })
        .await
    }

    async fn same_as_new(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        let (edited, name) = (self.oracles.object.clone(), beside(&self.scenario.cluster.name));
        let mut spec = edited["spec"].clone();
        document::remove(&mut spec, "bootstrap");
        let manifest = Yaml::from(json!({
            "apiVersion": edited["apiVersion"], "kind": edited["kind"], "metadata": {"name": name}, "spec": spec,
        }));
        self.patiently(async |user, _| user.apply(&name, &manifest).await).await?;
        self.poll(expectation, async |run| {
            let new = run.patiently(async |user, _| user.cluster_object(&name).await).await?;
            // This matches the scheduler's error text.
            if new
                .as_ref()
                .is_some_and(|it| it["status"]["conditions"].to_string().contains(" Insufficient "))
            {
                return Ok(Progress::DeadEnd(
                    "the nodes have no room for a second cluster".to_owned(),
                ));
            }
            let Some(new) = new.filter(|it| it["status"]["phase"] == "Running") else {
                return Ok(Progress::Waiting(
                    "a new cluster with the same spec does not start".to_owned(),
                ));
            };
            let (edited, new) = (run.settings(&edited).await?, run.settings(&new).await?);
            Ok(edited.difference(&new).map_or(Progress::Done, |[path, edited, new]| {
                Progress::Waiting(format!("{path} is {edited}, and {new} in a new cluster"))
            }))
        })
        .await
    }
}

/// Returns the etcd `(major, minor)` versions in the spec and in the status.
fn wanted_and_running(object: &Value) -> Option<((u16, u16), (u16, u16))> {
    let minor = |part: &str| object[part]["version"].as_str().and_then(release);
    minor("spec").zip(minor("status"))
}

/// Whether the spec requests an upgrade that skips a minor version, which the operator rejects.
fn skips_a_minor_release(object: &Value) -> bool {
    wanted_and_running(object).is_some_and(|((_, wanted), (_, running))| wanted > running + 1)
}

/// Whether a minor version change is waiting for a backup to an unreachable store.
fn awaits_impossible_backup(object: &Value) -> bool {
    object["spec"]["backup"]["store"].is_object()
        && !TABLE.has_reachable_store(&object["spec"])
        && wanted_and_running(object).is_some_and(|(wanted, running)| wanted != running)
}

/// Describes a stuck operator by its condition reason, so that runs with the same cause are grouped together.
fn stuck(resource: &Resource) -> Progress {
    let progressing = resource.conditions.iter().find(|it| it.kind == "Progressing");
    let reason = degraded_reason(resource).or(progressing.map(|it| it.reason.as_str()));
    Progress::Waiting(format!("the operator is stuck at {}", reason.unwrap_or("an empty status")))
}
