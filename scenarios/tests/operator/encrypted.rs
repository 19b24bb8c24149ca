//! Tests compressed and age-encrypted backups in a simulated world.

use std::{collections::BTreeMap, time::Duration};

use age::secrecy::ExposeSecret;
use bytes::Bytes;
use futures::TryStreamExt;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{Patch, PatchParams};
use object_store::{ObjectStore, ObjectStoreExt};
use operator::api::EtcdBackup;
use serde_json::{Value, json};
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::{
    backups::{
        backup_status, backup_volume_files, create_cluster_with_backup_volume, create_from_backup,
        delete_cluster_and_wait, request_backup, volume_store, wait_for_backup,
    },
    one_cluster::Stage,
    plugin::plugin_session,
    restores::{
        create_cluster_and_backup, current_revision, drill_status, restore_in_place,
        wait_for_drill, wait_for_new_cluster_id, wait_up_to_hours,
    },
};

struct AgeKey(age::x25519::Identity);

impl AgeKey {
    #[expect(deprecated, reason = "X25519 is the most common age key type")]
    fn new() -> Self {
        Self(age::x25519::Identity::generate())
    }

    fn public_key(&self) -> String {
        self.0.to_public().to_string()
    }

    fn identity_file(&self) -> String {
        format!("# public key: {}\r\n{}\r\n", self.public_key(), self.0.to_string().expose_secret())
    }

    /// Returns a cluster spec that encrypts backups to this key.
    fn cluster_spec(&self) -> Value {
        let encryption = json!({"recipients": [self.public_key()]});
        json!({"backup": {"store": volume_store(), "compression": "Zstd", "encryption": encryption}})
    }
}

/// Writes these private keys to one entry of the Secret `keys`.
async fn store_private_keys(stage: &Stage, keys: &[&AgeKey]) {
    let file: String = keys.iter().map(|it| it.identity_file()).collect();
    let secret = Patch::Apply(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys"},
        "data": {"my-key.txt": k8s_openapi::ByteString(file.into_bytes())},
    }));
    stage
        .objects::<Secret>()
        .patch("keys", &PatchParams::apply("user"), &secret)
        .await
        .expect("a Secret");
}

async fn set_identity_secret_ref(stage: &Stage) {
    stage.edit(json!({"backup": {"identitySecretRef": {"name": "keys"}}})).await;
}

/// Returns the files in the backup store whose names end in `ending`.
async fn files_with_suffix(stage: &Stage, ending: &str) -> BTreeMap<String, Bytes> {
    let (store, mut found) = (backup_volume_files(stage).await, BTreeMap::new());
    let all: Vec<_> = store.list(None).try_collect().await.expect("a list");
    for file in all.iter().map(|it| &it.location).filter(|it| it.as_ref().ends_with(ending)) {
        let content = store.get(file).await.expect("a file").bytes().await;
        found.insert(file.to_string(), content.expect("its bytes"));
    }
    found
}

async fn wait_for_condition_text(stage: &Stage, what: &str) {
    stage.until(what, async || stage.status().await["conditions"].to_string().contains(what)).await;
}

async fn first_pod_uid(stage: &Stage) -> Option<String> {
    stage.objects::<Pod>().get("demo-0").await.expect("it was not stopped").metadata.uid
}

async fn create_with_continuous_backup(stage: &Stage) {
    let options =
        json!({"store": volume_store(), "schedule": "0 0 1 6 *", "continuous": {"interval": "2s"}});
    create_cluster_with_backup_volume(stage, 1, json!({})).await;
    stage.edit(json!({"backup": options})).await;
    wait_for_condition_text(stage, "new writes are archived every 2s").await;
}

/// Applies `spec`, waits for the log archiver to pick it up, writes `value` and waits until it is archived. Returns the
/// etcd revision.
async fn edit_spec_and_write(stage: &Stage, spec: Value, value: &str) -> i64 {
    stage.edit(spec).await;
    sleep(Duration::from_secs(20)).await;
    stage.put(0, "kept", value).await;
    sleep(Duration::from_secs(5)).await;
    current_revision(stage).await
}

#[test]
fn new_cluster_restores_an_encrypted_backup_from_any_source() {
    simulate(91, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, AgeKey::new());
        // The EtcdBackup specifies its own store.
        create_cluster_and_backup(&stage, 1, key.cluster_spec()).await;
        let (file, content) = files_with_suffix(&stage, ".db.zst.age").await.pop_first().unwrap();
        let snapshot = zstd::decode_all(&age::decrypt(&key.0, &content).unwrap()[..]).unwrap();
        let (_, manifest) = files_with_suffix(&stage, ".json").await.pop_first().unwrap();
        let manifest: Value = serde_json::from_slice(&manifest).unwrap();
        assert_eq!((&manifest["format"], &manifest["size"]), (&json!(2), &json!(snapshot.len())));
        assert_eq!(files_with_suffix(&stage, "").await.len(), 2);
        store_private_keys(&stage, &[&AgeKey::new(), &key]).await;
        for from in [
            json!({"backupRef": {"name": "b"}}),
            json!({"store": volume_store(), "cluster": "default/demo"}),
            json!({"store": volume_store(), "file": file}),
        ] {
            delete_cluster_and_wait(&stage).await;
            create_from_backup(&stage, 1, from).await;
            wait_for_condition_text(&stage, "spec.bootstrap.restore.identitySecretRef").await;
            stage.edit(json!({"bootstrap": {"restore": {"identitySecretRef": "keys"}}})).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        }
    })
    .unwrap();
}

#[test]
fn uncompressed_backups_keep_manifest_format_1() {
    simulate(92, async |simulation| {
        let stage = Stage::set(&simulation).await;
        create_cluster_and_backup(&stage, 1, json!({"backup": {"store": volume_store()}})).await;
        edit_spec_and_write(&stage, json!({"backup": {"compression": "zstd"}}), "small").await;
        request_backup(&stage, "c").await;
        assert!(wait_for_backup(&stage, "c").await.location.unwrap().ends_with(".db.zst"));
        let format = |it: Bytes| serde_json::from_slice::<Value>(&it).unwrap()["format"].take();
        let formats: Vec<_> =
            files_with_suffix(&stage, ".json").await.into_values().map(format).collect();
        assert_eq!(formats, [1, 2]);
        for (backup, value) in [("b", "yes"), ("c", "small")] {
            wait_for_new_cluster_id(&stage, &restore_in_place(&stage, backup).await).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some(value));
        }
    })
    .unwrap();
}

#[test]
fn members_keep_running_if_the_backup_cannot_be_decrypted() {
    for word in ["b", "b/anyway"] {
        simulate(93, async move |simulation| {
            let (stage, key) = (Stage::set(&simulation).await, AgeKey::new());
            create_cluster_and_backup(&stage, 1, key.cluster_spec()).await;
            stage.put(0, "kept", "later").await;
            let pod = first_pod_uid(&stage).await;
            let asked =
                kubectl_etcd::restore::restore(&plugin_session(&stage), "demo", "b", |_| true)
                    .await;
            assert!(asked.unwrap_err().to_string().contains("spec.backup.identitySecretRef"));
            let id = restore_in_place(&stage, word).await;
            wait_for_condition_text(&stage, "spec.backup.identitySecretRef").await;
            set_identity_secret_ref(&stage).await;
            wait_for_condition_text(&stage, "is missing or has no").await;
            store_private_keys(&stage, &[&AgeKey::new()]).await;
            wait_for_condition_text(
                &stage,
                &format!(
                    "which is encrypted for public key {}: none of the configured secret keys",
                    key.public_key()
                ),
            )
            .await;
            assert_eq!(first_pod_uid(&stage).await, pod);
            store_private_keys(&stage, &[&key]).await;
            wait_for_new_cluster_id(&stage, &id).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
            // The backup `b`, one from before the restore, and one from after it.
            let encrypted = async || files_with_suffix(&stage, ".age").await.len() == 3;
            stage.until("three encrypted backups", encrypted).await;
            assert_eq!(stage.all::<EtcdBackup>().await.len(), 3);
        })
        .unwrap();
    }
}

#[test]
fn log_archiving_continues_across_key_changes() {
    simulate(94, async |simulation| {
        let (stage, old, new) = (Stage::set(&simulation).await, AgeKey::new(), AgeKey::new());
        create_with_continuous_backup(&stage).await;
        edit_spec_and_write(&stage, old.cluster_spec(), "old").await;
        let plain = files_with_suffix(&stage, ".zst").await;
        edit_spec_and_write(&stage, new.cluster_spec(), "new").await;
        assert_eq!(files_with_suffix(&stage, ".zst").await, plain);
        let (_, last) = files_with_suffix(&stage, ".jsonl.zst.age").await.pop_last().unwrap();
        let text = zstd::decode_all(&age::decrypt(&new.0, &last).unwrap()[..]).unwrap();
        assert!(String::from_utf8(text).unwrap().contains(r#""value":"bmV3""#));
        let moment =
            edit_spec_and_write(&stage, json!({"backup": {"encryption": false}}), "open").await;
        assert_eq!(
            stage.all::<EtcdBackup>().await.len(),
            1,
            "the log archiver needed no further full backup"
        );
        stage.put(0, "kept", "mistake").await;

        let pod = first_pod_uid(&stage).await;
        store_private_keys(&stage, &[&new]).await;
        set_identity_secret_ref(&stage).await;
        let id = restore_in_place(&stage, &format!("@{moment}")).await;
        wait_for_condition_text(
            &stage,
            ".jsonl.zst.age: none of the configured secret keys matches",
        )
        .await;
        assert_eq!(first_pod_uid(&stage).await, pod);
        store_private_keys(&stage, &[&new, &old]).await;
        wait_for_new_cluster_id(&stage, &id).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("open"));
    })
    .unwrap();
}

#[test]
fn nothing_is_stored_while_the_encryption_spec_is_invalid() {
    simulate(95, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, AgeKey::new());
        create_with_continuous_backup(&stage).await;
        stage.edit(json!({"backup": {"encrytion": {"recipients": [key.public_key()]}}})).await;
        wait_for_condition_text(&stage, "backups are suspended").await;
        sleep(Duration::from_secs(10)).await;
        let before = files_with_suffix(&stage, "").await;
        request_backup(&stage, "b").await;
        let pasted =
            json!({"encrytion": null, "encryption": {"recipients": [key.identity_file()]}});
        edit_spec_and_write(&stage, json!({}), "secret").await;
        edit_spec_and_write(&stage, json!({"backup": pasted}), "secret").await;
        wait_for_condition_text(&stage, "recipients[0] is a secret key").await;
        assert!(!stage.status().await.to_string().contains("AGE-SECRET-KEY-1"));
        assert!(backup_status(&stage, "b").await.message.unwrap().contains("requests encryption"));
        assert_eq!(files_with_suffix(&stage, "").await, before);

        edit_spec_and_write(&stage, key.cluster_spec(), "at that time").await;
        assert!(wait_for_backup(&stage, "b").await.is_encrypted());
        let time = stage.operator.create_api_clients().clock.now();
        edit_spec_and_write(&stage, json!({}), "later").await;
        store_private_keys(&stage, &[&key]).await;
        set_identity_secret_ref(&stage).await;
        wait_for_new_cluster_id(&stage, &restore_in_place(&stage, &format!("@{time}")).await).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("at that time"));
    })
    .unwrap();
}

#[test]
fn drills_need_the_private_key_but_pruning_does_not() {
    simulate(96, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, AgeKey::new());
        create_cluster_with_backup_volume(&stage, 1, key.cluster_spec()).await;
        let (often, keep) = ("*/2 * * * *", json!({"last": 1, "daily": 0, "weekly": 0}));
        stage.edit(json!({"backup": {"schedule": often, "drill": often, "keep": keep}})).await;
        assert_eq!(wait_for_drill(&stage).await["passed"], false);
        wait_for_condition_text(
            &stage,
            "spec.backup.identitySecretRef. To turn drills off instead, remove spec.backup.drill",
        )
        .await;
        let (first, _) = files_with_suffix(&stage, ".db.zst.age").await.pop_first().unwrap();
        wait_up_to_hours(&stage, "pruned", async || {
            files_with_suffix(&stage, &first).await.is_empty()
        })
        .await;
        store_private_keys(&stage, &[&key]).await;
        set_identity_secret_ref(&stage).await;
        wait_up_to_hours(&stage, "proven", async || drill_status(&stage).await["passed"] == true)
            .await;
    })
    .unwrap();
}

#[test]
fn encryption_is_deterministic_for_a_seed() {
    let run = |seed| {
        simulate(seed, async |simulation| {
            let stage = Stage::set(&simulation).await;
            create_cluster_and_backup(&stage, 1, AgeKey::new().cluster_spec()).await;
            files_with_suffix(&stage, ".age").await.pop_first().unwrap().1
        })
        .unwrap()
    };
    let first = run(97);
    assert_eq!(run(97), first);
    assert_ne!(run(98), first);
}

#[test]
fn unrelated_spec_error_does_not_block_encryption() {
    simulate(97, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, AgeKey::new());
        create_with_continuous_backup(&stage).await;
        let backup = json!({"encryption": {"recipients": [key.public_key()]}});
        edit_spec_and_write(&stage, json!({"version": "latest", "backup": backup}), "secret").await;
        wait_for_condition_text(&stage, "keeps its last valid spec").await;
        assert!(!files_with_suffix(&stage, ".age").await.is_empty());
    })
    .unwrap();
}
