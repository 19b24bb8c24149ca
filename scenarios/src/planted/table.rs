//! Planted bugs in cluster management. Each represents one class of bug, and cites where it was seen if known.

use serde_json::{Value, json};

use super::{
    How::{AsksAgain, Besides, Message, Misreads, Object, PretendAfter, Text},
    Plant, habits,
};

const SET: &[&str] = &["PATCH statefulsets"];
const CONFIG: &[&str] = &["PATCH configmaps"];
const STATUS: &[&str] = &["PATCH etcdclusters/status"];
/// Empty call list, for bugs that alter none of the operator's own requests.
const NONE: &[&str] = &[];

pub(super) static PLANTS: &[Plant] = &[
    Plant {
        name: "voter-instead-of-learner",
        story: "adds members as voters, so scaling from 1 to 2 loses quorum immediately (the Go \
             operator; etcd #3477)",
        calls: &["MemberAdd"],
        // `MemberAddRequest.isLearner` is field 2.
        how: Message(|mut message| {
            if message.ends_with(&[0x10, 1]) {
                message.truncate(message.len() - 2);
            }
            message
        }),
    },
    Plant {
        name: "add-is-forgotten",
        story: "treats a MemberAdd that timed out as successful (coreos/etcd-operator #564)",
        calls: &["MemberAdd"],
        how: PretendAfter(0),
    },
    Plant {
        name: "promote-is-forgotten",
        story: "stops promoting learners, so a stuck learner blocks all other changes \
             (etcd-backup-restore #645)",
        calls: &["MemberPromote"],
        how: PretendAfter(1),
    },
    Plant {
        name: "remove-is-forgotten",
        story: "deletes pods without removing their members from etcd (the Go operator, scaling \
             from 3 to 1)",
        calls: &["MemberRemove"],
        how: PretendAfter(0),
    },
    Plant {
        name: "new-for-ever",
        story: "writes `initial-cluster-state: new` after the bootstrap (etcd #12227)",
        calls: CONFIG,
        how: Text("initial-cluster-state: existing", "initial-cluster-state: new"),
    },
    Plant {
        name: "frozen-initial-cluster",
        story: "omits one member from `initial-cluster`, causing `member count is unequal` (the Go \
             operator)",
        calls: CONFIG,
        how: Object(|config, _| each_file(config, drop_last_member)),
    },
    Plant {
        name: "one-data-dir",
        story: "uses the same data directory for every member ID, so stale data is reused \
             (cozystack #336)",
        calls: CONFIG,
        how: Object(|config, _| {
            each_file(config, |file| {
                let lines = file.lines().map(|line| match line.split_once(": ") {
                    Some(("data-dir", dir)) => format!("data-dir: {}", parent(dir)),
                    _ => line.to_owned(),
                });
                lines.collect::<Vec<_>>().join("\n")
            });
        }),
    },
    Plant {
        name: "wrong-peer-url",
        story: "configures a peer URL that differs from the one passed to MemberAdd (etcd: `mismatch`)",
        calls: CONFIG,
        how: Text("initial-advertise-peer-urls: http://", "initial-advertise-peer-urls: http://x-"),
    },
    Plant {
        name: "config-is-late",
        story: "stops updating the ConfigMap, so new members start with stale configuration (a \
             frozen cache)",
        calls: CONFIG,
        how: PretendAfter(1),
    },
    Plant {
        name: "pod-before-member",
        story: "scales up the StatefulSet before adding the member (the Go operator, scaling from \
             3 to 5)",
        calls: SET,
        how: Object(|set, _| add_replicas(set, 1)),
    },
    Plant {
        name: "pod-goes-first",
        story: "scales down the StatefulSet before removing the member (many operators; \
             zookeeper-operator #314)",
        calls: SET,
        how: Object(|set, most| {
            let replicas = set["spec"]["replicas"].as_u64().unwrap_or(0);
            if replicas > 2 && replicas >= *most {
                *most = replicas;
                add_replicas(set, -1);
            }
        }),
    },
    Plant {
        name: "ordered-pods",
        story: "starts pods one at a time, so none becomes ready after a power loss (gluster/gcs #74)",
        calls: SET,
        how: Text("\"Parallel\"", "\"OrderedReady\""),
    },
    Plant {
        name: "hard-anti-affinity",
        story: "requires a separate node per member, so five members cannot be scheduled on three \
             nodes (coreos #1211 and others)",
        calls: SET,
        how: Object(|set, _| harden_affinity(set)),
    },
    Plant {
        name: "another-version",
        story: "runs a different etcd version from the one in the spec (etcd-io/etcd-operator #327)",
        calls: SET,
        how: Object(|set, _| {
            let image = &mut set["spec"]["template"]["spec"]["containers"][0]["image"];
            if let Some((name, _)) = image.as_str().and_then(|text| text.rsplit_once(':')) {
                *image = json!(format!("{name}:v3.5.20"));
            }
        }),
    },
    Plant {
        name: "restart-storm",
        story: "makes the liveness probe depend on quorum, so one election restarts all members \
             (improbable #82)",
        calls: SET,
        how: Object(|set, _| {
            let container = &mut set["spec"]["template"]["spec"]["containers"][0];
            let probe = &mut container["livenessProbe"];
            probe["httpGet"]["path"] = json!("/health");
            probe["periodSeconds"] = json!(1);
            probe["timeoutSeconds"] = json!(1);
            probe["failureThreshold"] = json!(1);
        }),
    },
    Plant {
        name: "names-when-ready",
        story: "publishes DNS records only for ready members, which need those records to become ready",
        calls: &["PATCH services"],
        how: Object(|service, _| {
            if let Some(spec) = service["spec"].as_object_mut() {
                spec.remove("publishNotReadyAddresses");
            }
        }),
    },
    Plant {
        name: "orphaned-pods",
        story: "leaves the StatefulSet behind when the cluster is deleted",
        calls: SET,
        how: Object(|set, _| forget_owner(set)),
    },
    Plant {
        name: "orphaned-config",
        story: "leaves the ConfigMap behind when the cluster is deleted",
        calls: CONFIG,
        how: Object(|config, _| forget_owner(config)),
    },
    Plant {
        name: "stuck-finalizer",
        story: "sets a finalizer that is never removed (rancher/k3k #1169)",
        calls: CONFIG,
        how: Object(|config, _| config["metadata"]["finalizers"] = json!(["etcd.etcd.io/stuck"])),
    },
    Plant {
        name: "kept-volumes",
        story: "leaves PVCs behind that should be deleted with the cluster (etcd-druid #1369)",
        calls: &["PATCH persistentvolumeclaims", "POST persistentvolumeclaims"],
        how: Object(|claim, _| forget_owner(claim)),
    },
    Plant {
        name: "unguarded-delete",
        story: "deletes objects without a UID precondition (zookeeper-operator #312 and others, \
             found by Sieve)",
        calls: &["DELETE persistentvolumeclaims", "DELETE pods", "POST pods/eviction"],
        how: Object(|options, _| {
            if let Some(options) = options.as_object_mut() {
                options.remove("preconditions");
                options.remove("deleteOptions");
            }
        }),
    },
    Plant {
        name: "frozen-status",
        story: "stops updating the status, so it becomes stale (cozystack #367, etcd-io #358)",
        calls: STATUS,
        how: PretendAfter(12),
    },
    Plant {
        name: "ready-is-the-most",
        story: "never lowers `readyReplicas`, so it can report four ready out of three pods (the \
             Go operator)",
        calls: STATUS,
        how: Object(|object, most| {
            let ready = &mut object["status"]["readyReplicas"];
            *most = ready.as_u64().unwrap_or(0).max(*most);
            *ready = json!(*most);
        }),
    },
    Plant {
        name: "always-available",
        story: "always reports Available=True (etcd-io: for 30 s with one of three members alive)",
        calls: STATUS,
        how: Object(|object, _| {
            let conditions = object["status"]["conditions"].as_array_mut();
            for condition in conditions.into_iter().flatten() {
                if condition["type"] == "Available" {
                    condition["status"] = json!("True");
                }
            }
        }),
    },
    Plant {
        name: "old-generation",
        story: "never updates `observedGeneration` (cozystack #350)",
        calls: STATUS,
        how: Object(|object, _| object["status"]["observedGeneration"] = json!(1)),
    },
    Plant {
        name: "wrong-endpoint",
        story: "publishes an unreachable client endpoint (etcd-io #371, #420)",
        calls: STATUS,
        how: Text(":2379\"", ":2378\""),
    },
    Plant {
        name: "hot-loop",
        story: "writes a different status on every reconcile, which triggers the next reconcile",
        calls: STATUS,
        how: Object(|object, count| {
            *count += 1;
            let conditions = object["status"]["conditions"].as_array_mut();
            for condition in conditions.into_iter().flatten() {
                condition["message"] = json!(format!("reconcile number {count}"));
            }
        }),
    },
    Plant {
        name: "volumes-go-with-pods",
        story: "lets the StatefulSet delete PVCs on scale-down, so scaling to 0 loses all data",
        calls: SET,
        how: Object(|set, _| {
            set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
        }),
    },
    Plant {
        name: "silence-is-loss",
        story: "removes a member as soon as its pod is not ready (coreos/etcd-operator)",
        calls: NONE,
        how: Besides(habits::removes_the_silent),
    },
    Plant {
        name: "another-one-leaves",
        story: "removes a healthy member instead of the unhealthy one",
        calls: NONE,
        how: Besides(habits::removes_another),
    },
    Plant {
        name: "claim-of-a-member",
        story: "deletes the PVC of a current member because the member is unresponsive",
        calls: NONE,
        how: Besides(habits::deletes_the_claim_of_the_silent),
    },
    Plant {
        name: "upgrade-from-scratch",
        story: "deletes each member's volume on upgrade, forcing it to copy all data again",
        calls: NONE,
        how: Besides(habits::upgrades_with_a_new_volume),
    },
    Plant {
        name: "remove-to-grow",
        story: "resizes volumes by removing each member before adding its replacement",
        calls: NONE,
        how: Besides(habits::grows_by_a_new_volume),
    },
    Plant {
        name: "made-anew",
        story: "deletes and recreates the EtcdCluster when its spec changes",
        calls: NONE,
        how: Besides(habits::makes_the_cluster_anew),
    },
    Plant {
        name: "adopts-anything",
        story: "adopts every unowned ConfigMap, so they are deleted with the cluster",
        calls: NONE,
        how: Besides(habits::adopts_every_config),
    },
    Plant {
        name: "remove-before-add",
        story: "removes a healthy member whose PVC is terminating before adding its replacement",
        calls: NONE,
        how: Besides(habits::replaces_before_adding),
    },
    Plant {
        name: "restart-into-nothing",
        story: "restarts a pod whose PVC is terminating, which deletes the volume",
        calls: NONE,
        how: Besides(habits::restarts_into_nothing),
    },
    Plant {
        name: "clears-up-at-once",
        story: "deletes the other members' volumes immediately after recovering from one survivor",
        calls: NONE,
        how: Besides(habits::clears_up_after_a_recovery),
    },
    Plant {
        name: "refused-for-ever",
        story: "silently keeps retrying an eviction that the disruption budget rejects",
        calls: NONE,
        how: AsksAgain,
    },
    Plant {
        name: "signed-before-trusted",
        story: "serves certificates from a new CA before the members trust it (cert-manager #2478)",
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
    Plant {
        name: "address-before-listener",
        story: "advertises a TLS peer URL that no member listens on",
        calls: CONFIG,
        how: Object(|config, _| {
            each_file(config, |file| {
                let file = file.replace(",https://0.0.0.0:2382", "");
                file.replace(
                    "listen-peer-urls: https://0.0.0.0:2382",
                    "listen-peer-urls: http://0.0.0.0:2380",
                )
            });
        }),
    },
    Plant {
        name: "locks-clients-out",
        story: "closes the plaintext client listener as soon as the TLS listener is enabled",
        calls: CONFIG,
        how: Text(",http://0.0.0.0:2379", ""),
    },
    Plant {
        name: "takes-the-majority",
        story: "promotes every member that joins an external cluster, so a partition between the \
             two sites stops both",
        calls: NONE,
        how: Besides(habits::promotes_every_guest),
    },
    Plant {
        name: "shows-hosts-the-door",
        story: "removes the external members as soon as one managed member has their data",
        calls: NONE,
        how: Besides(habits::shows_hosts_the_door),
    },
    Plant {
        name: "asks-nobody-for-his-quota",
        story: "joins an external cluster with a smaller backend quota, so one NOSPACE alarm \
             blocks all writes",
        calls: CONFIG,
        how: Text("quota-backend-bytes: 2147483648", "quota-backend-bytes: 104857600"),
    },
    Plant {
        name: "restart-is-forgotten",
        story: "treats a pod deletion that timed out as successful, so the old pod keeps running",
        calls: &["DELETE pods"],
        how: PretendAfter(0),
    },
    Plant {
        name: "heeds-no-pause",
        story: "keeps reconciling a cluster that the user has paused",
        calls: NONE,
        how: Misreads("etcd.etcd.io/paused", "example.org/paused"),
    },
    Plant {
        name: "heeds-no-window",
        story: "ignores maintenance windows and restarts healthy members as soon as the spec changes",
        calls: NONE,
        how: Misreads(r#""windows":[]"#, r#""windows":[{"schedule":"* * * * *","duration":"1h"}]"#),
    },
];

fn first_certificate(list: &str) -> Option<String> {
    const END: &str = "-----END CERTIFICATE-----\n";
    list.split_once(END).map(|(first, _)| format!("{first}{END}"))
}

fn add_replicas(set: &mut Value, more: i64) {
    let replicas = &mut set["spec"]["replicas"];
    if let Some(count) = replicas.as_i64().filter(|count| *count > 0) {
        *replicas = json!(count + more);
    }
}

fn forget_owner(object: &mut Value) {
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove("ownerReferences");
    }
}

fn harden_affinity(set: &mut Value) {
    let affinity = &mut set["spec"]["template"]["spec"]["affinity"]["podAntiAffinity"];
    let kind = "preferredDuringSchedulingIgnoredDuringExecution";
    let term = affinity[kind][0]["podAffinityTerm"].clone();
    if !term.is_null() {
        *affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
    }
}

fn each_file(config: &mut Value, change: impl Fn(&str) -> String) {
    let files = config["data"].as_object_mut();
    for file in files.into_iter().flat_map(|files| files.values_mut()) {
        if let Some(text) = file.as_str() {
            *file = json!(change(text));
        }
    }
}

fn drop_last_member(file: &str) -> String {
    let lines = file.lines().map(|line| match line.strip_prefix("initial-cluster: ") {
        Some(members) => {
            let kept = members.rsplit_once(',').map_or(members, |(kept, _)| kept);
            format!("initial-cluster: {kept}")
        }
        None => line.to_owned(),
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn parent(dir: &str) -> String {
    let parent = dir.rsplit_once('/').map_or(dir, |(parent, _)| parent);
    format!("{parent}/data")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{super::PLANTS, *};
    use crate::planted::How::Agents;

    #[test]
    fn every_plant_has_a_name_and_a_story_of_its_own() {
        let names: BTreeSet<_> = PLANTS.iter().map(|plant| plant.name).collect();
        let stories: BTreeSet<_> = PLANTS.iter().map(|plant| plant.story).collect();
        assert_eq!((names.len(), stories.len()), (PLANTS.len(), PLANTS.len()));
        let has_calls = |plant: &Plant| {
            !plant.calls.is_empty()
                || matches!(plant.how, Besides(_) | Agents(_) | AsksAgain | Misreads(..))
        };
        assert!(PLANTS.iter().all(has_calls));
    }

    #[test]
    fn files_are_changed_where_they_should_be() {
        let file = "name: demo-1\ndata-dir: /data/ab\ninitial-cluster: a=u,b=v\n";
        assert_eq!(
            drop_last_member(file),
            "name: demo-1\ndata-dir: /data/ab\ninitial-cluster: a=u"
        );
        let mut config = json!({"data": {"x": file}});
        let plant = Plant::named("one-data-dir").expect("in the table");
        let Object(change) = plant.how else { panic!("it changes objects") };
        change(&mut config, &mut 0);
        assert!(config["data"]["x"].as_str().unwrap().contains("data-dir: /data/data"));
    }
}
