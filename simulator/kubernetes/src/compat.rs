//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    api::{
        AdmissionAddOns, ApiError, ApiServer, CreateDeleteCounts, ObjectChange, Resource,
        WriteOutageCause,
    },
    control_plane::ControlPlane,
    controllers::{
        client::{ControlPlaneTraceEntry, ControllerClient},
        events::EventRecorder,
        queue::{Requeue, WorkQueue},
    },
    dns::DnsZone,
    firewall::Firewall,
    kubelet::{
        Kubelets, RecentContainerIds,
        backoff::Backoff,
        probe::{Probe, ProbeKind, ProbeSettings, ProbedContainerState, UnsupportedPodSpecError},
    },
    object::ObjectKey,
    proxy::Proxy,
    runtime::{ContainerId, ContainerRuntime, HttpProbe},
    schema::{ScaleFieldOwnership, StructuralSchema},
};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};
use tokio::sync::watch::Receiver;

pub mod api {
    #[deprecated]
    pub use crate::api::WriteOutageCause as Outage;
    #[deprecated]
    pub use crate::api::protobuf_to_json as json_of_protobuf;
    #[deprecated]
    pub use crate::api::{
        AdmissionAddOns as Installed, ApiResponse as Answer, CreateDeleteCounts as Lives,
        ObjectChange as Changed, StatusCause as Cause, WatchPollResult as Step,
    };
}

pub mod control_plane {
    #[deprecated]
    pub use crate::control_plane::ControlPlaneOptions as Options;
    #[deprecated]
    pub use crate::control_plane::pick_service_backend as backend;
    #[deprecated]
    pub use crate::control_plane::volume_node_affinity as node_affinity;
    #[deprecated]
    pub use crate::control_plane::{
        ClusterTopology as Places, ControlPlaneTaskSignals as Calls,
        SharedContainerRuntime as Shared, VolumeTopology as Reach, container_log_callback as logs,
        run_control_plane as drive,
    };
}

pub mod controllers {
    #[deprecated]
    pub mod cluster {
        pub use crate::controllers::client::{
            ControlPlaneTraceEntry as Note, ControllerClient as Cluster,
        };
    }
}

pub mod controllers_accounts {
    #[deprecated]
    pub use crate::controllers::accounts::ServiceAccountController as Accounts;
}

pub mod controllers_cert_manager {
    #[deprecated]
    pub use crate::controllers::cert_manager::cert_manager_crds as crds;
    #[deprecated]
    pub use crate::controllers::cert_manager::{
        PemKeyPair as Pair, SignCertificateFn as Sign, cert_manager_crds as definitions,
    };
}

pub mod controllers_disruption {
    #[deprecated]
    pub use crate::controllers::disruption::DisruptionController as Disruption;
}

pub mod controllers_endpoints {
    #[deprecated]
    pub use crate::controllers::endpoints::EndpointsController as Endpoints;
}

pub mod controllers_events {
    #[deprecated]
    pub use crate::controllers::events::{
        EventRecorder as Recorder, EventTimeAndCountFormat as Style,
    };
}

pub mod controllers_garbage {
    #[deprecated]
    pub use crate::controllers::garbage::GarbageCollector as Garbage;
}

pub mod controllers_namespaces {
    #[deprecated]
    pub use crate::controllers::namespaces::NamespaceController as Namespaces;
}

pub mod controllers_node_lifecycle {
    #[deprecated]
    pub use crate::controllers::node_lifecycle::NodeLifecycleController as NodeLifecycle;
}

pub mod controllers_pods {
    #[deprecated]
    pub use crate::controllers::pods::{claim_names as claims, node_name as node};
}

pub mod controllers_queue {
    #[deprecated]
    pub use crate::controllers::queue::{Requeue as Again, WorkQueue as Queue};
}

pub mod controllers_quotas {
    #[deprecated]
    pub use crate::controllers::quotas::ResourceQuotaController as Quotas;
}

pub mod controllers_scheduler_tolerations {
    #[deprecated]
    pub use crate::controllers::scheduler::tolerations::TolerationPeriod as Tolerated;
    #[deprecated]
    pub use crate::controllers::scheduler::tolerations::no_execute_toleration_period as tolerated_for;
    #[deprecated]
    pub use crate::controllers::scheduler::tolerations::taint_allows_scheduling as admits;
}

pub mod controllers_timings {
    #[deprecated]
    pub use crate::controllers::timings::DelayRange as Delay;
    #[deprecated]
    pub use crate::controllers::timings::DelaySampler as Draw;
}

pub mod controllers_unmodelled {
    #[deprecated]
    pub use crate::controllers::unmodelled::UnmodelledJobReporter as Unmodelled;
}

pub mod controllers_volumes {
    #[deprecated]
    pub use crate::controllers::volumes::{
        VolumeBinder as Binder, VolumeProtectionController as Protection,
    };
}

pub mod kubelet {
    #[deprecated]
    pub use crate::kubelet::NodePowerState as Power;
    #[deprecated]
    pub use crate::kubelet::RecentContainerIds as Runs;
}

pub mod kubelet_container_status {
    #[deprecated]
    pub use crate::kubelet::container_status::ReportedContainerStatus as ContainerView;
    #[deprecated]
    pub use crate::kubelet::container_status::{
        ContainerExit as Ended, ReportedContainerState as Shown, TerminationCause as Cause,
    };
}

pub mod kubelet_content {
    #[deprecated]
    pub use crate::kubelet::content::decode_entries as files;
}

pub mod kubelet_environment {
    #[deprecated]
    pub use crate::kubelet::environment::{
        ContainerConfigError as NotConfigurable, PodAddresses as Place, expand_arguments as words,
        expand_variables as expand, resolve_env as variables, resolve_field_ref as field,
    };
}

pub mod kubelet_probe {
    #[deprecated]
    pub use crate::kubelet::probe::{
        ProbeKind as Purpose, ProbeSettings as Settings, ProbedContainerState as Target,
        UnsupportedPodSpecError as Unusable,
    };
}

pub mod kubelet_status {
    #[deprecated]
    pub use crate::kubelet::status::pod_status as status;
}

pub mod kubelet_volumes {
    #[deprecated]
    pub use crate::kubelet::volumes::{
        MountError as NotMounted, container_mounts as mounts,
        mount_receives_volume_updates as follows, resolve_volumes as contents,
    };
}

pub mod object {
    #[deprecated]
    pub use crate::object::ObjectKey as Key;
    #[deprecated]
    pub use crate::object::{
        ensure_object_at as object_at, timestamp_from_json as time_at, timestamp_to_json as stamp,
    };
}

pub mod schema {
    #[deprecated]
    pub use crate::schema::ScaleFieldOwnership as ScaleOwners;
    #[deprecated]
    pub use crate::schema::{keep_timestamps_if_unchanged as restore_times, owns_field as owns};
}

pub mod selector {
    #[deprecated]
    pub use crate::selector::has_all_labels as matches_all;
    #[deprecated]
    pub use crate::selector::matches_expression as expression_holds;
}

impl ApiError {
    #[deprecated = "renamed to `resource_version_conflict`"]
    pub fn modified(resource: &Resource, name: &str) -> Self {
        Self::resource_version_conflict(resource, name)
    }

    #[deprecated = "renamed to `to_status`"]
    pub fn status(&self) -> Value {
        self.to_status()
    }
}

impl ApiServer {
    #[deprecated = "renamed to `subscribe_to_resource_version`"]
    pub fn changed(&self) -> Receiver<u64> {
        self.subscribe_to_resource_version()
    }

    #[deprecated = "renamed to `objects_deleted_by_request`"]
    pub fn collection(&self, path: &str) -> Option<Vec<Arc<Value>>> {
        self.objects_deleted_by_request(path)
    }

    #[deprecated = "renamed to `install_crd`"]
    pub fn install(&mut self, now: Timestamp, definition: Value) -> Result<(), ApiError> {
        self.install_crd(now, definition)
    }

    #[deprecated = "renamed to `create_and_delete_counts_by_object`"]
    pub fn lives(&self) -> &BTreeMap<String, CreateDeleteCounts> {
        self.create_and_delete_counts_by_object()
    }

    #[deprecated = "renamed to `set_admission_add_ons`"]
    pub fn set_installed(&mut self, installed: AdmissionAddOns) {
        self.set_admission_add_ons(installed)
    }
}

impl Backoff {
    #[deprecated = "renamed to `record_retry`"]
    pub fn lengthen(&mut self, failed: Timestamp, now: Timestamp) {
        self.record_retry(failed, now)
    }

    #[deprecated = "renamed to `full_delay_if_backing_off`"]
    pub fn pause(&self, failed: Timestamp, now: Timestamp) -> Option<SignedDuration> {
        self.full_delay_if_backing_off(failed, now)
    }
}

impl ControlPlane {
    #[deprecated = "renamed to `next_due_time`"]
    pub fn next(&self) -> Option<Timestamp> {
        self.next_due_time()
    }

    #[deprecated = "renamed to `recent_container_ids`"]
    pub fn runs(&self, namespace: &str, pod: &str, container: &str) -> RecentContainerIds {
        self.recent_container_ids(namespace, pod, container)
    }
}

impl EventRecorder {
    #[deprecated = "renamed to `record_for_field`"]
    pub fn record_about(
        &mut self,
        api: &mut ApiServer,
        now: Timestamp,
        about: &Value,
        field: &str,
        kind_and_reason: (&str, &str),
        message: &str,
    ) {
        self.record_for_field(api, now, about, field, kind_and_reason, message)
    }
}

impl Firewall {
    #[deprecated = "renamed to `allows_connection`"]
    pub fn admits(&self, from: IpAddr, to: SocketAddr) -> bool {
        self.allows_connection(from, to)
    }
}

impl HttpProbe {
    #[deprecated = "renamed to `is_tcp_only`"]
    pub fn only_connects(&self) -> bool {
        self.is_tcp_only()
    }
}

impl ObjectKey {
    #[deprecated = "renamed to `from_object`"]
    pub fn of(object: &Value) -> Self {
        Self::from_object(object)
    }
}

impl Kubelets {
    #[deprecated = "renamed to `add_node`"]
    pub fn add(&mut self, name: &str, ip: &str) {
        self.add_node(name, ip)
    }

    #[deprecated = "renamed to `next_deadline`"]
    pub fn next(&self) -> Option<Timestamp> {
        self.next_deadline()
    }

    #[deprecated = "renamed to `remove_node`"]
    pub fn remove(
        &mut self,
        api: &mut ApiServer,
        runtime: &mut dyn ContainerRuntime,
        notes: &mut Vec<ControlPlaneTraceEntry>,
        now: Timestamp,
        node: &str,
    ) {
        self.remove_node(api, runtime, notes, now, node)
    }

    #[deprecated = "renamed to `recent_container_ids`"]
    pub fn runs(&self, namespace: &str, pod: &str, container: &str) -> RecentContainerIds {
        self.recent_container_ids(namespace, pod, container)
    }

    #[deprecated = "renamed to `last_heartbeats_of_down_nodes`"]
    pub fn silent(&self) -> BTreeMap<String, Timestamp> {
        self.last_heartbeats_of_down_nodes()
    }
}

impl ObjectChange {
    #[deprecated = "renamed to `is_for_resource`"]
    pub fn is_of(&self, resource: &Resource) -> bool {
        self.is_for_resource(resource)
    }
}

impl WriteOutageCause {
    #[deprecated = "renamed to `to_api_error`"]
    pub fn refusal(self) -> ApiError {
        self.to_api_error()
    }
}

impl Probe {
    #[deprecated = "renamed to `abandon_attempt`"]
    pub fn abandon(&mut self) {
        self.abandon_attempt()
    }

    #[deprecated = "renamed to `try_start_attempt`"]
    pub fn begin(&mut self, target: ProbedContainerState, token: u64, now: Timestamp) -> bool {
        self.try_start_attempt(target, token, now)
    }

    #[deprecated = "renamed to `record_result_and_get_changed_verdict`"]
    pub fn end(&mut self, token: u64, success: bool) -> Option<bool> {
        self.record_result_and_get_changed_verdict(token, success)
    }

    #[deprecated = "renamed to `trigger_now`"]
    pub fn hurry(&mut self, now: Timestamp) {
        self.trigger_now(now)
    }

    #[deprecated = "renamed to `next_attempt_time`"]
    pub fn next(&self) -> Option<Timestamp> {
        self.next_attempt_time()
    }

    #[deprecated = "renamed to `is_passing_for`"]
    pub fn passed(&self, container: ContainerId) -> bool {
        self.is_passing_for(container)
    }
}

impl ProbeKind {
    #[deprecated = "renamed to `spec_field`"]
    pub fn field(self) -> &'static str {
        self.spec_field()
    }

    #[deprecated = "renamed to `display_name`"]
    pub fn title(self) -> &'static str {
        self.display_name()
    }
}

impl ProbeSettings {
    #[deprecated = "renamed to `from_container`"]
    pub fn of(
        container: &Value,
        purpose: ProbeKind,
    ) -> Result<Option<Self>, UnsupportedPodSpecError> {
        Self::from_container(container, purpose)
    }
}

impl Proxy {
    #[deprecated = "renamed to `pick_endpoint`"]
    pub fn backend(&mut self, ip: IpAddr, port: u16, now: Timestamp) -> Option<SocketAddr> {
        self.pick_endpoint(ip, port, now)
    }
}

impl Requeue {
    #[deprecated = "renamed to `earliest`"]
    pub fn or(self, other: Self) -> Self {
        self.earliest(other)
    }
}

impl Resource {
    #[deprecated = "renamed to `qualified_name`"]
    pub fn qualified(&self) -> String {
        self.qualified_name()
    }

    #[deprecated = "renamed to `api_path`"]
    pub fn root(&self) -> String {
        self.api_path()
    }
}

impl StructuralSchema {
    #[deprecated = "renamed to `apply_defaults`"]
    pub fn default(&self, object: &mut Value) {
        self.apply_defaults(object)
    }
}

impl WorkQueue {
    #[deprecated = "renamed to `record_outcome`"]
    pub fn done(&mut self, key: ObjectKey, outcome: &Result<Requeue, ApiError>, now: Timestamp) {
        self.record_outcome(key, outcome, now)
    }

    #[deprecated = "renamed to `next_due_time`"]
    pub fn next(&self) -> Option<Timestamp> {
        self.next_due_time()
    }
}

impl DnsZone {
    #[deprecated = "renamed to `is_affected_by`"]
    pub fn concerns(change: &ObjectChange) -> bool {
        Self::is_affected_by(change)
    }

    #[deprecated = "renamed to `addresses_by_name`"]
    pub fn names(&mut self, now: Timestamp) -> BTreeMap<String, BTreeSet<IpAddr>> {
        self.addresses_by_name(now)
    }
}

impl<'a> ControllerClient<'a> {
    #[deprecated = "renamed to `record_container_event`"]
    pub fn container_event(
        &mut self,
        pod: &Value,
        container: &str,
        kind_and_reason: (&str, &str),
        message: &str,
    ) {
        self.record_container_event(pod, container, kind_and_reason, message)
    }

    #[deprecated = "renamed to `record_event`"]
    pub fn event(&mut self, about: &Value, reason: &str, message: &str) {
        self.record_event(about, reason, message)
    }

    #[deprecated = "renamed to `trace`"]
    pub fn note(&mut self, what: impl Display) {
        self.trace(what)
    }

    #[deprecated = "renamed to `update_subresource`"]
    pub fn update_part(
        &mut self,
        resource: &Resource,
        subresource: &str,
        object: Value,
    ) -> Result<Arc<Value>, ApiError> {
        self.update_subresource(resource, subresource, object)
    }

    #[deprecated = "renamed to `record_warning`"]
    pub fn warning(&mut self, about: &Value, reason: &str, message: &str) {
        self.record_warning(about, reason, message)
    }
}

impl<'a> ScaleFieldOwnership<'a> {
    #[deprecated = "renamed to `copy_field_managers_to_scale`"]
    pub fn in_scale(&self, scale: Value) -> Value {
        self.copy_field_managers_to_scale(scale)
    }

    #[deprecated = "renamed to `copy_owners_to_object`"]
    pub fn into_object(self, scale: &Value, api_version: &str, object: &mut Value) {
        self.copy_owners_to_object(scale, api_version, object)
    }

    #[deprecated = "renamed to `from_object`"]
    pub fn of(object: &Value, replicas: &'a [&'a str]) -> Self {
        Self::from_object(object, replicas)
    }
}

impl crate::api::ApiServer {
    #[deprecated = "renamed to `reconcile_due_crds`"]
    pub fn step(&mut self, now: jiff::Timestamp) {
        self.reconcile_due_crds(now)
    }

    #[deprecated = "renamed to `subscribe_to_next_crd_reconcile_time`"]
    pub fn due(&self) -> tokio::sync::watch::Receiver<Option<jiff::Timestamp>> {
        self.subscribe_to_next_crd_reconcile_time()
    }

    #[deprecated = "renamed to `request_counts_by_user_agent_and_action`"]
    pub fn calls(&self) -> &std::collections::BTreeMap<(String, String), u64> {
        self.request_counts_by_user_agent_and_action()
    }

    #[deprecated = "renamed to `request_delayed_until`"]
    pub fn waits(
        &mut self,
        arrived: jiff::Timestamp,
        now: jiff::Timestamp,
        request: &crate::api::Request,
    ) -> Option<jiff::Timestamp> {
        self.request_delayed_until(arrived, now, request)
    }

    #[deprecated = "renamed to `new_at_time`"]
    pub fn starting_at(seed: u64, now: jiff::Timestamp) -> Self {
        Self::new_at_time(seed, now)
    }
}

impl crate::api::Watch {
    #[deprecated = "renamed to `poll_events`"]
    pub fn step(
        &mut self,
        api: &crate::api::ApiServer,
        now: jiff::Timestamp,
    ) -> crate::api::WatchPollResult {
        self.poll_events(api, now)
    }
}

impl crate::api::Reply {
    #[deprecated = "renamed to `json_body`"]
    pub fn value(&self) -> serde_json::Value {
        self.json_body()
    }
}

impl crate::control_plane::ControlPlane {
    #[deprecated = "renamed to `take_trace_entries`"]
    pub fn take_notes(&mut self) -> Vec<crate::controllers::client::ControlPlaneTraceEntry> {
        self.take_trace_entries()
    }

    #[deprecated = "renamed to `dns_zone`"]
    pub fn zone(&self) -> std::sync::Arc<parking_lot::Mutex<crate::dns::DnsZone>> {
        self.dns_zone()
    }

    #[deprecated = "renamed to `set_node_power_state`"]
    pub fn set_power(
        &mut self,
        api: &mut crate::api::ApiServer,
        runtime: &mut dyn crate::runtime::ContainerRuntime,
        now: jiff::Timestamp,
        node: &str,
        power: crate::kubelet::NodePowerState,
    ) {
        self.set_node_power_state(api, runtime, now, node, power)
    }
}

impl crate::dns::DnsZone {
    #[deprecated = "renamed to `queue_change`"]
    pub fn observe(
        &mut self,
        change: &crate::api::ObjectChange,
        now: jiff::Timestamp,
        at: jiff::Timestamp,
    ) {
        self.queue_change(change, now, at)
    }
}

impl crate::proxy::Proxy {
    #[deprecated = "renamed to `queue_change`"]
    pub fn observe(
        &mut self,
        change: &crate::api::ObjectChange,
        now: jiff::Timestamp,
        at: jiff::Timestamp,
    ) {
        self.queue_change(change, now, at)
    }
}

impl crate::api::ApiError {
    #[deprecated = "renamed to `unknown_api_path`"]
    pub fn unknown_path() -> Self {
        Self::unknown_api_path()
    }
}

impl crate::kubelet::probe::Probe {
    #[deprecated = "renamed to `skip_missed_attempts`"]
    pub fn skip_missed(&mut self, now: jiff::Timestamp) {
        self.skip_missed_attempts(now)
    }
}

impl crate::controllers::timings::DelaySampler {
    #[deprecated = "renamed to `sample_delay`"]
    pub fn delay(
        &mut self,
        delay: crate::controllers::timings::DelayRange,
    ) -> jiff::SignedDuration {
        self.sample_delay(delay)
    }
}

impl<'a> crate::controllers::client::ControllerClient<'a> {
    #[deprecated = "renamed to `remove_owner_reference`"]
    pub fn release(
        &mut self,
        resource: &crate::api::Resource,
        object: &serde_json::Value,
        owner_uid: &str,
    ) -> crate::api::ApiResult<std::sync::Arc<serde_json::Value>> {
        self.remove_owner_reference(resource, object, owner_uid)
    }

    #[deprecated = "renamed to `delete_with_options`"]
    pub fn delete_with(
        &mut self,
        resource: &crate::api::Resource,
        namespace: &str,
        name: &str,
        options: &crate::api::DeleteOptions,
    ) -> crate::api::ApiResult<std::sync::Arc<serde_json::Value>> {
        self.delete_with_options(resource, namespace, name, options)
    }
}

impl crate::firewall::Firewall {
    #[deprecated = "renamed to `apply_object_change`"]
    pub fn observe(&mut self, change: &crate::api::ObjectChange) {
        self.apply_object_change(change)
    }
}

pub mod controllers_statefulset {
    #[deprecated]
    pub use crate::controllers::statefulset::StatefulSetController as StatefulSets;
}

pub mod runtime {
    #[deprecated]
    pub use crate::runtime::RuntimeEvent as Observation;
}

pub mod dns {
    #[deprecated]
    pub use crate::dns::DnsZone as Zone;
}

pub mod api_condition {
    #[deprecated]
    pub use crate::api::condition::find_condition as find;
    #[deprecated]
    pub use crate::api::condition::has_true_condition as is_true;
    #[deprecated]
    pub use crate::api::condition::upsert_condition as set;
}

impl crate::schema::TypeSchema {
    #[deprecated = "renamed to `for_unknown_kind`"]
    pub fn deduced() -> Self {
        Self::for_unknown_kind()
    }
}
