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
        ask_for_backup, begin, delete_everything, restore, status_of, store, stored, until_complete,
    },
    one_cluster::Stage,
    plugin::session,
    restores::{
        begin_with_backup, drilled, long_until, restore_in_place, revision, until_drilled,
        until_replaced,
    },
};

struct Key(age::x25519::Identity);

impl Key {
    #[expect(deprecated, reason = "X25519 is the most common age key type")]
    fn new() -> Self {
        Self(age::x25519::Identity::generate())
    }

    fn public(&self) -> String {
        self.0.to_public().to_string()
    }

    fn file(&self) -> String {
        format!("# public key: {}\r\n{}\r\n", self.public(), self.0.to_string().expose_secret())
    }

    /// Returns a cluster spec that encrypts backups to this key.
    fn spec(&self) -> Value {
        let encryption = json!({"recipients": [self.public()]});
        json!({"backup": {"store": store(), "compression": "Zstd", "encryption": encryption}})
    }
}

/// Writes these private keys to one entry of the Secret `keys`.
async fn hand_over(stage: &Stage, keys: &[&Key]) {
    let file: String = keys.iter().map(|it| it.file()).collect();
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

async fn name_keys(stage: &Stage) {
    stage.edit(json!({"backup": {"identitySecretRef": {"name": "keys"}}})).await;
}

/// Returns the files in the backup store whose names end in `ending`.
async fn files(stage: &Stage, ending: &str) -> BTreeMap<String, Bytes> {
    let (store, mut found) = (stored(stage).await, BTreeMap::new());
    let all: Vec<_> = store.list(None).try_collect().await.expect("a list");
    for file in all.iter().map(|it| &it.location).filter(|it| it.as_ref().ends_with(ending)) {
        let content = store.get(file).await.expect("a file").bytes().await;
        found.insert(file.to_string(), content.expect("its bytes"));
    }
    found
}

async fn until_told(stage: &Stage, what: &str) {
    stage.until(what, async || stage.status().await["conditions"].to_string().contains(what)).await;
}

async fn first_pod(stage: &Stage) -> Option<String> {
    stage.objects::<Pod>().get("demo-0").await.expect("it was not stopped").metadata.uid
}

async fn begin_with_log(stage: &Stage) {
    let options =
        json!({"store": store(), "schedule": "0 0 1 6 *", "continuous": {"interval": "2s"}});
    begin(stage, 1, json!({})).await;
    stage.edit(json!({"backup": options})).await;
    until_told(stage, "every write is stored").await;
}

/// Applies `spec`, waits for the log archiver to pick it up, writes `value` and waits until it is archived. Returns the
/// etcd revision.
async fn write_with(stage: &Stage, spec: Value, value: &str) -> i64 {
    stage.edit(spec).await;
    sleep(Duration::from_secs(20)).await;
    stage.put(0, "kept", value).await;
    sleep(Duration::from_secs(5)).await;
    revision(stage).await
}

#[test]
fn a_new_cluster_begins_with_an_encrypted_backup_however_that_is_named() {
    simulate(91, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, Key::new());
        // The EtcdBackup specifies its own store.
        begin_with_backup(&stage, 1, key.spec()).await;
        let (file, content) = files(&stage, ".db.zst.age").await.pop_first().unwrap();
        let snapshot = zstd::decode_all(&age::decrypt(&key.0, &content).unwrap()[..]).unwrap();
        let (_, manifest) = files(&stage, ".json").await.pop_first().unwrap();
        let manifest: Value = serde_json::from_slice(&manifest).unwrap();
        assert_eq!((&manifest["format"], &manifest["size"]), (&json!(2), &json!(snapshot.len())));
        assert_eq!(files(&stage, "").await.len(), 2);
        hand_over(&stage, &[&Key::new(), &key]).await;
        for from in [
            json!({"backupRef": {"name": "b"}}),
            json!({"store": store(), "cluster": "default/demo"}),
            json!({"store": store(), "file": file}),
        ] {
            delete_everything(&stage).await;
            restore(&stage, 1, from).await;
            until_told(&stage, "spec.bootstrap.restore.identitySecretRef").await;
            stage.edit(json!({"bootstrap": {"restore": {"identitySecretRef": "keys"}}})).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
        }
    })
    .unwrap();
}

#[test]
fn only_who_asks_for_compression_gets_the_later_format() {
    simulate(92, async |simulation| {
        let stage = Stage::set(&simulation).await;
        begin_with_backup(&stage, 1, json!({"backup": {"store": store()}})).await;
        write_with(&stage, json!({"backup": {"compression": "zstd"}}), "small").await;
        ask_for_backup(&stage, "c").await;
        assert!(until_complete(&stage, "c").await.location.unwrap().ends_with(".db.zst"));
        let format = |it: Bytes| serde_json::from_slice::<Value>(&it).unwrap()["format"].take();
        let formats: Vec<_> = files(&stage, ".json").await.into_values().map(format).collect();
        assert_eq!(formats, [1, 2]);
        for (backup, value) in [("b", "yes"), ("c", "small")] {
            until_replaced(&stage, &restore_in_place(&stage, backup).await).await;
            stage.until_settled(1).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some(value));
        }
    })
    .unwrap();
}

#[test]
fn nobody_is_stopped_for_a_backup_that_no_key_opens() {
    for word in ["b", "b/anyway"] {
        simulate(93, async move |simulation| {
            let (stage, key) = (Stage::set(&simulation).await, Key::new());
            begin_with_backup(&stage, 1, key.spec()).await;
            stage.put(0, "kept", "later").await;
            let pod = first_pod(&stage).await;
            let asked =
                kubectl_etcd::restore::restore(&session(&stage), "demo", "b", |_| true).await;
            assert!(asked.unwrap_err().to_string().contains("spec.backup.identitySecretRef"));
            let id = restore_in_place(&stage, word).await;
            until_told(&stage, "spec.backup.identitySecretRef").await;
            name_keys(&stage).await;
            until_told(&stage, "is not there or has no line").await;
            hand_over(&stage, &[&Key::new()]).await;
            until_told(&stage, &format!("(for {}): it is encrypted for another", key.public()))
                .await;
            assert_eq!(first_pod(&stage).await, pod);
            hand_over(&stage, &[&key]).await;
            until_replaced(&stage, &id).await;
            assert_eq!(stage.get(0, "kept").await.as_deref(), Some("yes"));
            let made = stage.all::<EtcdBackup>().await;
            assert!(made.len() > 1, "a pre-restore backup was taken");
            assert_eq!(files(&stage, ".age").await.len(), made.len());
        })
        .unwrap();
    }
}

#[test]
fn a_log_goes_on_while_keys_come_change_and_go() {
    simulate(94, async |simulation| {
        let (stage, old, new) = (Stage::set(&simulation).await, Key::new(), Key::new());
        begin_with_log(&stage).await;
        write_with(&stage, old.spec(), "old").await;
        let plain = files(&stage, ".zst").await;
        write_with(&stage, new.spec(), "new").await;
        assert_eq!(files(&stage, ".zst").await, plain);
        let (_, last) = files(&stage, ".jsonl.zst.age").await.pop_last().unwrap();
        let text = zstd::decode_all(&age::decrypt(&new.0, &last).unwrap()[..]).unwrap();
        assert!(String::from_utf8(text).unwrap().contains(r#""value":"bmV3""#));
        let moment = write_with(&stage, json!({"backup": {"encryption": null}}), "open").await;
        assert_eq!(
            stage.all::<EtcdBackup>().await.len(),
            1,
            "the log archiver needed no further full backup"
        );
        stage.put(0, "kept", "mistake").await;

        let pod = first_pod(&stage).await;
        hand_over(&stage, &[&new]).await;
        name_keys(&stage).await;
        let id = restore_in_place(&stage, &format!("@{moment}")).await;
        until_told(&stage, ".jsonl.zst.age: it is encrypted for another key").await;
        assert_eq!(first_pod(&stage).await, pod);
        hand_over(&stage, &[&new, &old]).await;
        until_replaced(&stage, &id).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("open"));
    })
    .unwrap();
}

#[test]
fn nothing_is_stored_while_it_is_unclear_for_whom() {
    simulate(95, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, Key::new());
        begin_with_log(&stage).await;
        stage.edit(json!({"backup": {"encrytion": {"recipients": [key.public()]}}})).await;
        until_told(&stage, "nothing is backed up").await;
        sleep(Duration::from_secs(10)).await;
        let before = files(&stage, "").await;
        ask_for_backup(&stage, "b").await;
        let pasted = json!({"encrytion": null, "encryption": {"recipients": [key.file()]}});
        write_with(&stage, json!({}), "secret").await;
        write_with(&stage, json!({"backup": pasted}), "secret").await;
        until_told(&stage, "recipients[0] is a secret key").await;
        assert!(!stage.status().await.to_string().contains("AGE-SECRET-KEY-1"));
        assert!(status_of(&stage, "b").await.message.unwrap().contains("asks for encryption"));
        assert_eq!(files(&stage, "").await, before);

        write_with(&stage, key.spec(), "at that time").await;
        assert!(until_complete(&stage, "b").await.is_encrypted());
        let time = stage.operator.backend().clock.now();
        write_with(&stage, json!({}), "later").await;
        hand_over(&stage, &[&key]).await;
        name_keys(&stage).await;
        until_replaced(&stage, &restore_in_place(&stage, &format!("@{time}")).await).await;
        assert_eq!(stage.get(0, "kept").await.as_deref(), Some("at that time"));
    })
    .unwrap();
}

#[test]
fn drills_say_that_they_need_the_key_and_pruning_needs_none() {
    simulate(96, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, Key::new());
        begin(&stage, 1, key.spec()).await;
        let (often, keep) = ("*/2 * * * *", json!({"last": 1, "daily": 0, "weekly": 0}));
        stage.edit(json!({"backup": {"schedule": often, "drill": often, "keep": keep}})).await;
        assert_eq!(until_drilled(&stage).await["passed"], false);
        until_told(&stage, "spec.backup.identitySecretRef, or take spec.backup.drill out").await;
        let (first, _) = files(&stage, ".db.zst.age").await.pop_first().unwrap();
        long_until(&stage, "pruned", async || files(&stage, &first).await.is_empty()).await;
        hand_over(&stage, &[&key]).await;
        name_keys(&stage).await;
        long_until(&stage, "proven", async || drilled(&stage).await["passed"] == true).await;
    })
    .unwrap();
}

#[test]
fn one_seed_encrypts_alike_each_time() {
    let run = |seed| {
        simulate(seed, async |simulation| {
            let stage = Stage::set(&simulation).await;
            begin_with_backup(&stage, 1, Key::new().spec()).await;
            files(&stage, ".age").await.pop_first().unwrap().1
        })
        .unwrap()
    };
    let first = run(97);
    assert_eq!(run(97), first);
    assert_ne!(run(98), first);
}

#[test]
fn a_mistake_elsewhere_in_the_spec_does_not_keep_writes_from_being_encrypted() {
    simulate(97, async |simulation| {
        let (stage, key) = (Stage::set(&simulation).await, Key::new());
        begin_with_log(&stage).await;
        let backup = json!({"encryption": {"recipients": [key.public()]}});
        write_with(&stage, json!({"version": "latest", "backup": backup}), "secret").await;
        until_told(&stage, "goes on as it was before").await;
        assert!(!files(&stage, ".age").await.is_empty());
    })
    .unwrap();
}
