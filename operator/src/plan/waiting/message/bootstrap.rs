//! The messages about a cluster that has not started yet.

use crate::{
    cluster::identity::{START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION},
    observe::{DeletedClusterWithRetainedPvcs, UnownedObject},
    plan::text::format_or_empty,
};

pub(super) fn first_members(answering: usize, wanted: u32, trouble: &Option<String>) -> String {
    format!(
        "{}{}",
        match answering {
            0 => "no initial member is responding yet".to_owned(),
            _ if u32::try_from(answering) == Ok(wanted) =>
                "every initial member is responding, but the cluster is not ready yet".to_owned(),
            1 => format!("1 of {wanted} initial members is responding"),
            _ => format!("{answering} of {wanted} initial members are responding"),
        },
        format_or_empty(trouble, |trouble| format!(". Details: {trouble}"))
    )
}

pub(super) fn other_cluster(expected: &str, found: &str) -> String {
    format!(
        "the pods belong to etcd cluster {found}, but the status records cluster \
         {expected}, so the operator makes no changes. Either put back the volumes of \
         the recorded cluster, or create an EtcdCluster with another name to start over"
    )
}

pub(super) fn unowned_object(UnownedObject { kind, name, owner, .. }: &UnownedObject) -> String {
    format!(
        "a {kind} named {name} already exists and belongs to {owner}. This EtcdCluster \
         needs the name for its own {kind}. Option 1, only if this EtcdCluster has no \
         data yet: recreate it under another name. Option 2: free the name by \
         deleting the existing {kind}, or recreating it under another name"
    )
}

pub(super) fn pvcs_not_adopted(name: &str, why: &str) -> String {
    format!(
        "EtcdCluster {name} has not adopted the PVCs of an earlier cluster with the same \
         name yet. {why}"
    )
}

/// Returns the message that asks the user to adopt the volumes of an earlier cluster or to start without them.
pub(super) fn leftover_pvcs(
    name: &str,
    namespace: &str,
    DeletedClusterWithRetainedPvcs { uid, claims }: &DeletedClusterWithRetainedPvcs,
    others: &[DeletedClusterWithRetainedPvcs],
    size: u32,
) -> String {
    let resize_first = |claims: &[String]| {
        let all = claims.len();
        if u32::try_from(all).is_ok_and(|all| all <= size) {
            return String::new();
        }
        format!(
            "first raise spec.size from {size} to {all}, or the operator will delete the extra \
             PVCs. Then "
        )
    };
    let others = others.iter().zip(3_u32..).map(|(cluster, number)| {
        let DeletedClusterWithRetainedPvcs { uid, claims } = cluster;
        format!(
            ". Option {number}: an even earlier cluster also left PVCs ({}). To start with those \
             instead, {}set the annotation {USE_VOLUMES_ANNOTATION} to {uid}",
            claims.join(", "),
            resize_first(claims)
        )
    });
    format!(
        "an earlier cluster named {name} left PVCs behind ({}), so the new cluster waits for your \
         choice. Option 1: to start with the old data, {}run `kubectl annotate etcdcluster {name} \
         -n {namespace} --overwrite {USE_VOLUMES_ANNOTATION}={uid}`. Option 2: to start without \
         that data and keep the PVCs, run `kubectl annotate etcdcluster {name} -n {namespace} \
         --overwrite {START_EMPTY_ANNOTATION}={uid}`{}",
        claims.join(", "),
        resize_first(claims),
        others.collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_earlier_cluster_with_extra_pvcs_gets_its_own_warning() {
        let cluster = |uid: &str, count: usize| DeletedClusterWithRetainedPvcs {
            uid: uid.to_owned(),
            claims: vec!["data".to_owned(); count],
        };
        let message = |newest, older| {
            leftover_pvcs("demo", "a", &cluster("new", newest), &[cluster("old", older)], 3)
        };
        let warning = "first raise spec.size from 3 to 5, or the operator will delete the extra \
            PVCs";
        assert!(message(3, 5).contains(&format!("with those instead, {warning}")));
        assert!(message(5, 3).contains(&format!("with the old data, {warning}")));
        assert!(!message(3, 3).contains("raise spec.size"));
    }
}
