//! The test script command for several watchers on one watch stream.
//!
//! `session ACT...` runs each action in order and reports the responses to it. The actions are `create:ID:KEY:FROM`,
//! `cancel:ID`, `progress`, `put:KEY`, `kill:MEMBER`, and `end`, which waits for the stream to end. The client requires
//! a leader.

use std::time::Duration;

use etcd_client::proto::{
    PbKeyValue, PbPutRequest, PbPutResponse, PbWatchRequest, PbWatchRequestUnion, PbWatchResponse,
};
use tokio::{sync::mpsc, time::timeout};
use tonic::codec::Streaming;

use super::{keys::after, told};
use crate::{
    arm::Arm,
    grpc::{PATIENCE, Refused, call, refused, session},
    play::Play,
};

/// The time without a response after which an action is considered complete.
const IDLE_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn ask<A: Arm>(play: &mut Play<'_, A>, acts: &[&str], via: &str) -> String {
    let (asks, receiver) = mpsc::unbounded_channel();
    let (mut receiver, mut answers) = (Some(receiver), None);
    let mut text = Vec::new();
    for act in acts {
        let words: Vec<&str> = act.split(':').collect();
        let number = |text: &str| text.parse().expect("a number");
        let mut union = match words[0] {
            "create" => Some(PbWatchRequestUnion::CreateRequest(Default::default())),
            "cancel" => Some(PbWatchRequestUnion::CancelRequest(Default::default())),
            "progress" => Some(PbWatchRequestUnion::ProgressRequest(Default::default())),
            _ => None,
        };
        match (words.as_slice(), &mut union) {
            (
                ["create", id, key, from, end @ ..],
                Some(PbWatchRequestUnion::CreateRequest(ask)),
            ) => {
                (ask.watch_id, ask.start_revision) = (number(id), number(from));
                ask.key = key.trim_end_matches('*').into();
                if key.ends_with('*') {
                    ask.range_end = after(key.trim_end_matches('*'));
                }
                if let [end] = end {
                    ask.range_end = (*end).into();
                }
            }
            (["cancel", id], Some(PbWatchRequestUnion::CancelRequest(ask))) => {
                ask.watch_id = number(id);
            }
            (["put", key], _) => put_key(play, key, via).await,
            (["kill", member], _) => play.arm.kill(member),
            (["progress" | "end"], _) => {}
            _ => panic!("unknown session action: {act}"),
        }
        if let Some(request_union) = union {
            let ask = PbWatchRequest { request_union: Some(request_union) };
            asks.send(ask).expect("the stream is open");
        }
        // A member does not respond until it has received the first request.
        if let Some(asks) = receiver.take() {
            match session(play.channel(via), "/etcdserverpb.Watch/Watch", asks).await {
                Ok(opened) => answers = Some(opened),
                Err(refusal) => return told(Err(refusal), |(): ()| String::new()),
            }
        }
        let patience = if *act == "end" { PATIENCE } else { IDLE_TIMEOUT };
        if let Some(answers) = &mut answers {
            text.push(format!("{act}: {}", collect_responses(answers, patience).await));
        }
    }
    text.join("; ")
}

async fn put_key<A: Arm>(play: &mut Play<'_, A>, key: &str, via: &str) {
    let ask = PbPutRequest { key: key.into(), value: b"v".to_vec(), ..PbPutRequest::default() };
    let _: Result<PbPutResponse, Refused> =
        call(play.channel(via), "/etcdserverpb.KV/Put", ask).await;
}

/// Collects responses until none arrives for `patience`, or the stream ends.
async fn collect_responses(answers: &mut Streaming<PbWatchResponse>, patience: Duration) -> String {
    let mut all = Vec::new();
    loop {
        all.push(match timeout(patience, answers.message()).await {
            Ok(Ok(Some(answer))) => describe_response(&answer),
            Ok(Ok(None)) => return "end of stream".to_owned(),
            Ok(Err(status)) => return told(Err(refused(status)), |(): ()| String::new()),
            Err(_) if all.is_empty() => return "nothing".to_owned(),
            Err(_) => {
                // Watchers receive the same event in any order.
                all.sort();
                return all.join(", ");
            }
        });
    }
}

fn describe_response(answer: &PbWatchResponse) -> String {
    let mut text = format!("watcher {}", answer.watch_id);
    if answer.created {
        text.push_str(" created");
    }
    if answer.canceled {
        text.push_str(&format!(" canceled {:?}", answer.cancel_reason));
    }
    if answer.compact_revision != 0 {
        text.push_str(&format!(" compacted at {}", answer.compact_revision));
    }
    let revision = answer.header.as_ref().map_or(0, |header| header.revision);
    text.push_str(&format!(" at revision {revision}"));
    let keys = answer.events.iter().filter_map(|event| event.kv.as_ref());
    for PbKeyValue { key, .. } in keys {
        text.push_str(&format!(" event {}", String::from_utf8_lossy(key)));
    }
    text
}
