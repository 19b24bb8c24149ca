//! The abilities of each `--world`. They decide whether a scenario can run, and which checks are off.
//!
//! Invariant: a scenario that needs a missing ability does not start, so that the lack never looks like a bug.

use std::{collections::BTreeSet, fmt, path::Path};

use chaos::{
    mutants::PlantedBug,
    world::{
        Ability::{self, *},
        WorldSetupError,
    },
};

use super::{
    PreparedWorld,
    kube::{self, KubeOptions},
};
use crate::{
    checks::invariants::inactive_invariants,
    report::{log_capture::NO_ERROR_LOGGED_INVARIANT, run::WorldKind},
    scenario::{EtcdVersion, Expectation, Instruction, Scenario},
};

/// The abilities of a simulated Kubernetes, whether its pods are simulated or real.
const OF_SIMULATED_KUBERNETES: [Ability; 22] = [
    KillMember,
    OomKill,
    PauseMember,
    DropPackets,
    PowerOffNode,
    StopKubelet,
    StopApiServer,
    FreezeApiServer,
    PauseOperator,
    InterceptOperator,
    ControlKubernetes,
    OwnNamespace,
    InspectVolumes,
    DamageVolumes,
    StopImageRegistry,
    ImpairBackupStore,
    RunCertManager,
    ExpandVolumes,
    CombineVolumes,
    NodeLocalVolumes,
    ZonalVolumes,
    TaintedControlPlane,
];
const OF_SIMULATED_PODS: [Ability; 4] =
    [DelayPackets, ImpairDisks, MarkPeerInactive, RunBackupPods];
const OF_OWN_OPERATOR: [Ability; 2] = [OwnOperator, RunOtherOperatorVersion];

/// The check of `expect N members for DURATION` that counts the operator's requests.
const IDLE_CHECK: &str = "the operator is idle while the cluster is stable";

/// Without the volumes, `expect the cluster recovers` assumes that a member that does not answer has no data.
const RECOVERY_CHECK: &str = "the cluster recovers if a copy of its data is left (in part)";

/// Only a real kubelet throttles or kills a container that exceeds its limits.
const LIMITS_CHECK: &str = "the members stay within their resource limits";

/// The longest part of a scenario line that a message quotes. A line with YAML can have thousands of characters.
const MAX_QUOTED_CHARS: usize = 80;

#[derive(Clone, Debug)]
pub(crate) struct WorldAbilities {
    kind: WorldKind,
    has: BTreeSet<Ability>,
    /// The etcd versions that can run, or `None` if any can.
    pub(super) etcd_versions: Option<BTreeSet<EtcdVersion>>,
}

impl WorldAbilities {
    fn new(kind: WorldKind, abilities: &[&[Ability]]) -> Self {
        Self { kind, has: abilities.concat().into_iter().collect(), etcd_versions: None }
    }

    fn of_sim() -> Self {
        let only_here = [SetLatency, InterceptBackupPods, ServeS3, DenyRequestsInMesh];
        let all = [&OF_SIMULATED_KUBERNETES[..], &OF_SIMULATED_PODS, &OF_OWN_OPERATOR, &only_here];
        Self::new(WorldKind::Sim, &all)
    }

    /// `operator` holds the abilities that depend on the operator under test.
    pub(crate) fn of_serve(operator: &[Ability]) -> Self {
        Self::new(WorldKind::Serve, &[&OF_SIMULATED_KUBERNETES, &OF_SIMULATED_PODS, operator])
    }

    #[cfg(target_os = "linux")]
    fn of_process(
        etcds: &[super::EtcdBinary],
        operator: &[Ability],
    ) -> Result<Self, WorldSetupError> {
        let mut all =
            Self::new(WorldKind::Process, &[&OF_SIMULATED_KUBERNETES, &[ServeS3], operator]);
        let supported =
            etcds.iter().filter_map(|it| Some((it, super::supported_version(it).ok()?)));
        let (usable, versions): (Vec<_>, BTreeSet<_>) = supported.unzip();
        if let (Some(unsupported), true) = (etcds.first(), usable.is_empty()) {
            super::supported_version(unsupported)?;
        }
        if super::process::operator_binary().is_some()
            && usable.iter().all(|it| it.etcdutl().is_some())
        {
            all.has.insert(RunBackupPods);
        }
        Ok(Self { etcd_versions: (!versions.is_empty()).then_some(versions), ..all })
    }

    /// Returns the abilities of the world that the options select, without preparing it. If etcd or the cluster cannot
    /// be found, also returns a warning that says what was assumed instead.
    pub(crate) fn detect(
        kind: WorldKind,
        etcd_path: Option<&Path>,
        options: &KubeOptions,
    ) -> Result<(Self, Option<String>), WorldSetupError> {
        match kind {
            WorldKind::Sim => Ok((Self::of_sim(), None)),
            WorldKind::Serve => Ok((Self::of_serve(&[]), None)),
            #[cfg(target_os = "linux")]
            WorldKind::Process => match super::EtcdBinary::find_all(etcd_path) {
                Err(super::process::FindEtcdError::NotFound) => {
                    let warning = "no etcd was found, so every version is assumed to be available";
                    Ok((Self::of_process(&[], &OF_OWN_OPERATOR)?, Some(warning.to_owned())))
                }
                found => {
                    let etcds = found.map_err(|it| WorldSetupError(it.to_string()))?;
                    Ok((Self::of_process(&etcds, &OF_OWN_OPERATOR)?, None))
                }
            },
            #[cfg(not(target_os = "linux"))]
            WorldKind::Process => Err(super::process_world_needs_linux(etcd_path)),
            WorldKind::Kube => {
                let own = kube::abilities::of_options(options, &super::host_commands(options)?);
                let cluster = kube::abilities::of_cluster(options);
                let warning = cluster.as_ref().err().map(|why| {
                    format!("a cluster without zones or add-ons is assumed, after this {why}")
                });
                Ok((
                    Self::new(kind, &[&own, &cluster.unwrap_or_else(|_| vec![CombineVolumes])]),
                    warning,
                ))
            }
        }
    }

    pub(crate) fn has(&self, ability: &Ability) -> bool {
        match (ability, &self.etcd_versions) {
            (RunEtcd(version), Some(versions)) => versions.contains(version),
            (RunEtcd(_), None) => true,
            _ => self.has.contains(ability),
        }
    }

    pub(crate) fn has_all(&self, abilities: &[Ability]) -> bool {
        abilities.iter().all(|it| self.has(it))
    }

    /// Returns `desired` if it can run. Otherwise returns the newest version that can, of the same minor version if
    /// there is one.
    pub(crate) fn nearest_etcd_version(&self, desired: EtcdVersion) -> EtcdVersion {
        let versions = self.etcd_versions.iter().flatten().copied();
        versions.max_by_key(|it| (*it == desired, it.minor == desired.minor)).unwrap_or(desired)
    }

    /// Returns the etcd version to start `scenario` with. One that changes the version gets no substitute.
    pub(crate) fn etcd_version_for(&self, scenario: &Scenario) -> EtcdVersion {
        let desired = scenario.cluster.version;
        if scenario.changes_etcd_version() { desired } else { self.nearest_etcd_version(desired) }
    }

    /// Returns `scenario` with the etcd version that it starts with here, if it can run.
    pub(crate) fn fit(
        &self,
        mut scenario: Scenario,
        planted: Option<&PlantedBug>,
    ) -> Result<Scenario, MissingAbilities> {
        scenario.cluster.version = self.etcd_version_for(&scenario);
        self.check_can_run(&scenario, planted).map(|()| scenario)
    }

    /// Fails unless this world has everything that `scenario` and `planted` need.
    pub(crate) fn check_can_run(
        &self,
        scenario: &Scenario,
        planted: Option<&PlantedBug>,
    ) -> Result<(), MissingAbilities> {
        let mut needs = scenario.needs();
        for bug in planted.iter() {
            needs.extend(bug.needs().iter().map(|it| (*it, format!("--planted {}", bug.name))));
        }
        self.check_has_all(needs)
    }

    /// `needs` pairs each ability with the scenario line or the option that needs it.
    pub(crate) fn check_has_all(
        &self,
        needs: impl IntoIterator<Item = (Ability, String)>,
    ) -> Result<(), MissingAbilities> {
        let missing: Vec<_> = needs.into_iter().filter(|(it, _)| !self.has(it)).collect();
        if missing.is_empty() { Ok(()) } else { Err(MissingAbilities { kind: self.kind, missing }) }
    }

    /// Returns the checks that are inactive for the scenarios of a fuzzing campaign, which may be unscripted.
    pub(crate) fn inactive_checks_of_campaign(&self) -> Vec<String> {
        let mut checks = self.checks_that_are_always_inactive();
        checks.extend((!self.has(&InspectVolumes)).then(|| RECOVERY_CHECK.to_owned()));
        checks
    }

    fn checks_that_are_always_inactive(&self) -> Vec<String> {
        let mut checks = inactive_invariants(|it| self.has(it));
        if !self.has_all(&[ControlKubernetes, OwnOperator]) {
            checks.push(NO_ERROR_LOGGED_INVARIANT.to_owned());
            checks.extend(crate::checks::facts::FACT_RULES.map(str::to_owned));
        }
        checks
    }

    /// Returns the names of the checks that cannot detect a violation when `scenario` runs here.
    pub(crate) fn inactive_checks(&self, scenario: &Scenario) -> Vec<String> {
        let mut checks = self.checks_that_are_always_inactive();
        let stays = |it: &Instruction| matches!(it, Instruction::Expect(Expectation::Stays { .. }));
        if !self.has(&InterceptOperator) && scenario.instructions().any(stays) {
            checks.push(IDLE_CHECK.to_owned());
        }
        if scenario.unscripted && !self.has(&InspectVolumes) {
            checks.push(RECOVERY_CHECK.to_owned());
        }
        if self.has(&ControlKubernetes) && scenario.sets_resource_limits() {
            checks.push(LIMITS_CHECK.to_owned());
        }
        checks
    }

    /// Returns the header lines of `scenario` that only tune timing, and that this world cannot apply.
    pub(crate) fn ignored_lines(&self, scenario: &Scenario) -> Vec<String> {
        let settings = scenario.surroundings.environment.non_default_settings();
        let ignored = settings.filter(|it| it.only_tunes_timing() && !self.has_all(it.needs()));
        ignored.map(|it| it.to_string()).collect()
    }
}

impl PreparedWorld {
    /// # Errors
    ///
    /// Fails if no etcd binary has a supported version, or if the real cluster does not respond.
    pub(crate) fn abilities(&self) -> Result<WorldAbilities, WorldSetupError> {
        match self {
            Self::Sim => Ok(WorldAbilities::of_sim()),
            #[cfg(target_os = "linux")]
            Self::Process { programs, foreign, .. } => {
                let operator = foreign.as_ref().map_or(&OF_OWN_OPERATOR[..], |it| it.abilities());
                WorldAbilities::of_process(programs, operator)
            }
            #[cfg(target_os = "linux")]
            Self::Serve { foreign, .. } => Ok(WorldAbilities::of_serve(foreign.abilities())),
            Self::Kube { options, commands } => {
                let own = kube::abilities::of_options(options, commands);
                Ok(WorldAbilities::new(
                    WorldKind::Kube,
                    &[&own, &kube::abilities::of_cluster(options)?],
                ))
            }
        }
    }
}

/// Why a scenario cannot run in a world. Displays one line for each missing ability, with its remedy.
#[derive(Debug)]
pub(crate) struct MissingAbilities {
    kind: WorldKind,
    /// Each ability, with the first line that needs it.
    missing: Vec<(Ability, String)>,
}

impl MissingAbilities {
    /// Returns one line that names the abilities, and how to get the first.
    pub(crate) fn summary(&self) -> String {
        let abilities: Vec<String> = self.missing.iter().map(|(it, _)| it.to_string()).collect();
        let remedy = self.missing.first().map(|(it, _)| self.remedy(*it)).unwrap_or_default();
        format!("`--world {}` cannot {}. {remedy}", self.kind.name(), abilities.join(", or "))
    }

    /// Returns a scenario line that cannot run.
    pub(crate) fn first_line(self) -> String {
        self.missing.into_iter().next().map(|(_, line)| line).unwrap_or_default()
    }

    fn remedy(&self, ability: Ability) -> String {
        let remedy = match (self.kind, ability) {
            (WorldKind::Process, RunEtcd(_)) => "Pass --etcd with a folder that has this version",
            (WorldKind::Process, RunBackupPods) => {
                "Put `etcdutl` beside each etcd binary, and `operator` beside this program \
                 (`cargo build --bin operator`, or `cargo install` it too)"
            }
            (WorldKind::Process | WorldKind::Serve, RunOtherOperatorVersion) => {
                "Pass --beside with the command that starts that version"
            }
            (WorldKind::Process | WorldKind::Serve, OwnOperator) => "Remove the line",
            (WorldKind::Kube, _) => return kube::abilities::remedy(ability),
            _ => "Use `--world sim`",
        };
        remedy.to_owned()
    }
}

impl fmt::Display for MissingAbilities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`--world {}` lacks what the scenario needs:", self.kind.name())?;
        for (ability, line) in &self.missing {
            let quoted: String = line.chars().take(MAX_QUOTED_CHARS).collect();
            let ellipsis = if quoted.len() < line.len() { "…" } else { "" };
            let remedy = self.remedy(*ability);
            write!(f, "\n  - It cannot {ability}, for `{quoted}{ellipsis}`. {remedy}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use chaos::mutants::PLANTED_BUGS;

    use super::*;
    use crate::scenario::{library, parse, parse_version};

    #[test]
    fn the_simulator_runs_everything_with_every_check_but_resource_limits() {
        let sim = WorldAbilities::of_sim();
        for entry in library::all_built_in().expect("scenarios") {
            assert!(sim.check_can_run(&entry.scenario, None).is_ok(), "{}", entry.name);
            let limits = entry.scenario.sets_resource_limits().then_some(LIMITS_CHECK);
            assert_eq!(sim.inactive_checks(&entry.scenario), limits.as_slice());
            assert!(sim.ignored_lines(&entry.scenario).is_empty());
        }
        assert!(PLANTED_BUGS.iter().all(|bug| sim.has_all(bug.needs())));
    }

    #[test]
    fn only_a_scenario_that_keeps_its_etcd_version_gets_a_substitute() {
        let version = |text| parse_version(text).expect("a version");
        let etcd_versions = Some(["3.5.21", "3.5.26", "3.6.16"].map(version).into());
        let world = WorldAbilities { etcd_versions, ..WorldAbilities::of_sim() };
        let start = |header, line| {
            let text = format!(
                "cluster a: size 1, version {header}\nstep \"a\"\ncreate the cluster\n{line}"
            );
            world.etcd_version_for(&parse(&text).expect("a scenario")).to_string()
        };
        assert_eq!(start("3.5.21", ""), "3.5.21");
        assert_eq!(start("3.5.23", ""), "3.5.26");
        assert_eq!(start("3.7.1", ""), "3.6.16");
        assert_eq!(start("3.5.36", "upgrade to 3.6.16"), "3.5.36");
    }
}
