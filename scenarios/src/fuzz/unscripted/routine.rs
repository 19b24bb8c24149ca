//! Generates *routine* scenarios: a few everyday tasks and single failures, with a nearly default spec on scarce nodes.
//!
//! A long scenario seldom shows that the operator is stuck after an ordinary task, because one of its later operations
//! usually changes the state again.

use chaos::{
    faults::{Fault, FaultLocation},
    targeting::FaultTarget,
};
use operator::cluster::identity::RESTORE_ANNOTATION;
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use serde_json::{Value, json};
use simulator::{determinism::Seed, kubernetes::control_plane::VolumeTopology};

use super::{
    Ending, SpecGenerator, UnscriptedGenerator, choose_weighted, scarcity, span_from_secs,
};
use crate::{
    inputs::{INPUT_TABLE, WhenInputCanBeSet::FirstCreation},
    scenario::{KubernetesSetup, actions::data::FILL_DATABASE},
};

const SIZES: [u64; 2] = [3, 5];
/// The fields that a routine edit changes. Each restarts or replaces the members.
const EDITED_FIELDS: [&str; 3] = ["version", "options.logLevel", "storage.size"];
/// The quota of the smallest volume.
const QUOTA_MEBIBYTES: u32 = 256;

#[derive(Clone, Copy)]
enum Task {
    Scale,
    Edit,
    /// A fault on one member or its node.
    Fail,
    FillDatabase,
    RestoreInPlace,
    RestoreNamespace,
}

const TASK_WEIGHTS: [(Task, f64); 6] = [
    (Task::Scale, 3.0),
    (Task::Edit, 1.0),
    (Task::Fail, 3.0),
    (Task::FillDatabase, 1.0),
    (Task::RestoreInPlace, 2.0),
    (Task::RestoreNamespace, 1.0),
];

impl UnscriptedGenerator {
    pub(super) fn for_routine(seed: Seed, kinds: &[Fault]) -> (Self, KubernetesSetup) {
        let random = &mut seed.stream("routine setup");
        let mut setup = KubernetesSetup::default();
        setup.environment.nodes = random.random_range(3..=6);
        let is_zonal = random.random_bool(0.75);
        setup.places.volumes = if is_zonal { VolumeTopology::Zone } else { VolumeTopology::Node };
        let mut spec = SpecGenerator::with_random_initial_spec(random, false, |it| {
            EDITED_FIELDS.contains(&it)
        });
        spec.apply_merge_patch_if_allowed(&json!({"size": SIZES.choose(random)}), FirstCreation);
        if let Some(store) = random_backup_store(random) {
            spec.apply_merge_patch_if_allowed(&json!({"backup": {"store": store}}), FirstCreation);
        }
        scarcity::add_scarcity(random, &mut setup, &mut spec);
        let ending = Ending::draw(&mut seed.stream("ending"));
        let generator = Self::with_spec(seed, kinds, &setup, spec, None);
        (Self { ending, short_waits_left: 0, ..generator }, setup)
    }

    pub(super) fn push_routine_tasks(&mut self) {
        for _ in 0..self.random.random_range(1..=3) {
            let chosen = choose_weighted(&mut self.random, &TASK_WEIGHTS, |it| it.1);
            if chosen.is_some_and(|(task, _)| self.try_push_task(task)) {
                let millis = self.random.random_range(20..=60) * 1_000;
                self.push_wait_instruction(millis);
            }
        }
        self.push_wait_instruction(1_000);
    }

    fn try_push_task(&mut self, task: Task) -> bool {
        match task {
            Task::Scale => {
                let other = SIZES.into_iter().find(|it| *it != self.spec.cluster_size());
                let patch = self.spec.edit_with_patch(&json!({"size": other}));
                self.try_push_patch(patch)
            }
            Task::Edit => {
                let patch = self.spec.random_edit(&mut self.random);
                self.try_push_patch(patch)
            }
            Task::Fail => self.try_push_single_failure(),
            Task::FillDatabase => self.push_if_valid(FILL_DATABASE.with_number(QUOTA_MEBIBYTES)),
            Task::RestoreInPlace => self.try_push_backup_and_restore(),
            Task::RestoreNamespace => self.try_push_namespace_restore(),
        }
    }

    fn try_push_single_failure(&mut self) -> bool {
        let mut kinds = self.kinds.clone();
        kinds.retain(|it| {
            let definition = it.definition();
            matches!(definition.place, FaultLocation::Member | FaultLocation::Node)
                && definition.is_drawn
                && definition.damage.is_none()
                && it.peer().is_none()
        });
        let kind = choose_weighted(&mut self.random, &kinds, |it| it.definition().probability);
        let lasts = span_from_secs(self.random.random_range(5..=120));
        let fault = kind.map(|it| it.with_target(FaultTarget::Any).with_duration(lasts));
        fault.is_some_and(|it| self.try_push_fault(it))
    }

    fn try_push_backup_and_restore(&mut self) -> bool {
        let backup = INPUT_TABLE.actions.iter().find(|it| it.needs == ["backup.store"]);
        if !self.spec.has_field("backup.store")
            || !backup.is_some_and(|it| self.try_append_random_instruction(&it.lines))
        {
            return false;
        }
        self.push_wait_instruction(20_000);
        self.try_push_annotation(RESTORE_ANNOTATION, "${clusterID}/${backup}")
    }
}

fn random_backup_store(random: &mut SmallRng) -> Option<Value> {
    let credentials = json!({"name": "store-credentials"});
    match random.random_range(0..3) {
        0 => Some(json!({"volume": {"claimName": "backups"}})),
        1 => Some(json!({"s3": {
            "bucket": "backups", "endpoint": "http://s3.test:9000", "credentialsSecretRef": credentials,
        }})),
        _ => None,
    }
}
