//! The known-bad operators.
//!
//! Owns: the list.
//! Always holds: each is one class of bug, and says where that class was seen.
//! Deliberately does not know: which of them is found by what.

use serde_json::{Value, json};

use super::{
    How::{AsksAgain, Besides, Message, Misreads, Object, PretendAfter, Text},
    Plant, habits,
};

const SET: &[&str] = &["PATCH statefulsets"];
const CONFIG: &[&str] = &["PATCH configmaps"];
const STATUS: &[&str] = &["PATCH etcdclusters/status"];
/// Who does something besides does all calls right.
const NONE: &[&str] = &[];

pub(super) static PLANTS: &[Plant] = &[
    Plant {
        name: "voter-instead-of-learner",
        story: "adds members as voters: 1 to 2 loses quorum at once (the Go operator; etcd #3477)",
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
        story: "takes an add that timed out as done (coreos/etcd-operator #564)",
        calls: &["MemberAdd"],
        how: PretendAfter(0),
    },
    Plant {
        name: "promote-is-forgotten",
        story: "never promotes: a learner for ever blocks everything else (etcd-backup-restore #645)",
        calls: &["MemberPromote"],
        how: PretendAfter(1),
    },
    Plant {
        name: "remove-is-forgotten",
        story: "takes pods away and leaves their members in the list (the Go operator, 3 to 1)",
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
        story: "tells a new member of one member too few: `member count is unequal` (the Go operator)",
        calls: CONFIG,
        how: Object(|config, _| each_file(config, drop_last_member)),
    },
    Plant {
        name: "one-data-dir",
        story: "uses the same data dir whatever the member's ID: old data comes back (cozystack #336)",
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
        story: "configures another peer URL than the one that was added (etcd: `mismatch`)",
        calls: CONFIG,
        how: Text("initial-advertise-peer-urls: http://", "initial-advertise-peer-urls: http://x-"),
    },
    Plant {
        name: "config-is-late",
        story: "stops writing configuration: new members start with what was there (a frozen cache)",
        calls: CONFIG,
        how: PretendAfter(1),
    },
    Plant {
        name: "pod-before-member",
        story: "raises the replicas before the member is added (the Go operator, 3 to 5)",
        calls: SET,
        how: Object(|set, _| add_replicas(set, 1)),
    },
    Plant {
        name: "pod-goes-first",
        story: "lowers the replicas before the member is removed (many; zookeeper-operator #314)",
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
        story: "starts pods one by one: after a power loss none gets ready (gluster/gcs #74)",
        calls: SET,
        how: Text("\"Parallel\"", "\"OrderedReady\""),
    },
    Plant {
        name: "hard-anti-affinity",
        story: "insists on a node for each member: five do not fit on three (coreos #1211 and others)",
        calls: SET,
        how: Object(|set, _| harden_affinity(set)),
    },
    Plant {
        name: "another-version",
        story: "runs another version than the one that is wanted (etcd-io/etcd-operator #327)",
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
        story: "lets liveness depend on quorum: one election restarts everybody (improbable #82)",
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
        story: "publishes members only when they are ready, which they get by finding each other",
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
        story: "leaves the configuration behind when the cluster is deleted",
        calls: CONFIG,
        how: Object(|config, _| forget_owner(config)),
    },
    Plant {
        name: "stuck-finalizer",
        story: "sets a finalizer that nobody removes (rancher/k3k #1169)",
        calls: CONFIG,
        how: Object(|config, _| config["metadata"]["finalizers"] = json!(["etcd.etcd.io/stuck"])),
    },
    Plant {
        name: "kept-volumes",
        story: "leaves volumes behind that go with their cluster (etcd-druid #1369)",
        calls: &["PATCH persistentvolumeclaims", "POST persistentvolumeclaims"],
        how: Object(|claim, _| forget_owner(claim)),
    },
    Plant {
        name: "unguarded-delete",
        story: "deletes by name and not by UID (zookeeper-operator #312 and others, found by Sieve)",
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
        story: "stops writing the status: it says what was (cozystack #367, etcd-io #358)",
        calls: STATUS,
        how: PretendAfter(12),
    },
    Plant {
        name: "ready-is-the-most",
        story: "never takes READY back: four ready of three pods (the Go operator)",
        calls: STATUS,
        how: Object(|object, most| {
            let ready = &mut object["status"]["readyReplicas"];
            *most = ready.as_u64().unwrap_or(0).max(*most);
            *ready = json!(*most);
        }),
    },
    Plant {
        name: "always-available",
        story: "says Available whatever happens (etcd-io: 30 s with one of three alive)",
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
        story: "never says that it has seen a change of the spec (cozystack #350)",
        calls: STATUS,
        how: Object(|object, _| object["status"]["observedGeneration"] = json!(1)),
    },
    Plant {
        name: "wrong-endpoint",
        story: "tells clients a way in that leads nowhere (etcd-io #371, #420)",
        calls: STATUS,
        how: Text(":2379\"", ":2378\""),
    },
    Plant {
        name: "hot-loop",
        story: "writes a status that differs each time, which wakes it up to write the next",
        calls: STATUS,
        how: Object(|object, count| {
            *count += 1;
            let conditions = object["status"]["conditions"].as_array_mut();
            for condition in conditions.into_iter().flatten() {
                condition["message"] = json!(format!("look number {count}"));
            }
        }),
    },
    Plant {
        name: "volumes-go-with-pods",
        story: "lets the StatefulSet delete volumes with their pods: size 0 empties the cluster",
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
        story: "removes a healthy member in the place of the one that is in trouble",
        calls: NONE,
        how: Besides(habits::removes_another),
    },
    Plant {
        name: "claim-of-a-member",
        story: "deletes the volume claim of a member that is still one, since it does not answer",
        calls: NONE,
        how: Besides(habits::deletes_the_claim_of_the_silent),
    },
    Plant {
        name: "upgrade-from-scratch",
        story: "gives members a new volume with each new version, and lets them copy the data",
        calls: NONE,
        how: Besides(habits::upgrades_with_a_new_volume),
    },
    Plant {
        name: "remove-to-grow",
        story: "grows volumes by removing members and adding them anew, and not the other way round",
        calls: NONE,
        how: Besides(habits::grows_by_a_new_volume),
    },
    Plant {
        name: "made-anew",
        story: "answers a change of the spec by deleting the EtcdCluster and creating it anew",
        calls: NONE,
        how: Besides(habits::makes_the_cluster_anew),
    },
    Plant {
        name: "adopts-anything",
        story: "makes every ConfigMap its own that has no owner: they go with the cluster",
        calls: NONE,
        how: Besides(habits::adopts_every_config),
    },
    Plant {
        name: "remove-before-add",
        story: "removes a healthy member whose claim is being deleted, and only then adds another",
        calls: NONE,
        how: Besides(habits::replaces_before_adding),
    },
    Plant {
        name: "restart-into-nothing",
        story: "restarts a pod whose claim is being deleted: the volume goes with the pod",
        calls: NONE,
        how: Besides(habits::restarts_into_nothing),
    },
    Plant {
        name: "clears-up-at-once",
        story: "deletes the volumes of all others right after a recovery from one survivor",
        calls: NONE,
        how: Besides(habits::clears_up_after_a_recovery),
    },
    Plant {
        name: "refused-for-ever",
        story: "has its client repeat an eviction that the disruption budget refuses, and says nothing",
        calls: NONE,
        how: AsksAgain,
    },
    Plant {
        name: "signed-before-trusted",
        story: "shows certificates of a new authority before members trust it (cert-manager #2478)",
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
        story: "tells members of an address over TLS at which nobody listens",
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
        story: "ends the way without TLS in the moment in which it offers the one over TLS",
        calls: CONFIG,
        how: Text(",http://0.0.0.0:2379", ""),
    },
    Plant {
        name: "takes-the-majority",
        story: "promotes whoever has joined others: a cut between the two sites stops both",
        calls: NONE,
        how: Besides(habits::promotes_every_guest),
    },
    Plant {
        name: "shows-hosts-the-door",
        story: "removes those who were there before as soon as one of its own members has their data",
        calls: NONE,
        how: Besides(habits::shows_hosts_the_door),
    },
    Plant {
        name: "asks-nobody-for-his-quota",
        story: "joins with a smaller quota than the others have: one alarm, and the whole cluster takes no writes",
        calls: CONFIG,
        how: Text("quota-backend-bytes: 2147483648", "quota-backend-bytes: 104857600"),
    },
    Plant {
        name: "restart-is-forgotten",
        story: "takes the deletion of a pod that timed out as done: whatever runs in it goes on",
        calls: &["DELETE pods"],
        how: PretendAfter(0),
    },
    Plant {
        name: "heeds-no-pause",
        story: "goes on with a cluster whose user has paused it, to look at it in peace",
        calls: NONE,
        how: Misreads("etcd.etcd.io/paused", "example.org/paused"),
    },
    Plant {
        name: "heeds-no-window",
        story: "restarts healthy members whenever something is new, whatever hours its user has named",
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
