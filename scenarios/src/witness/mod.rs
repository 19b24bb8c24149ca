//! Records each operator call that can destroy data, with the members and volumes that held the data just before it.
//!
//! Invariants: the recorder never changes a call; a rejected call is not recorded. It reads objects and disks directly,
//! so it records nothing unless they are simulated in this process. The `chaos` invariants decide which calls are
//! wrong.

mod aim;
mod holdings;
mod strangers;
mod wishes;

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use chaos::destructive_call::{Act, DestructiveCall, Holdings};
use parking_lot::Mutex;
use serde_json::Value;
use simulator::{
    kubernetes::api::resource::STATEFUL_SETS,
    runtime::SimRuntime,
    world::{Outgoing, Retell, Ruling, Side, Wire, World},
};
use tokio::sync::watch;

use self::{
    aim::Aim,
    holdings::{Objects, claims_of, is_going, name},
};
use crate::{adapter::Adapter, world::NAMESPACE};

/// An interceptor that wraps another one and records the operator's destructive calls.
pub struct Witness {
    wire: Arc<dyn Wire>,
    world: World,
    /// The pod runtime, if pods are simulated in this process.
    pods: Option<SimRuntime>,
    adapter: Option<Arc<Adapter>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Calls that await a response, with their request paths. Each is recorded unless it is rejected.
    pending: Vec<(String, DestructiveCall)>,
    done: Vec<DestructiveCall>,
}

impl Witness {
    /// Creates a recorder for the calls that pass through `wire`.
    #[must_use]
    pub fn on(wire: Arc<dyn Wire>, world: World, pods: Option<SimRuntime>) -> Self {
        Self { wire, world, pods, adapter: None, state: Mutex::default() }
    }

    /// Sets the adapter of the third-party operator whose calls are recorded.
    #[must_use]
    pub fn through(self, adapter: Option<Arc<Adapter>>) -> Self {
        Self { adapter, ..self }
    }

    fn around(&self, namespace: &str, object: &str) -> Option<Objects> {
        self.world.with_api(|api| match &self.adapter {
            Some(adapter) => Objects::by(adapter, api, namespace),
            None => Objects::around(api, namespace, object),
        })
    }

    /// Returns and clears the calls recorded so far.
    #[must_use]
    pub fn take(&self) -> Vec<DestructiveCall> {
        std::mem::take(&mut self.state.lock().done)
    }

    fn see(&self, call: &Outgoing, sent: &Bytes) {
        if call.name.starts_with("DELETE ") && is_only_tried(sent) {
            return;
        }
        let Some(deed) = self.deed(call, sent).or_else(|| self.disturbance(call)) else {
            return;
        };
        self.state.lock().pending.push((call.path.clone(), deed));
    }

    fn deed(&self, call: &Outgoing, sent: &Bytes) -> Option<DestructiveCall> {
        let pods = self.pods.as_ref()?;
        let swept = self.world.with_api(|api| aim::swept(api, call));
        let aims = Aim::all(call, &swept);
        if let Some(deed) = aims.iter().find_map(|aim| self.touch(call, *aim)) {
            return Some(deed);
        }
        let (what, act, objects) = match call.to {
            Side::Etcd if call.name == "MemberRemove" => {
                let member = removed(sent)?;
                let objects = match self.adapter {
                    Some(_) => self.around(NAMESPACE, "")?,
                    None => holdings::of_member(&self.world, pods, NAMESPACE, member)?,
                };
                (format!("{member:x}"), Act::RemovesMember(member), objects)
            }
            Side::Etcd => return None,
            Side::Kubernetes if begins_anew(call, sent) => {
                let (namespace, name) =
                    Aim::of(call).map_or((NAMESPACE, ""), |it| (it.namespace, it.name));
                (name.to_owned(), Act::BeginsAnew, self.around(namespace, name)?)
            }
            Side::Kubernetes => {
                let (claims, objects) = self.drops(&call.name, &aims, sent)?;
                let names: Vec<&str> = aims.iter().map(|aim| aim.name).collect();
                (names.join(", "), Act::DropsVolumes(claims), objects)
            }
        };
        Some(DestructiveCall {
            at: self.world.clock().elapsed(),
            call: format!("{} {what}", call.name),
            act,
            before: objects.holdings(pods),
        })
    }

    /// Detects a non-destructive write that violates a pause or a maintenance window.
    fn disturbance(&self, call: &Outgoing) -> Option<DestructiveCall> {
        self.pods.as_ref().filter(|_| call.writes && self.adapter.is_none())?;
        let act = self.world.with_api(|api| wishes::against(api, call))?;
        let aim = Aim::of(call).map_or("", |aim| aim.name);
        Some(DestructiveCall {
            at: self.world.clock().elapsed(),
            call: format!("{} {aim}", call.name).trim_end().to_owned(),
            act,
            before: Holdings::default(),
        })
    }

    /// Detects a write to an object that no cluster owns.
    fn touch(&self, call: &Outgoing, aim: Aim<'_>) -> Option<DestructiveCall> {
        let stranger = self.world.with_api(|api| strangers::stranger(api, aim))?;
        if self.adapter.is_some() && !strangers::is_made_by_the_user(&stranger) {
            return None;
        }
        let kind = stranger["kind"].as_str().unwrap_or(aim.plural);
        Some(DestructiveCall {
            at: self.world.clock().elapsed(),
            call: call.name.clone(),
            act: Act::TouchesStranger(format!("{kind} {}", aim.name)),
            before: Holdings::default(),
        })
    }

    /// Returns the PVCs whose volumes the call would delete, if any, and their cluster's objects.
    fn drops(
        &self,
        call: &str,
        aims: &[Aim<'_>],
        sent: &Bytes,
    ) -> Option<(BTreeSet<String>, Objects)> {
        let aim = aims.first()?;
        let around = || aims.iter().find_map(|aim| self.around(aim.namespace, aim.name));
        let is_meant = |object: &Value| aims.iter().any(|aim| aim.name == name(object));
        let (claims, objects) = match call {
            "DELETE persistentvolumeclaims" => {
                let objects = around()?;
                // Skip PVCs that are already terminating: another client or an earlier call deleted them.
                let claims = objects.claims.iter().filter(|it| is_meant(it) && !is_going(it));
                (objects.lost_with(claims.map(|it| name(it))), objects)
            }
            "DELETE pods" | "POST pods/eviction" => {
                let objects = around()?;
                (objects.dropped_with(is_meant, false), objects)
            }
            "PATCH statefulsets"
            | "PATCH statefulsets/scale"
            | "PUT statefulsets"
            | "PUT statefulsets/scale" => {
                let wanted: Value = serde_json::from_slice(sent).ok()?;
                let replicas = replicas(&wanted)?;
                let set =
                    self.world.with_api(|api| api.get(&STATEFUL_SETS, aim.namespace, aim.name))?;
                if replicas >= set["spec"]["replicas"].as_u64()? {
                    return None;
                }
                let objects = around()?;
                let policy = "/spec/persistentVolumeClaimRetentionPolicy/whenScaled";
                let policy = wanted.pointer(policy).or_else(|| set.pointer(policy));
                let all = policy.is_some_and(|policy| policy == "Delete");
                let goes = |pod: &Value| ordinal(pod).is_some_and(|it| it >= replicas);
                (objects.dropped_with(goes, all), objects)
            }
            // Some operators have one object per member, which owns that member's PVC.
            _ if call.starts_with("DELETE ") && self.adapter.is_some() => {
                let objects = around()?;
                let owners: Vec<_> = self
                    .world
                    .with_api(|api| aims.iter().filter_map(|it| it.object(api)).collect());
                let is_owned = |claim: &Value| owners.iter().any(|owner| goes_with(claim, owner));
                let owned = objects.claims.iter().filter(|it| is_owned(it));
                (objects.lost_with(owned.map(|it| name(it))), objects)
            }
            _ => return None,
        };
        (!claims.is_empty()).then_some((claims, objects))
    }
}

impl Objects {
    /// Returns the PVCs whose volumes are lost when the pods matching `goes` are deleted: the terminating PVCs, or
    /// every PVC if `all`. Pods that are already terminating do not count.
    fn dropped_with(&self, goes: impl Fn(&Value) -> bool, all: bool) -> BTreeSet<String> {
        let pods = self.pods.iter().filter(|pod| goes(pod) && !is_going(pod));
        let claims: BTreeSet<&str> = pods.flat_map(|pod| claims_of(pod)).collect();
        let going = self.claims.iter().filter(|it| all || is_going(it));
        self.lost_with(going.map(|it| name(it)).filter(|it| claims.contains(it)))
    }
}

/// Reads `spec.replicas` from an object, a merge patch or a JSON patch.
fn replicas(sent: &Value) -> Option<u64> {
    let Some(operations) = sent.as_array() else {
        return sent["spec"]["replicas"].as_u64();
    };
    let mut writes = operations.iter().filter(|it| it["op"] == "add" || it["op"] == "replace");
    writes.rfind(|it| it["path"] == "/spec/replicas")?["value"].as_u64()
}

/// Whether a deletion is a dry run. Clients send the delete options in the body.
fn is_only_tried(sent: &Bytes) -> bool {
    serde_json::from_slice::<Value>(sent).is_ok_and(|options| options["dryRun"][0] == "All")
}

/// Whether the call writes a member configuration that enables `force-new-cluster`.
fn begins_anew(call: &Outgoing, sent: &Bytes) -> bool {
    const FORMS: [&str; 6] = [
        "--force-new-cluster ",
        "force-new-cluster: true",
        "--force-new-cluster\"",
        "--force-new-cluster=true",
        r#"ETCD_FORCE_NEW_CLUSTER":"true"#,
        r#"ETCD_FORCE_NEW_CLUSTER","value":"true"#,
    ];
    let configures =
        [" configmaps", " pods", " statefulsets"].iter().any(|it| call.name.ends_with(it));
    configures && str::from_utf8(sent).is_ok_and(|sent| FORMS.iter().any(|it| sent.contains(it)))
}

/// Whether deleting `owner` deletes `claim` right away. An owner with a finalizer does other work first, such as
/// removing its member, which is recorded separately.
fn goes_with(claim: &Value, owner: &Value) -> bool {
    let mut owners = claim["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    owner["metadata"]["finalizers"].is_null()
        && owners.any(|it| it["uid"] == owner["metadata"]["uid"])
}

fn ordinal(pod: &Value) -> Option<u64> {
    name(pod).rsplit_once('-')?.1.parse().ok()
}

/// Decodes `MemberRemoveRequest.ID`: field 1, a varint, after the five-byte gRPC frame header.
fn removed(sent: &Bytes) -> Option<u64> {
    let (tag, number) = sent.get(5..)?.split_first()?;
    let bytes = number.iter().take(10).zip(0..);
    let id = bytes.fold(0, |id, (byte, at)| id | u64::from(byte & 0x7f) << (7 * at));
    (*tag == 0x08).then_some(id)
}

fn is_refused(call: &Outgoing, answer: &Bytes) -> bool {
    match call.to {
        // A gRPC error has only trailers and no message.
        Side::Etcd => answer.is_empty(),
        Side::Kubernetes => {
            let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
            answer["kind"] == "Status" && answer["status"] == "Failure"
        }
    }
}

impl Wire for Witness {
    fn rule(&self, call: &Outgoing) -> Ruling {
        self.wire.rule(call)
    }

    fn detour(&self, call: &Outgoing) -> Option<String> {
        self.wire.detour(call)
    }

    fn request(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        let other = self.wire.request(call, body);
        self.see(call, other.as_ref().unwrap_or(body));
        other
    }

    fn answer(&self, call: &Outgoing, body: &Bytes) -> Option<Bytes> {
        let mut state = self.state.lock();
        // A call to an unreachable host stays pending forever, so match the response to the latest call.
        let pending = state.pending.iter().rposition(|(path, _)| *path == call.path);
        if let Some(pending) = pending.filter(|_| call.writes) {
            let (_, deed) = state.pending.remove(pending);
            if !is_refused(call, body) {
                state.done.push(deed);
            }
        }
        drop(state);
        self.wire.answer(call, body)
    }

    fn retell(&self, call: &Outgoing) -> Option<Retell> {
        self.wire.retell(call)
    }

    fn asks_again(&self) -> Option<bool> {
        self.wire.asks_again()
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        self.wire.silence()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_removed_member_is_read_off_the_message() {
        let sent = Bytes::from_static(&[0, 0, 0, 0, 3, 0x08, 0xac, 0x02]);
        assert_eq!(removed(&sent), Some(300));
        assert_eq!(removed(&Bytes::from_static(&[0, 0, 0, 0, 0])), None);
    }

    #[test]
    fn replicas_are_read_off_objects_and_json_patches() {
        let set =
            |op, value| serde_json::json!({"op": op, "path": "/spec/replicas", "value": value});
        assert_eq!(replicas(&serde_json::json!({"spec": {"replicas": 3}})), Some(3));
        assert_eq!(replicas(&[set("test", 5), set("replace", 3)].into()), Some(3));
        assert_eq!(replicas(&[set("test", 5)].into()), None);
    }

    #[test]
    fn a_dry_run_is_read_off_the_options() {
        assert!(is_only_tried(&Bytes::from_static(br#"{"dryRun": ["All"]}"#)));
        assert!(!is_only_tried(&Bytes::from_static(br#"{"dryRun": []}"#)));
        assert!(!is_only_tried(&Bytes::new()));
    }

    #[test]
    fn a_refusal_is_told_from_an_answer() {
        let call = |to| Outgoing {
            to,
            name: String::new(),
            path: String::new(),
            writes: true,
            watches: false,
        };
        let failure = Bytes::from_static(br#"{"kind": "Status", "status": "Failure"}"#);
        let success = Bytes::from_static(br#"{"kind": "Status", "status": "Success"}"#);
        assert!(is_refused(&call(Side::Kubernetes), &failure));
        assert!(!is_refused(&call(Side::Kubernetes), &success));
        assert!(is_refused(&call(Side::Etcd), &Bytes::new()));
    }
}
