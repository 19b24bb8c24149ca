//! Formats a [`World`] as one line for traces.

use std::fmt;

use crate::world::{Claim, Data, File, Pod, Role, Template, Told, Volume, Whom, World, ordinals};

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "desired size {}", self.kube.size)?;
        if let Some(set) = self.kube.set {
            write!(f, ", {} pods", set.replicas)?;
        }
        if let Some(leader) = self.leader {
            write!(f, ", leader {leader}")?;
        }
        for slot in ordinals() {
            self.write_slot(f, slot)?;
        }
        Ok(())
    }
}

impl World {
    fn write_slot(&self, f: &mut fmt::Formatter<'_>, slot: usize) -> fmt::Result {
        let (member, seen) = (&self.members[slot], &self.kube.slots[slot]);
        let labels = [
            match member.role {
                Role::None => "",
                Role::Learner => "learner",
                Role::Voter => "voter",
            },
            match (member.role, member.told) {
                (Role::None, _) | (_, Told::All) => "",
                (_, Told::Nothing | Told::Name) => "not started",
            },
            match member.data {
                Data::Never | Data::Here => "",
                Data::Lost => "data lost",
            },
            match seen.pod {
                Pod::None => "",
                Pod::Pending => "pod pending",
                Pod::Running => "running",
                Pod::Crashed => "crashed",
                Pod::SaidNoData => "exited with an empty data directory",
                Pod::SaidNoFile => "exited without a config file",
                Pod::Ending => "pod terminating",
            },
            match (seen.pod, seen.template) {
                (Pod::None, _) | (_, Template::Good) => "",
                (_, Template::Old) => "outdated",
                (_, Template::Bad) => "broken template",
            },
            match seen.claim {
                Claim::None => "",
                Claim::Bound => "volume",
                Claim::Going => "volume terminating",
            },
            match seen.file {
                File::None => "",
                File::New => "configured to bootstrap",
                File::Join => "configured to join",
                File::Started => "configured without peers",
                File::Earlier => "configured for a removed member",
            },
            match (seen.record.whom, seen.record.volume) {
                (Whom::Present, Volume::Other) => "in status with another volume",
                (Whom::Present, _) => "in status",
                (Whom::Earlier, _) => "removed member in status",
                (Whom::Nobody, _) => "",
            },
        ];
        let labels: Vec<&str> = labels.into_iter().filter(|label| !label.is_empty()).collect();
        if labels.is_empty() {
            return Ok(());
        }
        write!(f, "; {slot}: {}", labels.join(", "))
    }
}
