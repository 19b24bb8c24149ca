//! Faults of the operator process. A killed operator restarts after a short delay, like a Deployment's pod.

use std::{sync::Arc, time::Duration};

use chaos::fault::Moment;
use simulator::{
    net::{Death, HostId, Net},
    world::{Wire, operator_options},
};

use super::{Place, Row, USUAL, at_once, other_build::OtherBuild};
use crate::world::{Done, Strike, died, lacks};

/// The delay between killing a host and removing it, in which its peers see their connections close.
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
        cause: "a lost node, or a Deployment scaled to zero",
        begin: |it| it.world.stop_operator(it),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "pause the operator for <duration>",
        cause: "a VM live migration, or CPU throttling",
        begin: |it| it.world.pause_operator(it),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "run two operators for <duration>",
        cause: "a Lease that expired while its holder was paused, or two installations",
        begin: |it| at_once(run_beside(it, None)),
        ..OF_THE_OPERATOR
    },
    Row {
        words: "run an operator of another build beside ours for <duration>",
        cause: "a different operator version runs on a developer's laptop or from a second release",
        odds: 0.05,
        begin: |it| at_once(run_beside(it, Some(Arc::new(OtherBuild)))),
        ..OF_THE_OPERATOR
    },
    // The call is never sent.
    Row {
        words: "kill the operator before its <nth> <call>",
        cause: "a crash in the middle of a sequence of writes",
        meets: |call| Some(died(Moment::Before, call)),
        begin: |it| at_once(kill_at(it, Moment::Before)),
        ..OF_THE_OPERATOR
    },
    // The call takes effect, but the operator never sees the response.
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

/// Kills a host permanently. Releases its address after a delay, so that its peers first see their connections close.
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
