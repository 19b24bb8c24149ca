//! The failures that `scenarios assess` runs, each as a scenario.

use std::{fmt, time::Duration};

use clap::ValueEnum;
use serde_json::json;

use crate::{
    inputs::YamlFlowMapping,
    manifest::Manifest,
    scenario::{Diagnostic, EtcdVersion, Scenario, Span, Traffic, parse},
};

/// How long after a backup the failures that destroy data begin.
pub(super) const BACKUP_AGE: Duration = Duration::from_secs(60);

/// Four writers, so that an outage is measured to a quarter of a second.
const TRAFFIC: Traffic = Traffic { puts: 4, reads: 1, keys: 4 };

const DEFAULT_ARCHIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The user acts only on advice that has stood for a minute after the fault has ended.
const RECOVERY_STEP: &str = "step \"recover\"
    follow urgent advice after 1m
    expect the cluster recovers within 20m
    expect the cluster converges within 20m
    wait 3s
    finally
    expect no invariant was violated";

/// A failure that `scenarios assess` runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
#[non_exhaustive]
pub enum Failure {
    /// The leader's pod is deleted, and later the leader crashes.
    PodLoss,
    /// The node with the most members is drained and powered off, as in a node upgrade.
    NodeDrain,
    /// The node with the most members is off for 7 minutes.
    NodeOutage,
    /// The zone with the most members is off for 7 minutes.
    ZoneOutage,
    /// The leader's volume is erased.
    VolumeLoss,
    /// The volumes of a majority are erased.
    QuorumLoss,
    /// All pods and member volumes are lost at once. Only the backup store remains.
    TotalLoss,
    /// Each fsync of the leader takes 200 ms longer for a minute.
    SlowDisk,
    /// The members are upgraded to the next patch release.
    Upgrade,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |it| f.pad(it.get_name()))
    }
}

impl Failure {
    pub(crate) fn description(self) -> String {
        let value = self.to_possible_value();
        value.and_then(|it| Some(it.get_help()?.to_string())).unwrap_or_default()
    }

    pub(super) fn destroys_data(self) -> bool {
        matches!(self, Self::VolumeLoss | Self::QuorumLoss | Self::TotalLoss)
    }

    /// Returns the scenario of this failure. `phase`, from 0 to 1, moves it within the interval of continuous backup.
    pub(crate) fn scenario(
        self,
        manifest: &Manifest,
        seed: u64,
        phase: f64,
    ) -> Result<Scenario, Vec<Diagnostic>> {
        let mut start = manifest.creation_scenario(TRAFFIC);
        (start.unscripted, start.run_as.seed) = (true, Some(seed));
        start.story = vec![format!("{self}: {}.", self.description())];
        let preparation = self.preparation(manifest, phase);
        parse(&format!(
            "{start}{preparation}\nstep \"{self}\"\n{}\n{RECOVERY_STEP}",
            self.lines(manifest)
        ))
    }

    fn preparation(self, manifest: &Manifest, phase: f64) -> String {
        let backup = &manifest.input.spec["backup"];
        if !self.destroys_data() || !has_backups(manifest) {
            return "wait 10s".to_owned();
        }
        let interval = backup["continuous"].as_object().map_or(Duration::ZERO, |it| {
            let interval = it.get("interval").and_then(|it| it.as_str()?.parse::<Span>().ok());
            interval.map_or(DEFAULT_ARCHIVE_INTERVAL, Span::duration)
        });
        let age = (BACKUP_AGE.max(interval) + interval.mul_f64(phase)).as_millis();
        // This backup stands for the last scheduled one.
        format!("wait 10s\nback up the cluster\nexpect a complete backup within 5m\nwait {age}ms")
    }

    fn lines(self, manifest: &Manifest) -> String {
        let (size, version) = (manifest.cluster.size, manifest.cluster.version);
        let lasting =
            |fault: &str, time: &str| format!("{fault} for {time}\nwait {time}\nheal everything");
        match self {
            Self::PodLoss => format!(
                "delete the pod of the leader\nwait 10s\nexpect {size} members\nkill the leader\nwait 10s"
            ),
            Self::NodeDrain => {
                lasting("drain and power off the node of the worst-placed member", "2m")
            }
            // Kubernetes evicts the pods of an unreachable node after about six minutes.
            Self::NodeOutage => lasting("power off the node of the worst-placed member", "7m"),
            Self::ZoneOutage => lasting("power off the zone of the worst-placed member", "7m"),
            Self::VolumeLoss => "wipe the data of the leader\nwait 10s".to_owned(),
            Self::QuorumLoss => "wipe the data of a majority\nwait 10s".to_owned(),
            Self::TotalLoss => format!(
                "power off all nodes for 30s\ndelete all PVCs\ndelete the cluster\nwait 1m\n{}",
                recreation(manifest)
            ),
            Self::SlowDisk => lasting("slow down the disk of the leader by 200ms", "1m"),
            Self::Upgrade => {
                let next = EtcdVersion { patch: version.patch.saturating_add(1), ..version };
                format!("approve restarts\nupgrade to {next}\nexpect {size} members within 20m")
            }
        }
    }
}

/// Whether the cluster is backed up without anyone's request.
pub(super) fn has_backups(manifest: &Manifest) -> bool {
    let backup = &manifest.input.spec["backup"];
    backup["schedule"].is_string() || backup["continuous"].is_object()
}

fn recreation(manifest: &Manifest) -> String {
    if !has_backups(manifest) {
        return "create the cluster".to_owned();
    }
    let cluster = format!("{}/{}", chaos::world::NAMESPACE, manifest.cluster.name);
    let restore = json!({"cluster": cluster, "store": manifest.cluster.backup_store()});
    format!(
        "create the cluster with {}",
        YamlFlowMapping::literal(json!({"bootstrap": {"restore": restore}}))
    )
}
