//! Restores from the data directory of a stopped member. One agent copies the directory, a sidecar etcd replays its WAL
//! (see `resources/agent_pod.rs`), and a second agent takes a snapshot from that etcd.
//!
//! Invariants: the source is never modified, and a source that changes during the copy is rejected.

use std::{sync::Arc, time::Duration};

use futures::TryStreamExt;
use jiff::Timestamp;
use object_store::{ObjectMeta, ObjectStore, path::Path};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::{
    AgentContext, COPIED, CopyJob, Done, FetchJob, Manifest, StoreFailed,
    fetch::{FETCHED, FetchFailed, copy as copy_file},
    manifest::FORMAT,
    packing::Identities,
    plain::{Found, Unfit, examine, nearest, paths},
    snapshot,
    store::open,
};
use crate::{
    database::Edit,
    etcd::{CallFailed, MemberClient},
};

/// The subdirectory that every etcd data directory contains.
const MEMBER: &str = "member";

/// The maximum wait for the sidecar etcd to serve. Replaying a WAL of several gigabytes is slow.
const SERVES_WITHIN: Duration = Duration::from_secs(30 * 60);
/// The delay between attempts to connect to the sidecar etcd.
const AGAIN: Duration = Duration::from_millis(500);

/// Copies the data directory into the staging directory.
pub(super) async fn copy(job: &CopyJob, context: &AgentContext) -> Result<Done, FetchFailed> {
    let staging = (context.folder)(&job.staging).map_err(StoreFailed::Unusable)?;
    let candidates = paths(&job.store, &job.folder);
    let store = open(&job.store, &candidates[0], context).await?;
    let (folder, files) = find(&store, &candidates).await?;
    info!(%folder, files = files.len(), "copying");
    for file in &files {
        let below = file.location.prefix_match(&folder).into_iter().flatten();
        let to: Path = [COPIED.into()].into_iter().chain(below).collect();
        copy_file(
            &store,
            &file.location,
            &Identities::default(),
            &staging,
            to.as_ref(),
            |_| Ok(()),
        )
        .await?;
    }
    if list(&store, &folder).await? != files {
        return Err(Unfit::InUse(folder.to_string()).into());
    }
    let backup = Manifest { format: FORMAT, name: job.folder.clone(), ..Manifest::default() };
    Ok(Done { backup, pruned: Vec::new() })
}

async fn find(
    store: &Arc<dyn ObjectStore>,
    candidates: &[Path],
) -> Result<(Path, Vec<ObjectMeta>), FetchFailed> {
    for folder in candidates {
        let files = list(store, folder).await?;
        if !files.is_empty() {
            return Ok((folder.clone(), files));
        }
    }
    let (folder, others) = (candidates[0].to_string(), nearest(store, &candidates[0]).await);
    Err(Unfit::NoDataDir { folder, others }.into())
}

async fn list(store: &Arc<dyn ObjectStore>, folder: &Path) -> Result<Vec<ObjectMeta>, FetchFailed> {
    let folder = folder.clone().join(MEMBER);
    let files = store.list(Some(&folder)).try_collect::<Vec<_>>().await;
    let mut files = files.map_err(|error| FetchFailed::Read(folder.to_string(), error))?;
    files.sort_by(|one, other| one.location.cmp(&other.location));
    Ok(files)
}

/// Takes a snapshot from the sidecar etcd into the staging directory and applies `edit` to it.
pub(super) async fn fetch(
    job: &FetchJob,
    folder: &str,
    edit: Edit,
    staging: &Arc<dyn ObjectStore>,
    context: &AgentContext,
) -> Result<Manifest, FetchFailed> {
    let (name, port) = (folder.trim().to_owned(), job.served_at.unwrap_or_default());
    let until = Instant::now() + SERVES_WITHIN;
    let mut client = loop {
        let asked = async {
            let client = context.etcd.dial("127.0.0.1", port).await;
            let client = client.map_err(|error| CallFailed::Unreachable(error.into()))?;
            MemberClient::new(client.clone()).revision().await?;
            Ok::<_, CallFailed>(client)
        };
        match asked.await {
            Ok(client) => break client,
            Err(CallFailed::WantsLogin) => {
                return Err(FetchFailed::Locked(name));
            }
            Err(failed) if Instant::now() >= until => {
                return Err(FetchFailed::NotServed(name, Box::new(failed)));
            }
            Err(_) => sleep(AGAIN).await,
        }
    };
    let read = snapshot::read(&mut client, staging, &Path::from(FETCHED)).await;
    let read = read.map_err(|failed| FetchFailed::NotRead(name.clone(), failed))?;
    let found = Found {
        path: name.clone(),
        name,
        size: read.size,
        modified: Timestamp::UNIX_EPOCH,
        sha256: read.sha256,
    };
    examine(job, found, edit, staging).await
}
