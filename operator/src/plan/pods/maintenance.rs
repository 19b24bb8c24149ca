//! Decides whether healthy members may be disrupted, based on the maintenance windows and the user's approval.
//!
//! Invariants: repairs and scaling never wait for a window.

use jiff::{SignedDuration, Timestamp, civil::DateTime, tz::TimeZone};

use super::template;
use crate::{
    api::MaintenanceWindowState, api::StepAction, cluster::identity::MAINTENANCE_ANNOTATION,
    observe::Observed, plan::Waiting, resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION,
    validate::Desired,
};

const APPROVAL_VALIDITY_PERIOD: SignedDuration = SignedDuration::from_hours(24);

/// Whether maintenance must wait: no maintenance window is open, and the user has not approved it by annotation.
pub(crate) fn is_outside_maintenance_window(desired: &Desired, now: Timestamp) -> bool {
    maintenance_window_state(desired, now) != MaintenanceWindowState::Open
}

fn maintenance_window_state(desired: &Desired, now: Timestamp) -> MaintenanceWindowState {
    let windows = desired.maintenance.as_ref().filter(|_| !is_maintenance_approved(desired, now));
    windows.map_or(MaintenanceWindowState::Open, |windows| windows.state_at(now))
}

/// Returns the reason for waiting if the maintenance window is closed. `what` describes the deferred work.
pub(in crate::plan) fn why_waiting_for_maintenance_window(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    what: String,
) -> Option<Waiting> {
    let MaintenanceWindowState::Closed(opens) = maintenance_window_state(desired, now) else {
        return None;
    };
    let unread = desired.approved_at.clone().filter(|it| parse_approval_time(it).is_none());
    let (name, namespace) = (&desired.identity.name, &desired.identity.namespace);
    let approval = StepAction::Annotate { key: MAINTENANCE_ANNOTATION.to_owned(), value: None };
    let command = approval.render(name, namespace);
    // Differences that come from a new operator release are not a spec edit.
    let mut pods = observed.pods.values();
    let is_edited = pods.any(|pod| {
        template::is_pod_outdated(desired, pod) && pod.rendering == POD_TEMPLATE_RENDERER_VERSION
    });
    Some(Waiting::OutsideWindow { what, opens, word: command, unread, is_edited })
}

fn is_maintenance_approved(desired: &Desired, now: Timestamp) -> bool {
    let since = desired.approved_at.as_deref().and_then(parse_approval_time);
    since.is_some_and(|since| since <= now && now.duration_since(since) < APPROVAL_VALIDITY_PERIOD)
}

/// Parses the approval annotation: a timestamp, or a date or date-time in UTC.
fn parse_approval_time(text: &str) -> Option<Timestamp> {
    let text = text.trim();
    let in_utc = || {
        let time = text.parse::<DateTime>().ok()?;
        time.to_zoned(TimeZone::UTC).ok().map(|it| it.timestamp())
    };
    text.parse().ok().or_else(in_utc)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_is_a_time_or_a_day() {
        let read = |text: &str| parse_approval_time(text).map(|it| it.to_string());
        let evening = Some("2026-12-24T18:00:00Z".to_owned());
        for text in ["2026-12-24T18:00:00Z", " 2026-12-24T19:00:00+01:00 ", "2026-12-24 18:00"] {
            assert_eq!(read(text), evening, "{text}");
        }
        assert_eq!(read("2026-12-24").as_deref(), Some("2026-12-24T00:00:00Z"));
        assert_eq!((read("now"), read("true"), read("")), (None, None, None));
    }
}
