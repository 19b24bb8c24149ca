//! The assumptions of an assessment, such as the database's size, and the text that states them.

use std::time::Duration;

use crate::{
    manifest::Manifest,
    scenario::{Scenario, Span},
};

/// How long advice stands, or the cluster is gone, before the user acts.
pub(super) const REACTION_DELAY: Duration = Duration::from_secs(60);

/// Shorter than the simulated user takes to add a node, so that a node group replaces the node first.
pub(super) const NODE_REPLACEMENT_DELAY: Duration = Duration::from_secs(90);

/// How long the members that survive a quorum loss have been down. Raft commits writes without them.
pub(super) const SURVIVOR_LAG: Duration = Duration::from_secs(5);

/// The largest size and speed that a scenario can state.
pub(crate) const MAX_MEBIBYTES: u32 = 65_536;

/// The values from the command line, which replace those from the input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AssumptionOptions {
    pub(crate) database_mebibytes: Option<u32>,
    pub(crate) disk_speed: Option<u32>,
    pub(crate) attach_time: Option<Duration>,
    /// Whether disks are simulated. Real ones have their own speed.
    pub(crate) has_simulated_disks: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Assumptions {
    pub(super) database_mebibytes: u32,
    /// In MiB per second.
    disk_speed: u32,
    /// `None` if the disks are real.
    attach_time: Option<Duration>,
    pub(crate) lines: Vec<String>,
}

impl Assumptions {
    pub(crate) fn new(manifest: &Manifest, options: AssumptionOptions) -> Self {
        let reported = manifest.input.running.database_bytes;
        let reported = reported.map(|it| (it >> 20).min(MAX_MEBIBYTES.into()) as u32);
        let mut lines = vec![match (options.database_mebibytes, reported) {
            (Some(size), _) => format!("a database of {size} MiB, from --database-size"),
            (None, Some(size)) => format!("a database of {size} MiB, from the status"),
            (None, None) => {
                "an empty database, so recoveries are faster than yours. Set --database-size"
                    .to_owned()
            }
        }];
        let disk = manifest.disk_timings();
        let disk_speed = options.disk_speed.unwrap_or(disk.mebibytes_per_second);
        let attach_time = options.attach_time.unwrap_or(disk.attach);
        if options.has_simulated_disks {
            let source = |is_given: bool, option: &str, default: &str| match is_given {
                true => format!("from {option}"),
                false => format!("{default}. Set {option}"),
            };
            let speed = source(options.disk_speed.is_some(), "--disk-speed", &disk.speed_source);
            lines.push(format!("disks write {disk_speed} MiB/s, {speed}"));
            let attach =
                source(options.attach_time.is_some(), "--attach-time", &disk.attach_source);
            let seconds = attach_time.as_secs_f64();
            lines.push(format!("volumes take {seconds} s to attach or detach, {attach}"));
        }
        let node = match manifest.input.is_simulated {
            true => format!("a lost node is replaced after {} s", NODE_REPLACEMENT_DELAY.as_secs()),
            false => "a drained node returns with its disks".to_owned(),
        };
        let lag = if options.has_simulated_disks { SURVIVOR_LAG.as_secs() } else { 0 };
        lines.push(format!(
            "a person reacts after {} s, {node}, and the survivor of a quorum loss lags by {lag} s",
            REACTION_DELAY.as_secs()
        ));
        Self {
            database_mebibytes: options.database_mebibytes.or(reported).unwrap_or(0),
            disk_speed,
            attach_time: options.has_simulated_disks.then_some(attach_time),
            lines,
        }
    }

    pub(super) fn has_simulated_disks(&self) -> bool {
        self.attach_time.is_some()
    }

    pub(super) fn apply_to_header(&self, scenario: &mut Scenario) {
        let Some(attach_time) = self.attach_time else { return };
        let environment = &mut scenario.surroundings.environment;
        environment.disk_speed = Some(self.disk_speed);
        environment.volume_attachment = Span::from_millis(attach_time.as_millis() as u64);
    }

    /// Returns the line that gives the database its size, which may be empty.
    pub(super) fn fill_line(&self) -> String {
        match self.database_mebibytes {
            0 => String::new(),
            size => format!("fill the database with {size} MiB"),
        }
    }

    /// Returns a timeout of `minutes`, plus the time for a restore and for moving and filling each of `members` volumes.
    pub(super) fn timeout(&self, minutes: u64, members: u32) -> String {
        let copy = u64::from(self.database_mebibytes.div_ceil(self.disk_speed));
        let per_volume = copy + 2 * self.attach_time.unwrap_or_default().as_secs();
        let extra = (u64::from(members) + 3) * per_volume / 60;
        format!("{}m", (minutes + extra).min(24 * 60))
    }
}
