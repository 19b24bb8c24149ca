//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    Observation, Span, Violation,
    adapter::{Adapter, AdapterError, Expression, ExpressionEvaluationSummary, Template},
    destructive_call::{ClusterDataPlacement, DestructiveCall},
    faults::{Fault, FaultDefinition, FaultInjector},
    history::HistorySummary,
    invariants::{
        InvariantMonitor, no_write_storm::WriteRateTracker,
        ready_count_is_accurate::ReadyCountIsAccurate,
    },
    mutants::{PlantedBug, PlantedBugInterceptor, card::BugDetectionResult},
    observation::{Condition, ForbiddenBehavior, MemberList, ObservedCluster},
    recorder::CallRecorder,
    targeting::{AwaitedClusterState, ClusterStateAtFault, FaultTarget, FaultVictim, OperatorCall},
    traffic::{Connection, Connector, Traffic, Watcher, WritesReceivedByWatcher},
    world::{
        ActiveFault, ApiAndEtcdCallCounts, OperatorInterceptor, SimPods, WorldOperationError,
        WorldResult,
    },
};
use etcd_client::Client;
use parking_lot::MutexGuard;
use serde_json::Value;
use simulator::{
    net::SimNet,
    runtime::SimRuntime,
    trace::Trace,
    world::{InterceptDecision, OutgoingCall, OutgoingCallInterceptor, SimWorld, World},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::Duration,
};

pub mod root {
    #[deprecated]
    pub mod deed {
        pub use crate::destructive_call::{
            ClusterDataPlacement as Holdings, DestructiveCall as Deed,
            DestructiveCallEffect as Act, MemberDataDirState as Data,
            VolumeWithMemberData as Volume,
        };
    }
    #[deprecated]
    pub mod fault {
        pub use crate::faults::{Fault, ScheduledFault, ScheduledFault as Strike};
        pub use crate::targeting::{
            AwaitedClusterState as Situation, ClusterStateAtFault as Circumstance,
            FaultTarget as Target, FaultTrigger as Trigger, FaultVictim as Hit,
            FaultVictim as Victim, NthOperatorCall as Nth, OperatorCall as Call,
            OperatorKillTiming as Moment,
        };
        pub mod call {
            pub use crate::targeting::{
                NthOperatorCall as Nth, OperatorCall as Call, OperatorKillTiming as Moment,
            };
        }
        pub mod circumstance {
            pub use crate::targeting::ClusterStateAtFault as Circumstance;
        }
        pub mod operator {
            pub use crate::targeting::{
                NthOperatorCall as Nth, OperatorCall as Call, OperatorKillTiming as Moment,
            };
        }
        pub mod target {
            pub use crate::targeting::{
                FaultTarget as Target, FaultVictim as Hit, FaultVictim as Victim,
            };
        }
        pub mod trigger {
            pub use crate::targeting::{AwaitedClusterState as Situation, FaultTrigger as Trigger};
        }
    }
    #[deprecated]
    pub mod rest {
        pub use crate::idle_budget::check_idle_requests as check;
    }
}

pub mod destructive_call {
    #[deprecated]
    pub use crate::destructive_call::{
        ClusterChangeRestriction as Wish, ClusterDataPlacement as Holdings,
        DestructiveCallEffect as Act, MemberDataDirState as Data, VolumeWithMemberData as Volume,
    };
}

pub mod history {
    #[deprecated]
    pub use crate::history::{
        HistorySummary as Summary, RecordedPut as Put, RecordedRead as Read,
        revision_continuity as went_on, value_origin as origin, watch_delivery as heard,
    };
}

pub mod history_read_back {
    #[deprecated]
    pub use crate::history::read_back::{
        ReadBackError as Unreadable, WriteReadBackReport as ReadBack,
    };
}

pub mod invariants {
    #[deprecated]
    pub use crate::invariants::{
        InvariantMonitor as Watch, source_document_of_invariant as source,
    };
    #[deprecated]
    pub mod available_is_true {
        pub use crate::invariants::available_is_accurate::{
            AvailableConditionIsAccurate as AvailableIsTrue, QUORUM_LOSS_REPORT_TIMEOUT as BOUND,
        };
    }
    #[deprecated]
    pub mod backups_are_whole {
        pub use crate::invariants::backups_are_complete::BackupsAreComplete as BackupsAreWhole;
    }
    #[deprecated]
    pub mod backups_keep_their_promise {
        pub use crate::invariants::backups_match_metadata::BackupsMatchMetadata as BackupsKeepTheirPromise;
    }
    #[deprecated]
    pub mod hands_are_off {
        pub use crate::invariants::pause_is_respected::{
            PAUSE_GRACE_PERIOD as UNDER_WAY, PauseIsRespected as HandsAreOff,
        };
    }
    #[deprecated]
    pub mod newest_is_kept {
        pub use crate::invariants::unique_data_is_kept::LastCopyOfDataIsKept as NewestIsKept;
    }
    #[deprecated]
    pub mod one_change {
        pub use crate::invariants::one_membership_change::OneMembershipChangeAtATime as OneChange;
    }
    #[deprecated]
    pub mod one_cluster {
        pub use crate::invariants::single_cluster_id::SingleClusterId as OneCluster;
    }
    #[deprecated]
    pub mod others_decide {
        pub use crate::invariants::external_members_keep_majority::ExternalMembersKeepMajority as OthersDecide;
    }
    #[deprecated]
    pub mod ready_is_true {
        pub use crate::invariants::ready_count_is_accurate::{
            READY_COUNT_GRACE_PERIOD as GRACE, ReadyCountIsAccurate as ReadyIsTrue,
        };
    }
    #[deprecated]
    pub mod services_lead_home {
        pub use crate::invariants::services_select_only_members::ServicesSelectOnlyMembers as ServicesLeadHome;
    }
    #[deprecated]
    pub mod strangers_are_left_alone {
        pub use crate::invariants::unowned_objects_untouched::UnownedObjectsUntouched as StrangersAreLeftAlone;
    }
}

pub mod invariants_no_write_storm {
    #[deprecated]
    pub use crate::invariants::no_write_storm::{
        MAX_WRITES_TO_OBJECT_PER_WINDOW as MOST, WRITE_RATE_WINDOW as WITHIN,
        WriteRateTracker as Lately,
    };
}

pub mod invariants_removed_stays_removed {
    #[deprecated]
    pub use crate::invariants::removed_stays_removed::SPLIT_BRAIN_GRACE_PERIOD as BOUND;
}

pub mod observation {
    #[deprecated]
    pub use crate::observation::ForbiddenBehavior as ForbiddenAct;
    #[deprecated]
    pub use crate::observation::{
        ForbiddenBehavior as Misdeed, ListedMember as Listed, MemberList as List,
        MemberStatus as Member, ObservedBackup as Backup, ObservedBackupMetadata as Content,
        ObservedCluster as Resource, ObservedPod as Pod,
    };
}

pub mod traffic {
    #[deprecated]
    pub use crate::traffic::{
        Connector as Door, RETRY_DELAY as PAUSE_AFTER_FAILURE, TrafficRates as Rates,
        WritesReceivedByWatcher as Heard, key_prefix as keys_begin_with,
    };
}

impl ActiveFault {
    #[deprecated = "renamed to `add_async_undo`"]
    pub fn ends_with<F>(&self, end: impl Fn() -> F + Send + Sync + 'static)
    where
        F: std::future::Future<Output = WorldResult> + Send + 'static,
    {
        self.add_async_undo::<F>(end)
    }

    #[deprecated = "renamed to `interceptor`"]
    pub fn wire(&self) -> Result<&Arc<OperatorInterceptor>, WorldOperationError> {
        self.interceptor()
    }
}

impl Adapter {
    #[deprecated = "renamed to `load_crds`"]
    pub fn definitions(&self, program: &Path) -> Result<Vec<Value>, AdapterError> {
        self.load_crds(program)
    }

    #[deprecated = "renamed to `load`"]
    pub fn find(path: &Path) -> Result<Self, AdapterError> {
        Self::load(path)
    }
}

impl BugDetectionResult {
    #[deprecated = "renamed to `summary_line`"]
    pub fn line(&self) -> String {
        self.summary_line()
    }
}

impl ApiAndEtcdCallCounts {
    #[deprecated = "renamed to `writes_by_kind`"]
    pub fn changes(&self) -> BTreeMap<String, u64> {
        self.writes_by_kind()
    }
}

impl CallRecorder {
    #[deprecated = "renamed to `new`"]
    pub fn on(
        wire: Arc<dyn OutgoingCallInterceptor>,
        world: World,
        pods: Option<SimRuntime>,
    ) -> Self {
        Self::new(wire, world, pods)
    }

    #[deprecated = "renamed to `take_recorded_calls`"]
    pub fn take(&self) -> Vec<DestructiveCall> {
        self.take_recorded_calls()
    }

    #[deprecated = "renamed to `with_operator_adapter`"]
    pub fn through(self, adapter: Option<Arc<Adapter>>) -> Self {
        self.with_operator_adapter(adapter)
    }
}

impl Condition {
    #[deprecated = "renamed to `is_healthy`"]
    pub fn is_well(&self) -> bool {
        self.is_healthy()
    }
}

impl Connection {
    #[deprecated = "renamed to `send_request`"]
    pub async fn ask<T>(
        &mut self,
        door: &dyn Connector,
        question: impl AsyncFnOnce(&mut Client) -> Result<T, etcd_client::Error>,
    ) -> Result<T, etcd_client::Error> {
        self.send_request::<T>(door, question).await
    }

    #[deprecated = "renamed to `ensure_connected`"]
    pub async fn ensure(&mut self, door: &dyn Connector) -> Result<(), etcd_client::Error> {
        self.ensure_connected(door).await
    }
}

impl ClusterDataPlacement {
    #[deprecated = "renamed to `voters_with_data`"]
    pub fn holders(&self) -> BTreeSet<u64> {
        self.voters_with_data()
    }
}

impl Expression {
    #[deprecated = "renamed to `eval_bool`"]
    pub fn holds(&self, object: &Value) -> Option<bool> {
        self.eval_bool(object)
    }

    #[deprecated = "renamed to `eval_int`"]
    pub fn number(&self, object: &Value) -> Option<i64> {
        self.eval_int(object)
    }

    #[deprecated = "renamed to `evaluation_summary`"]
    pub fn reading(&self) -> ExpressionEvaluationSummary {
        self.evaluation_summary()
    }

    #[deprecated = "renamed to `selects_pod`"]
    pub fn selects(&self, pod: &Value, name: &str) -> bool {
        self.selects_pod(pod, name)
    }

    #[deprecated = "renamed to `eval_string`"]
    pub fn text(&self, object: &Value) -> Option<String> {
        self.eval_string(object)
    }
}

impl Fault {
    #[deprecated = "renamed to `triggering_call_number_and_kind`"]
    pub fn call(&self) -> Option<(u32, OperatorCall)> {
        self.triggering_call_number_and_kind()
    }

    #[deprecated = "renamed to `impairs_operator`"]
    pub fn hinders_the_operator(&self) -> bool {
        self.impairs_operator()
    }

    #[deprecated = "renamed to `has_same_kind_and_strength`"]
    pub fn is_like(&self, other: &Self) -> bool {
        self.has_same_kind_and_strength(other)
    }

    #[deprecated = "renamed to `duration`"]
    pub fn lasts(&self) -> Option<Span> {
        self.duration()
    }

    #[deprecated = "renamed to `from_name`"]
    pub fn named(name: &str) -> Option<Self> {
        Self::from_name(name)
    }

    #[deprecated = "renamed to `from_definition`"]
    pub fn of(row: &'static FaultDefinition) -> Self {
        Self::from_definition(row)
    }

    #[deprecated = "renamed to `definition`"]
    pub fn row(&self) -> &'static FaultDefinition {
        self.definition()
    }
}

impl ClusterStateAtFault {
    #[deprecated = "use `scenarios::fuzz::situations::fault_combinations_to_cover`"]
    pub fn can_meet(self, fault: &Fault) -> bool {
        (fault.target().is_none() || self != Self::NoCluster)
            && fault.triggering_call_number_and_kind().is_none()
    }

    #[deprecated = "renamed to `from_observation`"]
    pub fn of(look: Option<&Observation>) -> Self {
        Self::from_observation(look)
    }

    #[deprecated = "renamed to `label`"]
    pub fn words(self) -> &'static str {
        self.label()
    }
}

impl FaultInjector {
    #[deprecated = "renamed to `start_fault`"]
    pub async fn begin(
        self: &Arc<Self>,
        cluster: &str,
        fault: Fault,
        victim: Option<&FaultVictim>,
    ) -> WorldResult {
        self.start_fault(cluster, fault, victim).await
    }

    #[deprecated = "renamed to `end_fault`"]
    pub async fn end(&self, fault: &Fault, victim: Option<&FaultVictim>) -> WorldResult {
        self.end_fault(fault, victim).await
    }

    #[deprecated = "renamed to `is_operator_impaired`"]
    pub fn hinder_the_operator(&self) -> bool {
        self.is_operator_impaired()
    }

    #[deprecated = "renamed to `undo_all_faults`"]
    pub async fn mend_everything(&self) -> Vec<String> {
        self.undo_all_faults().await
    }
}

impl FaultTarget {
    #[deprecated = "renamed to `find_victim`"]
    pub fn find(self, look: &Observation) -> Option<FaultVictim> {
        self.find_victim(look)
    }

    #[deprecated = "renamed to `find_all_victims`"]
    pub fn find_all(
        self,
        look: &Observation,
        zones: &BTreeMap<String, String>,
    ) -> Vec<FaultVictim> {
        self.find_all_victims(look, zones)
    }
}

impl FaultVictim {
    #[deprecated = "renamed to `with_refreshed_pod_details`"]
    pub fn successor(&self, look: &Observation) -> Option<Self> {
        self.with_refreshed_pod_details(look)
    }
}

impl HistorySummary {
    #[deprecated = "renamed to `merge`"]
    pub fn and(self, other: Self) -> Self {
        self.merge(other)
    }
}

impl InvariantMonitor {
    #[deprecated = "renamed to `check_observation`"]
    pub fn judge(&mut self, look: &Observation) -> Vec<Violation> {
        self.check_observation(look)
    }

    #[deprecated = "renamed to `invariant_names`"]
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.invariant_names()
    }
}

impl Observation {
    #[deprecated = "renamed to `was_member_replaced_by_restore`"]
    pub fn made_room(&self, deed: &DestructiveCall, member: u64) -> bool {
        self.was_member_replaced_by_restore(deed, member)
    }

    #[deprecated = "renamed to `check_voters_healthy_and_agreeing`"]
    pub fn members_agree(&self, count: u32) -> Result<(), String> {
        self.check_voters_healthy_and_agreeing(count)
    }

    #[deprecated = "renamed to `newest_applied_index_and_member_list`"]
    pub fn newest_list(&self) -> Option<(u64, &MemberList)> {
        self.newest_applied_index_and_member_list()
    }

    #[deprecated = "renamed to `check_converged`"]
    pub fn settled_at(&self, count: u32) -> Result<(), String> {
        self.check_converged(count)
    }
}

impl ObservedCluster {
    #[deprecated = "renamed to `has_scheduled_backups`"]
    pub fn backs_up(&self) -> bool {
        self.has_scheduled_backups()
    }
}

impl OperatorInterceptor {
    #[deprecated = "renamed to `cancel_operator_kills`"]
    pub fn forget_kills(&self) {
        self.cancel_operator_kills()
    }

    #[deprecated = "renamed to `add_fault_rule`"]
    pub fn impose(
        &self,
        rule: impl Fn(&OutgoingCall, bool) -> Option<InterceptDecision> + Send + 'static,
        trace: Option<Trace>,
    ) -> u64 {
        self.add_fault_rule(rule, trace)
    }

    #[deprecated = "renamed to `remove_fault_rule`"]
    pub fn lift(&self, number: u64) {
        self.remove_fault_rule(number)
    }

    #[deprecated = "renamed to `redirect_watches_and_paged_lists`"]
    pub fn read_from(&self, server: Option<String>) {
        self.redirect_watches_and_paged_lists(server)
    }

    #[deprecated = "renamed to `set_watches_paused`"]
    pub fn set_silent(&self, silent: bool) {
        self.set_watches_paused(silent)
    }

    #[deprecated = "renamed to `fuzz_coverage_counts`"]
    pub fn situations(&self) -> BTreeMap<String, u64> {
        self.fuzz_coverage_counts()
    }
}

impl PlantedBug {
    #[deprecated = "renamed to `find_by_name`"]
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::find_by_name(name)
    }
}

impl PlantedBugInterceptor {
    #[deprecated = "renamed to `new`"]
    pub fn on(wire: Arc<dyn OutgoingCallInterceptor>, plant: &'static PlantedBug) -> Self {
        Self::new(wire, plant)
    }
}

impl ReadyCountIsAccurate {
    #[deprecated = "renamed to `longest_ready_overcount_duration`"]
    pub fn longest(&self) -> Duration {
        self.longest_ready_overcount_duration()
    }
}

impl SimPods {
    #[deprecated = "renamed to `new`"]
    pub fn of(sim: &SimWorld, net: SimNet) -> Self {
        Self::new(sim, net)
    }
}

impl Template {
    #[deprecated = "renamed to `render`"]
    pub fn filled(&self, values: &[(&str, Value)]) -> Value {
        self.render(values)
    }
}

impl Traffic {
    #[deprecated = "renamed to `set_rate_multiplier`"]
    pub fn multiply(&self, factor: u32) {
        self.set_rate_multiplier(factor)
    }
}

impl AwaitedClusterState {
    #[deprecated = "renamed to `matches_observation`"]
    pub fn is_seen(self, look: &Observation) -> bool {
        self.matches_observation(look)
    }
}

impl Violation {
    #[deprecated = "renamed to `describe_violated_invariant`"]
    pub fn rule(&self) -> String {
        self.describe_violated_invariant()
    }
}

impl Watcher {
    #[deprecated = "renamed to `received_writes`"]
    pub fn heard(&self) -> MutexGuard<'_, WritesReceivedByWatcher> {
        self.received_writes()
    }
}

impl WriteRateTracker {
    #[deprecated = "renamed to `record_write_and_detect_storm`"]
    pub fn written(&mut self, object: &str, at: Duration) -> Option<ForbiddenBehavior> {
        self.record_write_and_detect_storm(object, at)
    }
}

impl crate::destructive_call::ClusterDataPlacement {
    #[deprecated = "renamed to `member_data_on_pvcs`"]
    pub fn data_on<'a>(
        &'a self,
        claims: &'a std::collections::BTreeSet<String>,
    ) -> impl Iterator<Item = (&'a str, &'a crate::destructive_call::MemberDataDirState)> {
        self.member_data_on_pvcs(claims)
    }
}

impl crate::faults::Fault {
    #[deprecated = "renamed to `with_target`"]
    pub fn hitting(self, target: crate::targeting::FaultTarget) -> Self {
        self.with_target(target)
    }

    #[deprecated = "renamed to `with_duration`"]
    pub fn lasting(self, span: crate::Span) -> Self {
        self.with_duration(span)
    }

    #[deprecated = "renamed to `with_trigger_call`"]
    pub fn at(self, nth: u32, call: crate::targeting::OperatorCall) -> Self {
        self.with_trigger_call(nth, call)
    }

    #[deprecated = "renamed to `one_of_each_kind`"]
    pub fn kinds() -> Vec<Self> {
        Self::one_of_each_kind()
    }

    #[deprecated = "renamed to `kind_name`"]
    pub fn kind(&self) -> String {
        self.kind_name()
    }

    #[deprecated = "renamed to `client_traffic_multiplier`"]
    pub fn factor(&self) -> Option<u32> {
        self.client_traffic_multiplier()
    }
}

impl crate::history::History {
    #[deprecated = "renamed to `acknowledged_puts`"]
    pub fn acknowledged(&self) -> impl Iterator<Item = (&crate::history::RecordedPut, i64)> {
        self.acknowledged_puts()
    }
}

impl crate::world::ActiveFault {
    #[deprecated = "renamed to `add_undo`"]
    pub fn ends_by(&self, end: impl Fn() + Send + Sync + 'static) {
        self.add_undo(end)
    }
}

impl crate::world::OperatorInterceptor {
    #[deprecated = "renamed to `forbidden_requests`"]
    pub fn forbidden_acts(&self) -> Vec<crate::observation::ForbiddenBehavior> {
        self.forbidden_requests()
    }

    #[deprecated = "renamed to `schedule_operator_kill`"]
    pub fn kill_at(
        &self,
        timing: crate::targeting::OperatorKillTiming,
        nth: u32,
        call: crate::targeting::OperatorCall,
    ) {
        self.schedule_operator_kill(timing, nth, call)
    }
}

impl crate::targeting::victim::FaultTarget {
    #[deprecated = "renamed to `find_victim_with_peer`"]
    pub fn find_link(
        self,
        other: Self,
        observed: &crate::Observation,
    ) -> Option<crate::targeting::victim::FaultVictim> {
        self.find_victim_with_peer(other, observed)
    }

    #[deprecated = "renamed to `selects_multiple_members`"]
    pub fn is_group(self) -> bool {
        self.selects_multiple_members()
    }
}

impl crate::world::SimPods {
    #[deprecated = "renamed to `disks_of_pod`"]
    pub fn disks(&self, of: &crate::targeting::FaultVictim) -> Vec<simulator::etcd::Disk> {
        self.disks_of_pod(of)
    }
}

impl crate::world::ApiAndEtcdCallCounts {
    #[deprecated = "renamed to `increase_since`"]
    pub fn since(&self, earlier: &Self) -> Self {
        self.increase_since(earlier)
    }

    #[deprecated = "renamed to `total_write_count`"]
    pub fn writes(&self) -> u64 {
        self.total_write_count()
    }
}

impl crate::mutants::card::BugDetectionResult {
    #[deprecated = "renamed to `was_bug_detected`"]
    pub fn is_found(&self) -> bool {
        self.was_bug_detected()
    }
}

impl crate::observation::ObservedCluster {
    #[deprecated = "renamed to `condition_status`"]
    pub fn condition(&self, kind: &str) -> Option<bool> {
        self.condition_status(kind)
    }
}

impl crate::observation::MemberList {
    #[deprecated = "renamed to `voter_ids`"]
    pub fn voters(&self) -> std::collections::BTreeSet<u64> {
        self.voter_ids()
    }
}

impl crate::observation::Observation {
    #[deprecated = "renamed to `member_statuses`"]
    pub fn members(&self) -> impl Iterator<Item = &crate::observation::MemberStatus> {
        self.member_statuses()
    }
}

pub mod invariants_no_empty_successor {
    #[deprecated]
    pub use crate::invariants::no_empty_successor::ClusterIsNotRecreatedEmpty as NoEmptySuccessor;
}

pub mod invariants_copies_are_kept {
    #[deprecated]
    pub use crate::invariants::copies_are_kept::KeepsEnoughDataCopies as CopiesAreKept;
}

pub mod text {
    #[deprecated]
    pub use crate::text::decode_text as decode;
}

pub mod history_watch_delivery {
    #[deprecated]
    pub use crate::history::watch_delivery::find_undelivered_write as check;
}
