//! Describes the differences between two observations as timeline messages.

use std::collections::BTreeMap;

use chaos::{
    Observation,
    destructive_call::DestructiveCallEffect,
    observation::{ListedMember, ObservedBackup, ObservedCluster, ObservedPod},
};

use super::status_summary;
use crate::report::TimelineEntrySource::{self, Operator, Other, Status};

type Messages = Vec<(TimelineEntrySource, String)>;

pub(super) fn describe_observation_changes(
    before: Option<&Observation>,
    now: &Observation,
) -> Messages {
    let nothing = Observation::default();
    let before = before.unwrap_or(&nothing);
    let mut lines = Vec::new();
    describe_pod_changes(&before.pods, &now.pods, &mut lines);
    describe_member_removals(before, now, &mut lines);
    describe_membership_changes(before, now, &mut lines);
    describe_leader_change(before, now, &mut lines);
    describe_backup_changes(&before.backups, &now.backups, &mut lines);
    describe_etcd_cluster_changes(before.resource.as_ref(), now.resource.as_ref(), &mut lines);
    lines
}

fn describe_etcd_cluster_changes(
    before: Option<&ObservedCluster>,
    now: Option<&ObservedCluster>,
    lines: &mut Messages,
) {
    match (before, now) {
        (Some(_), None) => lines.push((Other, "the EtcdCluster is gone".to_owned())),
        (before, Some(now)) => {
            if before.is_some_and(|before| before.uid != now.uid) {
                lines.push((Other, "the EtcdCluster was deleted and recreated".to_owned()));
            }
            let known = before.map(|before| (before.phase.as_str(), before.ready));
            if known != Some((&now.phase, now.ready)) && !now.phase.is_empty() {
                lines.push((Status, format!("status: {}, {} ready", now.phase, now.ready)));
            }
            let before_that = before.map_or(&[][..], |before| &before.conditions);
            let news = status_summary::changed_conditions(before_that, &now.conditions);
            lines.extend(news.into_iter().map(|what| (Status, format!("status: {what}"))));
            let has_moved = before.is_none_or(|it| it.restore_phase != now.restore_phase);
            lines.extend(now.restore_phase.filter(|_| has_moved).map(|phase| {
                let revision = now.restored_revision.map(|it| format!(", at revision {it}"));
                (Other, format!("restore: {phase:?}{}", revision.unwrap_or_default()))
            }));
            if now.deleting && before.is_none_or(|before| !before.deleting) {
                lines.push((Other, "the EtcdCluster is being deleted".to_owned()));
            }
        }
        (None, None) => {}
    }
}

fn describe_backup_changes(
    before: &[ObservedBackup],
    now: &[ObservedBackup],
    lines: &mut Messages,
) {
    let state = |backup: &ObservedBackup| match &backup.content {
        Some(content) => format!("is complete, at revision {}", content.revision),
        None if backup.has_failed => "has failed".to_owned(),
        None => "is requested".to_owned(),
    };
    for backup in now {
        let known = before.iter().find(|it| it.uid == backup.uid);
        let has_ended = |it: &ObservedBackup| it.has_failed || it.content.is_some();
        if known.map(has_ended) != Some(has_ended(backup)) {
            lines.push((Other, format!("backup {} {}", backup.name, state(backup))));
        }
    }
}

fn describe_pod_changes(before: &[ObservedPod], now: &[ObservedPod], lines: &mut Messages) {
    for pod in before.iter().filter(|pod| now.iter().all(|it| it.uid != pod.uid)) {
        lines.push((Other, format!("pod {} is gone", pod.name)));
    }
    for pod in now {
        let before = before.iter().rfind(|it| it.uid == pod.uid);
        let news = [
            (before.is_none(), "is created"),
            (pod.running && !before.is_some_and(|before| before.running), "runs"),
            (pod.ready && !before.is_some_and(|before| before.ready), "is ready"),
            (!pod.ready && before.is_some_and(|before| before.ready), "is not ready any more"),
            (pod.deleting && !before.is_some_and(|before| before.deleting), "is being deleted"),
            (pod.restarts > before.map_or(0, |before| before.restarts), "was restarted"),
        ];
        let news: Vec<&str> = news.iter().filter(|(is, _)| *is).map(|(_, what)| *what).collect();
        if !news.is_empty() {
            lines.push((Other, format!("pod {} {}", pod.name, news.join(", "))));
        }
    }
}

/// Logs the operator's `MemberRemove` calls, because the member list does not show who removed a member.
fn describe_member_removals(before: &Observation, now: &Observation, lines: &mut Messages) {
    for call in &now.destructive_calls {
        let DestructiveCallEffect::RemovesMember(id) = call.act else { continue };
        let members = members_by_id(before);
        let name = members.get(&id).map(|member| format!(" ({})", display_name(member, before)));
        lines.push((Operator, format!("operator: {}{}", call.call, name.unwrap_or_default())));
    }
}

fn describe_membership_changes(before: &Observation, now: &Observation, lines: &mut Messages) {
    let applied = |observed: &Observation| {
        observed.newest_applied_index_and_member_list().map(|(applied, _)| applied)
    };
    if applied(now).is_none() || applied(now) < applied(before) {
        return; // No member list is available, or only a stale one from a lagging member.
    }
    let (known, still) = (members_by_id(before), members_by_id(now));
    for (id, member) in &known {
        if !still.contains_key(id) {
            let name = display_name(member, before);
            lines.push((Other, format!("etcd: member {name} is removed")));
        }
    }
    for (id, member) in &still {
        let name = display_name(member, now);
        let role = if member.learner { "learner" } else { "voter" };
        match known.get(id) {
            None => lines.push((Other, format!("etcd: member {name} is added as {role}"))),
            Some(known) if known.learner && !member.learner => {
                lines.push((Other, format!("etcd: member {name} is promoted to voter")));
            }
            Some(known) if known.name.is_empty() && !member.name.is_empty() => {
                lines.push((Other, format!("etcd: member {} has started", member.name)));
            }
            Some(_) => {}
        }
    }
}

fn members_by_id(observed: &Observation) -> BTreeMap<u64, &ListedMember> {
    let members =
        observed.newest_applied_index_and_member_list().map(|(_, list)| list.members.iter());
    members.into_iter().flatten().map(|member| (member.id, member)).collect()
}

fn display_name(member: &ListedMember, observed: &Observation) -> String {
    if member.name.is_empty() { observed.member_name(member.id) } else { member.name.clone() }
}

fn describe_leader_change(before: &Observation, now: &Observation, lines: &mut Messages) {
    let of = |observed: &Observation| {
        let newest = observed.member_statuses().max_by_key(|member| member.applied)?;
        Some(newest.leader)
    };
    match of(now).filter(|leader| Some(*leader) != of(before)) {
        Some(0) => lines.push((Other, "etcd: no leader".to_owned())),
        Some(id) => lines.push((Other, format!("etcd: {} leads", now.member_name(id)))),
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use chaos::observation::{MemberList, MemberStatus};

    use super::*;

    fn observation(members: &[(u64, &str, bool)], ready: u32) -> Observation {
        let listed = members.iter().map(|(id, name, learner)| ListedMember {
            id: *id,
            name: (*name).to_owned(),
            learner: *learner,
        });
        let list = MemberList { linearizable: true, members: listed.collect() };
        let member = MemberStatus { id: 1, leader: 1, list: Some(list), ..MemberStatus::default() };
        let pod = ObservedPod {
            name: "demo-0".to_owned(),
            uid: "a".to_owned(),
            member: Some(member),
            ..ObservedPod::default()
        };
        let resource =
            ObservedCluster { phase: "Running".to_owned(), ready, ..ObservedCluster::default() };
        Observation { resource: Some(resource), pods: vec![pod], ..Observation::default() }
    }

    fn messages(before: &Observation, now: &Observation) -> Vec<String> {
        describe_observation_changes(Some(before), now).into_iter().map(|(_, what)| what).collect()
    }

    #[test]
    fn equal_observations_produce_no_messages() {
        let observed = observation(&[(1, "demo-0", false)], 1);
        assert_eq!(messages(&observed, &observed), Vec::<String>::new());
    }

    #[test]
    fn a_member_is_followed_from_learner_to_removal() {
        let one = observation(&[(1, "demo-0", false)], 1);
        let added = observation(&[(1, "demo-0", false), (16, "", true)], 1);
        let started = observation(&[(1, "demo-0", false), (16, "demo-1", true)], 1);
        let voter = observation(&[(1, "demo-0", false), (16, "demo-1", false)], 2);
        assert_eq!(messages(&one, &added), ["etcd: member 10 is added as learner"]);
        assert_eq!(messages(&added, &started), ["etcd: member demo-1 has started"]);
        let promoted = ["etcd: member demo-1 is promoted to voter", "status: Running, 2 ready"];
        assert_eq!(messages(&started, &voter), promoted);
        assert_eq!(messages(&voter, &one)[0], "etcd: member demo-1 is removed");
    }

    #[test]
    fn first_observation_describes_initial_state() {
        let first = describe_observation_changes(None, &observation(&[(1, "demo-0", false)], 1));
        assert!(first.contains(&(Other, "pod demo-0 is created".to_owned())), "{first:?}");
        assert!(first.contains(&(Other, "etcd: demo-0 leads".to_owned())), "{first:?}");
    }
}
