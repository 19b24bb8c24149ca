//! Formats a parsed scenario as the text of a scenario file. All comments are lost except the one at the top.
//!
//! Parsing the printed text always yields the original scenario.

use std::fmt;

use super::{Action, Cluster, Expectation, Instruction, Scenario, Step, Traffic, VolumeRetention};

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.story {
            writeln!(f, "{}", format!("# {line}").trim_end())?;
        }
        if !self.story.is_empty() {
            writeln!(f)?;
        }
        write!(f, "{}", self.run_as)?;
        if self.unscripted {
            writeln!(f, "unscripted")?;
        }
        writeln!(f, "{}", self.cluster)?;
        self.cluster.spec.iter().try_for_each(|spec| writeln!(f, "the spec has {spec}"))?;
        if let Some(traffic) = &self.traffic {
            writeln!(f, "{traffic}")?;
        }
        if self.cluster.tls {
            writeln!(f, "clients connect over TLS")?;
        }
        if self.cluster.quota_follows {
            writeln!(f, "the quota follows the volumes")?;
        }
        write!(f, "{}", self.surroundings)?;
        self.invariants.iter().try_for_each(|invariant| writeln!(f, "{invariant}"))?;
        for step in &self.steps {
            write!(f, "\n{step}")?;
        }
        if !self.finally.is_empty() {
            writeln!(f, "\nfinally")?;
        }
        self.finally.iter().try_for_each(|expectation| writeln!(f, "  {expectation}"))
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The other fields are printed on separate lines.
        let Self { name, size, version, volumes, tls: _, quota_follows: _, spec: _ } = self;
        write!(f, "cluster {name}: size {size}, version {version}")?;
        match volumes {
            VolumeRetention::Kept => Ok(()),
            VolumeRetention::Deleted => f.write_str(", volumes deleted with it"),
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { puts, reads, keys } = self;
        write!(f, "traffic: {puts} puts and {reads} reads per second over {keys} keys")
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "step \"{}\"", self.title)?;
        self.instructions.iter().try_for_each(|instruction| writeln!(f, "  {instruction}"))
    }
}

impl fmt::Display for Instruction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Do(action) => action.fmt(f),
            Self::Expect(expectation) => expectation.fmt(f),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(action) => action.fmt(f),
            Self::Wait(span) => write!(f, "wait {span}"),
            Self::InjectFault(scheduled) => scheduled.fmt(f),
            Self::Heal => f.write_str("heal everything"),
        }
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use Expectation::*;
        let members = |count: &u32| if *count == 1 { "member" } else { "members" };
        match self {
            Members { count, within } => {
                write!(f, "expect {count} {} within {within}", members(count))
            }
            Stays { count, lasting } => {
                write!(f, "expect {count} {} for {lasting}", members(count))
            }
            Beside { count, within } => {
                write!(f, "expect the second cluster at size {count} within {within}")
            }
            BackedUp { within } => write!(f, "expect a complete backup within {within}"),
            BackupNames { text, within } => {
                write!(f, "expect the EtcdBackup mentions \"{text}\" within {within}")
            }
            Restored { within } => write!(f, "expect the cluster is restored within {within}"),
            Tenant { admitted, within } => {
                let what = if *admitted { "can access only its keys" } else { "has no access" };
                write!(f, "expect the EtcdUser {what} within {within}")
            }
            BackupReadable => f.write_str("expect the backed-up data is readable"),
            MomentStored { within } => {
                write!(f, "expect the restore target is archived within {within}")
            }
            Drilled { within } => write!(f, "expect a drill passes within {within}"),
            MomentReadable => f.write_str("expect the restore target is readable"),
            NothingLeft { within } => write!(f, "expect nothing is left within {within}"),
            OnlyVolumesLeft { within } => {
                write!(f, "expect only volumes are left within {within}")
            }
            Condition { kind, holds, within } => {
                write!(f, "expect {kind} is {holds} within {within}")
            }
            ConditionStays { kind, holds, lasting } => {
                write!(f, "expect {kind} is {holds} for {lasting}")
            }
            Latency { percentile, kind, below } => {
                write!(f, "expect {percentile} {kind} latency below {below}")
            }
            StatusNames { text, within } => {
                write!(f, "expect the status mentions \"{text}\" within {within}")
            }
            FailedRequests { most } => write!(f, "expect at most {most} failed requests"),
            NoStall { longest } => write!(f, "expect no write stalled longer than {longest}"),
            Oracle { oracle, within } => write!(f, "expect {oracle} within {within}"),
            WritesReadable => f.write_str("expect every acknowledged write is readable"),
            SameData => f.write_str("expect all members have the same data"),
            OwnUntouched => f.write_str("expect the user's own objects are untouched"),
            NoViolation => f.write_str("expect no invariant was violated"),
        }
    }
}
