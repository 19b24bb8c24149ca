//! What a kind can say about itself.
//!
//! Always holds: functions are asked in the order in which they stand here, which is that of a real server: defaults,
//! (ownership of fields is noted,) admission, preparation, validation.

use std::borrow::Cow;

use jiff::Timestamp;
use serde_json::Value;

use crate::{
    api::{ApiError, ApiServer, Cause, admission::usage::Amounts, names, wire::table::age},
    object::Meta,
};

/// One kind, as its file describes it. What it does not say is as in [`Kind::USUAL`].
#[derive(Debug)]
pub(crate) struct Kind {
    /// Names the storage; the plural alone in the core group.
    pub id: &'static str,
    /// Group and version.
    pub api: (&'static str, &'static str),
    /// Plural, singular, kind.
    pub names: [&'static str; 3],
    pub short_names: &'static [Cow<'static, str>],
    pub categories: &'static [Cow<'static, str>],
    pub namespaced: bool,
    pub status: bool,
    pub scale: bool,
    pub generation: bool,
    pub unconditional_update: bool,
    pub returns_deleted: bool,

    /// Beside `status` and `scale`.
    pub subresources: &'static [Subresource],
    /// Subresources that a real server has.
    pub unmodelled: &'static [&'static str],
    /// Whether an update makes an object that is not there.
    pub created_by_update: bool,
    /// Whether all of them can be deleted in one call, where they have no namespace.
    pub deleted_together: bool,
    /// Names of objects that nobody may delete.
    pub indispensable: &'static [&'static str],
    /// What whoever asks for the kind is told.
    pub deprecation: Option<&'static str>,
    /// Where a real server keeps the objects, if not under their plural name.
    pub folder: &'static str,
    /// For a second view of objects that another kind stores.
    pub view: Option<View>,

    /// What is wrong with a name.
    pub check_name: fn(&str) -> Option<String>,
    /// Fills in what is said for absent fields.
    pub default: fn(&mut Value),
    /// What admission adds to a new object, or refuses. Nobody owns these fields.
    pub admit: fn(&mut ApiServer, &mut Value) -> Result<(), ApiError>,
    /// Gives a new object the state that only the server may set.
    pub begin: fn(&mut Value),
    /// Takes from the live object what an update may not touch.
    pub keep: fn(&mut Value, &Value),
    /// What admission adds to a changed object.
    pub complete: fn(&mut Value),
    /// What is wrong with an object, whatever it was before.
    pub validate: fn(&Value) -> Vec<Cause>,
    /// What is wrong with an object given what it was before.
    pub validate_update: fn(&Value, &Value) -> Vec<Cause>,
    /// What is wrong with the status of an object.
    pub validate_status: fn(&Value) -> Vec<Cause>,
    /// What admission has against a change.
    pub admit_update: fn(&ApiServer, &Value, &Value) -> Result<(), ApiError>,
    /// Gives out what no two objects may have.
    pub allocate: fn(&mut ApiServer, &mut Value) -> Vec<Cause>,
    /// What is odd about an object that is accepted.
    pub warn: fn(&Value) -> Vec<String>,

    /// What a LimitRange has against an object.
    pub limits: Option<fn(&Value, &Value) -> Vec<String>>,
    /// What an object uses of what a ResourceQuota counts.
    pub uses: fn(&Value) -> Amounts,
    /// Whether a change can make it use more.
    pub grows: bool,

    /// How long an object gets to stop, given what was asked for.
    pub grace: Option<fn(&Value, Option<i64>) -> i64>,
    /// How an object is marked that is to go, if not with its grace and a new generation.
    pub mark: Option<fn(Timestamp, &mut Value)>,
    /// Whether an object without finalizers still has to stay.
    pub is_held: fn(&Value) -> bool,

    /// Fields that can be selected, beside name and namespace.
    pub selectable: &'static [&'static str],
    /// What `kubectl get` shows.
    pub columns: &'static [Column],
    /// One row of it.
    pub cells: fn(Timestamp, &Value) -> Vec<Value>,
}

/// A column of a table: its name, and the priority that hides it unless the output is wide.
pub(crate) type Column = (&'static str, i64);

/// A subresource: its name, kind (group, version, kind; empty for that of the object) and verbs.
pub(crate) type Subresource = (&'static str, [&'static str; 3], &'static [&'static str]);

/// How a stored object becomes what a view shows, and back.
#[derive(Debug)]
pub(crate) struct View {
    pub outward: fn(&mut Value),
    pub inward: fn(&mut Value),
}

impl Kind {
    /// What holds for most kinds, and for all custom ones.
    pub const USUAL: Self = Self {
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
        deleted_together: true,
        indispensable: &[],
        deprecation: None,
        folder: "",
        view: None,
        check_name: names::subdomain,
        default: |_| {},
        admit: |_, _| Ok(()),
        begin: |_| {},
        keep: |_, _| {},
        complete: |_| {},
        validate: |_| Vec::new(),
        validate_update: |_, _| Vec::new(),
        validate_status: |_| Vec::new(),
        admit_update: |_, _, _| Ok(()),
        allocate: |_, _| Vec::new(),
        warn: |_| Vec::new(),
        limits: None,
        uses: |_| Amounts::new(),
        grows: false,
        grace: None,
        mark: None,
        is_held: |_| false,
        selectable: &[],
        columns: &[("Name", 0), ("Age", 0)],
        cells: |now, object| vec![object.name().into(), age::of(now, object)],
    };
}

/// Two kinds are the same if they are the same row.
impl PartialEq for Kind {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Kind {}
