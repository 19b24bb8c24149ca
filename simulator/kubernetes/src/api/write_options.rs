//! The caller and the options of a create, update, patch or delete.

use jiff::Timestamp;

use super::user::User;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FieldValidation {
    Ignore,
    #[default]
    Warn,
    Strict,
}

#[derive(Clone, Debug)]
pub(crate) struct WriteContext<'a> {
    pub(crate) now: Timestamp,
    pub(crate) manager: &'a str,
    /// The user making the write. `None` for the cluster administrator and built-in controllers, which bypass RBAC.
    pub(crate) user: Option<&'a User>,
    pub(crate) dry_run: bool,
    pub(crate) validation: FieldValidation,
    /// The size of the request in bytes.
    pub(crate) size: usize,
    /// Paths of the fields that appear more than once in the request body.
    pub(crate) duplicates: Vec<String>,
    /// Whether the caller has already updated `managedFields`, as server-side apply and writes to `scale` do.
    pub(crate) tracked: bool,
    /// Whether the written object is the result of a patch.
    pub(crate) patches: bool,
    /// Whether the write is part of another request, or is the API server's own. Admission webhooks do not see it.
    pub(crate) is_internal: bool,
}

impl<'a> WriteContext<'a> {
    pub(crate) fn new(now: Timestamp, manager: &'a str) -> Self {
        Self {
            now,
            manager,
            user: None,
            dry_run: false,
            validation: FieldValidation::default(),
            size: 0,
            duplicates: Vec::new(),
            tracked: false,
            patches: false,
            is_internal: false,
        }
    }

    /// Returns the context of the API server's own writes.
    pub(crate) fn internal(now: Timestamp, manager: &'a str) -> Self {
        Self { is_internal: true, ..Self::new(now, manager) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Propagation {
    Background,
    Foreground,
    Orphan,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteOptions {
    /// Overrides the pod's `terminationGracePeriodSeconds`. 0 deletes the pod immediately.
    pub grace_period_seconds: Option<i64>,
    pub propagation: Option<Propagation>,
    /// Precondition: the object must have this UID.
    pub uid: Option<String>,
    /// Precondition: the object must have this `resourceVersion`.
    pub resource_version: Option<String>,
}
