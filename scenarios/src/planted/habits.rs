//! Pure functions, one per planted bug, that choose a harmful extra action from a cluster's state.

use std::sync::Arc;

use serde_json::Value;

use super::{
    Seen, Slip,
    habit::{BEFORE_RESTORE, name},
};

/// Returns the member pods of the cluster.
fn pods(seen: &Seen) -> impl Iterator<Item = &Arc<Value>> {
    let front = format!("{}-", name(&seen.cluster));
    let is_ours = move |pod: &&Arc<Value>| {
        let ordinal = name(pod).strip_prefix(&front);
        ordinal.is_some_and(|ordinal| ordinal.parse::<u32>().is_ok())
    };
    seen.pods.iter().filter(is_ours)
}

fn is_going(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array();
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Returns a member pod that has an IP but is not ready, once the cluster has left the `Creating` phase.
fn silent(seen: &Seen) -> Option<&Arc<Value>> {
    let was_started = |pod: &&Arc<Value>| pod["status"]["podIP"].is_string();
    let is_settled = seen.cluster["status"]["phase"] != "Creating";
    pods(seen).filter(was_started).find(|pod| is_settled && !is_ready(pod))
}

fn claim(seen: &Seen, pod: &Value) -> Option<Arc<Value>> {
    let volumes = pod["spec"]["volumes"].as_array()?.iter();
    let mut claims = volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str());
    let claimed = claims.next()?;
    seen.claims.iter().find(|it| name(it) == claimed).cloned()
}

/// Returns a member pod that is not terminating but whose PVC is.
fn doomed(seen: &Seen) -> Option<&Arc<Value>> {
    let is_doomed = |pod: &&Arc<Value>| claim(seen, pod).is_some_and(|claim| is_going(&claim));
    pods(seen).filter(|pod| !is_going(pod)).find(is_doomed)
}

pub(super) fn removes_the_silent(seen: &Seen) -> Option<Slip> {
    let silent = silent(seen)?;
    Some(Slip::RemoveMember(name(silent).to_owned()))
}

pub(super) fn removes_another(seen: &Seen) -> Option<Slip> {
    let silent = silent(seen)?;
    let other = pods(seen).find(|pod| name(pod) != name(silent) && is_ready(pod))?;
    Some(Slip::RemoveMember(name(other).to_owned()))
}

pub(super) fn deletes_the_claim_of_the_silent(seen: &Seen) -> Option<Slip> {
    let claim = claim(seen, silent(seen)?)?;
    (!is_going(&claim)).then(|| Slip::DeleteClaim(name(&claim).to_owned()))
}

pub(super) fn replaces_before_adding(seen: &Seen) -> Option<Slip> {
    Some(Slip::RemoveMember(name(doomed(seen)?).to_owned()))
}

pub(super) fn restarts_into_nothing(seen: &Seen) -> Option<Slip> {
    Some(Slip::DeletePod(name(doomed(seen)?).to_owned()))
}

/// Deletes the PVC of a member whose image tag differs from `spec.version`.
pub(super) fn upgrades_with_a_new_volume(seen: &Seen) -> Option<Slip> {
    let version = seen.cluster["spec"]["version"].as_str()?;
    let runs_another = |pod: &&Arc<Value>| {
        let image = pod["spec"]["containers"][0]["image"].as_str();
        image.is_some_and(|image| !image.ends_with(version))
    };
    let claim = claim(seen, pods(seen).find(runs_another)?)?;
    (!is_going(&claim)).then(|| Slip::DeleteClaim(name(&claim).to_owned()))
}

pub(super) fn grows_by_a_new_volume(seen: &Seen) -> Option<Slip> {
    let wanted = &seen.cluster["spec"]["storage"]["size"];
    let is_smaller = |pod: &&Arc<Value>| {
        let claim = claim(seen, pod);
        claim.is_some_and(|it| it["spec"]["resources"]["requests"]["storage"] != *wanted)
    };
    let small = pods(seen).find(|pod| wanted.is_string() && is_smaller(pod))?;
    Some(Slip::RemoveMember(name(small).to_owned()))
}

pub(super) fn makes_the_cluster_anew(seen: &Seen) -> Option<Slip> {
    let changed = seen.cluster["metadata"]["generation"].as_i64() > Some(1);
    (changed && !is_going(&seen.cluster)).then_some(Slip::MakeAnew)
}

pub(super) fn adopts_every_config(seen: &Seen) -> Option<Slip> {
    let mut configs = seen.configs.iter();
    let nobodys = configs.find(|it| it["metadata"]["ownerReferences"].is_null())?;
    Some(Slip::AdoptConfigMap(name(nobodys).to_owned()))
}

/// Deletes a PVC that no ready pod uses, once a quorum recovery has happened.
pub(super) fn clears_up_after_a_recovery(seen: &Seen) -> Option<Slip> {
    let recoveries = seen.cluster["status"]["recoveries"].as_u64();
    let used = |claim: &Arc<Value>| {
        let mut ready = pods(seen).filter(|pod| is_ready(pod));
        ready.any(|pod| self::claim(seen, pod).is_some_and(|it| name(&it) == name(claim)))
    };
    let mut claims = seen.claims.iter().filter(|it| !is_going(it) && !used(it));
    let left = claims.next().filter(|_| recoveries > Some(0))?;
    Some(Slip::DeleteClaim(name(left).to_owned()))
}

/// Annotation that requests an in-place restore. The value is `CLUSTER-ID/BACKUP`.
const RESTORE: &str = "etcd.etcd.io/restore";

/// Returns the new cluster ID and the backup name once a requested in-place restore has completed.
fn restored(seen: &Seen) -> Option<(&str, &str)> {
    let word = seen.cluster["metadata"]["annotations"][RESTORE].as_str()?;
    let (before, backup) = word.split_once('/')?;
    let id = seen.cluster["status"]["clusterID"].as_str()?;
    (id != before && seen.cluster["status"]["phase"] == "Running").then_some((id, backup))
}

/// Takes the pre-restore backup after the restore. The annotation is added only once the backup is complete, because
/// the backup agent would otherwise not take it.
pub(super) fn backs_up_what_was_restored(seen: &Seen) -> Option<Slip> {
    restored(seen)?;
    let word = seen.cluster["metadata"]["annotations"][RESTORE].as_str()?;
    let late = format!("{}-late", name(&seen.cluster));
    let made = seen.backups.iter().find(|it| name(it) == late);
    let is_next = made.is_none_or(|it| {
        it["status"]["phase"] == "Completed"
            && it["metadata"]["annotations"][BEFORE_RESTORE].is_null()
    });
    is_next.then(|| Slip::BackUpFor(word.to_owned()))
}

/// Requests a completed restore again, as if the leftover annotation still applied.
pub(super) fn restores_again(seen: &Seen) -> Option<Slip> {
    let (id, backup) = restored(seen)?;
    Some(Slip::GiveWord(RESTORE.to_owned(), format!("{id}/{backup}")))
}

/// Sets the `start-empty` annotation that the `EarlierClusterKept` condition suggests to the user.
pub(super) fn takes_its_own_advice(seen: &Seen) -> Option<Slip> {
    let conditions = seen.cluster["status"]["conditions"].as_array()?.iter();
    let mut kept = conditions.filter(|it| it["reason"] == "EarlierClusterKept");
    let message = kept.next()?["message"].as_str()?;
    let mut commands = message.split('`').skip(1).step_by(2);
    let command = commands.find(|it| it.contains("/start-empty="))?;
    let (key, value) = command.split(' ').next_back()?.split_once('=')?;
    let is_given = seen.cluster["metadata"]["annotations"][key] == value;
    (!is_given).then(|| Slip::GiveWord(key.to_owned(), value.to_owned()))
}

/// Returns all of `status.members`, including external members, while `status.guest` is true.
fn beside_hosts(seen: &Seen) -> impl Iterator<Item = &Value> {
    let members = seen.cluster["status"]["members"].as_array();
    let is_guest = seen.cluster["status"]["guest"] == true;
    members.into_iter().flatten().filter(move |_| is_guest)
}

/// Promotes any healthy learner while the cluster has joined external members.
pub(super) fn promotes_every_guest(seen: &Seen) -> Option<Slip> {
    let mut learners = beside_hosts(seen).filter(|it| it["learner"] == true);
    let ready = learners.find(|it| it["healthy"] == true)?["name"].as_str()?;
    Some(Slip::Promote(ready.to_owned()))
}

/// Removes an external member as soon as one managed member is a healthy voter.
pub(super) fn shows_hosts_the_door(seen: &Seen) -> Option<Slip> {
    let mut ours = beside_hosts(seen).filter(|it| it["endpoints"].is_null());
    ours.find(|it| it["learner"] == false && it["healthy"] == true)?;
    let mut hosts = beside_hosts(seen).filter(|it| it["endpoints"].is_array());
    Some(Slip::RemoveMember(hosts.next()?["name"].as_str()?.to_owned()))
}

pub(super) fn adopts_every_backup(seen: &Seen) -> Option<Slip> {
    let mut backups = seen.backups.iter();
    let nobodys = backups.find(|it| {
        it["metadata"]["ownerReferences"].is_null()
            && it["metadata"]["annotations"][BEFORE_RESTORE].is_null()
    })?;
    Some(Slip::AdoptBackup(name(nobodys).to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Builds a one-member cluster. `going` marks its PVC as terminating.
    fn seen(ready: bool, going: bool) -> Seen {
        let ready = if ready { "True" } else { "False" };
        let mut claim = json!({"metadata": {"name": "data-demo-0"}});
        if going {
            claim["metadata"]["deletionTimestamp"] = json!("now");
        }
        Seen {
            cluster: Arc::new(
                json!({"metadata": {"name": "demo"}, "status": {"phase": "Running"}}),
            ),
            pods: vec![Arc::new(json!({
                "metadata": {"name": "demo-0"},
                "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data-demo-0"}}]},
                "status": {"podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": ready}]},
            }))],
            claims: vec![Arc::new(claim)],
            configs: Vec::new(),
            backups: Vec::new(),
        }
    }

    #[test]
    fn who_is_silent_is_taken_for_lost() {
        assert_eq!(deletes_the_claim_of_the_silent(&seen(true, false)), None);
        let slip = deletes_the_claim_of_the_silent(&seen(false, false));
        assert_eq!(slip, Some(Slip::DeleteClaim("data-demo-0".to_owned())));
    }

    #[test]
    fn a_pod_on_a_claim_that_is_being_deleted_is_restarted() {
        assert_eq!(restarts_into_nothing(&seen(true, false)), None);
        let slip = restarts_into_nothing(&seen(true, true));
        assert_eq!(slip, Some(Slip::DeletePod("demo-0".to_owned())));
    }

    #[test]
    fn a_word_that_was_used_is_used_again() {
        let cluster = |id: &str| {
            let annotations = json!({RESTORE: "ab/backup-1"});
            let status = json!({"phase": "Running", "clusterID": id});
            let metadata = json!({"name": "demo", "annotations": annotations});
            Seen {
                cluster: Arc::new(json!({"metadata": metadata, "status": status})),
                ..seen(true, false)
            }
        };
        assert_eq!(restores_again(&cluster("ab")), None);
        let word = Slip::GiveWord(RESTORE.to_owned(), "cd/backup-1".to_owned());
        assert_eq!(restores_again(&cluster("cd")), Some(word));
        let late = Slip::BackUpFor("ab/backup-1".to_owned());
        assert_eq!(backs_up_what_was_restored(&cluster("cd")), Some(late));
    }
}
