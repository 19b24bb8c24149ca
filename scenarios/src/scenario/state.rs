//! Checks that each line of a scenario is valid after the lines before it. For example, a cluster cannot be scaled
//! before it is created.
//!
//! The parser and the scenario generator both track a [`ScenarioState`] for this purpose. The preconditions of each
//! action are in its `ActionDefinition`.
//!
//! Invariant: a line is rejected only if it would fail both in simulation and on a real cluster.

use super::{
    Action, Cluster, EtcdVersion, Expectation, Instruction, UserOwnedObject, VolumeRetention,
};

pub(super) fn require_condition(condition: bool, message: &str) -> Result<(), String> {
    if condition { Ok(()) } else { Err(message.to_owned()) }
}

/// How far a scenario has got in preparing a point-in-time restore. The variants are in the order of those steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PointInTimeRestorePreparationStage {
    /// Continuous backup is enabled, but no restore target has been recorded yet.
    Followed,
    /// The scenario has chosen the point in time to restore to, and has recorded the cluster's keys at that time.
    Noted,
    /// The cluster's status shows that continuous backup has archived all writes up to the chosen point in time.
    Stored,
}

/// The expected state of the cluster at one point in a scenario.
#[derive(Clone, Debug)]
pub struct ScenarioState {
    cluster: Cluster,
    traffic: bool,
    /// Desired member count, or `None` while the cluster does not exist.
    pub size: Option<u32>,
    /// A lower bound on the current member count, given that resizes may still be in progress. It is the lowest desired
    /// size since the last `expect N members within ...` line, or since the start.
    pub least: u32,
    pub version: EtcdVersion,
    /// Desired volume size in GiB.
    pub volume: u32,
    created: bool,
    /// Desired size of the second EtcdCluster, once it exists.
    pub beside: Option<u32>,
    /// The number of etcd members that run outside the operator's control. `None` if the user has never started any.
    pub elsewhere: Option<u32>,
    /// Whether the EtcdCluster has joined an external etcd cluster, and the external members are not yet removed.
    pub guest: bool,
    /// Whether the scenario has started an etcd cluster outside the operator's control that uses TLS with its own CA.
    pub has_external_tls: bool,
    pub paused: bool,
    /// Whether the simulated user has saved an approval command to run later. This is the `kubectl annotate` command
    /// that a status condition asks the user to run.
    pub noted: bool,
    /// A backup was requested.
    pub backed_up: bool,
    /// Whether backups and restore tests (drills) are scheduled.
    pub has_drills: bool,
    /// An in-place restore was requested.
    pub goes_back: bool,
    /// How far the scenario has prepared a point-in-time restore. `None` until continuous backup is enabled.
    pub moment: Option<PointInTimeRestorePreparationStage>,
    /// The Kubernetes objects that the user has created, such as ConfigMaps. The operator must leave them unchanged.
    pub own: Vec<UserOwnedObject>,
    /// Whether the scenario's EtcdUser exists: `Some(false)` after it was deleted, and `None` before it is created.
    pub tenant: Option<bool>,
    /// Whether a ResourceQuota limits the number of pods to the number of members, so that no extra pod can be created.
    pub fits: bool,
    /// Whether the user has deleted all member PVCs. Each PVC then disappears, with its data, when its pod is deleted.
    pub claims_go: bool,
    /// Whether an action has changed the cluster's CA. Members must then restart to load new certificates, which may
    /// happen at any later point in the scenario.
    pub awaits_signer: bool,
    /// Whether the scenario is in `unscripted` mode, where actions may overlap in any order. Some actions and
    /// expectations are valid only in this mode.
    pub unscripted: bool,
}

impl ScenarioState {
    #[must_use]
    pub(crate) fn new(cluster: &Cluster, traffic: bool, own: &[UserOwnedObject]) -> Self {
        Self {
            cluster: cluster.clone(),
            traffic,
            size: None,
            least: cluster.size,
            version: cluster.version,
            volume: 1,
            created: false,
            beside: None,
            elsewhere: None,
            guest: false,
            has_external_tls: false,
            paused: false,
            noted: false,
            backed_up: false,
            has_drills: false,
            goes_back: false,
            moment: None,
            own: own.to_vec(),
            tenant: None,
            fits: false,
            claims_go: false,
            awaits_signer: false,
            unscripted: false,
        }
    }

    /// Validates the next instruction and applies it to the state.
    ///
    /// # Errors
    ///
    /// Fails if the instruction is invalid at this point. The message says why and how to fix it.
    pub(crate) fn apply_instruction(&mut self, instruction: &Instruction) -> Result<(), String> {
        match instruction {
            Instruction::Do(Action::User(action)) => {
                (action.row.check_and_update_state)(self, action)
            }
            Instruction::Do(Action::InjectFault(it)) if it.fault.target().is_some() => {
                self.require_cluster()
            }
            Instruction::Do(Action::InjectFault(it))
                if it.fault.client_traffic_multiplier().is_some() =>
            {
                self.require_client_traffic()
            }
            Instruction::Do(Action::InjectFault(_) | Action::Wait(_) | Action::Heal) => Ok(()),
            Instruction::Expect(expectation) => self.apply_expectation(expectation),
        }
    }

    pub(super) fn create_cluster(&mut self) -> Result<(), String> {
        self.require_no_cluster()?;
        (self.created, self.has_drills) = (true, false);
        self.reset_spec();
        Ok(())
    }

    /// Resets the version, volume size and member count to their initial values.
    pub(super) fn reset_spec(&mut self) {
        (self.version, self.volume) = (self.cluster.version, 1);
        self.resize(self.cluster.size);
    }

    pub(super) fn resize(&mut self, size: u32) {
        self.size = Some(size);
        self.least = self.least.min(size);
    }

    #[must_use]
    pub(crate) fn are_new_pods_or_pvcs_rejected(&self) -> bool {
        self.fits || self.own.iter().any(UserOwnedObject::restricts_pod_or_pvc_creation)
    }

    pub(super) fn cluster_name(&self) -> &str {
        &self.cluster.name
    }

    pub(super) fn was_cluster_ever_created(&self) -> bool {
        self.created
    }

    pub(super) fn require_cluster_and_get_size(&self) -> Result<u32, String> {
        self.size.ok_or_else(|| {
            let what = if self.created { "was deleted before" } else { "is not created yet at" };
            let fix = if self.created { "" } else { ": add `create the cluster` first" };
            format!("this line needs the cluster, but the cluster {what} this point{fix}")
        })
    }

    pub(super) fn require_cluster(&self) -> Result<(), String> {
        self.require_cluster_and_get_size().map(drop)
    }

    pub(super) fn require_no_cluster(&self) -> Result<(), String> {
        let why = "the cluster already exists at this point. This line is valid only before the \
             cluster is created or after it is deleted";
        require_condition(self.size.is_none(), why)
    }

    pub(super) fn require_second_cluster_size(&self) -> Result<u32, String> {
        let fix = "add `create a second cluster of size 1` first";
        self.beside.ok_or_else(|| format!("there is no second cluster at this point: {fix}"))
    }

    pub(super) fn require_unscripted_mode(&self) -> Result<(), String> {
        let why = "this line works only in unscripted mode. Add the line `unscripted` before the \
                   first step";
        require_condition(self.unscripted, why)
    }

    pub(super) fn require_backup(&self) -> Result<(), String> {
        require_condition(self.backed_up, "there is no backup: add `back up the cluster` first")
    }

    pub(super) fn require_archived_restore_target(&self) -> Result<(), String> {
        let why = "this line needs a restore target, which is a point in time covered by \
            continuous backup. Before this line, add `record a restore target` and then \
            `expect the restore target is archived within 5m`";
        require_condition(self.moment == Some(PointInTimeRestorePreparationStage::Stored), why)
    }

    pub(super) fn require_etcd_user(&self) -> Result<(), String> {
        let why = "there is no EtcdUser at this point: add `create an EtcdUser` first";
        require_condition(self.tenant == Some(true), why)
    }

    fn apply_expectation(&mut self, expectation: &Expectation) -> Result<(), String> {
        use Expectation::*;
        match expectation {
            Beside { count, .. } => {
                let size = self.require_second_cluster_size()?;
                let why = format!(
                    "this line expects size {count}, but the second cluster's desired size is \
                     {size} at this point"
                );
                require_condition(*count == size, &why)
            }
            Members { count, .. } => {
                self.check_size_expectation_is_valid(*count)?;
                (self.least, self.claims_go) = (*count, false);
                Ok(())
            }
            Stays { count, .. } => self.check_size_expectation_is_valid(*count),
            Tenant { admitted, .. } => {
                self.require_cluster()?;
                if *admitted || self.tenant.is_none() {
                    return self.require_etcd_user();
                }
                let why = "the EtcdUser still exists: add `delete the EtcdUser` first";
                require_condition(self.tenant == Some(false), why)
            }
            Oracle { .. } => self.require_unscripted_mode().and(self.require_cluster()),
            NothingLeft { .. } => self.require_cluster_deleted(VolumeRetention::Deleted),
            OnlyVolumesLeft { .. } => self.require_cluster_deleted(VolumeRetention::Kept),
            Condition { .. } | ConditionStays { .. } | StatusNames { .. } => self.require_cluster(),
            Latency { .. } => self.require_client_traffic(),
            BackedUp { .. }
            | BackupNames { .. }
            | BackupReadable
            | Restored { .. }
            | Drilled { .. }
            | MomentStored { .. }
            | MomentReadable => self.validate_backup_expectation(expectation),
            NoStall { .. } | FailedRequests { .. } | WritesReadable => {
                self.require_traffic_and_members()
            }
            SameData => {
                let why = "this line compares the members' data, but the cluster has size 0 here";
                require_condition(self.require_cluster_and_get_size()? > 0, why)
            }
            OwnUntouched => require_condition(
                !self.own.is_empty(),
                "the user owns no objects at this point, so this line has nothing to check. \
                 Create one first with a line such as `a ConfigMap named NAME exists`",
            ),
            NoViolation => Ok(()),
        }
    }

    /// Checks that earlier scenario lines make a backup or restore expectation possible. For example, a scenario must
    /// request a backup before it expects one to complete.
    fn validate_backup_expectation(&mut self, expectation: &Expectation) -> Result<(), String> {
        use Expectation::*;
        match expectation {
            BackedUp { .. } | BackupNames { .. } | BackupReadable if !self.backed_up => {
                let fix = "add `back up the cluster` first";
                Err(format!("no backup was requested before this point: {fix}"))
            }
            // A full backup also holds the revisions before it.
            BackedUp { .. } if self.moment == Some(PointInTimeRestorePreparationStage::Noted) => {
                self.moment = Some(PointInTimeRestorePreparationStage::Stored);
                Ok(())
            }
            BackupReadable => self.require_cluster(),
            Drilled { .. } => {
                let size = self.require_cluster_and_get_size()?;
                let why = "this line waits for a drill (restore test), but nothing is backed up \
                    while the cluster is at size 0. Scale the cluster up first";
                require_condition(size > 0, why)?;
                let why = "no drills (restore tests) are scheduled at this point: add `schedule \
                     backups and drills every 2m` first";
                require_condition(self.has_drills, why)
            }
            MomentStored { .. } => {
                self.require_cluster()?;
                let why = "no earlier line records a point in time to restore to: add `record a \
                    restore target` first";
                let has_target = self.moment >= Some(PointInTimeRestorePreparationStage::Noted);
                require_condition(has_target, why)?;
                self.moment = Some(PointInTimeRestorePreparationStage::Stored);
                Ok(())
            }
            MomentReadable => self.require_cluster().and(self.require_archived_restore_target()),
            Restored { .. } => {
                let why = "no restore was requested before this point: add `restore the cluster \
                           in place` first";
                require_condition(self.goes_back, why)
            }
            _ => Ok(()),
        }
    }

    /// Fails if a scenario line that expects `count` members is invalid at this point in the scenario. `count` must be
    /// the desired size, and the cluster must not be paused. Unless `count` is 0, the cluster must also have no
    /// external members.
    fn check_size_expectation_is_valid(&self, count: u32) -> Result<(), String> {
        let size = self.require_cluster_and_get_size()?;
        let why = format!(
            "this line expects size {count}, but the cluster's desired size is \
            {size} at this point"
        );
        require_condition(count == size, &why)?;
        require_condition(!self.paused, "the cluster is paused: add `resume the cluster` first")?;
        let why = "the member count cannot be checked while the cluster has members that the \
             operator does not manage: add `remove the external members` first";
        require_condition(!self.guest || size == 0, why)
    }

    fn require_cluster_deleted(&self, volumes: VolumeRetention) -> Result<(), String> {
        let why = "the cluster was not deleted before this point: add `delete the cluster` first";
        require_condition(self.size.is_none() && self.created, why)?;
        let why = match self.cluster.volumes {
            VolumeRetention::Kept => {
                "this line expects the volumes to be gone, but this cluster's volumes are kept \
                 after deletion. Either use `expect only volumes are left within 2m`, or append \
                 `, volumes deleted with it` to the `cluster` line"
            }
            VolumeRetention::Deleted => {
                "this line expects the volumes to remain, but deleting this cluster also deletes \
                 its volumes: use `expect nothing is left within 2m`"
            }
        };
        require_condition(volumes == self.cluster.volumes, why)
    }

    fn require_client_traffic(&self) -> Result<(), String> {
        let why = "this line needs client traffic: add a `traffic:` line before the first step";
        require_condition(self.traffic, why)
    }

    fn require_traffic_and_members(&self) -> Result<(), String> {
        self.require_client_traffic()?;
        let has_members = self.require_cluster_and_get_size()? > 0 || self.elsewhere > Some(0);
        let why = "this line needs members that serve clients, but the cluster has size 0 here";
        require_condition(has_members, why)
    }
}
