//! Creates what `given` promises, and checks the data of a cluster that is restored from it.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    Outcome,
    directive::Given,
    page::read_file,
    world::{Applied, World, parse_objects},
};

/// The keys, in the order of writing. The backup follows the first, and the restore target the second.
const KEYS: [&str; 3] = ["/1-before-backup", "/2-before-target", "/3-after-target"];
/// Restores to a time are accurate to a second.
const TARGET_DELAY: Duration = Duration::from_secs(2);

/// Creates `demo`. With continuous backup, returns a time that can be restored.
pub(crate) async fn create(world: &World, given: Given) -> Outcome<Option<Timestamp>> {
    let demo = create_demo(world, given).await?;
    if given == Given::Cluster {
        return Ok(None);
    }
    let cluster = demo.get().await;
    let mut etcd = world.connect(&cluster).await?;
    let mut put = async |key: &str| {
        let response = etcd.put(key, key, None).await.map_err(|it| it.to_string())?;
        Outcome::Ok(response.header().map_or(0, |header| header.revision()))
    };
    put(KEYS[0]).await?;
    world.back_up(&cluster, "first").await?;
    if given == Given::Backups {
        return put(KEYS[1]).await.map(|_| None);
    }
    demo.wait_until("following", |it| it["status"]["backup"]["continuous"]["following"] == true)
        .await?;
    put(KEYS[1]).await?;
    sleep(TARGET_DELAY).await;
    let target = Timestamp::from_second(world.sim.world.clock().now().as_second()).expect("a time");
    sleep(TARGET_DELAY).await;
    world.wait_until_archived(put(KEYS[2]).await?).await?;
    Ok(Some(target))
}

async fn create_demo(world: &World, given: Given) -> Outcome<Applied> {
    let file = if given == Given::Cluster {
        "examples/cluster.yaml"
    } else {
        "examples/backup-volume.yaml"
    };
    for object in parse_objects(&read_file(file))? {
        world.apply(&object).await?;
    }
    let continuous = json!({"spec": {"backup": {"continuous": {}}}});
    let patch = if given == Given::ContinuousBackup { continuous } else { json!({}) };
    let demo = world.patch_demo(&patch).await?;
    demo.wait_until_ready().await?;
    Ok(demo)
}

/// Replaces every RFC 3339 time in `text`.
pub(crate) fn replace_times(text: &str, time: Timestamp) -> String {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && !":+-.".contains(it));
    let times = words.filter(|word| word.parse::<Timestamp>().is_ok());
    times.fold(text.to_owned(), |text, old| text.replace(old, &time.to_string()))
}

/// Checks that a cluster has exactly the writes that its `bootstrap.restore` asks for.
pub(crate) async fn check_restored_data(
    world: &World,
    given: Option<Given>,
    cluster: &Value,
) -> Outcome {
    let restore = &cluster["spec"]["bootstrap"]["restore"];
    let names_a_backup = !restore["backupRef"].is_null() || restore["from"] == "first";
    let expected = match given {
        Some(Given::ContinuousBackup) if !restore["to"].is_null() => &KEYS[..2],
        Some(Given::ContinuousBackup) if !names_a_backup => &KEYS[..],
        _ => &KEYS[..1],
    };
    let mut etcd = world.connect(cluster).await?;
    let mut found = Vec::new();
    for key in KEYS {
        let response = etcd.get(key, None).await.map_err(|it| it.to_string())?;
        found.extend(
            response.kvs().iter().map(|it| String::from_utf8_lossy(it.value()).into_owned()),
        );
    }
    if found == expected {
        Ok(())
    } else {
        Err(format!("the restored cluster has the writes {found:?}, not {expected:?}"))
    }
}
