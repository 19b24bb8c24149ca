//! The properties and hooks that define a resource kind.
//!
//! The hooks are declared in the order in which they run. As in a real API server, a write goes through these stages:
//! defaulting, field ownership tracking, admission, preparation, validation.

use std::borrow::Cow;

use jiff::Timestamp;
use serde_json::Value;

use super::{
    ApiError, ApiServer, StatusCause, amounts::ResourceAmounts, names, table_cells::age, user::User,
};
use crate::object::Meta;

/// The properties and hooks of one resource kind. A built-in kind adds its hooks to its constant in `kinds::discovered`.
#[derive(Debug)]
pub(crate) struct KindDefinition {
    /// The storage key: `plural.group`, or just the plural in the core group.
    pub id: &'static str,
    pub api: (&'static str, &'static str),
    /// The plural name, the singular name and the kind, for example `["pods", "pod", "Pod"]`.
    pub names: [&'static str; 3],
    pub short_names: &'static [Cow<'static, str>],
    pub categories: &'static [Cow<'static, str>],
    pub namespaced: bool,
    pub verbs: &'static [&'static str],
    pub status: bool,
    pub scale: bool,
    pub generation: bool,
    /// Whether a change of annotations also increments `metadata.generation`.
    pub annotations_raise_generation: bool,
    pub unconditional_update: bool,
    pub returns_deleted: bool,

    /// Subresources other than `status` and `scale`.
    pub subresources: &'static [SubresourceDefinition],
    /// The behavior that the simulator lacks for this kind, as the end of the sentence "The simulator stores this
    /// object, but does not".
    pub missing_behavior: Option<&'static str>,
    /// Whether a client may set `status` when it creates an object.
    pub keeps_initial_status: bool,
    /// Whether updating a missing object creates it.
    pub created_by_update: bool,
    pub undeletable: &'static [&'static str],
    /// Whether a delete request without a `propagationPolicy` orphans the object's dependents.
    pub orphans_by_default: bool,
    /// The warning for such a request.
    pub orphan_warning: Option<&'static str>,
    pub deprecation: Option<&'static str>,
    /// The prefix of this kind's keys in a real API server's etcd. Empty if the prefix is just the plural name.
    pub etcd_prefix: &'static str,
    /// The conversions for a kind that shares its stored objects with a kind in another API group. For example,
    /// `events.k8s.io` Events are stored as core Events.
    pub view: Option<ApiGroupConversion>,

    /// Validates an object name. Returns the error message if it is invalid.
    pub check_name: fn(&str) -> Option<String>,
    pub default: fn(&mut Value),
    /// Mutating admission hook for a new object; may reject it. Its changes are not recorded in `managedFields`. It runs
    /// again after a webhook has changed the object.
    pub admit: fn(&mut ApiServer, &mut Value) -> Result<(), ApiError>,
    /// Records in a new object which user created it. `None` stands for the administrator.
    pub record_creator: fn(&mut Value, Option<&User>),
    /// Sets the server-controlled fields of a new object (`PrepareForCreate`).
    pub prepare_create: fn(&mut Value),
    /// Copies the fields that an update must preserve (`PrepareForUpdate` in Kubernetes). Called as
    /// `prepare_update(new, live)`.
    pub prepare_update: fn(&mut Value, &Value),
    /// Like `prepare_update`, for a write to `status`.
    pub prepare_status: fn(&mut Value, &Value),
    /// Fills in the default values that the API server adds on an update, before validation. For example, a pod gets
    /// its default tolerations.
    pub complete: fn(&mut Value),
    /// Returns an object's validation errors, without considering its previous state.
    pub validate: fn(&Value) -> Vec<StatusCause>,
    /// Returns the validation errors of an update, given the new and the live object.
    pub validate_update: fn(&Value, &Value) -> Vec<StatusCause>,
    pub validate_status: fn(&Value) -> Vec<StatusCause>,
    /// Validating admission for an update, given the new and the live object.
    pub admit_update: fn(&ApiServer, &Value, &Value) -> Result<(), ApiError>,
    /// Allocates values that must be unique across objects, such as a Service's cluster IP. Returns the validation
    /// errors.
    pub allocate: fn(&mut ApiServer, &mut Value) -> Vec<StatusCause>,
    pub warn: fn(&Value) -> Vec<String>,

    /// Returns a message for each way in which an object violates a LimitRange. Called as `limits(limit_range, spec)`.
    pub limits: Option<fn(&Value, &Value) -> Vec<String>>,
    /// Returns the amounts that an object counts against its namespace's ResourceQuotas.
    pub uses: fn(&Value) -> ResourceAmounts,
    /// Whether an update can increase an object's quota usage.
    pub grows: bool,

    /// Returns the grace period, in seconds, for deleting an object, given the period that the client requested.
    pub grace: Option<fn(&Value, Option<i64>) -> i64>,
    /// A kind-specific way to mark an object as terminating. If `None`, the server sets `deletionGracePeriodSeconds`
    /// and increments `generation`.
    pub mark: Option<fn(Timestamp, &mut Value)>,
    /// Whether something other than `metadata.finalizers` blocks deletion, such as a Namespace's `spec.finalizers`.
    pub is_held: fn(&Value) -> bool,

    /// Fields supported by field selectors, in addition to name and namespace.
    pub selectable: &'static [&'static str],
    pub columns: &'static [TableColumn],
    /// Returns an object's row in the `kubectl get` table.
    pub cells: fn(Timestamp, &Value) -> Vec<Value>,
}

/// A table column's name and priority. Columns with a priority above 0 appear only in wide output.
pub(crate) type TableColumn = (&'static str, i64);

/// A subresource, as `(name, [group, version, kind], verbs)`. Empty strings mean "same as the parent resource".
pub(crate) type SubresourceDefinition = (&'static str, [&'static str; 3], &'static [&'static str]);

#[derive(Debug)]
pub(crate) struct ApiGroupConversion {
    pub from_stored_form: fn(&mut Value),
    pub to_stored_form: fn(&mut Value),
}

impl KindDefinition {
    /// Default properties and hooks. Built-in kinds override some of them; kinds defined by CRDs override none.
    pub(crate) const DEFAULTS: Self = Self {
        id: "",
        api: ("", "v1"),
        names: ["", "", ""],
        short_names: &[],
        categories: &[],
        namespaced: true,
        verbs: &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"],
        status: false,
        scale: false,
        generation: false,
        annotations_raise_generation: false,
        unconditional_update: true,
        returns_deleted: false,
        subresources: &[],
        missing_behavior: None,
        keeps_initial_status: false,
        created_by_update: false,
        orphans_by_default: false,
        undeletable: &[],
        orphan_warning: None,
        deprecation: None,
        etcd_prefix: "",
        view: None,
        check_name: names::find_dns_subdomain_problem,
        default: |_| {},
        admit: |_, _| Ok(()),
        record_creator: |_, _| {},
        prepare_create: |_| {},
        prepare_update: |_, _| {},
        prepare_status: |_, _| {},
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

/// Two `KindDefinition` values are equal only if they are at the same memory address.
impl PartialEq for KindDefinition {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for KindDefinition {}
