//! Formats an [`Explanation`] for the terminal.

use std::fmt;

use super::{Explanation, MemberSummary, TlsSummary};

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "cluster     {} ({})", self.cluster, self.phase)?;
        let members = if self.size == 1 { "member" } else { "members" };
        writeln!(f, "spec        {} {members} of etcd {}", self.size, self.version)?;
        if let Some(id) = &self.cluster_id {
            writeln!(f, "membership  read from etcd (cluster ID {id})")?;
        }
        if let Some(why) = &self.membership_unknown {
            writeln!(f, "membership  unknown: {why}")?;
        }
        match self.gate {
            Some(gate) => writeln!(
                f,
                "quorum      {} of {} voters healthy, {} needed: {}",
                gate.healthy,
                gate.voters,
                gate.quorum,
                describe_quorum_margin(gate.healthy, gate.quorum)
            )?,
            None => writeln!(f, "quorum      unknown: the member list could not be read")?,
        }
        writeln!(f, "members")?;
        for member in &self.members {
            write_member(f, member)?;
        }
        writeln!(f, "next")?;
        for step in &self.next {
            writeln!(f, "  {step}")?;
        }
        match &self.waiting {
            Some(waiting) => writeln!(f, "  waiting: {} ({})", waiting.message, waiting.reason)?,
            None if self.next.is_empty() => writeln!(f, "  nothing: the members match the spec")?,
            None => {}
        }
        if let Some(rule) = self.rule.filter(|_| !self.next.is_empty()) {
            writeln!(f, "  planner rule that chose this step: {rule}")?;
        }
        for note in &self.notes {
            writeln!(f, "note        {note}")?;
        }
        Ok(())
    }
}

fn describe_quorum_margin(healthy: usize, quorum: usize) -> String {
    match healthy.checked_sub(quorum) {
        Some(0) => "no further failure tolerated".to_owned(),
        Some(margin) => format!("{margin} more can fail"),
        // Reading the member list has just confirmed quorum.
        None => "etcd has quorum, but too few voters are healthy for a safe change".to_owned(),
    }
}

fn write_member(f: &mut fmt::Formatter<'_>, member: &MemberSummary) -> fmt::Result {
    let id = member.id.as_deref().unwrap_or("-");
    let health = match member.healthy {
        Some(true) => ", healthy",
        Some(false) => ", NOT healthy",
        None => "",
    };
    if member.role == "unknown" {
        writeln!(f, "  {}  role and ID unknown (the member list could not be read)", member.name)?;
    } else {
        writeln!(f, "  {}  {}{health}, ID {id}", member.name, member.role)?;
    }
    writeln!(f, "    status  {}", member.says)?;
    writeln!(f, "    pod     {}", member.pod)?;
    writeln!(f, "    volume  {}", member.volume)?;
    member.tls.as_ref().map_or(Ok(()), |tls| write_tls_summary(f, member, tls))
}

fn write_tls_summary(
    f: &mut fmt::Formatter<'_>,
    member: &MemberSummary,
    tls: &TlsSummary,
) -> fmt::Result {
    let shows = match (&tls.signer, tls.not_after) {
        (Some(signer), Some(end)) => {
            format!("presents a certificate issued by {signer}, valid until {end}")
        }
        // The status line says why the member does not answer.
        _ if member.has_query_failed != Some(false) => return Ok(()),
        _ => "presented no certificate to this command".to_owned(),
    };
    match &tls.trusts {
        Some(list) => {
            writeln!(f, "    tls     {shows}, and trusts the CAs in ConfigMap {list}")
        }
        None => writeln!(f, "    tls     {shows}, and requires no client certificate"),
    }
}
