//! Records each operator call that can destroy data, and which members and volumes held the data just before the call.
//!
//! The invariants in `scenarios` later use the records to decide whether a call was safe. The recorder never changes a
//! call, and skips calls that the server rejects. It reads objects and volumes directly, so it needs a
//! simulated Kubernetes.

mod call_target;
mod data_copies;
mod desired_size;
mod pvc_reads;
mod restrictions;
mod unowned;
mod write_log;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use call_target::{CallTarget, deleted_collection_items};
use data_copies::{
    EtcdClusterObjects, cluster_containing_member, is_terminating, object_name, pod_claim_names,
};
use parking_lot::Mutex;
use pvc_reads::PvcReads;
use restrictions::find_violated_restriction;
use serde_json::Value;
use simulator::{
    kubernetes::api::resource::STATEFUL_SETS,
    runtime::SimRuntime,
    world::{
        CallDestination, InterceptDecision, OutgoingCall, OutgoingCallInterceptor, WatchRewriter,
        World,
    },
};
use tokio::sync::watch;

use crate::{
    adapter::Adapter,
    destructive_call::{ClusterDataPlacement, DestructiveCall, DestructiveCallEffect},
    world::{Containers, NAMESPACE},
};

/// An interceptor that wraps another one and records the operator's destructive calls.
pub struct CallRecorder {
    inner: Arc<dyn OutgoingCallInterceptor>,
    world: World,
    pods: Option<Arc<dyn Containers>>,
    adapter: Option<Arc<Adapter>>,
    state: Mutex<RecorderState>,
}

#[derive(Default)]
struct RecorderState {
    /// Destructive calls that await a response, each with its request path. A call that the server rejects is discarded
    /// instead of recorded.
    pending: Vec<(String, DestructiveCall)>,
    done: Vec<DestructiveCall>,
    pvc_reads: PvcReads,
    etcd_errors: BTreeSet<String>,
    writes: write_log::WriteLog,
}

impl CallRecorder {
    #[must_use]
    pub fn new(
        inner: Arc<dyn OutgoingCallInterceptor>,
        world: World,
        pods: Option<SimRuntime>,
    ) -> Self {
        let pods = pods.map(|it| Arc::new(it) as Arc<dyn Containers>);
        Self { inner, world, pods, adapter: None, state: Mutex::default() }
    }

    /// Makes the recorder read the members and volumes of `containers`, which need not be simulated.
    #[must_use]
    pub fn with_containers(self, containers: Arc<dyn Containers>) -> Self {
        Self { pods: Some(containers), ..self }
    }

    #[must_use]
    pub fn with_operator_adapter(self, adapter: Option<Arc<Adapter>>) -> Self {
        Self { adapter, ..self }
    }

    fn objects_of_owning_cluster(&self, namespace: &str, name: &str) -> Option<EtcdClusterObjects> {
        self.world.with_api_server_state(|api| match &self.adapter {
            Some(adapter) => EtcdClusterObjects::for_third_party_cluster(adapter, api, namespace),
            None => EtcdClusterObjects::for_cluster_owning_object(api, namespace, name),
        })
    }

    #[must_use]
    pub fn take_recorded_calls(&self) -> Vec<DestructiveCall> {
        std::mem::take(&mut self.state.lock().done)
    }

    /// Returns the distinct errors that etcd has returned to the operator, such as `MemberAdd: etcdserver: unhealthy
    /// cluster`.
    #[must_use]
    pub fn etcd_errors(&self) -> BTreeSet<String> {
        self.state.lock().etcd_errors.clone()
    }

    /// Returns the operator's latest requests to change the members or their objects, with their times.
    #[must_use]
    pub fn latest_changes(&self) -> Vec<(Duration, String)> {
        self.state.lock().writes.changes()
    }

    /// Returns the distinct write calls since the last call of this method, oldest first.
    #[must_use]
    pub fn take_write_order(&self) -> Vec<String> {
        self.state.lock().writes.take_order()
    }

    fn record_request(&self, call: &OutgoingCall, request_body: &Bytes) {
        if call.name.starts_with("DELETE ") && is_dry_run(request_body) {
            return;
        }
        if call.writes {
            self.state.lock().writes.record(self.world.clock().elapsed(), call, request_body);
        }
        let detected = self.detect_destructive_call(call, request_body);
        if let Some(record) = detected.or_else(|| self.detect_user_restriction_violation(call)) {
            self.state.lock().pending.push((call.path.clone(), record));
        }
    }

    fn detect_destructive_call(
        &self,
        call: &OutgoingCall,
        request_body: &Bytes,
    ) -> Option<DestructiveCall> {
        let pods = self.pods.as_deref()?;
        let selected = self.world.with_api_server_state(|api| deleted_collection_items(api, call));
        let targets = CallTarget::all_targets_of_call(call, &selected);
        let detect = |it: &CallTarget| self.detect_write_to_unowned_object(call, *it, request_body);
        if let Some(record) = targets.iter().find_map(detect) {
            return Some(record);
        }
        let (what, act, objects) = match call.to {
            CallDestination::Etcd if call.name == "MemberRemove" => {
                let member = removed_member_id(request_body)?;
                let objects = match self.adapter {
                    Some(_) => self.objects_of_owning_cluster(NAMESPACE, "")?,
                    None => cluster_containing_member(&self.world, pods, NAMESPACE, member)?,
                };
                (format!("{member:x}"), DestructiveCallEffect::RemovesMember(member), objects)
            }
            CallDestination::Etcd => return None,
            CallDestination::Kubernetes if forces_new_cluster(call, request_body) => {
                let (namespace, name) = CallTarget::from_call(call)
                    .map_or((NAMESPACE, ""), |it| (it.namespace, it.name));
                let objects = self.objects_of_owning_cluster(namespace, name)?;
                (name.to_owned(), DestructiveCallEffect::BeginsAnew, objects)
            }
            CallDestination::Kubernetes => {
                let (claims, objects) =
                    self.volumes_deleted_by(&call.name, &targets, request_body)?;
                let names: Vec<&str> = targets.iter().map(|target| target.name).collect();
                (names.join(", "), DestructiveCallEffect::DropsVolumes(claims), objects)
            }
        };
        let mut placement = objects.member_data_placement(pods);
        if let DestructiveCallEffect::RemovesMember(member) = act {
            objects.exclude_member_data_if_outvoted(pods, &mut placement, member);
            objects.exclude_member_data_if_unable_to_catch_up(pods, &mut placement, member);
        }
        Some(self.new_record(format!("{} {what}", call.name), act, placement))
    }

    fn new_record(
        &self,
        call: String,
        act: DestructiveCallEffect,
        before: ClusterDataPlacement,
    ) -> DestructiveCall {
        DestructiveCall { at: self.world.clock().elapsed(), call, act, before }
    }

    fn detect_user_restriction_violation(&self, call: &OutgoingCall) -> Option<DestructiveCall> {
        self.pods.as_ref().filter(|_| call.writes && self.adapter.is_none())?;
        let act = self.world.with_api_server_state(|api| find_violated_restriction(api, call))?;
        let name = CallTarget::from_call(call).map_or("", |it| it.name);
        let label = format!("{} {name}", call.name).trim_end().to_owned();
        Some(self.new_record(label, act, ClusterDataPlacement::default()))
    }

    fn detect_write_to_unowned_object(
        &self,
        call: &OutgoingCall,
        target: CallTarget<'_>,
        request_body: &[u8],
    ) -> Option<DestructiveCall> {
        let object = self.world.with_api_server_state(|api| {
            let object = unowned::find_unowned_target(api, target)?;
            let is_late = call.name == "PATCH persistentvolumeclaims"
                && unowned::is_pvc_patch_from_deleted_cluster(api, target, &object, request_body);
            (!is_late).then_some(object)
        })?;
        if self.adapter.is_some() && !unowned::is_managed_by_user(&object) {
            return None;
        }
        let kind = object["kind"].as_str().unwrap_or(target.plural);
        let act = DestructiveCallEffect::TouchesStranger(format!("{kind} {}", target.name));
        Some(self.new_record(call.name.clone(), act, ClusterDataPlacement::default()))
    }

    fn volumes_deleted_by(
        &self,
        call_name: &str,
        targets: &[CallTarget<'_>],
        request_body: &Bytes,
    ) -> Option<(BTreeSet<String>, EtcdClusterObjects)> {
        let target = targets.first()?;
        let around =
            || targets.iter().find_map(|it| self.objects_of_owning_cluster(it.namespace, it.name));
        let is_meant = |object: &Value| targets.iter().any(|it| it.name == object_name(object));
        let (claims, objects) = match call_name {
            "DELETE persistentvolumeclaims" => {
                let objects = around()?;
                // Skip PVCs that are already terminating: another client or an earlier call deleted them.
                let claims = objects.claims.iter().filter(|it| is_meant(it) && !is_terminating(it));
                (objects.unretained_claims(claims.map(|it| object_name(it))), objects)
            }
            "DELETE pods" | "POST pods/eviction" => {
                let objects = around()?;
                let mut claims = objects.pvcs_losing_data_on_pod_deletion(is_meant, false);
                self.exclude_pvcs_deleted_just_after_read(&mut claims, &objects);
                (claims, objects)
            }
            "PATCH statefulsets"
            | "PATCH statefulsets/scale"
            | "PUT statefulsets"
            | "PUT statefulsets/scale" => {
                let body: Value = serde_json::from_slice(request_body).ok()?;
                let replicas = requested_replicas(&body)?;
                let set = self.world.with_api_server_state(|api| {
                    api.get(&STATEFUL_SETS, target.namespace, target.name)
                })?;
                if replicas >= set["spec"]["replicas"].as_u64()? {
                    return None;
                }
                let objects = around()?;
                let policy = "/spec/persistentVolumeClaimRetentionPolicy/whenScaled";
                let policy = body.pointer(policy).or_else(|| set.pointer(policy));
                let all = policy.is_some_and(|policy| policy == "Delete");
                let goes = |pod: &Value| pod_ordinal(pod).is_some_and(|it| it >= replicas);
                (objects.pvcs_losing_data_on_pod_deletion(goes, all), objects)
            }
            // Some operators have one object per member, which owns that member's PVC.
            _ if call_name.starts_with("DELETE ") && self.adapter.is_some() => {
                let objects = around()?;
                let owners: Vec<_> = self.world.with_api_server_state(|api| {
                    targets.iter().filter_map(|it| it.get_targeted_object(api)).collect()
                });
                let is_owned =
                    |claim: &Value| owners.iter().any(|owner| is_cascade_deleted(claim, owner));
                let owned = objects.claims.iter().filter(|it| is_owned(it));
                (objects.unretained_claims(owned.map(|it| object_name(it))), objects)
            }
            _ => return None,
        };
        (!claims.is_empty()).then_some((claims, objects))
    }

    fn exclude_pvcs_deleted_just_after_read(
        &self,
        claims: &mut BTreeSet<String>,
        objects: &EtcdClusterObjects,
    ) {
        let now = self.world.clock().now();
        let reads = &self.state.lock().pvc_reads;
        for pvc in objects.claims.iter().filter(|it| reads.was_deleted_just_after_read(it, now)) {
            claims.remove(object_name(pvc));
        }
    }
}

impl EtcdClusterObjects {
    /// Returns the PVCs that lose their data when the pods that match `is_deleted` are deleted.
    ///
    /// A terminating PVC is included, because Kubernetes deletes it as soon as its pod is gone. The pods' other PVCs
    /// are included only if `deletes_pvcs` is true. Ignores pods that are already terminating, and volumes whose
    /// reclaim policy is not `Delete`.
    fn pvcs_losing_data_on_pod_deletion(
        &self,
        is_deleted: impl Fn(&Value) -> bool,
        deletes_pvcs: bool,
    ) -> BTreeSet<String> {
        let pods = self.pods.iter().filter(|pod| is_deleted(pod) && !is_terminating(pod));
        let claims: BTreeSet<&str> = pods.flat_map(|pod| pod_claim_names(pod)).collect();
        let lost = self.claims.iter().filter(|it| deletes_pvcs || is_terminating(it));
        let lost = lost.map(|it| object_name(it)).filter(|it| claims.contains(it));
        self.unretained_claims(lost)
    }
}

fn requested_replicas(request_body: &Value) -> Option<u64> {
    let Some(operations) = request_body.as_array() else {
        return request_body["spec"]["replicas"].as_u64();
    };
    let mut writes = operations.iter().filter(|it| it["op"] == "add" || it["op"] == "replace");
    writes.rfind(|it| it["path"] == "/spec/replicas")?["value"].as_u64()
}

/// Whether a deletion is a dry run. Clients send the delete options in the body.
fn is_dry_run(request_body: &Bytes) -> bool {
    serde_json::from_slice::<Value>(request_body).is_ok_and(|options| options["dryRun"][0] == "All")
}

fn forces_new_cluster(call: &OutgoingCall, request_body: &Bytes) -> bool {
    const FORCE_NEW_CLUSTER_PATTERNS: [&str; 6] = [
        "--force-new-cluster ",
        "force-new-cluster: true",
        "--force-new-cluster\"",
        "--force-new-cluster=true",
        r#"ETCD_FORCE_NEW_CLUSTER":"true"#,
        r#"ETCD_FORCE_NEW_CLUSTER","value":"true"#,
    ];
    let configures =
        [" configmaps", " pods", " statefulsets"].iter().any(|it| call.name.ends_with(it));
    configures
        && str::from_utf8(request_body).is_ok_and(|request_body| {
            FORCE_NEW_CLUSTER_PATTERNS.iter().any(|it| request_body.contains(it))
        })
}

/// Whether deleting `owner` immediately garbage-collects the PVC `claim`.
///
/// Returns `false` if `owner` has a finalizer, because the operator then runs its cleanup before `owner` disappears.
/// Each destructive call in that cleanup gets its own record.
fn is_cascade_deleted(claim: &Value, owner: &Value) -> bool {
    let mut owners = claim["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    owner["metadata"]["finalizers"].is_null()
        && owners.any(|it| it["uid"] == owner["metadata"]["uid"])
}

fn pod_ordinal(pod: &Value) -> Option<u64> {
    object_name(pod).rsplit_once('-')?.1.parse().ok()
}

/// Decodes `MemberRemoveRequest.ID`: field 1, a varint, after the five-byte gRPC frame header.
fn removed_member_id(request_body: &Bytes) -> Option<u64> {
    let (tag, number) = request_body.get(5..)?.split_first()?;
    let bytes = number.iter().take(10).zip(0..);
    let id = bytes.fold(0, |id, (byte, at)| id | u64::from(byte & 0x7f) << (7 * at));
    (*tag == 0x08).then_some(id)
}

fn is_error_response(call: &OutgoingCall, answer: &Bytes) -> bool {
    match call.to {
        // A gRPC error has only trailers and no message.
        CallDestination::Etcd => answer.is_empty(),
        CallDestination::Kubernetes => {
            let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
            answer["kind"] == "Status" && answer["status"] == "Failure"
        }
    }
}

impl OutgoingCallInterceptor for CallRecorder {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        self.inner.rule(call)
    }

    fn detour(&self, call: &OutgoingCall) -> Option<String> {
        self.inner.detour(call)
    }

    fn request(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let other = self.inner.request(call, body);
        self.record_request(call, other.as_ref().unwrap_or(body));
        other
    }

    fn answer(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let mut state = self.state.lock();
        state.pvc_reads.record(&call.name, body, self.world.clock().now());
        // A call to an unreachable host stays pending forever, so match the response to the latest call.
        let pending = state.pending.iter().rposition(|(path, _)| *path == call.path);
        if let Some(pending) = pending.filter(|_| call.writes) {
            let (_, record) = state.pending.remove(pending);
            if !is_error_response(call, body) {
                state.done.push(record);
            }
        }
        drop(state);
        self.inner.answer(call, body)
    }

    fn etcd_error(&self, call: &OutgoingCall, message: &str) {
        // Addresses and IDs would make the set grow for as long as a soak runs.
        let words = message.split_whitespace();
        let words =
            words.map(|it| if it.contains(|c: char| c.is_ascii_digit()) { "#" } else { it });
        let error = format!("{}: {}", call.name, words.collect::<Vec<_>>().join(" "));
        self.state.lock().etcd_errors.insert(error);
        self.inner.etcd_error(call, message);
    }

    fn retell(&self, call: &OutgoingCall) -> Option<WatchRewriter> {
        self.inner.retell(call)
    }

    fn asks_again(&self) -> Option<bool> {
        self.inner.asks_again()
    }

    fn silence(&self) -> Option<watch::Receiver<bool>> {
        self.inner.silence()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_removed_member_id() {
        let request_body = Bytes::from_static(&[0, 0, 0, 0, 3, 0x08, 0xac, 0x02]);
        assert_eq!(removed_member_id(&request_body), Some(300));
        assert_eq!(removed_member_id(&Bytes::from_static(&[0, 0, 0, 0, 0])), None);
    }

    #[test]
    fn reads_replicas_from_objects_and_json_patches() {
        let set =
            |op, value| serde_json::json!({"op": op, "path": "/spec/replicas", "value": value});
        assert_eq!(requested_replicas(&serde_json::json!({"spec": {"replicas": 3}})), Some(3));
        assert_eq!(requested_replicas(&[set("test", 5), set("replace", 3)].into()), Some(3));
        assert_eq!(requested_replicas(&[set("test", 5)].into()), None);
    }

    #[test]
    fn detects_dry_run_in_delete_options() {
        assert!(is_dry_run(&Bytes::from_static(br#"{"dryRun": ["All"]}"#)));
        assert!(!is_dry_run(&Bytes::from_static(br#"{"dryRun": []}"#)));
        assert!(!is_dry_run(&Bytes::new()));
    }

    #[test]
    fn distinguishes_rejection_from_success() {
        let call = |to| {
            let (name, path) = (String::new(), String::new());
            OutgoingCall { to, name, path, writes: true, watches: false }
        };
        let failure = Bytes::from_static(br#"{"kind": "Status", "status": "Failure"}"#);
        let success = Bytes::from_static(br#"{"kind": "Status", "status": "Success"}"#);
        assert!(is_error_response(&call(CallDestination::Kubernetes), &failure));
        assert!(!is_error_response(&call(CallDestination::Kubernetes), &success));
        assert!(is_error_response(&call(CallDestination::Etcd), &Bytes::new()));
    }
}
