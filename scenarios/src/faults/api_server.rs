//! Faults of Kubernetes' API.
//!
//! Always holds: the objects that the API server stores stay as they are.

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

/// How much later a slow API server answers.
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
        cause: "a control plane without quorum of its own, or out of memory",
        begin: |it| it.world.freeze_api_server(it),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "slow down the API server for <duration>",
        cause: "an overloaded control plane: every answer takes 2 s longer",
        begin: |it| at_once(rule(it, |_, _| Some(Ruling::Late(SLOWER)))),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "slow down the API server by <delay> for <duration>",
        cause: "an overloaded control plane: every answer to the operator takes so much longer",
        is_drawn: false,
        begin: |it| {
            let delay = it.delay;
            at_once(rule(it, move |_, _| Some(Ruling::Late(delay))))
        },
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server refuse writes for <duration>",
        cause: "Kubernetes' own etcd without space: no write of the operator is taken, nor of simulated controllers",
        begin: |it| at_once(refuse_all(it, Outage::Storage)),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server refuse some writes for <duration>",
        cause: "one of two API servers that cannot write: every other write of the operator",
        begin: |it| {
            at_once(rule(it, |call, odd| (odd && call.writes).then(|| refusal(Outage::Storage))))
        },
        ..OF_THE_API_SERVER
    },
    // The operator goes on to lead, and tries again and again.
    Row {
        words: "let a webhook refuse writes for <duration>",
        cause: "a webhook that is down: no write of simulated controllers is taken, nor of the operator but for its Lease",
        begin: |it| at_once(refuse_all(it, Outage::Webhook)),
        ..OF_THE_API_SERVER
    },
    Row {
        words: "let the API server see conflicts for <duration>",
        cause: "somebody else who writes the same objects: every other write of the operator",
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
        cause: "priority and fairness under load: every other request of the operator",
        begin: |it| {
            at_once(rule(it, |_, odd| odd.then(|| refuse(429, "TooManyRequests", "slow down"))))
        },
        ..OF_THE_API_SERVER
    },
    Row {
        words: "lose answers of the API server for <duration>",
        cause: "a load balancer that drops connections: every other write happens without an answer",
        begin: |it| {
            at_once(rule(it, |call, odd| (odd && call.writes).then_some(Ruling::LoseAnswer)))
        },
        ..OF_THE_API_SERVER
    },
    // What happens meanwhile is told afterwards, or by a new list.
    Row {
        words: "silence the watches for <duration>",
        cause: "a watch cache that lags behind; only the last state is seen",
        begin: |it| at_once(silence(it)),
        ..OF_THE_API_SERVER
    },
    // In the middle of it the operator is started anew, and from then on reads what was true when it began. What it
    // writes reaches the living API server.
    Row {
        words: "restart the operator on a stale API server for <duration>",
        cause: "several API servers, one of them behind: time travel (Sieve, OSDI 2022)",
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

/// The user is spared: a story has to go on as it is written.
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
            // A simulated operator can be killed.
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
