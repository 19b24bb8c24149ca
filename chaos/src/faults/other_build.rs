//! Makes a second instance of this operator look like an older operator version, by rewriting its API traffic.
//!
//! When the second instance writes a pod template, the template is altered and its version annotation is lowered. When
//! it reads a template, these changes are reversed. So the second instance sees its own templates as it wrote them, and
//! sees the main operator's templates as coming from a newer version.
//!
//! Invariant: only StatefulSets and pods are rewritten.

use bytes::Bytes;
use serde_json::{Value, json};
use simulator::world::{
    CallDestination, InterceptDecision, OutgoingCall, OutgoingCallInterceptor, WatchRewriter,
};

use self::Direction::{Read, Written};

const GRACE_PERIOD_JSON_POINTER: &str = "/spec/template/spec/terminationGracePeriodSeconds";
const TEMPLATE_HASH_JSON_POINTER: &str =
    "/spec/template/metadata/annotations/etcd.etcd.io~1template-hash";
const POD_HASH_JSON_POINTER: &str = "/metadata/annotations/etcd.etcd.io~1template-hash";
const TEMPLATE_VERSION_JSON_POINTER: &str = "/metadata/annotations/etcd.etcd.io~1rendering";

pub(super) struct MimicOlderOperator;

#[derive(Clone, Copy)]
enum Direction {
    Written,
    Read,
}

impl OutgoingCallInterceptor for MimicOlderOperator {
    fn rule(&self, _: &OutgoingCall) -> InterceptDecision {
        InterceptDecision::Pass
    }

    fn request(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let deletes = call.name.starts_with("DELETE ");
        disguise_body(call, Written, body).filter(|_| !deletes)
    }

    fn answer(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        disguise_body(call, Read, body)
    }

    fn retell(&self, call: &OutgoingCall) -> Option<WatchRewriter> {
        let call = call.clone();
        is_pod_or_stateful_set_call(&call).then(|| -> WatchRewriter {
            Box::new(move |line| disguise_body(&call, Read, line).map(Vec::from))
        })
    }
}

fn is_pod_or_stateful_set_call(call: &OutgoingCall) -> bool {
    let resource = call.name.split(' ').next_back();
    call.to == CallDestination::Kubernetes && matches!(resource, Some("statefulsets" | "pods"))
}

fn disguise_body(call: &OutgoingCall, direction: Direction, body: &[u8]) -> Option<Bytes> {
    if !is_pod_or_stateful_set_call(call) {
        return None;
    }
    let mut json: Value = serde_json::from_slice(body).ok()?;
    // A list has `items`, a watch event has `object`, and any other body is the object itself.
    if let Some(items) = json.get_mut("items").and_then(Value::as_array_mut) {
        items.iter_mut().for_each(|object| disguise_object(object, direction));
    } else if let Some(object) = json.get_mut("object") {
        disguise_object(object, direction);
    } else {
        disguise_object(&mut json, direction);
    }
    Some(json.to_string().into())
}

/// Makes a pod or StatefulSet that an operator writes look as if an older operator version had written it. For an
/// object that the operator reads, reverses that change.
fn disguise_object(object: &mut Value, direction: Direction) {
    let step = match direction {
        Written => 1,
        Read => -1,
    };
    if let Some(grace) = object.pointer_mut(GRACE_PERIOD_JSON_POINTER) {
        *grace = json!(grace.as_i64().unwrap_or_default() + step);
    }
    for place in [TEMPLATE_HASH_JSON_POINTER, POD_HASH_JSON_POINTER] {
        if let Some(hash) = object.pointer_mut(place) {
            let known = hash.as_str().unwrap_or_default();
            *hash = json!(known.chars().rev().collect::<String>());
        }
    }
    if let Some(rendering) = object.pointer_mut(TEMPLATE_VERSION_JSON_POINTER) {
        let known = rendering.as_str().and_then(|it| it.parse::<i64>().ok());
        *rendering = json!((known.unwrap_or_default() - step).to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stateful_set(grace: u32, hash: &str, rendering: &str) -> Value {
        json!({
            "metadata": {"annotations": {"etcd.etcd.io/rendering": rendering}},
            "spec": {"replicas": 3, "template": {
                "metadata": {"annotations": {"etcd.etcd.io/template-hash": hash}},
                "spec": {"terminationGracePeriodSeconds": grace},
            }},
        })
    }

    fn api_call(name: &str) -> OutgoingCall {
        let (name, path) = (name.to_owned(), "/".to_owned());
        OutgoingCall { to: CallDestination::Kubernetes, name, path, writes: true, watches: false }
    }

    #[test]
    fn the_other_build_writes_different_pods_and_reads_them_back_unchanged() {
        let (desired, patch) = (stateful_set(30, "1a2b", "4"), api_call("PATCH statefulsets"));
        let sent = MimicOlderOperator.request(&patch, &Bytes::from(desired.to_string()));
        let sent = sent.expect("another body");
        let stored: Value = serde_json::from_slice(&sent).expect("JSON");
        assert_eq!(stored, stateful_set(31, "b2a1", "3"));
        let read = MimicOlderOperator.answer(&patch, &sent).expect("another body");
        assert_eq!(serde_json::from_slice::<Value>(&read).expect("JSON"), desired);
        assert_eq!(MimicOlderOperator.request(&api_call("PATCH services"), &sent), None);
    }

    #[test]
    fn the_other_build_sees_our_writes_as_newer() {
        let retell = MimicOlderOperator.retell(&api_call("WATCH statefulsets")).expect("one");
        let line = json!({"type": "ADDED", "object": stateful_set(30, "1a2b", "4")}).to_string();
        let json: Value =
            serde_json::from_slice(&retell(line.as_bytes()).expect("a line")).expect("JSON");
        assert_eq!(json["object"], stateful_set(29, "b2a1", "5"));
    }
}
