//! The first simulation of a process draws what the later ones draw.
//!
//! Alone in its file, so that nothing has run before it.

#[allow(unreachable_pub)]
#[path = "operator/stage/mod.rs"]
mod stage;

use std::{
    collections::hash_map::RandomState,
    hash::{BuildHasher, Hash, Hasher},
    time::Duration,
};

use serde_json::json;
use simulator::determinism::simulate;
use stage::Stage;
use tokio::time::sleep;

/// Keys of hash maps, which count those that were drawn before on the same thread.
fn drawn() -> (u64, u64) {
    fn one(state: impl BuildHasher) -> u64 {
        let mut hasher = state.build_hasher();
        0_u64.hash(&mut hasher);
        hasher.finish()
    }
    (one(RandomState::new()), one(ahash::RandomState::new()))
}

#[test]
fn what_is_made_once_per_process_leaves_no_trace_in_the_first_run() {
    let run = || {
        let body = async |simulation| {
            let stage = Stage::set(&simulation).await;
            let _operator = stage.operator("only");
            stage.create("demo", 1).await;
            stage.until_ready(1).await;
            stage.scale(3).await;
            stage.until_ready(3).await;
            stage.edit(json!({"version": "3.5.26"})).await;
            sleep(Duration::from_secs(60)).await;
            stage.delete("demo").await;
            sleep(Duration::from_secs(10)).await;
            (simulation.trace.hash(), drawn())
        };
        simulate(1, body).expect("a simulation")
    };
    let first = run();
    assert_eq!(first, run());
    assert_eq!(first, run());
}
