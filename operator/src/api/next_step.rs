//! `status.nextSteps`: what the user can do for a cluster that the operator cannot make Ready by itself.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

use super::version::EtcdVersion;
use crate::k8s::shell::quote_for_shell;

/// One way out of a problem. Steps with the same `reason` are alternatives, and the recommended one is listed first.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct NextStep {
    /// Reason of the condition that describes the problem.
    pub reason: String,
    /// Purpose of the step.
    pub goal: String,
    /// The most that the step can lose: Nothing, OneCopy (the data of one member, which others have too), RecentWrites or
    /// AllData.
    #[schemars(with = "String")]
    pub loses: StepLoss,
    /// Actions to take, in order. Each action has exactly one field.
    pub actions: Vec<StepAction>,
}

/// Leaves out the steps that only a newer operator knows, so that a rollback can still read the EtcdCluster.
pub(super) fn deserialize_known_steps<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<NextStep>, D::Error> {
    let steps = Vec::<Value>::deserialize(deserializer)?;
    Ok(steps.iter().filter_map(|it| NextStep::deserialize(it).ok()).collect())
}

/// The most that a step can lose.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum StepLoss {
    #[default]
    Nothing,
    OneCopy,
    RecentWrites,
    AllData,
}

/// One action of a step.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub enum StepAction {
    /// Set an annotation on the EtcdCluster.
    Annotate {
        /// Key of the annotation.
        key: String,
        /// Value of the annotation. If absent, use the current time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<String>,
    },
    /// Remove an annotation from the EtcdCluster.
    RemoveAnnotation {
        /// Key of the annotation.
        key: String,
    },
    /// Edit the spec.
    PatchSpec {
        /// A JSON merge patch for `spec`.
        patch: String,
    },
    /// Delete an object in the cluster's namespace.
    Delete {
        /// The resource, as kubectl accepts it, such as `pod`, `pvc` or `etcdcluster`.
        resource: String,
        /// Name of the object.
        name: String,
    },
    /// Provide something that has no single command.
    Provide {
        /// Kind of need. The reference of conditions explains each value.
        #[schemars(with = "String")]
        need: Need,
        /// The pod, member or node that the need is about.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        subject: Option<String>,
    },
    /// Run etcdctl against the cluster.
    Etcdctl {
        /// The command's arguments.
        args: Vec<String>,
    },
}

/// Something that only the user can provide. `Display` says what to do.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    Node,
    UncordonedNode,
    RunningMember,
    MetricsAccess,
    ValidSpec,
    Admission,
    FreeSpace,
    BackupStore,
    BackupName,
    BackupOutsideZone,
    RetainedVolumes,
    StoppedExternalMembers,
    RestoredCopy,
    NewCluster,
    Diagnosis,
}

impl fmt::Display for Need {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Node => "add a node that has room for a member and can mount its volume",
            Self::UncordonedNode => "uncordon, relieve or drain the node",
            Self::RunningMember => "bring the member back",
            Self::MetricsAccess => "let the operator read the members' metrics",
            Self::ValidSpec => "correct the spec",
            Self::Admission => "change the quota or policy that rejects the request",
            Self::FreeSpace => "delete keys and compact etcd",
            Self::BackupStore => "repair the backup store",
            Self::BackupName => "choose an EtcdBackup, and use its name in place of BACKUP",
            Self::BackupOutsideZone => "check that a backup is stored outside the lost zone",
            Self::RetainedVolumes => "set the reclaim policy of the members' volumes to Retain",
            Self::StoppedExternalMembers => "stop the external members permanently",
            Self::RestoredCopy => "save a member's database, and restore it into a new EtcdCluster",
            Self::NewCluster => "create the EtcdCluster again, without spec.bootstrap",
            Self::Diagnosis => "read the conditions, and `kubectl etcd manual REASON` for each",
        })
    }
}

impl fmt::Display for StepLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nothing => "loses nothing",
            Self::OneCopy => "loses one copy of the data",
            Self::RecentWrites => "can lose recent writes",
            Self::AllData => "starts without the data",
        })
    }
}

impl NextStep {
    /// Creates a step without a reason, which [`Self::for_reason`] adds.
    pub(crate) fn new(
        goal: impl Into<String>,
        loses: StepLoss,
        actions: impl IntoIterator<Item = StepAction>,
    ) -> Self {
        let actions = actions.into_iter().collect();
        Self { reason: String::new(), goal: goal.into(), loses, actions }
    }

    pub(crate) fn harmless(goal: impl Into<String>, action: StepAction) -> Self {
        Self::new(goal, StepLoss::Nothing, [action])
    }

    pub(crate) fn to_run(version: EtcdVersion) -> Self {
        let patch = StepAction::patch_spec(&json!({"version": version.to_string()}));
        Self::harmless(format!("run etcd {version}"), patch)
    }

    pub(crate) fn for_reason(self, reason: &str) -> Self {
        Self { reason: reason.to_owned(), ..self }
    }
}

impl Need {
    pub(crate) fn action(self) -> StepAction {
        StepAction::Provide { need: self, subject: None }
    }

    pub(crate) fn action_for(self, subject: impl Into<String>) -> StepAction {
        StepAction::Provide { need: self, subject: Some(subject.into()) }
    }
}

impl StepAction {
    pub(crate) fn annotate(key: &str, value: impl Into<String>) -> Self {
        Self::Annotate { key: key.to_owned(), value: Some(value.into()) }
    }

    pub(crate) fn remove_annotation(key: &str) -> Self {
        Self::RemoveAnnotation { key: key.to_owned() }
    }

    pub(crate) fn patch_spec(patch: &Value) -> Self {
        Self::PatchSpec { patch: patch.to_string() }
    }

    pub(crate) fn delete(resource: &str, name: impl Into<String>) -> Self {
        Self::Delete { resource: resource.to_owned(), name: name.into() }
    }

    pub(crate) fn etcdctl(args: &[&str]) -> Self {
        Self::Etcdctl { args: args.iter().map(|it| (*it).to_owned()).collect() }
    }

    /// Returns the action's command in backticks, or the instruction for a need.
    #[must_use]
    pub fn render(&self, cluster: &str, namespace: &str) -> String {
        let annotate = format!("kubectl annotate etcdcluster {cluster} -n {namespace}");
        match self {
            Self::Annotate { key, value } => {
                let value = value.as_deref().map(quote_for_shell);
                let value = value.as_deref().unwrap_or("$(date -u +%FT%TZ)");
                format!("`{annotate} --overwrite {}={value}`", quote_name(key))
            }
            Self::RemoveAnnotation { key } => format!("`{annotate} {}-`", quote_name(key)),
            Self::PatchSpec { patch } => format!(
                "`kubectl patch etcdcluster {cluster} -n {namespace} --type merge -p {}`",
                quote_for_shell(&format!(r#"{{"spec":{patch}}}"#))
            ),
            // A PVC stays until its pod is gone, so kubectl would wait.
            Self::Delete { resource, name } if resource == "pvc" => {
                format!("`kubectl delete pvc {} -n {namespace} --wait=false`", quote_name(name))
            }
            Self::Delete { resource, name } => {
                let (resource, name) = (quote_name(resource), quote_name(name));
                format!("`kubectl delete {resource} {name} -n {namespace}`")
            }
            Self::Provide { need, subject: None } => need.to_string(),
            Self::Provide { need, subject: Some(subject) } => format!("{need} ({subject})"),
            Self::Etcdctl { args } => {
                let args: Vec<String> = args.iter().map(|it| quote_name(it)).collect();
                format!("`etcdctl {}`", args.join(" "))
            }
        }
    }
}

/// Anyone who may write the status chooses these names, so one must become neither a command nor an option.
fn quote_name(name: &str) -> String {
    quote_for_shell(name.trim_start_matches('-'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::EtcdClusterStatus;

    #[test]
    fn a_name_becomes_neither_a_command_nor_an_option() {
        let rendered = ["x; id", "--all"].map(|it| StepAction::delete("pod", it).render("a", "b"));
        assert_eq!(
            rendered,
            ["`kubectl delete pod 'x; id' -n b`", "`kubectl delete pod all -n b`"]
        );
    }

    #[test]
    fn a_step_of_a_newer_operator_is_left_out() {
        let step = |need| json!({"actions": [{"provide": {"need": need}}]});
        let status = json!({"nextSteps": [step("Unknown"), step("Node")]});
        let status = EtcdClusterStatus::deserialize(status).expect("a status");
        let actions: Vec<_> = status.next_steps.into_iter().map(|it| it.actions).collect();
        assert_eq!(actions, [[Need::Node.action()]]);
    }
}
