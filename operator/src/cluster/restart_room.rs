//! The result of the check for room, which the observation makes and the memory keeps.

/// Whether a node would take the pod that replaces a member's current pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartRoom {
    Available,
    /// No node that can mount the member's volume accepts the pod and has room for it.
    Missing,
    /// A request to the API server failed, or the restart is not due yet.
    Unread,
}
