//! Planted bugs in cluster management. Each represents one class of bug, and cites where it was seen if known.

use serde_json::{Value, json};

use super::{
    NO_INTERCEPTED_CALLS, PlantedBug,
    PlantedBugMechanism::{AsksAgain, Besides, Message, Misreads, Object, PretendAfter, Text},
    extra_action_rules,
};

const STATEFUL_SET_PATCH_CALLS: &[&str] = &["PATCH statefulsets"];
const CONFIG_MAP_PATCH_CALLS: &[&str] = &["PATCH configmaps"];
const CLUSTER_STATUS_PATCH_CALLS: &[&str] = &["PATCH etcdclusters/status"];

/// A patch that changes only the replica count has no container.
const ETCD_CONTAINER: &str = "/spec/template/spec/containers/0";

pub(super) static CLUSTER_MANAGEMENT_BUGS: &[PlantedBug] = &[
    PlantedBug {
        name: "voter-instead-of-learner",
        story: "adds members as voters instead of learners, so scaling from 1 to 2 loses quorum \
                as soon as the second member is added. Seen in etcd issue #3477",
        calls: &["MemberAdd"],
        // `MemberAddRequest.isLearner` is field 2.
        how: Message(|mut message| {
            if message.ends_with(&[0x10, 1]) {
                message.truncate(message.len() - 2);
            }
            message
        }),
    },
    PlantedBug {
        name: "add-is-forgotten",
        story: "treats a MemberAdd that timed out as successful, so the member is never added. \
                Based on coreos/etcd-operator issue #564",
        calls: &["MemberAdd"],
        how: PretendAfter(0),
    },
    PlantedBug {
        name: "promote-is-forgotten",
        story: "stops promoting learners, so a stuck learner blocks all other changes. Based on \
                issue #645 of the etcd-backup-restore project",
        calls: &["MemberPromote"],
        how: PretendAfter(1),
    },
    PlantedBug {
        name: "remove-is-forgotten",
        story: "deletes pods without removing their members from etcd",
        calls: &["MemberRemove"],
        how: PretendAfter(0),
    },
    PlantedBug {
        name: "new-for-ever",
        story: "configures joining members with `initial-cluster-state: new` instead of \
                `existing`. Based on etcd issue #12227",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Text("initial-cluster-state: existing", "initial-cluster-state: new"),
    },
    PlantedBug {
        name: "frozen-initial-cluster",
        story: "omits one member from `initial-cluster`, so etcd fails with `member count is \
                unequal`",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Object(|config, _| rewrite_config_files(config, drop_last_initial_member)),
    },
    PlantedBug {
        name: "one-data-dir",
        story: "uses one fixed data directory instead of the one that belongs to the member's ID, \
                so a member does not start with its own data. Based on cozystack/etcd-operator \
                issue #336",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Object(|config, _| {
            rewrite_config_files(config, |file| {
                let lines = file.lines().map(|line| match line.split_once(": ") {
                    Some(("data-dir", dir)) => {
                        format!("data-dir: {}", replace_member_id_in_data_dir(dir))
                    }
                    _ => line.to_owned(),
                });
                lines.collect::<Vec<_>>().join("\n")
            });
        }),
    },
    PlantedBug {
        name: "wrong-peer-url",
        story: "configures a peer URL that differs from the one passed to MemberAdd, which etcd \
                rejects as a mismatch",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Object(|config, _| rewrite_config_files(config, misspell_own_peer_url)),
    },
    PlantedBug {
        name: "config-is-late",
        story: "stops updating the ConfigMap, so new members start with stale configuration. A \
                stuck cache in the operator would have this effect",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: PretendAfter(1),
    },
    PlantedBug {
        name: "pod-before-member",
        story: "keeps the StatefulSet one replica ahead of the membership, so a pod starts before \
                its member is added to etcd",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Object(|set, _| add_replicas(set, 1)),
    },
    PlantedBug {
        name: "pod-goes-first",
        story: "stops the surplus pods of a scale-down before removing their members from etcd, so \
                scaling from 3 to 1 loses quorum. Many operators have had this bug (for example, \
                zookeeper-operator issue #314)",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::delete_surplus_pod_before_its_member),
    },
    PlantedBug {
        name: "ordered-pods",
        story: "starts each pod only after the previous one is ready. This deadlocks whenever the \
                members must start together, because the first pod needs quorum to become ready. \
                Based on gluster/gcs issue #74",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Text("\"Parallel\"", "\"OrderedReady\""),
    },
    PlantedBug {
        name: "hard-anti-affinity",
        story: "requires a separate node per member, so five members cannot be scheduled on three \
                nodes. Based on coreos/etcd-operator issue #1211 and similar reports",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Object(|set, _| make_anti_affinity_required(set)),
    },
    PlantedBug {
        name: "another-version",
        story: "runs a different etcd version from the one in the spec. Based on \
                etcd-io/etcd-operator issue #327",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Object(|set, _| {
            let Some(container) = set.pointer_mut(ETCD_CONTAINER) else { return };
            let image = &mut container["image"];
            if let Some((name, _)) = image.as_str().and_then(|text| text.rsplit_once(':')) {
                *image = json!(format!("{name}:v3.5.20"));
            }
        }),
    },
    PlantedBug {
        name: "restart-storm",
        story: "makes the liveness probe depend on quorum, so the probe fails during a leader \
                election and the kubelet restarts all members. Based on \
                improbable-eng/etcd-cluster-operator issue #82",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Object(|set, _| {
            let Some(container) = set.pointer_mut(ETCD_CONTAINER) else { return };
            let probe = &mut container["livenessProbe"];
            probe["httpGet"]["path"] = json!("/health");
            probe["periodSeconds"] = json!(1);
            probe["timeoutSeconds"] = json!(1);
            probe["failureThreshold"] = json!(1);
        }),
    },
    PlantedBug {
        name: "names-when-ready",
        story: "publishes DNS records only for ready members. This deadlocks, because members \
                need those records to find each other and become ready",
        calls: &["PATCH services"],
        how: Object(|service, _| remove_field(&mut service["spec"], "publishNotReadyAddresses")),
    },
    PlantedBug {
        name: "orphaned-pods",
        story: "leaves the StatefulSet behind when the cluster is deleted",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Object(|set, _| remove_owner_references(set)),
    },
    PlantedBug {
        name: "orphaned-config",
        story: "leaves the ConfigMap behind when the cluster is deleted",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Object(|config, _| remove_owner_references(config)),
    },
    PlantedBug {
        name: "stuck-finalizer",
        story: "sets a finalizer on the ConfigMap and never removes it, so the ConfigMap cannot \
                be deleted. Based on rancher/k3k issue #1169",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Object(|config, _| config["metadata"]["finalizers"] = json!(["etcd.etcd.io/stuck"])),
    },
    PlantedBug {
        name: "kept-volumes",
        story: "leaves the PVCs behind when the cluster is deleted, even if the spec asks to \
                delete them. Based on issue #1369 of the etcd-druid operator",
        calls: &["PATCH persistentvolumeclaims", "POST persistentvolumeclaims"],
        how: Object(|claim, _| remove_owner_references(claim)),
    },
    PlantedBug {
        name: "unguarded-delete",
        story: "deletes objects without a UID precondition, so a newer object of the same name \
                can be deleted by mistake. The Sieve testing tool found this bug in several \
                operators (for example, zookeeper-operator issue #312)",
        calls: &["DELETE persistentvolumeclaims", "DELETE pods", "POST pods/eviction"],
        how: Object(|options, _| {
            remove_field(options, "preconditions");
            remove_field(options, "deleteOptions");
        }),
    },
    PlantedBug {
        name: "frozen-status",
        story: "stops updating the EtcdCluster's status. Based on cozystack/etcd-operator issue \
                #367 and etcd-io/etcd-operator issue #358",
        calls: CLUSTER_STATUS_PATCH_CALLS,
        how: PretendAfter(12),
    },
    PlantedBug {
        name: "ready-is-the-most",
        story: "reports the highest `readyReplicas` so far instead of the current number, so the \
                status can report four ready members with only three pods",
        calls: CLUSTER_STATUS_PATCH_CALLS,
        how: Object(|object, most| {
            let ready = &mut object["status"]["readyReplicas"];
            *most = ready.as_u64().unwrap_or(0).max(*most);
            *ready = json!(*most);
        }),
    },
    PlantedBug {
        name: "always-available",
        story: "always reports Available=True, even without quorum. Seen in \
                etcd-io/etcd-operator, which did so for 30 s while only one of three members was \
                alive",
        calls: CLUSTER_STATUS_PATCH_CALLS,
        how: Object(|object, _| {
            let conditions = object["status"]["conditions"].as_array_mut();
            for condition in conditions.into_iter().flatten() {
                if condition["type"] == "Available" {
                    condition["status"] = json!("True");
                }
            }
        }),
    },
    PlantedBug {
        name: "old-generation",
        story: "never updates `observedGeneration` in the status. Based on \
                cozystack/etcd-operator issue #350",
        calls: CLUSTER_STATUS_PATCH_CALLS,
        how: Object(|object, _| object["status"]["observedGeneration"] = json!(1)),
    },
    PlantedBug {
        name: "wrong-endpoint",
        story: "publishes an unreachable client endpoint in the status. Based on \
                etcd-io/etcd-operator issues #371 and #420",
        calls: CLUSTER_STATUS_PATCH_CALLS,
        how: Text(":2379\"", ":2378\""),
    },
    PlantedBug {
        name: "hot-loop",
        story: "writes a different status on every reconcile, so each write triggers another \
                reconcile in an endless loop",
        calls: CLUSTER_STATUS_PATCH_CALLS,
        how: Object(|object, count| {
            *count += 1;
            let conditions = object["status"]["conditions"].as_array_mut();
            for condition in conditions.into_iter().flatten() {
                condition["message"] = json!(format!("reconcile number {count}"));
            }
        }),
    },
    PlantedBug {
        name: "volumes-go-with-pods",
        story: "lets the StatefulSet delete PVCs on scale-down, so scaling to 0 loses all data",
        calls: STATEFUL_SET_PATCH_CALLS,
        how: Object(|set, _| {
            set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
        }),
    },
    PlantedBug {
        name: "silence-is-loss",
        story: "removes a member as soon as its pod is not ready. Seen in \
                coreos/etcd-operator",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::remove_unready_member),
    },
    PlantedBug {
        name: "another-one-leaves",
        story: "removes a healthy member instead of the unhealthy one",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::remove_ready_member_instead_of_unready),
    },
    PlantedBug {
        name: "claim-of-a-member",
        story: "deletes a member's PVC as soon as its pod is not ready, although the member still \
                belongs to the cluster",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::delete_unready_member_pvc),
    },
    PlantedBug {
        name: "upgrade-from-scratch",
        story: "deletes each member's volume on upgrade, forcing the member to copy all data \
                again",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::delete_pvc_on_upgrade),
    },
    PlantedBug {
        name: "remove-to-grow",
        story: "handles a volume resize by removing each member before adding its replacement, \
                which leaves too few copies of the data",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::remove_member_on_volume_resize),
    },
    PlantedBug {
        name: "remove-to-change-class",
        story: "handles a StorageClass change by removing each member before adding its \
                replacement, which leaves too few copies of the data",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::remove_member_on_storage_class_change),
    },
    PlantedBug {
        name: "claim-template-is-kept",
        story: "never applies a new StorageClass, because volumeClaimTemplates are immutable and \
                the StatefulSet is not recreated. Based on issue #481 of the etcd-druid operator",
        calls: &["DELETE statefulsets"],
        how: PretendAfter(0),
    },
    PlantedBug {
        name: "made-anew",
        story: "deletes and recreates the EtcdCluster when its spec changes",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::recreate_cluster_on_spec_change),
    },
    PlantedBug {
        name: "adopts-anything",
        story: "adopts all unowned ConfigMaps, so they are deleted with the cluster",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::adopt_unowned_config_map),
    },
    PlantedBug {
        name: "remove-before-add",
        story: "removes a healthy member as soon as its PVC is terminating, instead of first \
                adding a replacement",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::remove_member_before_replacing),
    },
    PlantedBug {
        name: "restart-into-nothing",
        story: "restarts a pod whose PVC is terminating, so the PVC deletion completes and the \
                member loses its data",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::delete_pod_with_terminating_pvc),
    },
    PlantedBug {
        name: "clears-up-at-once",
        story: "recovers quorum from one surviving member and immediately deletes the other \
                members' volumes, which may hold newer writes",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::delete_pvcs_after_recovery),
    },
    PlantedBug {
        name: "refused-for-ever",
        story: "keeps retrying a pod eviction that the PodDisruptionBudget rejects, instead of \
                reporting the rejection",
        calls: NO_INTERCEPTED_CALLS,
        how: AsksAgain,
    },
    PlantedBug {
        name: "signed-before-trusted",
        story: "uses certificates signed by a new CA before the members trust that CA. Based on \
                cert-manager issue #2478",
        calls: &["POST configmaps"],
        how: Object(|config, _| {
            for key in ["ca.crt", "peer-ca.crt"] {
                let authorities = &mut config["data"][key];
                if let Some(first) = authorities.as_str().and_then(first_certificate) {
                    *authorities = json!(first);
                }
            }
        }),
    },
    PlantedBug {
        name: "address-before-listener",
        story: "advertises a TLS peer URL that no member listens on",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Object(|config, _| {
            rewrite_config_files(config, |file| {
                let file = file.replace(",https://0.0.0.0:2382", "");
                let listen = |url: &str| format!("listen-peer-urls: {url}");
                file.replace(&listen("https://0.0.0.0:2382"), &listen("http://0.0.0.0:2380"))
            });
        }),
    },
    PlantedBug {
        name: "locks-clients-out",
        story: "closes the plaintext client listener as soon as the TLS listener is enabled, \
                which locks out clients that do not use TLS yet",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Text(",http://0.0.0.0:2379", ""),
    },
    PlantedBug {
        name: "takes-the-majority",
        story: "joins an external etcd cluster and promotes every new learner without waiting for \
                the user's approval. The original members lose their majority, so they lose quorum \
                if the new members become unreachable",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::promote_learner_in_external_cluster),
    },
    PlantedBug {
        name: "shows-hosts-the-door",
        story: "joins an external etcd cluster, then removes the original members as soon as one \
                new member has the data. It does not wait for the user's approval",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::remove_external_member),
    },
    PlantedBug {
        name: "asks-nobody-for-his-quota",
        story: "joins an external etcd cluster but ignores that cluster's backend quota, and gives \
                the new members a smaller one. A new member then raises a NOSPACE alarm that \
                blocks all writes",
        calls: CONFIG_MAP_PATCH_CALLS,
        how: Text("quota-backend-bytes: 2147483648", "quota-backend-bytes: 104857600"),
    },
    PlantedBug {
        name: "forgets-the-joined-ca",
        story: "joins an external etcd cluster, but the new members do not trust its client CA. \
                Once the original members have left, existing clients cannot connect",
        calls: &["POST configmaps"],
        how: Object(|config, _| drop_third_party_client_cas(config)),
    },
    PlantedBug {
        name: "wrong-join-password",
        story: "sends a wrong password when joining an external etcd cluster, so the operator \
                cannot log in to that cluster",
        calls: &["Authenticate"],
        // `AuthenticateRequest.password` is the last field.
        how: Message(|mut message| {
            if let Some(last) = message.last_mut() {
                *last ^= 1;
            }
            message
        }),
    },
    PlantedBug {
        name: "skips-drain",
        story: "stops a member that is still in the client Service, so clients reconnect to a dead address",
        calls: &["PATCH pods"],
        how: Text(r#"serving":"false""#, r#"serving":"true""#),
    },
    PlantedBug {
        name: "ignores-volume-shrink",
        story: "ignores a request to move from 2Gi to 1Gi volumes, but still reports that the \
            cluster is ready",
        calls: NO_INTERCEPTED_CALLS,
        how: Misreads(r#""size":"1Gi""#, r#""size":"2Gi""#),
    },
    PlantedBug {
        name: "restart-is-forgotten",
        story: "treats a pod deletion that timed out as successful, so the old pod keeps running",
        calls: &["DELETE pods", "POST pods/eviction"],
        // The first deletion is that of a seed pod.
        how: PretendAfter(1),
    },
    PlantedBug {
        name: "heeds-no-pause",
        story: "keeps reconciling a cluster that the user has paused",
        calls: NO_INTERCEPTED_CALLS,
        how: Misreads("etcd.etcd.io/paused", "example.org/paused"),
    },
    PlantedBug {
        name: "heeds-no-window",
        story: "ignores maintenance windows and restarts healthy members as soon as the spec changes",
        calls: NO_INTERCEPTED_CALLS,
        how: Misreads(r#""windows":[]"#, r#""windows":[{"schedule":"* * * * *","duration":"1h"}]"#),
    },
];

fn first_certificate(pem_bundle: &str) -> Option<String> {
    const PEM_END_MARKER: &str = "-----END CERTIFICATE-----\n";
    pem_bundle.split_once(PEM_END_MARKER).map(|(first, _)| format!("{first}{PEM_END_MARKER}"))
}

fn add_replicas(stateful_set: &mut Value, delta: i64) {
    let replicas = &mut stateful_set["spec"]["replicas"];
    if let Some(count) = replicas.as_i64().filter(|count| *count > 0) {
        *replicas = json!(count + delta);
    }
}

fn remove_owner_references(object: &mut Value) {
    remove_field(&mut object["metadata"], "ownerReferences");
}

fn remove_field(object: &mut Value, key: &str) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove(key);
    }
}

fn make_anti_affinity_required(stateful_set: &mut Value) {
    let path = "/spec/template/spec/affinity/podAntiAffinity";
    let Some(affinity) = stateful_set.pointer_mut(path) else { return };
    let kind = "preferredDuringSchedulingIgnoredDuringExecution";
    let term = affinity[kind][0]["podAffinityTerm"].clone();
    if !term.is_null() {
        *affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
    }
}

/// Removes third-party CAs from a ConfigMap's client CA bundle. The first two CAs are the cluster's own and are kept.
fn drop_third_party_client_cas(config: &mut Value) {
    if let Some(Value::String(bundle)) = config.pointer_mut("/data/ca.crt") {
        *bundle = bundle.split_inclusive("-----END CERTIFICATE-----\n").take(2).collect();
    }
}

fn rewrite_config_files(config: &mut Value, change: impl Fn(&str) -> String) {
    let files = config["data"].as_object_mut();
    for file in files.into_iter().flat_map(|files| files.values_mut()) {
        if let Some(text) = file.as_str() {
            *file = json!(change(text));
        }
    }
}

fn drop_last_initial_member(etcd_config: &str) -> String {
    let lines = etcd_config.lines().map(|line| match line.strip_prefix("initial-cluster: ") {
        Some(members) => {
            let kept = members.rsplit_once(',').map_or(members, |(kept, _)| kept);
            format!("initial-cluster: {kept}")
        }
        None => line.to_owned(),
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn misspell_own_peer_url(etcd_config: &str) -> String {
    let name = etcd_config.lines().find_map(|line| line.strip_prefix("name: ")).unwrap_or_default();
    etcd_config.replace(&format!("{name}=http://"), &format!("{name}=http://x-"))
}

fn replace_member_id_in_data_dir(dir: &str) -> String {
    let parent = dir.rsplit_once('/').map_or(dir, |(parent, _)| parent);
    format!("{parent}/data")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{super::PLANTED_BUGS, *};
    use crate::mutants::PlantedBugMechanism::Agents;

    #[test]
    fn bug_names_and_descriptions_are_unique() {
        let names: BTreeSet<_> = PLANTED_BUGS.iter().map(|bug| bug.name).collect();
        let descriptions: BTreeSet<_> = PLANTED_BUGS.iter().map(|bug| bug.story).collect();
        assert_eq!((names.len(), descriptions.len()), (PLANTED_BUGS.len(), PLANTED_BUGS.len()));
        let has_calls = |bug: &PlantedBug| {
            !bug.calls.is_empty()
                || matches!(bug.how, Besides(_) | Agents(_) | AsksAgain | Misreads(..))
        };
        assert!(PLANTED_BUGS.iter().all(has_calls));
    }

    #[test]
    fn config_file_mutations_edit_the_right_lines() {
        let file = "name: demo-1\ndata-dir: /data/ab\ninitial-cluster: a=u,b=v\n";
        let expected = "name: demo-1\ndata-dir: /data/ab\ninitial-cluster: a=u";
        assert_eq!(drop_last_initial_member(file), expected);
        let mut config = json!({"data": {"x": file}});
        let bug = PlantedBug::find_by_name("one-data-dir").expect("in the table");
        let Object(change) = bug.how else { panic!("it changes objects") };
        change(&mut config, &mut 0);
        assert!(config["data"]["x"].as_str().unwrap().contains("data-dir: /data/data"));
    }
}
