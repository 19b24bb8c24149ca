//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    cli::{
        FuzzArgs, OperatorAdapterOptions,
        output::{color::Colorizer, page::run_log::RunLog, progress::ProgressSpinner},
    },
    client::{Cluster, UserOwnedObject},
    fuzz::{
        generator::ScenarioGenerator,
        stats::CampaignStats,
        swarm::FaultGenerator,
        worker::{FuzzWorkerTask, Worker, WorkerError, WorkerTaskResult},
    },
    report::{
        Report, UntestedFault, Verdict,
        card::score::{ScoreCard, ScoredRun},
        run::ClusterSnapshot,
    },
    runner::RunEvent,
    scenario::{
        Condition, Expectation, Instruction, Step, UserAction, actions::ActionDefinition,
        state::ScenarioState,
    },
    worlds::kube::{KubeOptions, host_commands::ConfiguredHostShellCommands},
};
use chaos::{
    Observation, Span,
    faults::{Fault, ScheduledFault},
    world::ApiAndEtcdCallCounts,
};
use clap::ColorChoice;
use std::{collections::BTreeSet, path::Path, time::Duration};

pub mod root {
    #[deprecated]
    pub use crate::{cli::memory_usage as memory, report::reproduce};
    #[deprecated]
    pub mod adapter {
        pub use chaos::adapter::{
            Adapter, AdapterError as AdapterFailed, ChangeableClusterSetting as Change,
            ClusterFieldExpressions as Read, ClusterKind as Kind, Expression,
            ExpressionEvaluationSummary as Reading, NonEtcdImageBehavior as Image, Template,
            api_resource_for_cluster_kind as resource_of, cluster_kind as kind_of,
        };
    }
    #[deprecated]
    pub mod card {
        pub mod fair {
            pub use crate::report::card::fair::{
                is_on_score_card_by_default as is_on_cards, relax_timeouts_and_expectations as fair,
            };
        }
        pub mod offered {
            pub use crate::report::card::offered::{
                ScenarioReducedToSupportedLines as Offered, UnsupportedScenarioLine as NotOffered,
                find_typo_in_unsupported_lines as unknown,
                first_line_needing_our_operator as ours_alone,
                remove_unsupported_scenario_lines as offered,
            };
        }
        pub mod score {
            pub use crate::report::{
                ScoreCardFailureCategory as Aspect,
                card::score::{ScoreCard as Card, ScoredRun as Played},
            };
        }
    }
    #[deprecated]
    pub mod commands {
        pub use crate::cli::commands::{CommandError as CommandFailed, execute};
    }
    #[deprecated]
    pub mod faults {
        pub use chaos::faults::{
            Fault, FaultDefinition as Row, FaultInjector as Injector, FaultLocation as Place,
            ScheduledFault, all_fault_definitions as rows,
        };
        pub use chaos::world::{
            OperatorInterceptor as OperatorWire, STALE_READ_COUNTER_NAME as READ_THE_PAST, SimPods,
            coverage_key_for_operator_kill as died,
        };
    }
    #[deprecated]
    pub mod kubernetes {
        pub use crate::worlds::kube::{
            KubeOptions, OperatorChoice, PodConnectionMode as ReachChoice,
        };
        pub mod commands {
            pub use crate::worlds::kube::host_commands::{
                ConfiguredHostShellCommands as Commands, HostFaultCommand as Offer,
            };
        }
        use crate::{
            report::run::{EventSink, RunOutcomeWithTrace},
            worlds::{PreparedWorld, RunRequest, kube::host_commands::ConfiguredHostShellCommands},
        };

        pub fn run(
            options: &KubeOptions,
            commands: &ConfiguredHostShellCommands,
            request: &RunRequest,
            tell: EventSink<'_>,
        ) -> Result<RunOutcomeWithTrace, chaos::world::WorldSetupError> {
            PreparedWorld::Kube { options: options.clone(), commands: commands.clone() }
                .run(request, tell)
        }
    }
    #[deprecated]
    pub mod library {
        pub use crate::scenario::library::{
            LoadError as NotFound, NamedScenario as Entry, all_built_in as all,
            built_in_scenario_text as text_of, find, find_matching as matching,
        };
    }
    #[deprecated]
    pub mod overheard {
        pub use crate::report::log_capture::{
            OperatorLogCaptureLayer as Overhear, captured_errors as heard,
            error_and_plan_capture_layer as layer,
        };
    }
    #[deprecated]
    pub mod planted {
        pub use chaos::mutants::{
            ClusterAndNamespaceObjects as Seen, HarmfulAction as Slip, PLANTED_BUGS as PLANTS,
            PlantedBug as Plant, PlantedBugInterceptor as Planted, PlantedBugMechanism as How,
        };
        pub mod card {
            pub use chaos::mutants::card::{
                BugDetectionResult as Score, median_scenarios_to_detect as median_seeds,
                render_score_card_markdown as page,
            };
        }
        pub mod habit {
            pub use chaos::mutants::{
                ClusterAndNamespaceObjects as Seen, HarmfulAction as Slip,
                extra_action::inject_harmful_actions as live,
            };
        }
        pub mod table {
            pub use chaos::mutants::PLANTED_BUGS as PLANTS;
        }
    }
    #[cfg(target_os = "linux")]
    #[deprecated]
    pub mod process {
        pub use crate::worlds::process::{
            Busybox, EtcdBinary, FindEtcdError as NoEtcd, NamespaceSandbox as Enclosure, NoSuchPod,
            OneWayPartition as Cut, OperatorLaunchCommands as Commands, OperatorProgram,
            ProcessFaultInjector as Faults, ProcessRuntime, SandboxError as CannotEnter,
            SandboxProcessRole as Side, enter_sandbox as enter,
            ips_for_in_process_hosts as own_addresses,
        };
    }
    #[deprecated]
    pub mod run {
        pub use crate::{
            cli::WorldKind,
            report::run::{
                ClusterSnapshot, DiagramMarker as Mark, DiagramMarkerKind as About, Episode,
                EventSink as Tell, PodRole as Role, RunOutcomeWithTrace as Ran, SoakConfig as Soak,
                SoakProgress, SoakStepGenerator as Episodes,
            },
            runner::{RunEvent as Event, RunOutcome as Outcome},
            worlds::RunRequest as Request,
        };
    }
    #[deprecated]
    pub mod show {
        pub use crate::cli::output::RunReporter as Show;
        pub mod progress {
            pub use crate::cli::output::progress::ProgressSpinner as Progress;
        }
        pub mod campaign {
            pub use crate::cli::output::campaign::{
                CampaignResult as Campaign, campaign_name as name, format_failed_run as failure,
                render_json as document, render_junit as junit, render_text as text,
            };
        }
        pub mod card {
            pub use crate::cli::output::card::{
                render_html as page, render_text as text, summarize_run as in_short,
            };
        }
        pub mod corpus {
            pub use crate::cli::output::corpus::render_markdown as page;
        }
        pub mod human {
            pub use crate::cli::output::console::ConsoleReporter as Human;
        }
        pub mod index {
            pub use crate::cli::output::index::render_html as page;
        }
        pub mod json {
            pub use crate::cli::output::json::{
                ProgressReporter as Quiet, render_json as document,
            };
        }
        pub mod junit {
            pub use crate::cli::output::junit::render_xml as report;
        }
        pub mod page {
            pub use crate::cli::output::page::render_html as page;
            pub mod chronicle {
                pub use crate::cli::output::page::run_log::{
                    FaultSpan as Bar, RunLog as Chronicle,
                };
            }
        }
        pub mod paint {
            pub use crate::cli::output::color::Colorizer as Paint;
        }
        pub mod summary {
            pub use crate::cli::output::summary::render_markdown as page;
        }
        pub mod table {
            pub use crate::cli::output::table::format_step_table as table;
        }
    }
    #[deprecated]
    pub mod strikes {
        pub use chaos::world::{
            OperatorInterceptor as OperatorWire, STALE_READ_COUNTER_NAME as READ_THE_PAST,
            coverage_key_for_operator_kill as died,
        };
    }
    #[deprecated]
    pub mod text {
        pub use chaos::text::{
            TextFileReadError as NotText, decode_text as decode,
            is_whitespace_or_zero_width as is_blank, normalize_shell_line as line_for_shell,
            normalize_shell_script as lines_for_shell, read_file as read,
            to_ascii_quote as plain_quote,
        };
    }
    #[deprecated]
    pub mod user {
        pub use crate::client::{
            Cluster, LeftoverObjects as Leftovers, User, UserOwnedObject as Own,
            VolumeRetention as Volumes,
        };
        pub mod objects {
            pub use crate::client::{UserOwnedObject as Own, objects::UserObjectKind as Kind};
        }
    }
    #[deprecated]
    pub mod witness {
        pub use chaos::recorder::CallRecorder as Witness;
    }
    #[deprecated]
    pub mod world {
        pub use crate::client::LeftoverObjects as Leftovers;
        pub use chaos::world::{
            ActiveFault as Strike, ApiAndEtcdCallCounts as Calls,
            ExternalOperatorProcess as Program, NetworkFault as Packets,
            OPERATOR_RESTART_DELAY as COMES_BACK, OperatorInterceptor as OperatorWire,
            OperatorUnderTest as UnderTest, STALE_READ_COUNTER_NAME as READ_THE_PAST, SimPods,
            World, WorldOperationError as WorldFailed, WorldResult as Done,
            WorldSetupError as CannotBegin, coverage_key_for_operator_kill as died,
            reject_call as refuse,
        };
    }
}

pub mod cli {
    #[deprecated]
    pub use crate::cli::AdapterCommandArgs as TryAdapter;
    #[deprecated]
    pub use crate::cli::BUILD_VERSION as BUILD;
    #[deprecated]
    pub use crate::cli::CiArgs as Ci;
    #[deprecated]
    pub use crate::cli::CompareSoakRunsArgs as Compare;
    #[deprecated]
    pub use crate::cli::FuzzArgs as Fuzz;
    #[deprecated]
    pub use crate::cli::ListArgs as List;
    #[deprecated]
    pub use crate::cli::OperatorAdapterOptions as AnyOperator;
    #[deprecated]
    pub use crate::cli::PlantedBugsArgs as Planted;
    #[deprecated]
    pub use crate::cli::ReplayArgs as Replay;
    #[deprecated]
    pub use crate::cli::RunArgs as Run;
    #[deprecated]
    pub use crate::cli::ScoreCardArgs as Card;
    #[deprecated]
    pub use crate::cli::ShrinkArgs as Shrink;
    #[deprecated]
    pub use crate::cli::SoakArgs as Soak;
    #[deprecated]
    pub use crate::cli::SweepArgs as Sweep;
}

pub mod fuzz {
    #[deprecated]
    pub use crate::fuzz::FailureSymptom as Symptom;
    #[deprecated]
    pub use crate::fuzz::FuzzRunResult as Attempt;
    #[deprecated]
    pub use crate::fuzz::{
        fairness as fair, panic_message as panicked, run_fuzz_scenario as attempt,
        run_scenario_with_event_sink as attempt_heard, run_with_planted_bug as attempt_with,
    };
    #[deprecated]
    pub mod crew {
        pub use crate::fuzz::worker_pool::WorkerPool as Crew;
    }
    #[deprecated]
    pub mod cut {
        pub use crate::fuzz::truncate::ScenarioPosition as Position;
    }
    #[deprecated]
    pub mod found {
        pub use crate::fuzz::failure::{
            FuzzFailure as Found, fault_count as faults, reproduce_command as reproduce,
            scenario_path as file, with_failure_header as written,
        };
    }
    #[deprecated]
    pub mod lives {
        pub use crate::fuzz::object_churn::describe_object_churn_above_baseline as more_than_in_calm;
    }
    #[deprecated]
    pub mod smaller {
        pub use crate::fuzz::timed_shrink::{
            ShrinkLimits as Limits, SmallestFailingScenario as Smallest,
            shrink_with_limits as make_smaller,
        };
    }
    #[deprecated]
    pub mod story {
        pub use crate::fuzz::generator::{
            ScenarioGenerator as Story, UPGRADE_TARGET_VERSIONS as UPGRADES,
        };
    }
    #[deprecated]
    pub mod tally {
        pub use crate::fuzz::stats::CampaignStats as Tally;
    }
}

pub mod fuzz_generate {
    #[deprecated]
    pub use crate::fuzz::generator::{
        ScenarioGenerator as Story, UPGRADE_TARGET_VERSIONS as UPGRADES,
    };
}

pub mod fuzz_shrink {
    #[deprecated]
    pub use crate::fuzz::shrink::ShrinkResult as Shrunk;
}

pub mod fuzz_situations {
    #[deprecated]
    pub use crate::fuzz::situations::fault_combinations_to_cover as to_reach;
}

pub mod fuzz_soak {
    #[deprecated]
    pub use crate::fuzz::soak::SoakEpisodeGenerator as MadeUpEpisodes;
}

pub mod fuzz_swarm {
    #[deprecated]
    pub use crate::fuzz::swarm::FaultGenerator as Swarm;
}

pub mod fuzz_worker {
    #[deprecated]
    pub use crate::fuzz::worker::FuzzWorkerTask as Task;
    #[deprecated]
    pub use crate::fuzz::worker::{WorkerError as NoAnswer, WorkerTaskResult as Answer};
}

pub mod report {
    #[deprecated]
    pub use crate::report::{
        AdapterNotes as Remarks, RunParameters as Subject, SimulationCost as Effort,
        TimelineEntry as Moment, UntestedFault as Untested, UntestedFaultReason as WhyUntested,
        explain_failure as explanation,
    };
}

pub mod runner {
    #[deprecated]
    pub use crate::report::run::{DiagramMarker as Mark, DiagramMarkerKind as About};
    #[deprecated]
    pub use crate::runner::{
        RunEvent as Event, RunOutcome as Outcome, run_requested_scenario as run_as,
        run_with_soak as run_on,
    };
    #[deprecated]
    pub mod glance {
        pub use crate::report::run::{ClusterSnapshot as Glance, PodRole as Role};
    }
}

pub mod runner_soak {
    #[deprecated]
    pub use crate::report::run::{SoakConfig as Soak, SoakProgress as Sofar};
}

pub mod scenario {
    #[deprecated]
    pub use crate::{
        client::{UserOwnedObject as Own, VolumeRetention as Volumes},
        scenario::{
            InvalidScenario as Refused, KubernetesSetup as Surroundings,
            MAX_CLUSTER_SIZE as MAX_SIZE, ScenarioOptions as RunAs, UserAction as Deed,
            cron_schedule as schedule, parse_version as version,
        },
    };
    #[deprecated]
    pub mod own {
        pub use crate::scenario::{UserObjectKind as Kind, UserOwnedObject as Own};
    }
    #[deprecated]
    pub mod run_as {
        pub use crate::scenario::{
            ScenarioOptions as RunAs, run_options::unexpected_pass_message as fixed,
        };
    }
    #[deprecated]
    pub mod story {
        pub use crate::scenario::state::{
            PointInTimeRestorePreparationStage as Moment, ScenarioState as Story,
        };
    }
    #[deprecated]
    pub mod surroundings {
        pub use crate::scenario::{
            KubernetesSetup as Surroundings,
            kubernetes_setup::{
                REJECT_OWNERLESS_PODS_SENTENCE as OWNED_PODS_ONLY, SERVICE_MESH_SENTENCE as MESH,
                TAINTED_CONTROL_PLANE_SENTENCE as CONTROL_PLANE,
                scenario_lines_for_add_ons as installed, volume_topology_sentence as volumes,
            },
        };
    }
    #[deprecated]
    pub mod words {
        pub use crate::scenario::lexer::{
            UnclosedDelimiter as Unclosed, Word, split_words as words,
        };
    }
}

pub mod scenario_actions {
    #[deprecated]
    pub use crate::scenario::{
        UserAction as Deed,
        actions::{
            ActionDefinition as Row, EffectOnClusterData as Data, action_definitions as rows,
        },
    };
    #[deprecated]
    pub mod meddling {
        pub use crate::scenario::actions::manual_changes::{
            CREATE_USER_SERVICE as OWN_SERVICE, DELETE_CA_SECRET as DELETE_AUTHORITY,
            DELETE_PVCS as DELETE_CLAIMS, FORCE_APPLY_INVALID_MANIFEST as APPLY_MISTAKE,
            FORCE_APPLY_ORIGINAL_MANIFEST as REAPPLY, RECREATE_BACKUP_OBJECTS as COPY_BACKUPS,
            REMOVE_POD_QUOTA as ALLOW_PODS, SET_POD_QUOTA as FIT_PODS,
        };
    }
    #[deprecated]
    pub mod others {
        pub use crate::scenario::actions::external::{
            ADD_EXTERNAL_MEMBERS as ADD_ELSEWHERE,
            APPROVE_EXTERNAL_MEMBER_REMOVAL as LEAVE_ELSEWHERE, CREATE_ETCD_USER as CREATE_TENANT,
            CREATE_SECOND_CLUSTER as CREATE_BESIDE, CREATE_UNMANAGED_OBJECT as MAKE,
            DELETE_ETCD_USER as DELETE_TENANT, DELETE_UNMANAGED_OBJECT as GIVE_UP,
            JOIN_EXTERNAL_CLUSTER as JOIN_ELSEWHERE, REPLACE_ISSUER_CA as ANOTHER_AUTHORITY,
            SCALE_SECOND_CLUSTER as SCALE_BESIDE, START_EXTERNAL_CLUSTER as RUN_ELSEWHERE,
            USE_CERT_MANAGER_ISSUER as ISSUE,
        };
    }
    #[deprecated]
    pub mod upkeep {
        pub use crate::scenario::actions::maintenance::{
            APPROVE_RESTARTS as APPROVE, PAUSE, REQUIRE_RESTART_APPROVAL as HOLD, RESTART_ALL,
            RESUME,
        };
    }
}

pub mod scenario_actions_cluster {
    #[deprecated]
    pub use crate::scenario::actions::cluster::{
        RECREATE_FROM_MANIFEST as CREATE_AGAIN, USE_MISSING_IMAGE as MISSING_IMAGE,
        USE_VALID_IMAGE as RIGHT_IMAGE,
    };
}

pub mod scenario_actions_data {
    #[deprecated]
    pub use crate::scenario::actions::data::{
        APPROVE_RECOVERY as APPROVE, CREATE_CLUSTER_FROM_BACKUP as RESTORE,
        CREATE_FROM_ARCHIVED_LOG as RETURN, DELETE_FILLER_DATA as EMPTY,
        ENABLE_CONTINUOUS_BACKUP as STORE_WRITES, FILL_DATABASE as FILL,
        RECORD_RESTORE_TARGET as NOTE_MOMENT, RESTORE_IN_PLACE as GO_BACK,
        RESTORE_TO_TARGET as UNDO, SCHEDULE_BACKUPS as SCHEDULE,
    };
}

pub mod scenario_diagnostic {
    #[deprecated]
    pub use crate::scenario::InvalidScenario as Refused;
}

pub mod scenario_matching {
    #[deprecated]
    pub use crate::scenario::matching::SentencePatternMismatch as Mismatch;
    #[deprecated]
    pub use crate::scenario::matching::{
        matching_prefix_len as fits_up_to, parse_statement as read,
    };
}

pub mod scenario_nearest {
    #[deprecated]
    pub use crate::scenario::nearest::closest_match as nearest;
}

pub mod scenario_schedule {
    #[deprecated]
    pub use crate::scenario::cron_schedule as schedule;
}

pub mod scenario_sentence {
    #[deprecated]
    pub use crate::scenario::sentence::{
        ScenarioFileSection as Place, format_pattern_for_help as wording,
    };
}

pub mod scenario_version {
    #[deprecated]
    pub use crate::scenario::parse_version as version;
}

pub mod stop_signal {
    #[deprecated]
    pub use crate::stop_signal::install_stop_signal_handlers as listen;
    #[deprecated]
    pub use crate::stop_signal::received_stop_signal as received;
}

pub mod worlds {
    #[deprecated]
    pub use crate::{
        report::{
            SimulationCost as Effort,
            run::{EventSink as Tell, RunOutcomeWithTrace as Ran},
        },
        worlds::{
            PreparedWorld as Ground, RunRequest as Request, WorldSetupOutcome as Entered,
            prepare_world as enter, prepare_world_for_third_party_operator as enter_with,
        },
    };
    #[deprecated]
    pub use chaos::world::WorldSetupError as CannotBegin;
}

impl OperatorAdapterOptions {
    #[deprecated = "renamed to `to_args`"]
    pub fn words(&self) -> Vec<String> {
        self.to_args()
    }
}

impl CampaignStats {
    #[deprecated = "renamed to `simulated_days`"]
    pub fn days(&self) -> f64 {
        self.simulated_days()
    }

    #[deprecated = "renamed to `coverage_targets_with_too_few_hits`"]
    pub fn missing(&self, times: u64) -> Vec<&str> {
        self.coverage_targets_with_too_few_hits(times)
    }

    #[deprecated = "renamed to `with_coverage_targets`"]
    pub fn of(wanted: BTreeSet<String>) -> Self {
        Self::with_coverage_targets(wanted)
    }

    #[deprecated = "renamed to `progress_line`"]
    pub fn progress(
        &self,
        total: Option<u64>,
        time: Option<Duration>,
        wall: Duration,
        jobs: u32,
    ) -> String {
        self.progress_line(total, time, wall, jobs)
    }

    #[deprecated = "renamed to `runs_per_cpu_minute`"]
    pub fn rate(&self, wall: Duration, jobs: u32) -> f64 {
        self.runs_per_cpu_minute(wall, jobs)
    }

    #[deprecated = "renamed to `coverage_target_count`"]
    pub fn to_reach(&self) -> usize {
        self.coverage_target_count()
    }
}

impl Cluster {
    #[deprecated = "renamed to `settings_for_second_cluster`"]
    pub fn beside(&self, size: u32) -> Self {
        self.settings_for_second_cluster(size)
    }
}

impl ClusterSnapshot {
    #[deprecated = "renamed to `from_observation`"]
    pub fn of(look: &Observation, made: Option<&ApiAndEtcdCallCounts>) -> Self {
        Self::from_observation(look, made)
    }

    #[deprecated = "renamed to `equals_ignoring_time_and_plans`"]
    pub fn shows_the_same(&self, other: &Self) -> bool {
        self.equals_ignoring_time_and_plans(other)
    }
}

impl Colorizer {
    #[deprecated = "renamed to `set_color_choice`"]
    pub fn choose(choice: ColorChoice) {
        Self::set_color_choice(choice)
    }

    #[deprecated = "renamed to `for_stdout`"]
    pub fn of_stdout() -> Self {
        Self::for_stdout()
    }
}

impl Condition {
    #[deprecated = "renamed to `type_name`"]
    pub fn kind(self) -> &'static str {
        self.type_name()
    }
}

impl Expectation {
    #[deprecated = "renamed to `max_check_duration`"]
    pub fn longest(&self) -> Duration {
        self.max_check_duration()
    }
}

impl FaultGenerator {
    #[deprecated = "renamed to `find_allowed_fault_kind`"]
    pub fn allowed(&self, name: &str) -> Option<Fault> {
        self.find_allowed_fault_kind(name)
    }

    #[deprecated = "renamed to `pick_random_scheduled_fault`"]
    pub fn strike(&mut self, within: Duration) -> Option<ScheduledFault> {
        self.pick_random_scheduled_fault(within)
    }
}

impl FuzzArgs {
    #[deprecated = "renamed to `seed_count`"]
    pub fn wanted(&self) -> Option<u64> {
        self.seed_count()
    }
}

impl ConfiguredHostShellCommands {
    #[deprecated = "renamed to `from_file`"]
    pub fn read(path: &Path) -> Result<Self, String> {
        Self::from_file(path)
    }
}

impl KubeOptions {
    #[deprecated = "renamed to `to_arguments`"]
    pub fn words(&self) -> Vec<String> {
        self.to_arguments()
    }
}

impl ProgressSpinner {
    #[deprecated = "renamed to `is_visible`"]
    pub fn is_seen(&self) -> bool {
        self.is_visible()
    }
}

impl Report {
    #[deprecated = "renamed to `verdict_ignoring_known_failure`"]
    pub fn counted(&self) -> Verdict {
        self.verdict_ignoring_known_failure()
    }

    #[deprecated = "renamed to `with_known_failure`"]
    pub fn knowing(self, known: Option<&str>) -> Self {
        self.with_known_failure(known)
    }

    #[deprecated = "renamed to `fail_if_anything_untested`"]
    pub fn strictly(self) -> Self {
        self.fail_if_anything_untested()
    }
}

impl RunLog {
    #[deprecated = "renamed to `snapshots`"]
    pub fn glances(&self) -> &[ClusterSnapshot] {
        self.snapshots()
    }

    #[deprecated = "renamed to `record_event`"]
    pub fn hear(&mut self, event: &RunEvent) {
        self.record_event(event)
    }
}

impl ScenarioGenerator {
    #[deprecated = "renamed to `random_change_step`"]
    pub fn change(&mut self, number: u32) -> Step {
        self.random_change_step(number)
    }

    #[deprecated = "renamed to `desired_size`"]
    pub fn size(&self) -> u32 {
        self.desired_size()
    }

    #[deprecated = "renamed to `pick_new_subset_of_fault_kinds`"]
    pub fn swarm_anew(&mut self, kinds: &[Fault]) {
        self.pick_new_subset_of_fault_kinds(kinds)
    }

    #[deprecated = "renamed to `without_volume_expansion`"]
    pub fn with_volumes_as_they_are(self) -> Self {
        self.without_volume_expansion()
    }
}

impl ScenarioState {
    #[deprecated = "renamed to `are_new_pods_or_pvcs_rejected`"]
    pub fn refuses(&self) -> bool {
        self.are_new_pods_or_pvcs_rejected()
    }

    #[deprecated = "renamed to `apply_instruction`"]
    pub fn tell(&mut self, instruction: &Instruction) -> Result<(), String> {
        self.apply_instruction(instruction)
    }
}

impl ScoreCard {
    #[deprecated = "renamed to `conclusive_runs`"]
    pub fn judged(&self) -> impl Iterator<Item = &ScoredRun> {
        self.conclusive_runs()
    }

    #[deprecated = "renamed to `summary_rows`"]
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        self.summary_rows()
    }
}

impl FuzzWorkerTask {
    #[deprecated = "renamed to `from_seed`"]
    pub fn made_up(seed: u64) -> Self {
        Self::from_seed(seed)
    }
}

impl UntestedFault {
    #[deprecated = "renamed to `has_never_triggered`"]
    pub fn never_came(&self) -> bool {
        self.has_never_triggered()
    }
}

impl UserAction {
    #[deprecated = "renamed to `version_arg`"]
    pub fn version(&self) -> Option<crate::scenario::EtcdVersion> {
        self.version_arg()
    }

    #[deprecated = "renamed to `number_arg`"]
    pub fn number(&self) -> u32 {
        self.number_arg()
    }

    #[deprecated = "renamed to `matches_definition`"]
    pub fn is(&self, row: &ActionDefinition) -> bool {
        self.matches_definition(row)
    }

    #[deprecated = "renamed to `argument_as_user_object`"]
    pub fn own(&self) -> Option<UserOwnedObject> {
        self.argument_as_user_object()
    }

    #[deprecated = "renamed to `duration_arg`"]
    pub fn span(&self) -> Span {
        self.duration_arg()
    }
}

impl UserOwnedObject {
    #[deprecated = "renamed to `restricts_pod_or_pvc_creation`"]
    pub fn rules(&self) -> bool {
        self.restricts_pod_or_pvc_creation()
    }
}

impl Worker {
    #[deprecated = "renamed to `run_task`"]
    pub fn ask(
        &mut self,
        task: &FuzzWorkerTask,
        limit: Duration,
        is_unwanted: impl Fn() -> bool,
    ) -> Result<WorkerTaskResult, WorkerError> {
        self.run_task(task, limit, is_unwanted)
    }

    #[deprecated = "renamed to `spawn`"]
    pub fn hire(arguments: &[String]) -> std::io::Result<Self> {
        Self::spawn(arguments)
    }
}

impl crate::scenario::actions::ActionDefinition {
    #[deprecated = "renamed to `to_instruction`"]
    pub fn once(&'static self) -> crate::scenario::Instruction {
        self.to_instruction()
    }

    #[deprecated = "renamed to `to_instruction_with_args`"]
    pub fn with(
        &'static self,
        values: impl Into<Vec<crate::scenario::slot::SlotValue>>,
    ) -> crate::scenario::Instruction {
        self.to_instruction_with_args(values)
    }
}

impl crate::worlds::process::ProcessFaultInjector {
    #[deprecated = "renamed to `set_link_up`"]
    pub fn plug(&self, namespace: &str, name: &str, plugged: bool) -> std::io::Result<()> {
        self.set_link_up(namespace, name, plugged)
    }

    #[deprecated = "renamed to `partition_one_way`"]
    pub fn cut(
        &self,
        from: (&str, &str),
        to: (&str, &str),
    ) -> std::io::Result<crate::worlds::process::OneWayPartition> {
        self.partition_one_way(from, to)
    }

    #[deprecated = "renamed to `remove_one_way_partition`"]
    pub fn heal(&self, cut: &crate::worlds::process::OneWayPartition) -> std::io::Result<()> {
        self.remove_one_way_partition(cut)
    }
}

impl crate::worlds::process::NamespaceSandbox {
    #[deprecated = "renamed to `set_resolver`"]
    pub fn answer_with(&self, names: std::sync::Arc<dyn simulator::net::Resolve>) {
        self.set_resolver(names)
    }

    #[deprecated = "renamed to `tmpfs_dir`"]
    pub fn disk(&self) -> &std::path::Path {
        self.tmpfs_dir()
    }
}

impl crate::cli::output::page::run_log::RunLog {
    #[deprecated = "renamed to `clipped_to_start_at`"]
    pub fn since(&self, from: std::time::Duration) -> Self {
        self.clipped_to_start_at(from)
    }

    #[deprecated = "renamed to `action_and_violation_markers`"]
    pub fn marks(&self) -> &[crate::report::run::DiagramMarker] {
        self.action_and_violation_markers()
    }

    #[deprecated = "renamed to `clipped_to_end_at`"]
    pub fn until(&self, end: std::time::Duration) -> Self {
        self.clipped_to_end_at(end)
    }
}

impl crate::report::run::RunOutcomeWithTrace {
    #[deprecated = "renamed to `from_crash`"]
    pub fn crashed(reason: String, took: std::time::Duration) -> Self {
        Self::from_crash(reason, took)
    }
}

impl crate::report::AdapterNotes {
    #[deprecated = "renamed to `to_report_lines`"]
    pub fn lines(&self) -> Vec<String> {
        self.to_report_lines()
    }
}

impl crate::fuzz::stats::CampaignStats {
    #[deprecated = "renamed to `add_run`"]
    pub fn add(&mut self, attempt: &crate::fuzz::FuzzRunResult) {
        self.add_run(attempt)
    }
}

impl crate::report::Report {
    #[deprecated = "renamed to `failure_explanation`"]
    pub fn explanation(&self) -> Vec<String> {
        self.failure_explanation()
    }
}

impl crate::worlds::process::ProcessRuntime {
    #[deprecated = "renamed to `fault_injector`"]
    pub fn faults(&self) -> crate::worlds::process::ProcessFaultInjector {
        self.fault_injector()
    }
}

pub mod worlds_kube {
    #[deprecated]
    pub use crate::worlds::kube::PodConnectionMode as ReachChoice;
}

pub mod fuzz_fairness {
    #[deprecated]
    pub use crate::fuzz::fairness::check_correct_operator_can_pass as check;
}

pub mod scenario_slot {
    #[deprecated]
    pub use crate::scenario::slot::SlotValue as Value;
}
