//! The properties and hooks that define a resource kind.
//!
//! Hooks run in the order in which they are declared, as in a real API server: defaulting, field ownership tracking,
//! admission, preparation, validation.

use std::borrow::Cow;

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    api::{
        ApiError, ApiServer, StatusCause, admission::usage::ResourceAmounts, names,
        wire::table::age,
    },
    object::Meta,
};

/// The properties and hooks of one resource kind. Each kind overrides some fields of [`Kind::DEFAULTS`].
#[derive(Debug)]
pub(crate) struct Kind {
    /// The storage key: `plural.group`, or just the plural in the core group.
    pub id: &'static str,
    pub api: (&'static str, &'static str),
    /// The plural, singular and kind names.
    pub names: [&'static str; 3],
    pub short_names: &'static [Cow<'static, str>],
    pub categories: &'static [Cow<'static, str>],
    pub namespaced: bool,
    pub status: bool,
    pub scale: bool,
    pub generation: bool,
    pub unconditional_update: bool,
    pub returns_deleted: bool,

    /// Subresources other than `status` and `scale`.
    pub subresources: &'static [Subresource],
    /// Subresources that a real server has but the simulator does not model.
    pub unmodelled: &'static [&'static str],
    /// Whether updating a missing object creates it.
    pub created_by_update: bool,
    /// Whether a cluster-scoped kind supports `deletecollection`. Namespaced kinds always do.
    pub delete_collection: bool,
    pub undeletable: &'static [&'static str],
    pub deprecation: Option<&'static str>,
    /// The etcd key prefix that a real server uses, if it is not the plural name.
    pub etcd_prefix: &'static str,
    /// Conversions to and from the stored form, for a kind that serves another kind's objects (`events.k8s.io` Events).
    pub view: Option<ApiConversion>,

    /// Validates an object name. Returns the error message if it is invalid.
    pub check_name: fn(&str) -> Option<String>,
    pub default: fn(&mut Value),
    /// Mutating admission for a new object; may reject it. The fields that it sets have no field manager.
    pub admit: fn(&mut ApiServer, &mut Value) -> Result<(), ApiError>,
    /// Sets the server-controlled fields of a new object (`PrepareForCreate`).
    pub prepare_create: fn(&mut Value),
    /// Restores from the live object the fields that an update must not change (`PrepareForUpdate`).
    pub prepare_update: fn(&mut Value, &Value),
    /// Hook that fills in server-set fields on an update, such as a pod's default tolerations.
    pub complete: fn(&mut Value),
    /// Returns an object's validation errors, without considering its previous state.
    pub validate: fn(&Value) -> Vec<StatusCause>,
    /// Returns the validation errors of an update, given the new and the live object.
    pub validate_update: fn(&Value, &Value) -> Vec<StatusCause>,
    pub validate_status: fn(&Value) -> Vec<StatusCause>,
    /// Validating admission for an update, given the new and the live object.
    pub admit_update: fn(&ApiServer, &Value, &Value) -> Result<(), ApiError>,
    /// Allocates values that must be unique across objects, such as a Service's cluster IP.
    pub allocate: fn(&mut ApiServer, &mut Value) -> Vec<StatusCause>,
    /// Returns the warnings to send for an accepted object.
    pub warn: fn(&Value) -> Vec<String>,

    /// Returns the violations of a LimitRange, given the LimitRange and the object's spec.
    pub limits: Option<fn(&Value, &Value) -> Vec<String>>,
    /// Returns an object's ResourceQuota usage.
    pub uses: fn(&Value) -> ResourceAmounts,
    /// Whether an update can increase an object's quota usage.
    pub grows: bool,

    /// Returns the grace period, in seconds, for deleting an object, given the period that the client requested.
    pub grace: Option<fn(&Value, Option<i64>) -> i64>,
    /// Hook that marks an object as terminating. If it is `None`, the server instead sets the object's grace period and
    /// increments its generation.
    pub mark: Option<fn(Timestamp, &mut Value)>,
    /// Whether an object's deletion is blocked even though `metadata.finalizers` is empty.
    pub is_held: fn(&Value) -> bool,

    /// Fields supported by field selectors, in addition to name and namespace.
    pub selectable: &'static [&'static str],
    pub columns: &'static [TableColumn],
    /// Returns an object's row in the `kubectl get` table.
    pub cells: fn(Timestamp, &Value) -> Vec<Value>,
}

/// A table column's name and priority. Columns with a priority above 0 appear only in wide output.
pub(crate) type TableColumn = (&'static str, i64);

/// A subresource's name, its `[group, version, kind]` (empty if the same as the parent object's), and its verbs.
pub(crate) type Subresource = (&'static str, [&'static str; 3], &'static [&'static str]);

/// Conversions between an object's stored form and its form in another API group.
#[derive(Debug)]
pub(crate) struct ApiConversion {
    pub outward: fn(&mut Value),
    pub inward: fn(&mut Value),
}

impl Kind {
    /// Default properties and hooks for built-in kinds. All custom kinds use them unchanged.
    pub const DEFAULTS: Self = Self {
        id: "",
        api: ("", "v1"),
        names: ["", "", ""],
        short_names: &[],
        categories: &[],
        namespaced: true,
        status: false,
        scale: false,
        generation: false,
        unconditional_update: true,
        returns_deleted: false,
        subresources: &[],
        unmodelled: &[],
        created_by_update: false,
        delete_collection: true,
        undeletable: &[],
        deprecation: None,
        etcd_prefix: "",
        view: None,
        check_name: names::check_dns_subdomain,
        default: |_| {},
        admit: |_, _| Ok(()),
        prepare_create: |_| {},
        prepare_update: |_, _| {},
        complete: |_| {},
        validate: |_| Vec::new(),
        validate_update: |_, _| Vec::new(),
        validate_status: |_| Vec::new(),
        admit_update: |_, _, _| Ok(()),
        allocate: |_, _| Vec::new(),
        warn: |_| Vec::new(),
        limits: None,
        uses: |_| ResourceAmounts::new(),
        grows: false,
        grace: None,
        mark: None,
        is_held: |_| false,
        selectable: &[],
        columns: &[("Name", 0), ("Age", 0)],
        cells: |now, object| vec![object.name().into(), age::age_cell(now, object)],
    };
}

/// Two `Kind` values are equal only if they are at the same memory address.
impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Kind {}
