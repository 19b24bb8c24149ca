//! Tracks the expected cluster state while a scenario is parsed or generated, and rejects instructions that are invalid
//! in that state.
//!
//! The rules for a user action are in its definition. Invariants: a rejected sequence could never pass in any world.

use super::{Action, Cluster, EtcdVersion, Expectation, Instruction, UserObject, VolumeRetention};

const NO_SECOND_CLUSTER_ERROR: &str =
    "there is no second cluster at this point: add `create a second cluster of size 1` first";

const NO_ETCD_USER_ERROR: &str =
    "there is no EtcdUser at this point: add `create an EtcdUser` first";

const NO_DRILLS_ERROR: &str =
    "no drills are scheduled at this point: add `schedule backups and drills every 2m` first";

const EXTERNAL_MEMBERS_ERROR: &str =
    "the cluster still has external members at this point: add `let the others go` first";

/// A scenario's progress towards a target for point-in-time recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RestoreTargetStage {
    /// Continuous backup is enabled.
    Followed,
    /// The cluster's keys were recorded as the restore target.
    Noted,
    /// The backup store covers the restore target.
    Stored,
}

/// The expected state of the cluster at one point in a scenario.
#[derive(Clone, Debug)]
pub struct ScenarioState {
    cluster: Cluster,
    traffic: bool,
    /// Desired member count, or `None` while the cluster does not exist.
    pub size: Option<u32>,
    /// The smallest desired size since the cluster was last expected to be healthy.
    pub least: u32,
    pub version: EtcdVersion,
    /// Desired volume size in GiB.
    pub volume: u32,
    created: bool,
    /// Desired size of the second EtcdCluster, once it exists.
    pub beside: Option<u32>,
    /// Number of external members, once the user has started any.
    pub elsewhere: Option<u32>,
    /// The cluster joined external members, and their removal is not approved yet.
    pub guest: bool,
    /// Reconciliation is paused.
    pub paused: bool,
    /// An approval was saved for later use.
    pub noted: bool,
    /// A backup was requested.
    pub backed_up: bool,
    /// Backups and drills are scheduled.
    pub has_drills: bool,
    /// An in-place restore was requested.
    pub goes_back: bool,
    /// Progress towards a restore target, once continuous backup is enabled.
    pub moment: Option<RestoreTargetStage>,
    /// Kubernetes objects that the user owns.
    pub own: Vec<UserObject>,
    /// Whether the EtcdUser exists; `None` if it was never created.
    pub tenant: Option<bool>,
    /// The number of pods is limited to the number of members.
    pub fits: bool,
    /// All PVCs are being deleted; only running pods keep their volumes alive.
    pub claims_go: bool,
    /// The cluster's certificates are to be signed by an external issuer.
    pub awaits_signer: bool,
    /// The heading says `unscripted`.
    pub unscripted: bool,
}

impl ScenarioState {
    /// Creates the state before the first step.
    #[must_use]
    pub fn new(cluster: &Cluster, traffic: bool, own: &[UserObject]) -> Self {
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
    pub fn apply_instruction(&mut self, instruction: &Instruction) -> Result<(), String> {
        match instruction {
            Instruction::Do(Action::User(deed)) => (deed.row.tell)(self, deed),
            Instruction::Do(Action::Strike(strike)) if strike.fault.target().is_some() => {
                self.require_cluster().map(drop)
            }
            Instruction::Do(Action::Strike(strike)) if strike.fault.factor().is_some() => {
                self.require_traffic()
            }
            Instruction::Do(Action::Strike(_) | Action::Wait(_) | Action::Heal) => Ok(()),
            Instruction::Expect(expectation) => self.apply_expectation(expectation),
        }
    }

    /// Records that the user creates the cluster declared in the heading.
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

    /// Whether Kubernetes rejects new pods or new PVCs.
    #[must_use]
    pub fn is_admission_blocked(&self) -> bool {
        self.fits || self.own.iter().any(UserObject::restricts_admission)
    }

    /// The name of the EtcdCluster.
    pub(super) fn cluster_name(&self) -> &str {
        &self.cluster.name
    }

    pub(super) fn was_created(&self) -> bool {
        self.created
    }

    /// Returns the desired size, or an error if the cluster does not exist.
    pub(super) fn require_cluster(&self) -> Result<u32, String> {
        self.size.ok_or_else(|| {
            let what = if self.created { "was deleted before" } else { "is not created yet at" };
            let cure = if self.created { "" } else { ": add `create the cluster` first" };
            format!("the cluster {what} this point{cure}")
        })
    }

    pub(super) fn require_no_cluster(&self) -> Result<(), String> {
        let why = || "the cluster already exists at this point".to_owned();
        self.size.is_none().then_some(()).ok_or_else(why)
    }

    pub(super) fn require_second_cluster(&self) -> Result<u32, String> {
        self.beside.ok_or_else(|| NO_SECOND_CLUSTER_ERROR.to_owned())
    }

    pub(super) fn require_unscripted(&self) -> Result<(), String> {
        let why =
            || "this needs the oracles: add the line `unscripted` before the first step".to_owned();
        self.unscripted.then_some(()).ok_or_else(why)
    }

    pub(super) fn require_backup(&self) -> Result<(), String> {
        let why = || "there is no backup: add `back up the cluster` first".to_owned();
        self.backed_up.then_some(()).ok_or_else(why)
    }

    pub(super) fn require_restore_target(&self) -> Result<(), String> {
        let first =
            "add `note what the cluster has` and `expect what was noted is stored within 5m` first";
        let is_stored = self.moment == Some(RestoreTargetStage::Stored);
        is_stored
            .then_some(())
            .ok_or_else(|| format!("no restore target is known to be in the backup store: {first}"))
    }

    pub(super) fn require_etcd_user(&self) -> Result<(), String> {
        (self.tenant == Some(true)).then_some(()).ok_or_else(|| NO_ETCD_USER_ERROR.to_owned())
    }

    fn apply_expectation(&mut self, expectation: &Expectation) -> Result<(), String> {
        match expectation {
            Expectation::Beside { count, .. } => {
                let size = self.require_second_cluster()?;
                if *count != size {
                    return Err(format!(
                        "the second cluster's desired size is {size} at this point"
                    ));
                }
            }
            Expectation::Members { count, .. } | Expectation::Stays { count, .. } => {
                let size = self.check_expected_size(*count)?;
                if matches!(expectation, Expectation::Members { .. }) {
                    (self.least, self.claims_go) = (size, false);
                }
            }
            Expectation::Tenant { admitted, .. } => {
                self.require_cluster().map(drop)?;
                match (self.tenant, admitted) {
                    (None, _) | (Some(false), true) => return Err(NO_ETCD_USER_ERROR.to_owned()),
                    (Some(true), false) => {
                        return Err(
                            "the EtcdUser still exists: add `delete the EtcdUser` first".to_owned()
                        );
                    }
                    (Some(true), true) | (Some(false), false) => {}
                }
            }
            Expectation::Oracle { .. } => {
                self.require_unscripted().and(self.require_cluster().map(drop))?
            }
            Expectation::NothingLeft { .. } => self.require_deleted(VolumeRetention::Deleted)?,
            Expectation::OnlyVolumesLeft { .. } => self.require_deleted(VolumeRetention::Kept)?,
            Expectation::Condition { .. } | Expectation::StatusNames { .. } => {
                self.require_cluster().map(drop)?;
            }
            Expectation::BackedUp { .. }
            | Expectation::BackupNames { .. }
            | Expectation::BackupReadable
            | Expectation::Restored { .. }
            | Expectation::Drilled { .. }
            | Expectation::MomentStored { .. }
            | Expectation::MomentReadable => self.apply_backup_expectation(expectation)?,
            Expectation::NoStall { .. } | Expectation::WritesReadable => self.require_readable()?,
            Expectation::SameData => {
                if self.require_cluster()? == 0 {
                    return Err(
                        "there are no members to compare while the cluster is at size 0".to_owned()
                    );
                }
            }
            Expectation::OwnUntouched if self.own.is_empty() => {
                let why = "the user owns no objects at this point";
                return Err(format!("{why}: add `a ConfigMap named NAME exists` first"));
            }
            Expectation::OwnUntouched | Expectation::NoViolation => {}
        }
        Ok(())
    }

    /// Checks that the backup, drill or restore that `expectation` refers to was requested earlier.
    fn apply_backup_expectation(&mut self, expectation: &Expectation) -> Result<(), String> {
        match expectation {
            Expectation::BackedUp { .. }
            | Expectation::BackupNames { .. }
            | Expectation::BackupReadable
                if !self.backed_up =>
            {
                return Err(
                    "no backup was requested before this point: add `back up the cluster` first"
                        .to_owned(),
                );
            }
            Expectation::BackupReadable => self.require_cluster().map(drop)?,
            Expectation::Drilled { .. } => {
                if self.require_cluster()? == 0 {
                    return Err("nothing is backed up while the cluster is at size 0".to_owned());
                }
                if !self.has_drills {
                    return Err(NO_DRILLS_ERROR.to_owned());
                }
            }
            Expectation::MomentStored { .. } => {
                self.require_cluster()?;
                if self.moment < Some(RestoreTargetStage::Noted) {
                    return Err(
                        "no restore target was recorded before this point: add `note what the \
                         cluster has` first"
                            .to_owned(),
                    );
                }
                self.moment = Some(RestoreTargetStage::Stored);
            }
            Expectation::MomentReadable => {
                self.require_cluster()?;
                self.require_restore_target()?;
            }
            Expectation::Restored { .. } if !self.goes_back => {
                return Err(
                    "no restore was requested before this point: add `restore the cluster in \
                     place` first"
                        .to_owned(),
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that `count` is the desired size and the cluster is neither paused nor joined to external members.
    /// Returns the size.
    fn check_expected_size(&self, count: u32) -> Result<u32, String> {
        let size = self.require_cluster()?;
        if count != size {
            return Err(format!("the cluster's desired size is {size} at this point"));
        }
        if self.paused {
            return Err("the cluster is paused: add `end the pause` first".to_owned());
        }
        (!self.guest || size == 0).then_some(size).ok_or_else(|| EXTERNAL_MEMBERS_ERROR.to_owned())
    }

    fn require_deleted(&self, volumes: VolumeRetention) -> Result<(), String> {
        if self.size.is_some() || !self.created {
            return Err(
                "the cluster was not deleted before this point: add `delete the cluster` first"
                    .to_owned(),
            );
        }
        match (volumes, self.cluster.volumes) {
            (VolumeRetention::Deleted, VolumeRetention::Kept) => {
                Err("this cluster's volumes are kept: expect \
                `only volumes are left`, or end the heading with `, volumes deleted with it`"
                    .to_owned())
            }
            (VolumeRetention::Kept, VolumeRetention::Deleted) => {
                Err("this cluster's volumes are deleted with it: expect `nothing is left`"
                    .to_owned())
            }
            _ => Ok(()),
        }
    }

    fn require_traffic(&self) -> Result<(), String> {
        if !self.traffic {
            return Err(
                "this needs client traffic: add a `traffic:` line before the first step".to_owned()
            );
        }
        Ok(())
    }

    fn require_readable(&self) -> Result<(), String> {
        self.require_traffic()?;
        match self.require_cluster()? {
            0 if self.elsewhere > Some(0) => Ok(()),
            0 => Err("nothing can be read while the cluster is at size 0".to_owned()),
            _ => Ok(()),
        }
    }
}
