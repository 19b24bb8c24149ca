//! [`TypeSchema`], the type tree that server-side apply and strategic merge patch use to merge objects.
//!
//! It is built from the OpenAPI schema of a CRD or built-in kind, and says which lists are keyed, sets or atomic, and
//! which maps are atomic. It does not cover required fields or defaults.
//!
//! Invariants: a tree is immutable and shared. A field that it does not describe is either [`Shape::Open`] or an error
//! in the object.

mod builtin_schemas;
mod open_api;

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use serde_json::Value;

pub(crate) use builtin_schemas::{recorded_schemas, ref_name};

/// The merge rules for the fields of one Kubernetes kind.
#[derive(Clone, Debug)]
pub struct TypeSchema {
    pub(super) root: Arc<TypeNode>,
    /// An empty object of this kind, as Go serializes it. On a create, the manager owns only what differs from this
    /// object, so the parent fields that it already contains are not listed in `managedFields`.
    pub(super) zero: Value,
    /// Whether `status` is a subresource, so that writes to it and to the rest of the object are separate.
    pub(super) status_subresource: bool,
}

impl TypeSchema {
    /// Returns the schema of a built-in kind, or the fallback schema [`Self::deduced`] if the kind is unknown.
    #[must_use]
    pub fn builtin(group: &str, kind: &str) -> Self {
        static SHARED: LazyLock<BTreeMap<String, TypeSchema>> = LazyLock::new(|| {
            let kinds = recorded_schemas().kinds.iter();
            let kinds = kinds.map(|((api_version, kind), name)| {
                let (group, _) = api_version.rsplit_once('/').unwrap_or_default();
                let schema = &recorded_schemas().definitions[name];
                (format!("{group} {kind}"), open_api::built_in_type(schema))
            });
            kinds.collect()
        });
        SHARED.get(&format!("{group} {kind}")).cloned().unwrap_or_else(Self::deduced)
    }

    /// Builds the schema of a custom resource from the `openAPIV3Schema` of one CRD version.
    #[must_use]
    pub fn from_crd(open_api_v3_schema: &Value) -> Self {
        open_api::custom_resource_type(open_api_v3_schema)
    }

    /// Returns the fallback schema for an unknown kind: maps are merged field by field, and lists are replaced whole.
    #[must_use]
    pub fn deduced() -> Self {
        Self { root: TypeNode::open(), zero: serde_json::json!({}), status_subresource: false }
    }

    /// Sets whether the resource has a `status` subresource. Built-in schemas already have this set.
    #[must_use]
    pub fn with_status_subresource(mut self, has: bool) -> Self {
        self.status_subresource = has;
        self
    }
}

/// The type of one field or list item in a [`TypeSchema`].
#[derive(Debug)]
pub(super) struct TypeNode {
    pub(super) shape: Shape,
    pub(super) patch: PatchStrategy,
}

/// The granularity at which a value is merged and owned in server-side apply.
#[derive(Debug)]
pub(super) enum Shape {
    /// A scalar of unknown type, or an atomic map or list, which is owned and replaced as a whole.
    Leaf,
    Scalar(Scalar),
    /// A map or struct whose fields are owned individually.
    Map {
        fields: BTreeMap<String, Arc<TypeNode>>,
        rest: AdditionalFields,
    },
    /// A list whose items are identified by key fields (`x-kubernetes-list-type: map`).
    Keyed {
        keys: Vec<ListMapKey>,
        item: Arc<TypeNode>,
    },
    /// An unordered list of scalars (`x-kubernetes-list-type: set`).
    Set,
    /// No schema applies: a map value is merged field by field, and any other value is replaced whole.
    Open,
}

/// The scalar types that server-side apply distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scalar {
    Boolean,
    /// An integer or a floating-point number.
    Numeric,
    String,
}

/// The handling of fields that a map's schema does not declare (`additionalProperties`).
#[derive(Debug)]
pub(super) enum AdditionalFields {
    /// Undeclared fields are map entries of this type.
    Entries(Arc<TypeNode>),
    /// Undeclared fields are not allowed.
    Closed,
}

#[derive(Clone, Debug)]
pub(super) struct ListMapKey {
    pub(super) name: String,
    /// The value to use if an item omits this key field.
    pub(super) default: Option<Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PatchStrategy {
    /// For lists: the key by which items are merged. `Some("")` merges a list of scalars.
    pub(super) merge_key: Option<String>,
    /// For maps and list items: whether fields not listed in `$retainKeys` are cleared.
    pub(super) retain_keys: bool,
    /// For maps: whether a patch replaces the whole map.
    pub(super) replace: bool,
}

static OPEN_NODE: LazyLock<Arc<TypeNode>> = LazyLock::new(|| TypeNode::new(Shape::Open));
static LEAF_NODE: LazyLock<Arc<TypeNode>> = LazyLock::new(|| TypeNode::new(Shape::Leaf));

impl TypeNode {
    pub(super) fn new(shape: Shape) -> Arc<Self> {
        Arc::new(Self { shape, patch: PatchStrategy::default() })
    }

    pub(super) fn open() -> Arc<Self> {
        OPEN_NODE.clone()
    }

    pub(super) fn field(&self, name: &str) -> Option<&Arc<TypeNode>> {
        match &self.shape {
            Shape::Map { fields, rest } => fields.get(name).or(match rest {
                AdditionalFields::Entries(node) => Some(node),
                AdditionalFields::Closed => None,
            }),
            Shape::Open => Some(&OPEN_NODE),
            Shape::Leaf | Shape::Scalar(_) | Shape::Keyed { .. } | Shape::Set => None,
        }
    }

    pub(super) fn item(&self) -> &Arc<TypeNode> {
        match &self.shape {
            Shape::Keyed { item, .. } => item,
            _ => &LEAF_NODE,
        }
    }

    /// Whether `field` is a declared struct field rather than a map entry. A map entry is owned directly; a struct
    /// field is owned through its contents.
    pub(super) fn declares_field(&self, field: &str) -> bool {
        matches!(&self.shape, Shape::Map { fields, .. } if fields.contains_key(field))
    }
}
