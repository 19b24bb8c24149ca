//! Faults of the operator's process.
//!
//! Always holds: a killed operator comes back by itself after a moment, as a Deployment's pod does.

use std::{sync::Arc, time::Duration};

use chaos::fault::Moment;
use simulator::{
    net::{Death, HostId, Net},
    world::{Wire, operator_options},
};

use super::{Place, Row, USUAL, at_once, other_build::OtherBuild};
use crate::world::{Done, Strike, died, lacks};

/// Peers of a host that ends have heard of it after this long.
const HEARD_OF: Duration = Duration::from_secs(1);

const OF_THE_OPERATOR: Row = Row { place: Place::Operator, ..USUAL };

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "kill the operator",
        cause: "a crash, an upgrade, an eviction",
        begin: |it| it.world.kill_operator(),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "stop the operator for <duration>",
        cause: "a node that is lost, a Deployment scaled to zero",
        begin: |it| it.world.stop_operator(it),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "pause the operator for <duration>",
        cause: "a virtual machine that is moved, a CPU limit that is used up",
        begin: |it| it.world.pause_operator(it),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "run two operators for <duration>",
        cause: "a lease that ran out while its holder was paused; two installations",
        begin: |it| at_once(run_beside(it, None)),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "run an operator of another build beside ours for <duration>",
        cause: "one on somebody's laptop or of a second release, while another version is deployed",
        odds: 0.05,
        begin: |it| at_once(run_beside(it, Some(Arc::new(OtherBuild)))),
        ..OF_THE_OPERATOR
    },
    // The call does not happen.
    Row {
        words: "kill the operator before its <nth> <call>",
        cause: "a crash in the middle of a sequence of writes",
        meets: |call| Some(died(Moment::Before, call)),
        begin: |it| at_once(kill_at(it, Moment::Before)),
        ..OF_THE_OPERATOR
    },
    // The call happens; its answer is never seen.
    Row {
        words: "kill the operator after its <nth> <call>",
        cause: "a crash in the middle of a sequence of writes",
        meets: |call| Some(died(Moment::After, call)),
        begin: |it| at_once(kill_at(it, Moment::After)),
        ..OF_THE_OPERATOR
    },
];

fn run_beside(it: &Strike, wire: Option<Arc<dyn Wire>>) -> Done {
    if let Some(program) = it.world.program() {
        return program.run_beside(it, wire.is_some());
    }
    let kubernetes = it.kubernetes()?;
    let other = kubernetes.start_operator_on(operator_options(), wire);
    let other = other.map_err(|error| lacks(&format!(": {error}")))?;
    let net = Arc::clone(kubernetes.net());
    it.ends_by(move || lay_off(&net, other.host()));
    Ok(())
}

/// Ends a host for good. Its address is given back later: its peers have to hear of the end first.
pub(super) fn lay_off(net: &Arc<dyn Net>, host: HostId) {
    net.kill(host, Death::Process);
    let net = Arc::clone(net);
    tokio::spawn(async move {
        tokio::time::sleep(HEARD_OF).await;
        net.remove_host(host);
    });
}

fn kill_at(it: &Strike, moment: Moment) -> Done {
    let (wire, (nth, call)) = (Arc::clone(it.wire()?), it.call);
    wire.kill_at(moment, nth, call);
    it.ends_by(move || wire.forget_kills());
    Ok(())
}
