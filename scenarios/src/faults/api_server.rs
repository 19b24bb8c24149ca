//! Faults of the Kubernetes API server: outages, latency, rejected requests and stale reads.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use chaos::fault::Damage;
use simulator::{
    kubernetes::api::Outage,
    world::{Outgoing, Ruling},
};

use super::{Place, Row, USUAL, at_once, older_crd, operator::lay_off};
use crate::world::{Done, READ_THE_PAST, Strike, lacks, refuse};

/// The latency that a slow API server adds to each response.
const SLOWER: Duration = Duration::from_secs(2);

const OF_THE_API_SERVER: Row = Row { place: Place::ApiServer, ..USUAL };

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "take the API server away for <duration>",
        cause: "an upgrade of the control plane with a single API server",
        begin: |it| it.world.stop_api_server(it),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "freeze the API server for <duration>",
        cause: "a control plane that has lost its own etcd quorum, or is out of memory",
        begin: |it| it.world.freeze_api_server(it),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "slow down the API server for <duration>",
        cause: "an overloaded control plane: every response takes 2 s longer",
        begin: |it| at_once(rule(it, |_, _| Some(Ruling::Late(SLOWER)))),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "slow down the API server by <delay> for <duration>",
        cause: "an overloaded control plane: every response to the operator is delayed by this much",
        is_drawn: false,
        begin: |it| {
            let delay = it.delay;
            at_once(rule(it, move |_, _| Some(Ruling::Late(delay))))
        },
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server refuse writes for <duration>",
        cause: "Kubernetes' own etcd is out of space: all writes of the operator and of simulated \
             controllers are rejected",
        begin: |it| at_once(refuse_all(it, Outage::Storage)),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server refuse some writes for <duration>",
        cause: "one of two API servers cannot write: every second write of the operator is rejected",
        begin: |it| {
            at_once(rule(it, |call, odd| (odd && call.writes).then(|| refusal(Outage::Storage))))
        },
        ..OF_THE_API_SERVER
    },
    // Lease writes still succeed, so the operator stays the leader and keeps retrying.
    Row {
        words: "let a webhook refuse writes for <duration>",
        cause: "an admission webhook is down: writes of simulated controllers and of the operator \
             are rejected, except to its Lease",
        begin: |it| at_once(refuse_all(it, Outage::Webhook)),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server see conflicts for <duration>",
        cause: "another client writes the same objects: every second write of the operator conflicts",
        begin: |it| {
            at_once(rule(it, |call, odd| {
                let message = "the object has been modified";
                (odd && call.writes).then(|| refuse(409, "Conflict", message))
            }))
        },
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server throttle for <duration>",
        cause: "API Priority and Fairness under load: every second request of the operator is \
             throttled",
        begin: |it| {
            at_once(rule(it, |_, odd| odd.then(|| refuse(429, "TooManyRequests", "slow down"))))
        },
        ..OF_THE_API_SERVER
    },
    Row {
        words: "lose answers of the API server for <duration>",
        cause: "a load balancer drops connections: every second write succeeds, but its response \
             is lost",
        begin: |it| {
            at_once(rule(it, |call, odd| (odd && call.writes).then_some(Ruling::LoseAnswer)))
        },
        ..OF_THE_API_SERVER
    },
    // Changes made in the meantime are delivered afterwards, or by a relist.
    Row {
        words: "silence the watches for <duration>",
        cause: "a lagging watch cache: the operator only sees the final state",
        begin: |it| at_once(silence(it)),
        ..OF_THE_API_SERVER
    },
    // Halfway through, the operator restarts and reads the state from when the fault began. Its writes still go to the
    // live API server.
    Row {
        words: "restart the operator on a stale API server for <duration>",
        cause: "one of several API servers lags behind: time travel (Sieve, OSDI 2022)",
        meets: |_| Some(READ_THE_PAST.to_owned()),
        begin: |it| Box::pin(go_back(it)),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "apply an older CRD for <duration>",
        cause: "a rollback of the chart, or a stale copy in git: newer fields are pruned, and the user writes them again at the end",
        odds: 0.15,
        is_drawn: false,
        damage: Some(Damage::Schema),
        begin: |it| Box::pin(older_crd::begin(it)),
        ..OF_THE_API_SERVER
    },
];

fn refusal(outage: Outage) -> Ruling {
    let refusal = outage.refusal();
    refuse(refusal.code, refusal.reason, &refusal.message)
}

/// Rejects the writes of the operator and of simulated controllers. The user's writes still succeed, so that the
/// scenario can continue.
fn refuse_all(it: &Strike, outage: Outage) -> Done {
    rule(it, move |call, _| {
        let is_spared = outage == Outage::Webhook && call.name.ends_with(" leases");
        (call.writes && !is_spared).then(|| refusal(outage))
    })?;
    if let Some(kubernetes) = it.world.kubernetes().cloned() {
        kubernetes.with_api(|api| api.begin_outage(outage));
        it.ends_by(move || kubernetes.with_api(|api| api.end_outage(outage)));
    }
    Ok(())
}

fn rule(it: &Strike, rule: impl Fn(&Outgoing, bool) -> Option<Ruling> + Send + 'static) -> Done {
    let wire = Arc::clone(it.wire()?);
    let trace = it.world.kubernetes().map(|kubernetes| kubernetes.trace().clone());
    let number = wire.impose(rule, trace);
    it.ends_by(move || wire.lift(number));
    Ok(())
}

fn silence(it: &Strike) -> Done {
    let wire = Arc::clone(it.wire()?);
    wire.set_silent(true);
    it.ends_by(move || wire.set_silent(false));
    Ok(())
}

async fn go_back(it: &Strike) -> Done {
    let (wire, net) = (Arc::clone(it.wire()?), Arc::clone(it.kubernetes()?.net()));
    let started = it.kubernetes()?.start_stale_api_server().await;
    let (host, server) = started.map_err(|error| lacks(&format!(": {error}")))?;
    let over = Arc::new(AtomicBool::new(false));
    let (world, lasts, is_over) = (Arc::clone(&it.world), it.lasts, Arc::clone(&over));
    let reads = Arc::clone(&wire);
    tokio::spawn(async move {
        tokio::time::sleep(lasts / 2).await;
        if !is_over.load(Relaxed) {
            reads.read_from(Some(server));
            // Ignore the result: killing a simulated operator always succeeds.
            let _ = world.kill_operator().await;
        }
    });
    it.ends_by(move || {
        over.store(true, Relaxed);
        wire.read_from(None);
        lay_off(&net, host);
    });
    Ok(())
}
