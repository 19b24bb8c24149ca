//! [`TypeSchema`], the type tree that server-side apply and strategic merge patch use to merge objects.
//!
//! The tree is built from the OpenAPI schema of a CRD or built-in kind. It says how each list and map is merged: by
//! key, as a set, or replaced as a whole. It does not cover required fields or defaults.
//!
//! Invariants: a tree is immutable and shared. A field that the tree does not declare is an error, unless the schema
//! allows arbitrary content there ([`MergeShape::Open`]).

mod builtin_schemas;
mod keyed_lists;
mod open_api;

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, OnceLock},
};

use serde_json::Value;

pub(crate) use builtin_schemas::{builtin_openapi_schemas, referenced_schema_name};

/// The merge rules for the fields of one Kubernetes kind.
#[derive(Clone, Debug)]
pub(crate) struct TypeSchema {
    pub(super) root: Arc<TypeNode>,
    /// An empty object of this kind: the JSON of its zero-valued Go struct. A client that creates an object owns only
    /// the fields that differ from this baseline. For example, it does not own an empty `spec`.
    pub(super) zero: Value,
    /// Whether `status` is a subresource, so that writes to it and to the rest of the object are separate.
    pub(super) status_subresource: bool,
}

impl TypeSchema {
    /// Returns the schema of a built-in kind, or the fallback schema [`Self::for_unknown_kind`] if the kind is unknown.
    #[must_use]
    pub(crate) fn builtin(group: &str, kind: &str) -> Self {
        Self::builtin_in_version(format!("{group}/v1").trim_start_matches('/'), kind)
    }

    pub(crate) fn builtin_in_version(api_version: &str, kind: &str) -> Self {
        /// The OpenAPI schema of each `apiVersion` and kind. A type tree is built on first use.
        type LazySchemas =
            BTreeMap<(&'static str, &'static str), (&'static Value, OnceLock<TypeSchema>)>;
        static BUILTIN_TYPE_SCHEMAS: LazyLock<LazySchemas> = LazyLock::new(|| {
            let known = builtin_openapi_schemas();
            let kinds = known.kinds.iter().map(|((api_version, kind), name)| {
                ((api_version.as_str(), kind.as_str()), (&known.definitions[name], OnceLock::new()))
            });
            kinds.collect()
        });
        let Some((schema, tree)) = BUILTIN_TYPE_SCHEMAS.get(&(api_version, kind)) else {
            return Self::for_unknown_kind();
        };
        tree.get_or_init(|| open_api::builtin_type_schema(schema)).clone()
    }

    #[must_use]
    pub(crate) fn from_crd(open_api_v3_schema: &Value) -> Self {
        open_api::custom_resource_type_schema(open_api_v3_schema)
    }

    /// Returns the fallback schema for an unknown kind: maps are merged field by field, and lists are replaced whole.
    #[must_use]
    pub(crate) fn for_unknown_kind() -> Self {
        let zero = serde_json::json!({});
        Self { root: TypeNode::schemaless(), zero, status_subresource: false }
    }

    /// Sets whether the resource has a `status` subresource. Only schemas built from a CRD need this call, because
    /// built-in schemas already have the right value.
    #[must_use]
    pub(crate) fn with_status_subresource(mut self, enabled: bool) -> Self {
        self.status_subresource = enabled;
        self
    }
}

/// The type of one field or list item in a [`TypeSchema`].
#[derive(Debug)]
pub(super) struct TypeNode {
    pub(super) shape: MergeShape,
    pub(super) patch: PatchStrategy,
}

/// The granularity at which a value is merged and owned in server-side apply.
#[derive(Debug)]
pub(super) enum MergeShape {
    /// A value that is owned and replaced as a whole. Used for atomic maps, atomic lists and scalars with no fixed
    /// type.
    Leaf,
    Scalar(Scalar),
    /// A map or struct whose fields are owned individually.
    Map {
        fields: BTreeMap<String, Arc<TypeNode>>,
        /// The type of fields that the schema does not declare (`additionalProperties`). `None` forbids such fields.
        rest: Option<Arc<TypeNode>>,
    },
    /// A list whose items are identified by key fields (`x-kubernetes-list-type: map`).
    Keyed {
        keys: Vec<ListMapKey>,
        item: Arc<TypeNode>,
    },
    /// An unordered list of scalars (`x-kubernetes-list-type: set`).
    Set,
    /// A value without a schema. A JSON object is merged field by field; anything else is replaced as a whole.
    Open,
}

/// The scalar types that server-side apply distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scalar {
    Boolean,
    Numeric,
    String,
}

#[derive(Clone, Debug)]
pub(super) struct ListMapKey {
    pub(super) name: String,
    pub(super) default: Option<Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PatchStrategy {
    /// The field that identifies list items when a patch is merged, such as `name`. `Some("")` means that the items are
    /// scalars, matched by value. `None` means that a patch replaces the whole list.
    pub(super) merge_key: Option<String>,
    /// Whether this map or list item supports the `$retainKeys` directive, which deletes all but the listed fields.
    pub(super) retain_keys: bool,
    /// For maps: whether a patch replaces the whole map.
    pub(super) replace: bool,
}

static SCHEMALESS_NODE: LazyLock<Arc<TypeNode>> = LazyLock::new(|| TypeNode::new(MergeShape::Open));
static LEAF_NODE: LazyLock<Arc<TypeNode>> = LazyLock::new(|| TypeNode::new(MergeShape::Leaf));

impl TypeNode {
    pub(super) fn new(shape: MergeShape) -> Arc<Self> {
        Arc::new(Self { shape, patch: PatchStrategy::default() })
    }

    pub(super) fn schemaless() -> Arc<Self> {
        SCHEMALESS_NODE.clone()
    }

    pub(super) fn field_type(&self, name: &str) -> Option<&Arc<TypeNode>> {
        use MergeShape::{Keyed, Leaf, Map, Open, Scalar, Set};
        match &self.shape {
            Map { fields, rest } => fields.get(name).or(rest.as_ref()),
            Open => Some(&SCHEMALESS_NODE),
            Leaf | Scalar(_) | Keyed { .. } | Set => None,
        }
    }

    pub(super) fn list_item_type(&self) -> &Arc<TypeNode> {
        match &self.shape {
            MergeShape::Keyed { item, .. } => item,
            _ => &LEAF_NODE,
        }
    }

    /// Whether `field` is a named property in the schema (such as `spec`), as opposed to a map key (such as a label).
    ///
    /// This matters for server-side apply. Applying an object under a map key makes the field manager own the key
    /// itself. Applying an object under a named property makes it own only the fields inside.
    pub(super) fn declares_field(&self, field: &str) -> bool {
        matches!(&self.shape, MergeShape::Map { fields, .. } if fields.contains_key(field))
    }
}
