//! Rules that restart or repair member pods without changing the membership.

pub(super) mod blocking_pod;
pub(super) mod crash_backoff;
pub(super) mod displacing_pod;
pub(super) mod fence;
pub(super) mod isolated_member;
pub(super) mod login;
pub(super) mod lost_ca;
pub(super) mod maintenance;
pub(super) mod restart;
pub(super) mod restart_guard;
pub(super) mod rollout;
pub(super) mod startup_deadlock;
pub(super) mod template;
pub(super) mod unusable_pod;
