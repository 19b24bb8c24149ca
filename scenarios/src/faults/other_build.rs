//! Imitates a different operator version by rewriting the API traffic of a second instance of this operator.
//!
//! That instance writes different pod templates with a lower rendering number. It reads its own writes back unchanged,
//! and sees those of the main operator as different and newer.
//!
//! Invariant: only StatefulSets and pods are rewritten.

use bytes::Bytes;
use serde_json::{Value, json};
use simulator::world::{Outgoing, Retell, Ruling, Side, Wire};

const GRACE: &str = "/spec/template/spec/terminationGracePeriodSeconds";
const HASH_OF_SET: &str = "/spec/template/metadata/annotations/etcd.etcd.io~1template-hash";
const HASH_OF_POD: &str = "/metadata/annotations/etcd.etcd.io~1template-hash";
const RENDERING: &str = "/metadata/annotations/etcd.etcd.io~1rendering";

/// An interceptor that makes an operator instance behave like an older build.
pub(super) struct OtherBuild;

/// Whether the operator is writing an object to the API server or reading it.
#[derive(Clone, Copy)]
enum Way {
    Written,
    Read,
}

impl Wire for OtherBuild {
    fn rule(&self, _: &Outgoing) -> Ruling {
        Ruling::Pass
    }

    fn request(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        let deletes = call.name.starts_with("DELETE ");
        change(call, Way::Written, body).filter(|_| !deletes)
    }

    fn answer(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        change(call, Way::Read, body)
    }

    fn retell(&self, call: &Outgoing) -> Option<Retell> {
        let call = call.clone();
        let concerned = is_rendered(&call);
        concerned.then(|| -> Retell {
            Box::new(move |line| change(&call, Way::Read, line).map(|told| told.to_vec()))
        })
    }
}

/// Whether the call concerns StatefulSets or pods, which operator builds render differently.
fn is_rendered(call: &Outgoing) -> bool {
    let resource = call.name.split(' ').next_back();
    call.to == Side::Kubernetes && matches!(resource, Some("statefulsets" | "pods"))
}

/// Rewrites the objects in a request or response body. Returns `None` if the body needs no rewriting.
fn change(call: &Outgoing, way: Way, body: &[u8]) -> Option<Bytes> {
    if !is_rendered(call) {
        return None;
    }
    let mut told: Value = serde_json::from_slice(body).ok()?;
    // A list has `items`, a watch event has `object`, and any other body is the object itself.
    if let Some(items) = told.get_mut("items").and_then(Value::as_array_mut) {
        items.iter_mut().for_each(|object| render(object, way));
    } else if let Some(object) = told.get_mut("object") {
        render(object, way);
    } else {
        render(&mut told, way);
    }
    Some(told.to_string().into())
}

/// Shifts the grace period, template hash and rendering number of an object. Absent fields stay absent.
fn render(object: &mut Value, way: Way) {
    let step = match way {
        Way::Written => 1,
        Way::Read => -1,
    };
    if let Some(grace) = object.pointer_mut(GRACE) {
        *grace = json!(grace.as_i64().unwrap_or_default() + step);
    }
    for place in [HASH_OF_SET, HASH_OF_POD] {
        if let Some(hash) = object.pointer_mut(place) {
            let known = hash.as_str().unwrap_or_default();
            *hash = json!(known.chars().rev().collect::<String>());
        }
    }
    if let Some(rendering) = object.pointer_mut(RENDERING) {
        let known = rendering.as_str().and_then(|it| it.parse::<i64>().ok());
        *rendering = json!((known.unwrap_or_default() - step).to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(grace: u32, hash: &str, rendering: &str) -> Value {
        json!({
            "metadata": {"annotations": {"etcd.etcd.io/rendering": rendering}},
            "spec": {"replicas": 3, "template": {
                "metadata": {"annotations": {"etcd.etcd.io/template-hash": hash}},
                "spec": {"terminationGracePeriodSeconds": grace},
            }},
        })
    }

    fn call(name: &str) -> Outgoing {
        Outgoing {
            to: Side::Kubernetes,
            name: name.to_owned(),
            path: "/".to_owned(),
            writes: true,
            watches: false,
        }
    }

    #[test]
    fn the_other_build_writes_other_pods_and_reads_its_own_as_wanted() {
        let (wanted, patch) = (set(30, "1a2b", "4"), call("PATCH statefulsets"));
        let sent = OtherBuild.request(&patch, &Bytes::from(wanted.to_string()));
        let sent = sent.expect("another body");
        let stored: Value = serde_json::from_slice(&sent).expect("JSON");
        assert_eq!(stored, set(31, "b2a1", "3"));
        let read = OtherBuild.answer(&patch, &sent).expect("another body");
        assert_eq!(serde_json::from_slice::<Value>(&read).expect("JSON"), wanted);
        assert_eq!(OtherBuild.request(&call("PATCH services"), &sent), None);
    }

    #[test]
    fn what_ours_has_written_is_newer_to_it() {
        let retell = OtherBuild.retell(&call("WATCH statefulsets")).expect("one");
        let line = json!({"type": "ADDED", "object": set(30, "1a2b", "4")}).to_string();
        let told: Value =
            serde_json::from_slice(&retell(line.as_bytes()).expect("a line")).expect("JSON");
        assert_eq!(told["object"], set(29, "b2a1", "5"));
    }
}
