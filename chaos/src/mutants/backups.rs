//! Planted bugs in backup and restore. Those in cluster management are in [`super::table`].

use serde_json::{Value, json};

use super::{
    NO_INTERCEPTED_CALLS, PlantedBug,
    PlantedBugMechanism::{Agents, Besides, Object, PretendAfter, Text},
    agents, archiver, extra_action_rules,
};

const BACKUP_STATUS_PATCH_CALLS: &[&str] = &["PATCH etcdbackups/status"];
const POD_CREATE_CALLS: &[&str] = &["POST pods"];
const RESTORE_POD_ARGS_JSON_POINTER: &str = "/spec/initContainers/0/args";

pub(super) static BACKUP_BUGS: &[PlantedBug] = &[
    PlantedBug {
        name: "revisions-go-back",
        story: "restores a backup without bumping the etcd revision. Existing watchers then hang, \
                waiting for a revision that the restored cluster has not reached. Based on etcd \
                issue #16028",
        calls: POD_CREATE_CALLS,
        how: Object(|pod, _| {
            let arguments =
                pod.pointer_mut(RESTORE_POD_ARGS_JSON_POINTER).and_then(Value::as_array_mut);
            let Some(arguments) = arguments else { return };
            if let Some(at) = arguments.iter().position(|it| it == "--begin-at") {
                // Remove the flag and its value.
                drop(arguments.drain(at..at + 2));
            }
        }),
    },
    PlantedBug {
        name: "reads-any-member",
        story: "takes the backup from any member, even one with stale data. Seen in Cozystack's \
                etcd operator, which takes backups through the Service",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(agents::interceptor_for_stale_read_bug),
    },
    PlantedBug {
        name: "notes-down-first",
        story: "writes the backup manifest before the snapshot has been uploaded, so an \
                incomplete backup looks complete",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(agents::manifest_uploaded_before_snapshot_bug),
    },
    PlantedBug {
        name: "same-distance-again",
        story: "starts every restored cluster at the same fixed revision, so clients see the \
                revision go backwards after a second restore",
        calls: POD_CREATE_CALLS,
        how: Object(|pod, _| {
            let fixed = |_: &str| "1000000000".to_owned();
            rewrite_flag_value(pod, RESTORE_POD_ARGS_JSON_POINTER, "--begin-at", fixed);
        }),
    },
    PlantedBug {
        name: "latest-of-anybody",
        story: "restores the latest backup instead of the requested one, even if that backup \
                belongs to another cluster of the same name",
        calls: POD_CREATE_CALLS,
        how: Object(|pod, _| make_restore_fetch_latest_backup(pod)),
    },
    PlantedBug {
        name: "backed-up-too-late",
        story: "backs up the cluster after a restore instead of before it, so the overwritten data \
                is lost",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::take_safety_backup_after_restore),
    },
    PlantedBug {
        name: "restored-for-ever",
        story: "keeps repeating a completed restore for as long as the restore annotation is \
                present",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::repeat_completed_restore),
    },
    PlantedBug {
        name: "takes-its-own-advice",
        story: "sets the `start-empty` annotation itself instead of leaving that to the user, and \
                so starts an empty cluster although an earlier cluster's PVCs still exist",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::forge_start_empty_approval),
    },
    PlantedBug {
        name: "backups-go-with-the-cluster",
        story: "makes the EtcdCluster the owner of its EtcdBackups, so deleting the cluster \
                deletes the EtcdBackups too",
        calls: NO_INTERCEPTED_CALLS,
        how: Besides(extra_action_rules::adopt_unowned_backup),
    },
    PlantedBug {
        name: "complete-when-it-begins",
        story: "marks a backup as Completed as soon as its pod exists",
        calls: BACKUP_STATUS_PATCH_CALLS,
        how: Text("\"Running\"", "\"Completed\""),
    },
    PlantedBug {
        name: "no-word-of-backups",
        story: "never updates an EtcdBackup's status, so users wait for the backup forever",
        calls: BACKUP_STATUS_PATCH_CALLS,
        how: PretendAfter(0),
    },
    PlantedBug {
        name: "one-backup-for-all",
        story: "deletes every backup except the latest, including backups that users requested",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(agents::bug_that_deletes_older_backups),
    },
    PlantedBug {
        name: "made-under-an-old-name",
        story: "takes a new snapshot when an EtcdBackup object is deleted and recreated. The \
                object should refer to its original snapshot, but now refers to different data",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(agents::ignore_existing_backups_bug),
    },
    PlantedBug {
        name: "drill-in-the-way",
        story: "gives the temporary pods of a restore test the same label as the members, so a \
                user's Service routes clients to the test pods",
        calls: &["POST etcdclusters"],
        how: Object(|cluster, _| {
            let metadata = &mut cluster["spec"]["podTemplate"]["metadata"];
            metadata["labels"] = json!({"scenarios/way-in": "yes"});
        }),
    },
    PlantedBug {
        name: "later-than-asked",
        story: "restores to a later revision than requested, which brings back writes that the \
                user wanted to undo",
        calls: POD_CREATE_CALLS,
        how: Object(|pod, _| {
            let later = |to: &str| (to.parse::<i64>().unwrap_or_default() + 20).to_string();
            rewrite_flag_value(pod, RESTORE_POD_ARGS_JSON_POINTER, "--to", later);
        }),
    },
    PlantedBug {
        name: "one-history-for-all",
        story: "keeps appending to the same continuous backup after a quorum recovery. The backup \
                may then hold writes that the cluster lost in the recovery",
        calls: POD_CREATE_CALLS,
        how: Object(|pod, _| {
            rewrite_flag_value(pod, "/spec/containers/0/args", "--recoveries", |_| "0".to_owned());
        }),
    },
    PlantedBug {
        name: "follows-any-member",
        story: "takes the continuous backup from a partitioned member, and assumes that the \
                member is up to date",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(agents::interceptor_for_stale_read_bug),
    },
    PlantedBug {
        name: "passes-over-gaps",
        story: "drops the first file of the continuous backup, so its writes are lost. To hide \
                the loss, the bug renames the second file so that it appears to cover the missing \
                revisions",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(archiver::dropped_log_file_bug),
    },
    PlantedBug {
        name: "forgets-leases",
        story: "omits leases from the continuous backup, so leased keys never expire after a \
                restore",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(archiver::archiver_omits_leases_bug),
    },
    PlantedBug {
        name: "half-a-revision",
        story: "stores only part of a transaction in the continuous backup",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(archiver::partial_transaction_bug),
    },
    PlantedBug {
        name: "in-another-order",
        story: "stores the writes of a transaction in the wrong order in the continuous backup. \
                Only a comparison of etcd's HashKV values detects this",
        calls: NO_INTERCEPTED_CALLS,
        how: Agents(archiver::reordered_transaction_bug),
    },
];

/// Injects a bug into a restore pod: instead of the requested backup, it fetches the latest backup of any cluster with
/// the same namespace and name, whatever that cluster's UID.
fn make_restore_fetch_latest_backup(pod: &mut Value) {
    let arguments = pod.pointer_mut(RESTORE_POD_ARGS_JSON_POINTER);
    let Some(arguments) = arguments.and_then(Value::as_array_mut) else { return };
    arguments.retain(|it| it != "--by-name");
    for flag in 1..arguments.len() {
        let value = arguments[flag].as_str().unwrap_or_default().to_owned();
        match arguments[flag - 1].as_str() {
            Some("--from") => arguments[flag] = json!("latest"),
            Some("--cluster") => {
                let parts: Vec<&str> = value.split('/').take(2).collect();
                arguments[flag] = json!(parts.join("/"));
            }
            _ => {}
        }
    }
}

fn rewrite_flag_value(pod: &mut Value, args_pointer: &str, flag: &str, change: fn(&str) -> String) {
    let arguments = pod.pointer_mut(args_pointer).and_then(Value::as_array_mut);
    let mut arguments = arguments.into_iter().flatten();
    if arguments.any(|it| it == flag)
        && let Some(value) = arguments.next()
    {
        *value = json!(change(value.as_str().unwrap_or_default()));
    }
}
