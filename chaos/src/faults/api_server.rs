//! Faults of the Kubernetes API server: outages, latency, rejected requests and stale reads.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use simulator::{
    kubernetes::api::WriteOutageCause,
    world::{
        InterceptDecision::{self, Late, LoseAnswer},
        OutgoingCall,
    },
};

use super::{
    DEFAULT_FAULT_DEFINITION, FaultDefinition, FaultLocation, older_crd,
    operator::kill_and_remove_host, ready_future,
};
use crate::{
    targeting::FaultDamageKind,
    world::{
        Ability, ActiveFault, STALE_READ_COUNTER_NAME, SharedEffect, WorldOperationError,
        WorldResult, reject_call,
    },
};

const SLOW_RESPONSE_DELAY: Duration = Duration::from_secs(2);

const API_SERVER_FAULT_DEFAULTS: FaultDefinition = FaultDefinition {
    place: FaultLocation::ApiServer,
    needs: &[Ability::InterceptOperator],
    ..DEFAULT_FAULT_DEFINITION
};

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        name: "take the API server away",
        syntax: "stop the API server for <duration>",
        cause: "makes the API server unreachable, as during the upgrade of a control plane that \
                has only one API server",
        needs: &[Ability::StopApiServer],
        inject: |it| it.world.stop_api_server(it),
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "freeze the API server",
        syntax: "freeze the API server for <duration>",
        cause: "makes requests to the API server hang, as when the control plane has lost its own \
                etcd quorum or is out of memory",
        needs: &[Ability::FreezeApiServer],
        inject: |it| it.world.freeze_api_server(it),
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "slow down the API server",
        syntax: "slow down the API server for <duration>",
        cause: "delays each response to the operator by 2 s, as on an overloaded control plane",
        inject: |it| ready_future(intercept(it, |_, _| Some(Late(SLOW_RESPONSE_DELAY)))),
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "slow down the API server by",
        syntax: "slow down the API server by <delay> for <duration>",
        cause: "delays each response to the operator by the given time, as on an overloaded \
                control plane",
        is_drawn: false,
        inject: |it| {
            let delay = it.delay;
            ready_future(intercept(it, move |_, _| Some(Late(delay))))
        },
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "let the API server refuse writes",
        syntax: "let the API server reject writes for <duration>",
        cause: "rejects all writes from the operator and the simulated Kubernetes controllers, as \
                when the control plane's own etcd database is full",
        inject: |it| ready_future(reject_writes(it, WriteOutageCause::Storage)),
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "let the API server refuse some writes",
        syntax: "let the API server reject some writes for <duration>",
        cause: "rejects half of the operator's writes, as when one of two API servers cannot \
                write",
        inject: |it| {
            ready_future(intercept(it, |call, odd| {
                (odd && call.writes).then(|| reject_call_for_outage(WriteOutageCause::Storage))
            }))
        },
        ..API_SERVER_FAULT_DEFAULTS
    },
    // Lease writes still succeed, so the operator stays the leader and keeps retrying.
    FaultDefinition {
        name: "let a webhook refuse writes",
        syntax: "let a webhook reject writes for <duration>",
        cause: "rejects writes from the operator and the simulated Kubernetes controllers, as \
                when an admission webhook is down. The operator can still renew its Lease",
        inject: |it| ready_future(reject_writes(it, WriteOutageCause::Webhook)),
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "let the API server see conflicts",
        syntax: "let the API server return conflicts for <duration>",
        cause: "rejects half of the operator's writes with 409 Conflict, as when another client \
                writes the same objects",
        inject: |it| {
            ready_future(intercept(it, |call, odd| {
                let message = "the object has been modified";
                (odd && call.writes).then(|| reject_call(409, "Conflict", message))
            }))
        },
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "let the API server throttle",
        syntax: "let the API server throttle for <duration>",
        cause: "rejects half of the operator's requests with 429 Too Many Requests, as API \
                Priority and Fairness does under load",
        inject: |it| {
            ready_future(intercept(it, |_, odd| {
                odd.then(|| reject_call(429, "TooManyRequests", "slow down"))
            }))
        },
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "lose answers of the API server",
        syntax: "drop API server responses for <duration>",
        cause: "drops the responses to half of the operator's writes, as when a load balancer \
                drops connections. The writes still take effect",
        inject: |it| {
            ready_future(intercept(it, |call, odd| (odd && call.writes).then_some(LoseAnswer)))
        },
        ..API_SERVER_FAULT_DEFAULTS
    },
    // Changes made in the meantime are delivered afterwards, or by a relist.
    FaultDefinition {
        name: "silence the watches",
        syntax: "stall the watches for <duration>",
        cause: "holds back the operator's watch events, as when the API server's watch cache \
                lags. The operator may miss intermediate states",
        inject: |it| ready_future(pause_operator_watches(it)),
        ..API_SERVER_FAULT_DEFAULTS
    },
    // Halfway through, the operator restarts and reads the state from when the fault began. Its writes still go to the
    // live API server.
    FaultDefinition {
        name: "restart the operator on a stale API server",
        syntax: "restart the operator on a stale API server for <duration>",
        cause: "creates an API server replica that stops receiving updates. After half of \
                DURATION, the operator restarts and reads stale objects from that replica until \
                the fault ends. Based on the Sieve paper (OSDI 2022)",
        needs: &[Ability::InterceptOperator, Ability::ControlKubernetes],
        coverage_target: |_| Some(STALE_READ_COUNTER_NAME.to_owned()),
        inject: |it| Box::pin(restart_operator_on_stale_api_server(it)),
        ..API_SERVER_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "apply an older CRD",
        syntax: "apply an older CRD for <duration>",
        cause: "installs an older EtcdCluster CRD, as after a Helm rollback or a sync of a stale \
                CRD from git. The API server drops the fields that this CRD lacks. When the fault \
                ends, the current CRD and the dropped spec fields are restored",
        needs: &[Ability::ControlKubernetes, Ability::OwnOperator],
        probability: 0.15,
        is_drawn: false,
        damage: Some(FaultDamageKind::Schema),
        inject: |it| Box::pin(older_crd::install_older_crd(it)),
        ..API_SERVER_FAULT_DEFAULTS
    },
];

fn reject_call_for_outage(outage: WriteOutageCause) -> InterceptDecision {
    let error = outage.to_api_error();
    reject_call(error.code, error.reason, &error.message)
}

/// Rejects the writes of the operator and of simulated controllers. The user's writes still succeed, so that the
/// scenario can continue.
fn reject_writes(fault: &ActiveFault, outage: WriteOutageCause) -> WorldResult {
    intercept(fault, move |call, _| {
        let is_spared = outage == WriteOutageCause::Webhook && call.name.ends_with(" leases");
        (call.writes && !is_spared).then(|| reject_call_for_outage(outage))
    })?;
    if let Some(kubernetes) = fault.world.kubernetes().cloned() {
        kubernetes.with_api_server_state(|api| api.begin_outage(outage));
        let effect = if outage == WriteOutageCause::Webhook {
            SharedEffect::WritesRejectedByWebhook
        } else {
            SharedEffect::WritesRejectedByStorage
        };
        fault.hold(effect, move || kubernetes.with_api_server_state(|api| api.end_outage(outage)));
    }
    Ok(())
}

/// Applies `rule` to the operator's calls until `fault` ends.
fn intercept(
    fault: &ActiveFault,
    rule: impl Fn(&OutgoingCall, bool) -> Option<InterceptDecision> + Send + 'static,
) -> WorldResult {
    let interceptor = Arc::clone(fault.interceptor()?);
    let trace = fault.world.kubernetes().map(|kubernetes| kubernetes.trace().clone());
    let number = interceptor.add_fault_rule(rule, trace);
    fault.add_undo(move || interceptor.remove_fault_rule(number));
    Ok(())
}

fn pause_operator_watches(fault: &ActiveFault) -> WorldResult {
    let interceptor = Arc::clone(fault.interceptor()?);
    interceptor.set_watches_paused(true);
    fault.hold(SharedEffect::WatchesStalled, move || interceptor.set_watches_paused(false));
    Ok(())
}

async fn restart_operator_on_stale_api_server(fault: &ActiveFault) -> WorldResult {
    let interceptor = Arc::clone(fault.interceptor()?);
    let net = Arc::clone(fault.kubernetes()?.net());
    let started = fault.kubernetes()?.start_stale_api_server().await;
    let (host, server) = started.map_err(|error| WorldOperationError::Host {
        doing: "a stale API server".to_owned(),
        why: error.to_string(),
    })?;
    let over = Arc::new(AtomicBool::new(false));
    let (world, lasts, is_over) = (Arc::clone(&fault.world), fault.lasts, Arc::clone(&over));
    let reads = Arc::clone(&interceptor);
    let restarted = Arc::new(AtomicBool::new(false));
    let has_restarted = Arc::clone(&restarted);
    fault.waits_until(move || has_restarted.load(Relaxed));
    tokio::spawn(async move {
        tokio::time::sleep(lasts / 2).await;
        if !is_over.load(Relaxed) {
            reads.redirect_watches_and_paged_lists(Some(server));
            restarted.store(true, Relaxed);
            // Ignore the result: killing a simulated operator always succeeds.
            let _ = world.kill_operator().await;
        }
    });
    fault.add_undo(move || {
        over.store(true, Relaxed);
        interceptor.redirect_watches_and_paged_lists(None);
        kill_and_remove_host(&net, host);
    });
    Ok(())
}
