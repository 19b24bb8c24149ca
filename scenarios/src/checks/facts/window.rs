//! While edits wait for the user's approval, a pod gets only those that can repair a pod.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use operator::api::PAUSED_ANNOTATION;
use serde_json::Value;
use simulator::kubernetes::object::Meta;

use super::{Facts, Stopwatch};

const TEMPLATE_HASH_ANNOTATION: &str = "etcd.etcd.io/template-hash";
const RENDERING_ANNOTATION: &str = "etcd.etcd.io/rendering";

/// How long the pods must match the template before its settings count as the applied ones.
const SETTLING_PERIOD: Duration = Duration::from_secs(3);

/// What a pod's status can say, and the fields of the pod template that can repair it.
const REPAIRS: [(&[&str], &[&str]); 3] = [
    (
        &["Unschedulable"],
        &[
            "affinity",
            "nodeSelector",
            "tolerations",
            "topologySpreadConstraints",
            "priorityClassName",
            "resources",
            "env",
        ],
    ),
    (&["ErrImagePull", "ImagePullBackOff"], &["image", "imagePullSecrets"]),
    (&["OOMKilled"], &["resources", "env"]),
];

/// The setting that can repair a full database. It is in the configuration files, not in the pod template.
const QUOTA_SETTING: &str = "quota-backend-bytes";

/// The reasons of conditions whose repair needs all of the latest spec.
const REASONS_TO_APPLY_ALL_EDITS: [&str; 2] = ["LoginRequired", "KubernetesRefuses"];

/// A pod that is still being created after this time may refer to a missing object in any of its settings.
const CREATION_TIMEOUT: Duration = Duration::from_secs(9 * 60);

/// Parts of the pod template that change without a spec edit.
const UNRELATED_FIELDS: [&str; 2] =
    ["preferredDuringSchedulingIgnoredDuringExecution", "kubectl.kubernetes.io/restartedAt"];

#[derive(Debug)]
struct AppliedSettings {
    stateful_set: Arc<Value>,
    /// The UIDs of the objects that the pods mount. The operator can recreate them only from the latest spec.
    mounted: BTreeSet<String>,
    repairs: BTreeSet<&'static str>,
    creating: Stopwatch,
}

#[derive(Debug, Default)]
pub(super) struct WindowCheck {
    applied: Option<AppliedSettings>,
    settled: Stopwatch,
    /// The hash of a template whose mounted objects were lost. The operator may replace it at any later time.
    doomed_hash: Option<String>,
}

impl WindowCheck {
    fn record_settings_once_settled(&mut self, facts: Facts) {
        let (set, resource) = (&facts.objects.stateful_set, facts.resource);
        let hash = template_hash(&set["spec"]["template"]);
        let is_settled = resource.awaits_approval
            && hash != self.doomed_hash.as_deref()
            && !facts.observed.is_status_unreliable
            && !resource.annotations.contains_key(PAUSED_ANNOTATION)
            && facts.is_status_current()
            && facts.is_converged()
            && facts.member_pods().all(|pod| template_hash(pod) == hash);
        if self.settled.has_held_for(is_settled, SETTLING_PERIOD, facts.observed.at) {
            self.settled = Stopwatch::default();
            self.applied = Some(AppliedSettings {
                stateful_set: Arc::clone(set),
                mounted: uids_of_mountable_objects(facts),
                repairs: BTreeSet::new(),
                creating: Stopwatch::default(),
            });
        }
    }

    pub(super) fn check(&mut self, facts: Facts) -> Option<String> {
        let set = &facts.objects.stateful_set;
        self.applied.take_if(|it| {
            !facts.resource.awaits_approval
                || it.stateful_set.uid() != set.uid()
                || it.stateful_set.annotation(RENDERING_ANNOTATION)
                    != set.annotation(RENDERING_ANNOTATION)
        });
        if let Some(lost) =
            self.applied.take_if(|it| !it.mounted.is_subset(&uids_of_mountable_objects(facts)))
        {
            self.doomed_hash =
                template_hash(&lost.stateful_set["spec"]["template"]).map(str::to_owned);
        }
        let Some(applied) = &mut self.applied else {
            self.record_settings_once_settled(facts);
            return None;
        };
        let mut is_creating = false;
        for pod in facts.member_pods().filter(|it| !it.condition_is_true("Ready")) {
            let status = pod["status"].to_string();
            is_creating |= status.contains("ContainerCreating");
            let repairs =
                REPAIRS.iter().filter(|(signs, _)| signs.iter().any(|it| status.contains(it)));
            applied.repairs.extend(repairs.flat_map(|(_, fields)| *fields));
        }
        if facts.resource.conditions.iter().any(|it| it.reason == "NoSpace") {
            applied.repairs.insert(QUOTA_SETTING);
        }
        let found = applied.find_edit_in_pod(facts);
        let is_stuck =
            applied.creating.has_held_for(is_creating, CREATION_TIMEOUT, facts.observed.at);
        if found.is_some() || is_stuck || may_need_all_edits(facts) {
            self.applied = None;
        }
        found
    }
}

impl AppliedSettings {
    fn find_edit_in_pod(&self, facts: Facts) -> Option<String> {
        let (before, now) = (
            &self.stateful_set["spec"]["template"],
            &facts.objects.stateful_set["spec"]["template"],
        );
        let hash = template_hash(now).filter(|it| Some(*it) != template_hash(before))?;
        let pod = facts.member_pods().find(|it| template_hash(it) == Some(hash))?;
        let mut changed = Vec::new();
        list_changed_fields(before, now, &mut Vec::new(), &mut changed);
        changed.retain(|path| {
            !path.iter().any(|it| *it == TEMPLATE_HASH_ANNOTATION || UNRELATED_FIELDS.contains(it))
        });
        let what =
            match changed.iter().find(|path| !path.iter().any(|it| self.repairs.contains(it))) {
                Some(path) => path.join("."),
                None if changed.is_empty() && self.repairs.is_empty() => {
                    "etcd's configuration".to_owned()
                }
                None => return None,
            };
        Some(format!(
            "a pod got an edit that waits for the user's approval, and that repairs no pod (pod \
             {}, {what})",
            pod.name()
        ))
    }
}

fn uids_of_mountable_objects(facts: Facts) -> BTreeSet<String> {
    let objects = facts.objects.secrets.iter().chain(&facts.objects.config_maps);
    objects.filter(|it| it["data"].is_object()).map(|it| it.uid().to_owned()).collect()
}

/// Whether any setting may be the cause of the cluster's state, or all members start anew anyway.
fn may_need_all_edits(facts: Facts) -> bool {
    let Facts { observed, resource, .. } = facts;
    let works_nowhere = observed.pods.iter().all(|it| !it.ready)
        && (observed.pods.is_empty() || observed.pods.iter().any(|it| !it.node.is_empty()));
    works_nowhere
        || resource.wanted == 0
        || resource.conditions.iter().any(|it| REASONS_TO_APPLY_ALL_EDITS.contains(&&*it.reason))
}

fn template_hash(pod: &Value) -> Option<&str> {
    pod.annotation(TEMPLATE_HASH_ANNOTATION)
}

/// Appends the keys that lead to each value that differs. Only lists of containers are compared item by item.
fn list_changed_fields<'a>(
    before: &'a Value,
    after: &'a Value,
    path: &mut Vec<&'a str>,
    changed: &mut Vec<Vec<&'a str>>,
) {
    let keys = [before, after].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys());
    let keys: BTreeSet<&String> = keys.collect();
    if path.last() == Some(&"containers") {
        list_changed_fields(&before[0], &after[0], &mut vec!["etcd"], changed);
    } else if keys.is_empty() && before != after {
        changed.push(path.clone());
    }
    for key in keys {
        path.push(key);
        list_changed_fields(&before[key], &after[key], path, changed);
        path.pop();
    }
}
