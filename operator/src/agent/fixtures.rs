//! Fixtures for the agents' unit tests.

use std::{collections::BTreeMap, fmt::Display, sync::Arc};

use clap::{Args, Command};
use futures::FutureExt;
use jiff::Timestamp;
use object_store::{ObjectStore, ObjectStoreExt, client::HttpClient, memory::InMemory, path::Path};
use serde_json::{Value, json};

use super::{AgentContext, log::RevisionHistoryId, start_http_server};
use crate::backend::{SystemClock, TcpDial};

pub(super) const TEST_HISTORY_ID: RevisionHistoryId =
    RevisionHistoryId { cluster: 7, recoveries: 0 };

pub(super) fn cluster_dir() -> Path {
    Path::from("shop/demo/u")
}

pub(super) fn time_at_hour(hour: u32) -> Timestamp {
    format!("2026-12-20T{hour:02}:00:00Z").parse().expect("a time")
}

pub(super) fn memory_store() -> Arc<dyn ObjectStore> {
    Arc::new(InMemory::new())
}

pub(super) async fn put_text_file(
    store: &Arc<dyn ObjectStore>,
    file: &Path,
    content: impl Display,
) {
    store.put(file, content.to_string().into()).await.expect("a write");
}

pub(super) fn manifest_json(
    name: &str,
    time: Timestamp,
    revision: i64,
    history: RevisionHistoryId,
) -> Value {
    json!({
        "format": 1, "name": name, "cluster": "shop/demo/u", "time": time, "revision": revision, "compactRevision": -1,
        "hash": 1, "size": 1, "sha256": "", "path": "", "etcdVersion": "3.6.0", "history": history.to_string(),
    })
}

/// Parses a job from `flags`. The cluster defaults to `shop/demo/u`, the member to `m` and the store to a volume.
pub(super) fn parse_job<Job: Args>(flags: &str) -> Job {
    let common = r#"agent --member m --cluster shop/demo/u --store {"volume":{"claimName":"c"}}"#;
    let line = common.split(' ').chain(flags.split_whitespace());
    let command = Job::augment_args(Command::new("agent").args_override_self(true));
    Job::from_arg_matches(&command.try_get_matches_from(line).expect("valid flags")).expect("a job")
}

pub(super) fn agent_context(http: HttpClient, variables: BTreeMap<String, String>) -> AgentContext {
    AgentContext {
        etcd: Arc::new(TcpDial),
        http,
        folder: Arc::new(|_| unreachable!("there is no volume")),
        variables,
        clock: Arc::new(SystemClock),
        serve: Arc::new(start_http_server),
        stop: std::future::pending().boxed().shared(),
    }
}
