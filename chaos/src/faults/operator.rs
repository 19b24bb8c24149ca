//! Faults of the operator process. A killed operator restarts after a short delay, like a Deployment's pod.

use std::{sync::Arc, time::Duration};

use simulator::{
    net::{HostId, HostKillMode, Net},
    world::{OutgoingCallInterceptor, operator_options},
};

use super::{
    DEFAULT_FAULT_DEFINITION, FaultDefinition, FaultLocation, other_build::MimicOlderOperator,
    ready_future,
};
use crate::{
    targeting::OperatorKillTiming,
    world::{
        Ability, ActiveFault, FaultState, SharedEffect, WorldOperationError, WorldResult,
        coverage_key_for_operator_kill,
    },
};

/// The delay between killing a host's process and removing the host from the simulated network. It gives the peers time
/// to see their connections close.
const HOST_REMOVAL_AFTER_KILL_DELAY: Duration = Duration::from_secs(1);

const OPERATOR_FAULT_DEFAULTS: FaultDefinition =
    FaultDefinition { place: FaultLocation::Operator, ..DEFAULT_FAULT_DEFINITION };

pub(super) const SUSPEND_OPERATOR: FaultDefinition = FaultDefinition {
    name: "pause the operator",
    syntax: "pause the operator for <duration>",
    cause: "suspends the operator process, as a VM live migration or CPU throttling would",
    needs: &[Ability::PauseOperator],
    inject: |it| it.world.pause_operator(it),
    ..OPERATOR_FAULT_DEFAULTS
};

/// The fault that runs a second operator, which imitates another version of this project's operator.
pub const RUN_OTHER_OPERATOR_VERSION: FaultDefinition = FaultDefinition {
    name: "run an operator of another build beside ours",
    syntax: "run a second operator of another version for <duration>",
    cause: "starts a second operator that imitates a different operator version. This \
            simulates an operator left running on a developer's laptop or in another \
            installation",
    needs: &[Ability::ControlKubernetes, Ability::RunOtherOperatorVersion],
    probability: 0.05,
    inject: |it| ready_future(run_second_operator(it, Some(Arc::new(MimicOlderOperator)))),
    ..OPERATOR_FAULT_DEFAULTS
};

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        name: "kill the operator",
        syntax: "kill the operator",
        cause: "kills the operator process, as in a crash, upgrade or eviction. The operator \
                restarts after a short delay",
        inject: |it| Box::pin(kill_operator(it)),
        ..OPERATOR_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "stop the operator",
        syntax: "stop the operator for <duration>",
        cause: "keeps the operator down, as when its node fails or its Deployment is scaled to \
                zero",
        inject: |it| it.world.stop_operator(it),
        ..OPERATOR_FAULT_DEFAULTS
    },
    SUSPEND_OPERATOR,
    FaultDefinition {
        name: "run two operators",
        syntax: "run two operators for <duration>",
        cause: "starts a second operator beside the first. This happens when the operator is \
                installed twice, or when a paused replica resumes after losing the leader Lease",
        needs: &[Ability::ControlKubernetes],
        inject: |it| ready_future(run_second_operator(it, None)),
        ..OPERATOR_FAULT_DEFAULTS
    },
    RUN_OTHER_OPERATOR_VERSION,
    // The call is never sent.
    FaultDefinition {
        name: "kill the operator before a call",
        syntax: "kill the operator before its <nth> <call>",
        cause: "kills the operator just before it sends a call to Kubernetes or etcd. NTH is \
                `next`, `2nd` and so on. CALL is a kind of call, such as `write`, `deletion` or \
                `MemberAdd`",
        needs: &[Ability::InterceptOperator],
        coverage_target: |call| {
            Some(coverage_key_for_operator_kill(OperatorKillTiming::Before, call))
        },
        inject: |it| ready_future(schedule_operator_kill(it, OperatorKillTiming::Before)),
        ..OPERATOR_FAULT_DEFAULTS
    },
    // The call takes effect, but the operator never sees the response.
    FaultDefinition {
        name: "kill the operator after a call",
        syntax: "kill the operator after its <nth> <call>",
        cause: "lets a call to Kubernetes or etcd take effect, then kills the operator before the \
                response arrives. NTH is `next`, `2nd` and so on. CALL is a kind of call, such as \
                `write`, `deletion` or `MemberAdd`",
        needs: &[Ability::InterceptOperator],
        coverage_target: |call| {
            Some(coverage_key_for_operator_kill(OperatorKillTiming::After, call))
        },
        inject: |it| ready_future(schedule_operator_kill(it, OperatorKillTiming::After)),
        ..OPERATOR_FAULT_DEFAULTS
    },
];

async fn kill_operator(fault: &ActiveFault) -> WorldResult {
    // The restart after the kill would end the other fault.
    if fault.effects.is_held(&SharedEffect::OperatorStopped) {
        fault.set_state(FaultState::NoEffect);
        return Ok(());
    }
    fault.world.kill_operator().await
}

fn run_second_operator(
    fault: &ActiveFault,
    rewriter: Option<Arc<dyn OutgoingCallInterceptor>>,
) -> WorldResult {
    if let Some(program) = fault.world.program() {
        return program.run_beside(fault, rewriter.is_some());
    }
    let kubernetes = fault.kubernetes()?;
    let other = kubernetes.start_intercepted_operator(operator_options(), rewriter);
    let other = other.map_err(|error| WorldOperationError::Host {
        doing: "a second operator".to_owned(),
        why: error.to_string(),
    })?;
    let net = Arc::clone(kubernetes.net());
    fault.add_undo(move || kill_and_remove_host(&net, other.host()));
    Ok(())
}

pub(super) fn kill_and_remove_host(net: &Arc<dyn Net>, host: HostId) {
    net.kill(host, HostKillMode::Process);
    let net = Arc::clone(net);
    tokio::spawn(async move {
        tokio::time::sleep(HOST_REMOVAL_AFTER_KILL_DELAY).await;
        net.remove_host(host);
    });
}

fn schedule_operator_kill(fault: &ActiveFault, timing: OperatorKillTiming) -> WorldResult {
    let (interceptor, (nth, call)) = (Arc::clone(fault.interceptor()?), fault.call);
    let id = interceptor.schedule_operator_kill(timing, nth, call);
    let for_undo = Arc::clone(&interceptor);
    fault.add_undo(move || for_undo.cancel_operator_kill(id));
    fault.waits_until(move || !interceptor.is_operator_kill_pending(id));
    Ok(())
}
