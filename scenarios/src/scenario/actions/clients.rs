//! Actions that add etcd clients, or change how they connect.

use std::time::Duration;

use super::{ACTION_DEFAULTS, ActionDefinition};
use crate::scenario::state::require_condition;

pub(super) static ACTIONS: &[&ActionDefinition] =
    &[&WATCH_EVERY_MEMBER, &PIN_CLIENTS, &COMPACT_PERIODICALLY];

const MIN_COMPACTION_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) static WATCH_EVERY_MEMBER: ActionDefinition = ActionDefinition {
    syntax: "watch every member",
    meaning: "from now on, a client watches each voter and checks the order of its events. On real \
              etcd, any traffic starts these clients",
    perform: |user, _, _| {
        user.member_connections.watch_every_member();
        Box::pin(async { Ok(()) })
    },
    ..ACTION_DEFAULTS
};

pub(crate) static PIN_CLIENTS: ActionDefinition = ActionDefinition {
    syntax: "pin the clients to members",
    meaning: "from now on, each client of the `traffic` line connects to one voter instead of the \
              client Service, and stays with it while it is not ready",
    perform: |user, _, _| {
        user.member_connections.pin_clients();
        Box::pin(async { Ok(()) })
    },
    ..ACTION_DEFAULTS
};

pub(crate) static COMPACT_PERIODICALLY: ActionDefinition = ActionDefinition {
    syntax: "compact etcd every <duration>",
    meaning: "from now on, a client compacts etcd at this interval and keeps one interval of \
              history, as kube-apiserver does",
    check_and_update_state: |state, it| {
        state.require_cluster()?;
        let is_long_enough = it.duration_arg().duration() >= MIN_COMPACTION_INTERVAL;
        require_condition(is_long_enough, "the interval must be at least 100ms")
    },
    perform: |user, _, it| {
        user.start_compacting_client(it.duration_arg().duration());
        Box::pin(async { Ok(()) })
    },
    ..ACTION_DEFAULTS
};
