//! Reports Kubernetes objects that a run creates or deletes more often than a fault-free run does.
//!
//! A run can end in the correct state despite needless deletions. The Sieve paper (OSDI 2022) found 17 of its 46 bugs
//! only through such counts. Objects are matched by name, ignoring any generated ID in the name.

use std::collections::BTreeMap;

use simulator::kubernetes::api::CreateDeleteCounts;

use crate::report::format_count;

/// The resource kinds whose creations and deletions are compared with those of a fault-free run. Endpoints and Leases
/// are excluded, because faults alone change their counts.
const KINDS_CHECKED_FOR_CHURN: [&str; 6] = [
    "configmaps",
    "persistentvolumeclaims",
    "poddisruptionbudgets.policy",
    "pods",
    "services",
    "statefulsets.apps",
];

type CreateDeleteCountsByName = BTreeMap<String, CreateDeleteCounts>;

/// Describes each object that the `observed` run created or deleted more often than the fault-free `baseline` run.
///
/// An object is reported only if the total for its kind rose too. For example, deleting pod 1 instead of pod 2 is not
/// extra work: a different member may have been the leader.
#[must_use]
pub(crate) fn describe_object_churn_above_baseline(
    baseline: &BTreeMap<String, CreateDeleteCounts>,
    observed: &BTreeMap<String, CreateDeleteCounts>,
) -> Vec<String> {
    let (baseline, observed) = (sum_by_masked_name(baseline), sum_by_masked_name(observed));
    let (usually, in_all) = (sum_by_kind(&baseline), sum_by_kind(&observed));
    let mut more = Vec::new();
    for (object, churn) in observed {
        let usual = baseline.get(&object).copied().unwrap_or_default();
        let kind = kind_from_object_description(&object);
        let all = in_all.get(kind).copied().unwrap_or_default();
        let all_usually = usually.get(kind).copied().unwrap_or_default();
        let counts = [
            ("created", churn.created, usual.created, all.created > all_usually.created),
            ("deleted", churn.deleted, usual.deleted, all.deleted > all_usually.deleted),
        ];
        for (what, times, usual, in_all) in counts {
            if times > usual && in_all {
                let [times, usual] = [times, usual].map(|count| format_count(count, "time"));
                more.push(format!(
                    "{object} was {what} {times} with the fault, but {usual} without it"
                ));
            }
        }
    }
    more
}

fn sum_by_masked_name(churn: &CreateDeleteCountsByName) -> CreateDeleteCountsByName {
    sum_by_key(churn, |object| {
        let (kind, name) = object.split_once(' ').unwrap_or_default();
        let counts = KINDS_CHECKED_FOR_CHURN.contains(&kind);
        counts.then(|| format!("{kind} {}", mask_cluster_id(name)))
    })
}

fn sum_by_kind(churn: &CreateDeleteCountsByName) -> CreateDeleteCountsByName {
    sum_by_key(churn, |object| Some(kind_from_object_description(object).to_owned()))
}

fn kind_from_object_description(object: &str) -> &str {
    object.split(' ').next().unwrap_or_default()
}

/// Sums the counts of all objects that have the same `group_key`. Skips objects whose key is `None`.
fn sum_by_key(
    churn: &CreateDeleteCountsByName,
    group_key: impl Fn(&str) -> Option<String>,
) -> CreateDeleteCountsByName {
    let mut sums = CreateDeleteCountsByName::new();
    for (object, churn) in churn {
        if let Some(key) = group_key(object) {
            let sum = sums.entry(key).or_default();
            sum.created += churn.created;
            sum.deleted += churn.deleted;
        }
    }
    sums
}

/// Masks the cluster ID in an object name: `data-25d1ea5d-demo-3` becomes `data-#-demo-3`.
fn mask_cluster_id(name: &str) -> String {
    let is_id = |word: &str| word.len() == 8 && word.chars().all(|c| c.is_ascii_hexdigit());
    let words = name.split('-').map(|word| if is_id(word) { "#" } else { word });
    words.collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts_from(of: &[(&str, u64, u64)]) -> CreateDeleteCountsByName {
        let counts = |created, deleted| CreateDeleteCounts { created, deleted };
        of.iter()
            .map(|&(name, created, deleted)| (name.to_owned(), counts(created, deleted)))
            .collect()
    }

    #[test]
    fn an_extra_creation_and_deletion_are_reported() {
        let baseline = counts_from(&[("pods default/demo-1", 1, 0), ("pods default/demo-2", 1, 1)]);
        let now = counts_from(&[("pods default/demo-1", 2, 1), ("pods default/demo-2", 1, 1)]);
        let expected = [
            "pods default/demo-1 was created 2 times with the fault, but 1 time without it",
            "pods default/demo-1 was deleted 1 time with the fault, but 0 times without it",
        ];
        assert_eq!(describe_object_churn_above_baseline(&baseline, &now), expected);
        assert!(describe_object_churn_above_baseline(&baseline, &baseline).is_empty());
        assert_eq!(describe_object_churn_above_baseline(&now, &baseline), Vec::<String>::new());
    }

    #[test]
    fn the_same_churn_on_another_member_is_not_reported() {
        let baseline = counts_from(&[("pods default/demo-1", 2, 1), ("pods default/demo-2", 1, 0)]);
        let now = counts_from(&[("pods default/demo-1", 1, 0), ("pods default/demo-2", 2, 1)]);
        assert_eq!(describe_object_churn_above_baseline(&baseline, &now), Vec::<String>::new());
    }

    #[test]
    fn names_with_another_id_are_the_same_and_leases_do_not_count() {
        let claim = |id: &str| format!("persistentvolumeclaims default/data-{id}-demo-3");
        let baseline = counts_from(&[(&claim("25d1ea5d"), 1, 1)]);
        let lease = "leases.coordination.k8s.io default/x";
        let now = counts_from(&[(&claim("0123abcd"), 1, 1), (lease, 5, 5)]);
        assert_eq!(describe_object_churn_above_baseline(&baseline, &now), Vec::<String>::new());
    }
}
