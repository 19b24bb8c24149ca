//! An eyewitness of what the operator does.
//!
//! Owns: which calls can cost data, and what was there just before each of them.
//! Always holds: it hears and sees, and changes nothing; a call that was refused is no deed.
//! Deliberately does not know: which deeds are wrong, and why the operator does them.
//!
//! Objects and disks are looked at as they are, so a world has to have them in this process; in others
//! nothing is witnessed.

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

/// Stands on the operator's wire, and sees the world around it.
pub struct Witness {
    wire: Arc<dyn Wire>,
    world: World,
    /// The pods, where they are in this process.
    pods: Option<SimRuntime>,
    adapter: Option<Arc<Adapter>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// What is done unless it is refused, by path.
    pending: Vec<(String, DestructiveCall)>,
    done: Vec<DestructiveCall>,
}

impl Witness {
    /// A witness of what passes this wire.
    #[must_use]
    pub fn on(wire: Arc<dyn Wire>, world: World, pods: Option<SimRuntime>) -> Self {
        Self { wire, world, pods, adapter: None, state: Mutex::default() }
    }

    /// The same, of the operator that this adapter is for.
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

    /// What was done since this was asked last.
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

    /// A change that costs nothing, where the user wants none.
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

    /// A write to an object of somebody else.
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

    /// The claims whose volumes go by a call, if any do.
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
                // One that is being deleted already is somebody else's doing, or an earlier deed.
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
            // An object for each member, which owns its claim.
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
    /// The claims whose volumes go with these pods: those that are being deleted and wait for their
    /// pods only, or all. Pods that go anyway do not count.
    fn dropped_with(&self, goes: impl Fn(&Value) -> bool, all: bool) -> BTreeSet<String> {
        let pods = self.pods.iter().filter(|pod| goes(pod) && !is_going(pod));
        let claims: BTreeSet<&str> = pods.flat_map(|pod| claims_of(pod)).collect();
        let going = self.claims.iter().filter(|it| all || is_going(it));
        self.lost_with(going.map(|it| name(it)).filter(|it| claims.contains(it)))
    }
}

/// The pods that an object asks for, or a patch of any kind.
fn replicas(sent: &Value) -> Option<u64> {
    let Some(operations) = sent.as_array() else {
        return sent["spec"]["replicas"].as_u64();
    };
    let mut writes = operations.iter().filter(|it| it["op"] == "add" || it["op"] == "replace");
    writes.rfind(|it| it["path"] == "/spec/replicas")?["value"].as_u64()
}

/// Clients send the options of a deletion in its body.
fn is_only_tried(sent: &Bytes) -> bool {
    serde_json::from_slice::<Value>(sent).is_ok_and(|options| options["dryRun"][0] == "All")
}

/// Whether somebody's configuration tells it to leave all other members behind.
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

/// An owner with a finalizer has more to do first, such as removing its member; that is witnessed then.
fn goes_with(claim: &Value, owner: &Value) -> bool {
    let mut owners = claim["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    owner["metadata"]["finalizers"].is_null()
        && owners.any(|it| it["uid"] == owner["metadata"]["uid"])
}

fn ordinal(pod: &Value) -> Option<u64> {
    name(pod).rsplit_once('-')?.1.parse().ok()
}

/// `MemberRemoveRequest.ID` is field 1, a varint, behind the five bytes of the gRPC frame.
fn removed(sent: &Bytes) -> Option<u64> {
    let (tag, number) = sent.get(5..)?.split_first()?;
    let bytes = number.iter().take(10).zip(0..);
    let id = bytes.fold(0, |id, (byte, at)| id | u64::from(byte & 0x7f) << (7 * at));
    (*tag == 0x08).then_some(id)
}

fn is_refused(call: &Outgoing, answer: &Bytes) -> bool {
    match call.to {
        // An error has no message, only trailers.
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
        // Nobody answers a call to a host that is away: it stays behind, and the next one is answered.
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
