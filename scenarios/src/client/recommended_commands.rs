//! Extracts the kubectl commands (*advice*) that an EtcdCluster's conditions recommend, and simulates a user who runs
//! them.

use std::{collections::BTreeMap, time::Duration};

use chaos::observation::ObservedCluster;
use operator::cluster::identity::MAINTENANCE_ANNOTATION;

use self::RecommendedKubectlCommand::{Annotate, Delete};
use crate::inputs::placeholder;

/// The minimum time before the simulated user runs the same recommended command again.
const RECOMMENDED_COMMAND_REPEAT_DELAY: Duration = Duration::from_secs(90);

/// A kubectl command that the operator recommends in the message of a status condition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecommendedKubectlCommand {
    /// `kubectl annotate`. The value may contain placeholders.
    Annotate { key: String, value: String },
    /// One or more `kubectl delete KIND NAME` commands, as `(kind, name)` pairs.
    Delete(Vec<(String, String)>),
}

/// Returns the kubectl commands that the cluster's condition messages recommend. If one message offers a choice of
/// `kubectl annotate` commands, returns only the first.
pub(crate) fn recommended_commands(
    resource: &ObservedCluster,
) -> impl Iterator<Item = RecommendedKubectlCommand> {
    // A message may quote the user's own annotation, which is not a recommendation.
    let is_quoted = |command: &&str| resource.annotations.values().any(|it| it.contains(command));
    resource.conditions.iter().filter_map(move |condition| {
        let mut commands =
            condition.message.split('`').skip(1).step_by(2).filter(|it| !is_quoted(it));
        let deletions: Vec<_> = commands.clone().filter_map(parse_delete_command).collect();
        let delete = (!deletions.is_empty()).then_some(Delete(deletions));
        commands.find_map(parse_annotate_command).or(delete)
    })
}

fn parse_annotate_command(command: &str) -> Option<RecommendedKubectlCommand> {
    let (before, value) = command.strip_prefix("kubectl annotate etcdcluster ")?.split_once('=')?;
    // Placeholders stand for the time that the shell would insert and the backup name that the user would.
    let value = value.replace("$(date -u +%FT%TZ)", "${time}");
    let value = value.replace("BACKUP", placeholder::BACKUP_NAME_PLACEHOLDER);
    Some(Annotate { key: before.rsplit(' ').next()?.to_owned(), value })
}

fn parse_delete_command(command: &str) -> Option<(String, String)> {
    let mut words = command.strip_prefix("kubectl delete ")?.split(' ');
    Some((words.next()?.to_owned(), words.next()?.to_owned()))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StatusAdviceFollowingPolicy {
    /// How long the simulated user waits before running a recommended command. The command runs even if the status no
    /// longer recommends it by then.
    pub(crate) delay: Duration,
    pub(crate) approves_maintenance: bool,
}

/// A simulated user who watches the cluster's conditions and runs the commands that they recommend.
#[derive(Debug, Default)]
pub(crate) struct RecommendedCommandScheduler {
    policy: Option<StatusAdviceFollowingPolicy>,
    /// The recommended command that the user has read but not yet run, and when it was read.
    pending: Option<(RecommendedKubectlCommand, Duration)>,
    /// When each recommended command was last run.
    done: BTreeMap<RecommendedKubectlCommand, Duration>,
    repeats_last: bool,
}

impl RecommendedCommandScheduler {
    pub(crate) fn set_policy(&mut self, policy: Option<StatusAdviceFollowingPolicy>) {
        self.policy = policy;
    }

    pub(crate) fn schedule_repeat_of_last_command(&mut self) {
        self.repeats_last = true;
    }

    /// Returns the kubectl command from the status that the simulated user should run `now`, and records it as run.
    pub(crate) fn take_due_recommended_command(
        &mut self,
        resource: &ObservedCluster,
        now: Duration,
    ) -> Option<RecommendedKubectlCommand> {
        if std::mem::take(&mut self.repeats_last) {
            return self.done.iter().max_by_key(|(_, at)| **at).map(|(advice, _)| advice.clone());
        }
        let policy = self.policy?;
        if self.pending.is_none() {
            let is_wanted = |advice: &RecommendedKubectlCommand| {
                let is_maintenance =
                    matches!(advice, Annotate { key, .. } if key == MAINTENANCE_ANNOTATION);
                let last_run = self.done.get(advice);
                (policy.approves_maintenance || !is_maintenance)
                    && last_run.is_none_or(|at| now >= *at + RECOMMENDED_COMMAND_REPEAT_DELAY)
            };
            self.pending = recommended_commands(resource).find(is_wanted).map(|it| (it, now));
        }
        let (advice, _) = self.pending.take_if(|(_, read)| now >= *read + policy.delay)?;
        self.done.insert(advice.clone(), now);
        Some(advice)
    }
}

#[cfg(test)]
mod tests {
    use chaos::observation::Condition;

    use super::*;

    fn resource_with_message(message: &str) -> ObservedCluster {
        let condition = Condition { message: message.to_owned(), ..Condition::default() };
        ObservedCluster { conditions: vec![condition], ..ObservedCluster::default() }
    }

    fn annotate(key: &str, value: &str) -> RecommendedKubectlCommand {
        Annotate { key: key.to_owned(), value: value.to_owned() }
    }

    const ANNOTATE_COMMAND: &str = "kubectl annotate etcdcluster demo -n a --overwrite";

    #[test]
    fn the_first_annotation_or_all_deletions_are_the_advice() {
        let read = |message: &str| recommended_commands(&resource_with_message(message)).next();
        let choice = format!(
            "see `etcdctl`; `{ANNOTATE_COMMAND} a=1f/BACKUP/anyway` or `{ANNOTATE_COMMAND} b=2`"
        );
        assert_eq!(read(&choice), Some(annotate("a", "1f/${backup}/anyway")));
        let time = format!("`{ANNOTATE_COMMAND} a=$(date -u +%FT%TZ)`");
        assert_eq!(read(&time), Some(annotate("a", "${time}")));
        let deletions = [("pvc", "a"), ("pod", "b")].map(|(a, b)| (a.to_owned(), b.to_owned()));
        let message = "`kubectl delete pvc a` and `kubectl delete pod b`";
        assert_eq!(read(message), Some(Delete(deletions.into())));
        assert_eq!(read("see `kubectl logs demo-0`"), None);
        let mut quoting = resource_with_message("the annotation has \"`kubectl delete pod a`\"");
        quoting.annotations.insert("a".to_owned(), "`kubectl delete pod a`".to_owned());
        assert_eq!(recommended_commands(&quoting).next(), None);
    }

    #[test]
    fn a_slow_user_runs_stale_advice_and_can_repeat_it() {
        let (mut reader, at) = (RecommendedCommandScheduler::default(), Duration::from_secs);
        let advises = resource_with_message(&format!("`{ANNOTATE_COMMAND} a=1`"));
        let silent = resource_with_message("all is well");
        let first = reader.take_due_recommended_command(&advises, at(0));
        assert_eq!(first, None, "advice is ignored at first");
        let policy = StatusAdviceFollowingPolicy { delay: at(30), approves_maintenance: false };
        reader.set_policy(Some(policy));
        assert_eq!(reader.take_due_recommended_command(&advises, at(1)), None);
        assert_eq!(reader.take_due_recommended_command(&silent, at(31)), Some(annotate("a", "1")));
        assert_eq!(reader.take_due_recommended_command(&advises, at(62)), None);
        reader.schedule_repeat_of_last_command();
        assert_eq!(reader.take_due_recommended_command(&silent, at(63)), Some(annotate("a", "1")));
    }
}
