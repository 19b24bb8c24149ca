//! Formats a [`World`] for traces: a summary line, then one line per member.

use std::fmt;

use crate::world::{
    Claim, Data, File, Pod, Published, RecordedMember, Role, Template, Volume, World,
    all_pod_ordinals,
};

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "desired size {}", self.kube.size)?;
        if let Some(set) = self.kube.set {
            write!(f, ", {} pods", set.replicas)?;
        }
        if let Some(leader) = self.leader {
            write!(f, ", member {leader} is the leader")?;
        }
        for slot in all_pod_ordinals() {
            self.write_member_state(f, slot)?;
        }
        Ok(())
    }
}

impl World {
    fn write_member_state(&self, f: &mut fmt::Formatter<'_>, slot: usize) -> fmt::Result {
        use RecordedMember::{Earlier, Nobody, Present};
        let (member, seen) = (&self.members[slot], &self.kube.slots[slot]);
        let labels = [
            match member.role {
                Role::None => "",
                Role::Learner => "learner",
                Role::Voter => "voter",
            },
            match (member.role, member.published) {
                (Role::None, _) | (_, Published::All) => "",
                (_, Published::Nothing | Published::Name) => "not started",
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
                Pod::ExitedNoData => "exited with an empty data directory",
                Pod::ExitedNoConfig => "exited because its config file is missing",
                Pod::Ending => "pod terminating",
            },
            match (seen.pod, seen.template) {
                (Pod::None, _) | (_, Template::Good) => "",
                (_, Template::Old) => "outdated pod template",
                (_, Template::Bad) => "broken pod template",
            },
            match seen.claim {
                Claim::None => "",
                Claim::Bound => "PVC bound",
                Claim::Going => "PVC terminating",
            },
            match seen.file {
                File::None => "",
                File::New => "configured to bootstrap",
                File::Join => "configured to join",
                File::Started => "configured to restart from existing data",
                File::Earlier => "config file left over from a removed member",
            },
            match (seen.record.member_ref, seen.record.volume) {
                (Present, Volume::Other) => "PVC replaced since status.members recorded it",
                (Present, _) => "listed in status.members",
                (Earlier, _) => "status.members still has the ID of a removed member",
                (Nobody, _) => "",
            },
        ];
        let labels: Vec<&str> = labels.into_iter().filter(|label| !label.is_empty()).collect();
        if labels.is_empty() {
            return Ok(());
        }
        write!(f, "\n       member {slot}: {}", labels.join(", "))
    }
}
