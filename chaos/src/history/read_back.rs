//! Checks durability by reading every acknowledged write back.
//!
//! At the revision of an acknowledged write, the key must have the written value. If that revision is compacted, the
//! key's current value must come from that write or a later one.
//!
//! Source: etcd documentation, "KV API guarantees": a completed operation is durable.

use std::{collections::BTreeMap, time::Duration};

use etcd_client::{Error, GetOptions, KeyValue, Txn, TxnOp, TxnOpResponse};
use tokio::time::Instant;

use self::ReadAtRevisionOutcome::{Compacted, Value};
use super::{History, RecordedPut};
use crate::{
    Violation,
    traffic::{Connection, Connector},
};

const RULE_NAME: &str = "every acknowledged write is readable";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteReadBackReport {
    /// The number of writes that were found at their revision.
    pub found: u64,
    /// The number of writes that were verified only indirectly, because etcd had compacted their revision. For each,
    /// the key's current value came from that write or a later one.
    pub compacted: u64,
    /// One violation for each missing write.
    pub lost: Vec<Violation>,
}

/// A write could not be read back before the timeout.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to read back key {key} at revision {revision}: {why}")]
pub struct ReadBackError {
    key: String,
    revision: i64,
    why: String,
}

/// How long to retry a failed read. Retries are needed because a connection can break, or the member of a single-member
/// cluster can be restarting.
const READ_RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// The number of reads per transaction. etcd allows 128 operations by default.
const READ_BATCH_SIZE: usize = 100;

/// In an etcd range request, revision 0 means the current revision.
const LATEST_REVISION: i64 = 0;

/// Checks that etcd still has every acknowledged write in `history`, by reading each write back.
///
/// # Errors
/// Fails if a read keeps failing, so that it is unknown whether the write was lost.
pub async fn read_back(
    history: &History,
    connector: &dyn Connector,
) -> Result<WriteReadBackReport, ReadBackError> {
    let mut connection = Connection::new(u32::MAX);
    let mut result = WriteReadBackReport::default();
    let mut current: BTreeMap<&str, ReadAtRevisionOutcome> = BTreeMap::new();
    let all: Vec<(&RecordedPut, i64)> = history.acknowledged_puts().collect();
    for writes in all.chunks(READ_BATCH_SIZE) {
        if are_writes_readable(&mut connection, connector, writes).await {
            result.found += writes.len() as u64;
            continue;
        }
        for &(put, revision) in writes {
            let then = read_at_revision(&mut connection, connector, put, revision).await?;
            let is_compacted = matches!(then, Compacted);
            if is_compacted && !current.contains_key(put.key.as_str()) {
                let now =
                    read_at_revision(&mut connection, connector, put, LATEST_REVISION).await?;
                current.insert(&put.key, now);
            }
            let answer = current.get(put.key.as_str()).filter(|_| is_compacted).unwrap_or(&then);
            let stored = match answer {
                Value(pair) => pair.as_ref(),
                Compacted => None,
            };
            match stored {
                Some(pair) if is_compacted && reflects_put_or_later_write(pair, put, revision) => {
                    result.compacted += 1;
                }
                Some(pair) if !is_compacted && pair.value() == put.value.as_bytes() => {
                    result.found += 1;
                }
                other => result.lost.push(lost_write_violation(put, revision, other)),
            }
        }
    }
    Ok(result)
}

fn reflects_put_or_later_write(stored: &KeyValue, put: &RecordedPut, put_revision: i64) -> bool {
    stored.mod_revision() > put_revision
        || (stored.mod_revision() == put_revision && stored.value() == put.value.as_bytes())
}

/// Reads all `writes` back in one transaction, each at the revision paired with it. Returns `true` if the request
/// succeeds and every value matches.
async fn are_writes_readable(
    connection: &mut Connection,
    connector: &dyn Connector,
    writes: &[(&RecordedPut, i64)],
) -> bool {
    let reads = writes.iter().map(|(put, revision)| {
        TxnOp::get(put.key.clone(), Some(GetOptions::new().with_revision(*revision)))
    });
    let reads = Txn::new().and_then(reads.collect::<Vec<_>>());
    let request = async |client: &mut etcd_client::Client| client.txn(reads).await;
    let response = connection.send_request(connector, request).await;
    let answers = response.map(|it| it.op_responses()).unwrap_or_default();
    let values = answers.iter().map(|answer| match answer {
        TxnOpResponse::Get(found) => found.kvs().first().map(|it| it.value()),
        _ => None,
    });
    values.eq(writes.iter().map(|(put, _)| Some(put.value.as_bytes())))
}

fn lost_write_violation(put: &RecordedPut, revision: i64, found: Option<&KeyValue>) -> Violation {
    let value = found.map(KeyValue::value);
    let instead =
        value.map_or("nothing".to_owned(), |value| format!("`{}`", String::from_utf8_lossy(value)));
    let evidence = format!(
        "etcd acknowledged the write of `{}` to key {} at revision {revision}, but reading it \
         back returned {instead}",
        put.value, put.key
    );
    Violation { invariant: RULE_NAME, at: put.ended, evidence }
}

enum ReadAtRevisionOutcome {
    Value(Option<KeyValue>),
    Compacted,
}

async fn read_at_revision(
    connection: &mut Connection,
    connector: &dyn Connector,
    put: &RecordedPut,
    revision: i64,
) -> Result<ReadAtRevisionOutcome, ReadBackError> {
    let began = Instant::now();
    loop {
        let options = GetOptions::new().with_revision(revision);
        let key = put.key.clone();
        let request = async |client: &mut etcd_client::Client| client.get(key, Some(options)).await;
        match connection.send_request(connector, request).await {
            Ok(response) => {
                return Ok(Value(response.kvs().first().cloned()));
            }
            Err(Error::GRpcStatus(status)) if status.message().contains("has been compacted") => {
                return Ok(Compacted);
            }
            // The cluster is behind an acknowledged revision, so the write is lost.
            Err(Error::GRpcStatus(status)) if status.message().contains("future revision") => {
                return Ok(Value(None));
            }
            Err(error) if began.elapsed() >= READ_RETRY_TIMEOUT => {
                let (key, why) = (put.key.clone(), error.to_string());
                return Err(ReadBackError { key, revision, why });
            }
            Err(_) => {}
        }
        tokio::time::sleep(crate::traffic::RETRY_DELAY).await;
    }
}
