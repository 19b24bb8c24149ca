//! Faults of the operator process. A killed operator restarts after a short delay, like a Deployment's pod.

use std::{sync::Arc, time::Duration};

use simulator::{
    net::{HostId, KillMode, Net},
    world::{Interceptor, operator_options},
};

use super::{
    DEFAULT_DEFINITION, FaultDefinition, FaultLocation, other_build::OlderOperatorInterceptor,
    ready_future,
};
use crate::{
    targeting::CallTiming,
    world::{ActiveFault, WorldResult, operator_kill_coverage_key, unsupported_error},
};

/// How long a killed simulated host stays on the network, so that its peers can see their connections close.
const HOST_REMOVAL_DELAY: Duration = Duration::from_secs(1);

const OPERATOR_FAULT_DEFAULTS: FaultDefinition =
    FaultDefinition { place: FaultLocation::Operator, ..DEFAULT_DEFINITION };

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        words: "kill the operator",
        cause: "simulates a crash, upgrade or eviction of the operator's pod",
        begin: |it| it.world.kill_operator(),
        ..OPERATOR_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "stop the operator for <duration>",
        cause: "simulates a failure of the operator's node, or an operator Deployment that is \
                scaled to zero",
        begin: |it| it.world.stop_operator(it),
        ..OPERATOR_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "pause the operator for <duration>",
        cause: "simulates an operator process that is suspended by a VM live migration or by CPU \
                throttling",
        begin: |it| it.world.pause_operator(it),
        ..OPERATOR_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "run two operators for <duration>",
        cause: "simulates a duplicate operator installation, or a paused leader that resumes \
                after another replica has taken over the Lease",
        begin: |it| ready_future(run_second_operator(it, None)),
        ..OPERATOR_FAULT_DEFAULTS
    },
    FaultDefinition {
        words: "run a second operator of another version for <duration>",
        older_words: Some("run an operator of another build beside ours for <duration>"),
        cause: "simulates a different operator version that runs on a developer's laptop or in a \
                second installation",
        odds: 0.05,
        begin: |it| ready_future(run_second_operator(it, Some(Arc::new(OlderOperatorInterceptor)))),
        ..OPERATOR_FAULT_DEFAULTS
    },
    // The call is never sent.
    FaultDefinition {
        words: "kill the operator before its <nth> <call>",
        cause: "simulates an operator crash in the middle of a sequence of writes",
        meets: |call| Some(operator_kill_coverage_key(CallTiming::Before, call)),
        begin: |it| ready_future(schedule_operator_kill(it, CallTiming::Before)),
        ..OPERATOR_FAULT_DEFAULTS
    },
    // The call takes effect, but the operator never sees the response.
    FaultDefinition {
        words: "kill the operator after its <nth> <call>",
        cause: "simulates an operator crash in the middle of a sequence of writes",
        meets: |call| Some(operator_kill_coverage_key(CallTiming::After, call)),
        begin: |it| ready_future(schedule_operator_kill(it, CallTiming::After)),
        ..OPERATOR_FAULT_DEFAULTS
    },
];

fn run_second_operator(it: &ActiveFault, rewriter: Option<Arc<dyn Interceptor>>) -> WorldResult {
    if let Some(program) = it.world.program() {
        return program.run_beside(it, rewriter.is_some());
    }
    let kubernetes = it.kubernetes()?;
    let other = kubernetes.start_intercepted_operator(operator_options(), rewriter);
    let other = other.map_err(|error| unsupported_error(&format!(": {error}")))?;
    let net = Arc::clone(kubernetes.net());
    it.add_undo(move || kill_and_remove_host(&net, other.host()));
    Ok(())
}

pub(super) fn kill_and_remove_host(net: &Arc<dyn Net>, host: HostId) {
    net.kill(host, KillMode::Process);
    let net = Arc::clone(net);
    tokio::spawn(async move {
        tokio::time::sleep(HOST_REMOVAL_DELAY).await;
        net.remove_host(host);
    });
}

fn schedule_operator_kill(it: &ActiveFault, timing: CallTiming) -> WorldResult {
    let (interceptor, (nth, call)) = (Arc::clone(it.interceptor()?), it.call);
    interceptor.schedule_operator_kill(timing, nth, call);
    it.add_undo(move || interceptor.cancel_operator_kills());
    Ok(())
}
