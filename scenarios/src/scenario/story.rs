//! What makes sense when: how far the story has got while it is read, or made up.
//!
//! Owns: what has become of the cluster and of what is around it, and the rules that a single sentence cannot break,
//! only a sequence of them. Those about an action are in its row.
//! Always holds: what a rule refuses could never pass in any world.

use super::{Action, Cluster, EtcdVersion, Expectation, Instruction, Own, Volumes};

const NO_SECOND: &str =
    "there is no second cluster at this point: `create a second cluster of size 1` comes first";

const NO_TENANT: &str = "there is no EtcdUser at this point: `create an EtcdUser` comes first";

const NO_DRILLS: &str =
    "there are no drills at this point: `schedule backups and drills every 2m` comes first";

const GUEST: &str =
    "the cluster is a guest of others at this point: `let the others go` comes first";

/// How far it is with a moment that the user may want back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moment {
    /// Every write is to be stored.
    Followed,
    /// What there was is noted.
    Noted,
    /// It is in the store.
    Stored,
}

/// How far the story has got.
#[derive(Clone, Debug)]
pub struct Story {
    cluster: Cluster,
    traffic: bool,
    /// Wanted members, while the cluster exists.
    pub size: Option<u32>,
    /// The smallest wanted size since all was well.
    pub least: u32,
    pub version: EtcdVersion,
    /// Wanted size of the volumes, in GiB.
    pub volume: u32,
    created: bool,
    /// Wanted members of the second cluster, once it exists.
    pub beside: Option<u32>,
    /// Members that the user runs himself, once he does.
    pub elsewhere: Option<u32>,
    /// Those were there first, and have not been told to leave.
    pub guest: bool,
    /// The operator leaves the members as they are.
    pub paused: bool,
    /// A word was written down for later.
    pub noted: bool,
    /// A backup was asked for.
    pub backed_up: bool,
    /// Backups and drills are scheduled.
    pub has_drills: bool,
    /// A backup is to take the place of what the cluster has.
    pub goes_back: bool,
    /// What the user may go back to, once every write is to be stored.
    pub moment: Option<Moment>,
    /// Objects of the user's own.
    pub own: Vec<Own>,
    /// Whether an application has keys of its own, once one has had some.
    pub tenant: Option<bool>,
    /// There may be no more pods than members.
    pub fits: bool,
    /// All claims are being deleted; only living pods keep what is behind them.
    pub claims_go: bool,
    /// Somebody else is to sign.
    pub awaits_signer: bool,
    /// The heading says `unscripted`.
    pub unscripted: bool,
}

impl Story {
    /// Before the first step.
    #[must_use]
    pub fn new(cluster: &Cluster, traffic: bool, own: &[Own]) -> Self {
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

    /// Tells the next instruction.
    ///
    /// # Errors
    /// When it makes no sense here; the text says why and what would.
    pub fn tell(&mut self, instruction: &Instruction) -> Result<(), String> {
        match instruction {
            Instruction::Do(Action::User(deed)) => (deed.row.tell)(self, deed),
            Instruction::Do(Action::Strike(strike)) if strike.fault.target().is_some() => {
                self.exists().map(drop)
            }
            Instruction::Do(Action::Strike(strike)) if strike.fault.factor().is_some() => {
                self.has_clients()
            }
            Instruction::Do(Action::Strike(_) | Action::Wait(_) | Action::Heal) => Ok(()),
            Instruction::Expect(expectation) => self.expect(expectation),
        }
    }

    /// The user creates the cluster as the heading has it.
    pub(super) fn create(&mut self) -> Result<(), String> {
        self.is_absent()?;
        (self.created, self.has_drills) = (true, false);
        self.be_as_first();
        Ok(())
    }

    /// The spec is as the heading has it.
    pub(super) fn be_as_first(&mut self) {
        (self.version, self.volume) = (self.cluster.version, 1);
        self.resize(self.cluster.size);
    }

    pub(super) fn resize(&mut self, size: u32) {
        self.size = Some(size);
        self.least = self.least.min(size);
    }

    /// Whether Kubernetes takes no new pods, or no new volumes.
    #[must_use]
    pub fn refuses(&self) -> bool {
        self.fits || self.own.iter().any(Own::rules)
    }

    /// The name of the EtcdCluster.
    pub(super) fn name(&self) -> &str {
        &self.cluster.name
    }

    pub(super) fn was_created(&self) -> bool {
        self.created
    }

    /// The wanted size of the cluster, which has to be there.
    pub(super) fn exists(&self) -> Result<u32, String> {
        self.size.ok_or_else(|| {
            let what = if self.created { "was deleted before" } else { "is not created yet at" };
            let cure = if self.created { "" } else { ": `create the cluster` comes first" };
            format!("the cluster {what} this point{cure}")
        })
    }

    pub(super) fn is_absent(&self) -> Result<(), String> {
        let why = || "the cluster exists already at this point".to_owned();
        self.size.is_none().then_some(()).ok_or_else(why)
    }

    pub(super) fn exists_beside(&self) -> Result<u32, String> {
        self.beside.ok_or_else(|| NO_SECOND.to_owned())
    }

    pub(super) fn is_unscripted(&self) -> Result<(), String> {
        let why =
            || "this needs the oracles: add the line `unscripted` before the first step".to_owned();
        self.unscripted.then_some(()).ok_or_else(why)
    }

    pub(super) fn has_a_backup(&self) -> Result<(), String> {
        let why = || "there is no backup: `back up the cluster` comes first".to_owned();
        self.backed_up.then_some(()).ok_or_else(why)
    }

    pub(super) fn has_a_moment(&self) -> Result<(), String> {
        let first = "`note what the cluster has` and `expect what was noted is stored within 5m` come first";
        let is_stored = self.moment == Some(Moment::Stored);
        is_stored
            .then_some(())
            .ok_or_else(|| format!("no moment is known to be in the store: {first}"))
    }

    pub(super) fn has_a_tenant(&self) -> Result<(), String> {
        (self.tenant == Some(true)).then_some(()).ok_or_else(|| NO_TENANT.to_owned())
    }

    fn expect(&mut self, expectation: &Expectation) -> Result<(), String> {
        match expectation {
            Expectation::Beside { count, .. } => {
                let size = self.exists_beside()?;
                if *count != size {
                    return Err(format!(
                        "the second cluster is wanted at size {size} at this point"
                    ));
                }
            }
            Expectation::Members { count, .. } | Expectation::Stays { count, .. } => {
                let size = self.may_have(*count)?;
                if matches!(expectation, Expectation::Members { .. }) {
                    (self.least, self.claims_go) = (size, false);
                }
            }
            Expectation::Tenant { admitted, .. } => {
                self.exists().map(drop)?;
                match (self.tenant, admitted) {
                    (None, _) | (Some(false), true) => return Err(NO_TENANT.to_owned()),
                    (Some(true), false) => {
                        return Err("the EtcdUser is still there: `delete the EtcdUser`".to_owned());
                    }
                    (Some(true), true) | (Some(false), false) => {}
                }
            }
            Expectation::Oracle { .. } => self.is_unscripted().and(self.exists().map(drop))?,
            Expectation::NothingLeft { .. } => self.deleted(Volumes::Deleted)?,
            Expectation::OnlyVolumesLeft { .. } => self.deleted(Volumes::Kept)?,
            Expectation::Condition { .. } | Expectation::StatusNames { .. } => {
                self.exists().map(drop)?;
            }
            Expectation::BackedUp { .. }
            | Expectation::BackupNames { .. }
            | Expectation::BackupReadable
            | Expectation::Restored { .. }
            | Expectation::Drilled { .. }
            | Expectation::MomentStored { .. }
            | Expectation::MomentReadable => self.expect_data(expectation)?,
            Expectation::NoStall { .. } | Expectation::WritesReadable => self.readable()?,
            Expectation::SameData => {
                if self.exists()? == 0 {
                    return Err(
                        "there is nobody to compare while the cluster is at size 0".to_owned()
                    );
                }
            }
            Expectation::OwnUntouched if self.own.is_empty() => {
                let why = "the user has nothing of their own at this point";
                return Err(format!("{why}: `a ConfigMap named NAME exists` comes first"));
            }
            Expectation::OwnUntouched | Expectation::NoViolation => {}
        }
        Ok(())
    }

    /// What has to have been stored, or asked for, before it can be expected.
    fn expect_data(&mut self, expectation: &Expectation) -> Result<(), String> {
        match expectation {
            Expectation::BackedUp { .. }
            | Expectation::BackupNames { .. }
            | Expectation::BackupReadable
                if !self.backed_up =>
            {
                return Err(
                    "no backup was asked for before this point: `back up the cluster`".to_owned()
                );
            }
            Expectation::BackupReadable => self.exists().map(drop)?,
            Expectation::Drilled { .. } => {
                if self.exists()? == 0 {
                    return Err("nothing is backed up while the cluster is at size 0".to_owned());
                }
                if !self.has_drills {
                    return Err(NO_DRILLS.to_owned());
                }
            }
            Expectation::MomentStored { .. } => {
                self.exists()?;
                if self.moment < Some(Moment::Noted) {
                    return Err("nothing was noted before this point: `note what the cluster has`"
                        .to_owned());
                }
                self.moment = Some(Moment::Stored);
            }
            Expectation::MomentReadable => {
                self.exists()?;
                self.has_a_moment()?;
            }
            Expectation::Restored { .. } if !self.goes_back => {
                return Err(
                    "nobody has asked for that before this point: `restore the cluster in place`"
                        .to_owned(),
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// The wanted size, if it is this one and nobody else has a part in it.
    fn may_have(&self, count: u32) -> Result<u32, String> {
        let size = self.exists()?;
        if count != size {
            return Err(format!("the cluster is wanted at size {size} at this point"));
        }
        if self.paused {
            return Err("the cluster is paused: `end the pause` comes first".to_owned());
        }
        (!self.guest || size == 0).then_some(size).ok_or_else(|| GUEST.to_owned())
    }

    fn deleted(&self, volumes: Volumes) -> Result<(), String> {
        if self.size.is_some() || !self.created {
            return Err("nothing was deleted before this point: `delete the cluster`".to_owned());
        }
        match (volumes, self.cluster.volumes) {
            (Volumes::Deleted, Volumes::Kept) => Err("this cluster's volumes are kept: expect \
                `only volumes are left`, or end the heading with `, volumes deleted with it`"
                .to_owned()),
            (Volumes::Kept, Volumes::Deleted) => {
                Err("this cluster's volumes go with it: expect `nothing is left`".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn has_clients(&self) -> Result<(), String> {
        if !self.traffic {
            return Err("nothing is ever written: the file has no `traffic:` line".to_owned());
        }
        Ok(())
    }

    fn readable(&self) -> Result<(), String> {
        self.has_clients()?;
        match self.exists()? {
            0 if self.elsewhere > Some(0) => Ok(()),
            0 => Err("nothing can be read while the cluster is at size 0".to_owned()),
            _ => Ok(()),
        }
    }
}
