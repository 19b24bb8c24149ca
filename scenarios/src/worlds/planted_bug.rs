//! Starts the background task of a planted bug: a deliberate operator bug that the checks must detect.

use chaos::{
    mutants::{PlantedBugMechanism, extra_action},
    world::NAMESPACE,
};
use simulator::world::{Operator, World};
use tokio::task::JoinSet;

use crate::report::run::RunRequest;

/// If `request` plants a deliberate operator bug that takes extra actions, such as deleting a PVC, spawns a task that
/// takes those actions. Otherwise, returns an empty set.
pub(super) fn spawn_planted_bug_tasks(
    world: &World,
    request: &RunRequest,
    operator: &Operator,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    if let Some(PlantedBugMechanism::Besides(actions)) = request.planted.map(|bug| bug.how) {
        let (world, operator) = (world.clone(), operator.clone());
        tasks.spawn(extra_action::inject_harmful_actions(actions, world, operator, NAMESPACE));
    }
    tasks
}
