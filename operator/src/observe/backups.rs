//! What is known of the backups of a cluster.
//!
//! Owns: which one an upgrade waits for.
//! Always holds: each upgrade has a backup of its own, and an edit meanwhile asks for no other.
//! Deliberately does not know: which one is due; that is the planner's.

use jiff::Timestamp;

use super::{Latest, LogView, Stores};
use crate::{
    api::{BackupOptions, DrillStatus, EtcdCluster, EtcdClusterStatus},
    desired::Desired,
    identity::Identity,
    version::EtcdVersion,
};

/// What is known of the backups of a cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Backups {
    /// What the user wants.
    pub options: BackupOptions,
    /// When the cluster was created: nothing can be older.
    pub since: Option<Timestamp>,
    /// The last time of the schedule for which a backup was begun.
    pub scheduled: Option<Timestamp>,
    /// The latest one.
    pub latest: Option<Latest>,
    /// Name of the one that an upgrade waits for.
    pub before_upgrade: Option<String>,
    /// How the last drill went.
    pub drill: DrillStatus,
    /// What is known of the log, where every write is to be stored.
    pub log: LogView,
}

impl Backups {
    /// As the caches have it, and the status of the cluster; None where nobody wants any.
    pub(crate) fn of(
        stores: &Stores,
        cluster: &EtcdCluster,
        desired: &Desired,
        status: &EtcdClusterStatus,
    ) -> Option<Self> {
        let mut members = status.members.iter();
        let others = members.any(|it| desired.identity.ordinal_of_name(&it.name).is_none());
        let is_stopped = desired.size == 0 && !others;
        let continuous = cluster.spec.backup.as_ref().and_then(|it| it.continuous.as_ref());
        let log =
            LogView::of(stores, &desired.identity, continuous.is_some() && !is_stopped, status);
        if is_stopped {
            // Nothing changes, and nobody can be read.
            return None;
        }
        let options = cluster.spec.backup.clone()?;
        let created = cluster.metadata.creation_timestamp.as_ref();
        let known = status.backup.as_ref();
        let mut latest = stores.latest_backups.of(&desired.identity);
        // The status remembers one whose EtcdBackup was deleted.
        if let Some((known, time)) = known.and_then(|it| Some((it, it.time.as_ref()?.0)))
            && latest.as_ref().and_then(|it| it.time).is_none_or(|it| it < time)
        {
            let latest = latest.get_or_insert_default();
            latest.name = known.last.clone();
            latest.time = Some(time);
            latest.revision = known.revision;
            latest.has_own_store = false;
        }
        Some(Self {
            log,
            options,
            since: created.map(|it| it.0),
            scheduled: known.and_then(|it| it.scheduled.as_ref()).map(|it| it.0),
            before_upgrade: awaited(desired, status, latest.as_ref()),
            latest,
            drill: known.and_then(|it| it.drill.clone()).unwrap_or_default(),
        })
    }
}

/// The backup that members wait for before the first of them goes to another minor release.
fn awaited(
    desired: &Desired,
    status: &EtcdClusterStatus,
    latest: Option<&Latest>,
) -> Option<String> {
    let runs: EtcdVersion = status.version.as_ref()?.parse().ok()?;
    let goes_back = desired.downgrade.as_ref().map(|it| it.to);
    let wanted = goes_back.unwrap_or(desired.version);
    let leaves = wanted.is_later_minor_than(runs) || goes_back.is_some();
    if !leaves {
        return None;
    }
    missing_backup(&desired.identity, wanted, &latest.cloned().unwrap_or_default())
}

/// The backup that an upgrade waits for, if one is missing. What was made before another one is older than what members
/// have written since they came back from there.
fn missing_backup(identity: &Identity, to: EtcdVersion, latest: &Latest) -> Option<String> {
    let (Identity { name, uid, .. }, made) = (identity, &latest.upgrades);
    // Another cluster of this name may have had some.
    let id = uid.get(..4).unwrap_or(uid);
    let first = format!("{name}-to-{}-{}-{id}", to.major, to.minor);
    let own = made.iter().filter(|(name, _)| name.split('-').any(|part| part == id));
    match own.max_by_key(|(_, it)| it.created) {
        Some((name, it)) if name.starts_with(&first) => (!it.is_complete).then(|| name.clone()),
        _ => {
            let again = (2..).map(|number| format!("{first}-{number}"));
            let mut names = [first.clone()].into_iter().chain(again);
            names.find(|name| !made.contains_key(name) && !latest.deleted.contains(name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::BeforeUpgrade;

    #[test]
    fn each_upgrade_has_a_backup_of_its_own_and_an_edit_meanwhile_asks_for_no_other() {
        let identity = Identity { uid: "ab12cd34".to_owned(), ..Identity::example() };
        let mut latest = Latest::default();
        let (up, down) = ("3.6.17".parse(), "3.5.36".parse());
        let (up, down) = (up.expect("a version"), down.expect("a version"));
        let awaited = |to, latest: &Latest| missing_backup(&identity, to, latest);
        let ways = [
            (up, "demo-to-3-6-ab12"),
            (down, "demo-to-3-5-ab12"),
            (up, "demo-to-3-6-ab12-2"),
            (down, "demo-to-3-5-ab12-2"),
        ];
        for (second, (to, name)) in (0..).zip(ways) {
            for is_complete in [false, true] {
                assert_eq!(awaited(to, &latest).as_deref(), Some(name));
                let created = Timestamp::from_second(second).expect("a time");
                let backup = BeforeUpgrade { created, is_complete };
                latest.upgrades.insert(name.to_owned(), backup);
            }
            assert_eq!(awaited(to, &latest), None);
        }
        let deleted = ["demo-to-3-6-ab12".to_owned()].into();
        let next = awaited(up, &Latest { deleted, ..Latest::default() });
        assert_eq!(next.as_deref(), Some("demo-to-3-6-ab12-2"));
    }
}
