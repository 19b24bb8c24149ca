//! The objects of a cluster at the end of a step, in the form in which runs are compared.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use serde_json::Value;

use super::normalize::{
    Fields, GeneratedNames, is_compared, kind_of, normalize_object, object_key,
};
use crate::{api::ApiServer, object::Meta, schema::TypeSchema};

/// The field managers of the simulated Kubernetes itself.
const BUILT_IN_MANAGERS: [&str; 4] =
    ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet"];

/// The field that says in which step an object was created. It reveals an object that only one run has recreated.
pub(super) const CREATION_FIELD: &str = "/metadata/uid";

/// Takes the place of a kind in a rule that ignores the commands with some text.
pub const COMMAND_KIND: &str = "exec";

pub(super) struct SnapshotContext<'a> {
    /// The revision at which the controller started.
    pub(super) first_revision: u64,
    pub(super) generated_names: &'a BTreeSet<String>,
    pub(super) creation_steps: &'a BTreeMap<String, usize>,
    /// Whether the controller has written the object with this UID.
    pub(super) has_written: &'a dyn Fn(&str) -> bool,
    /// The kind and path of each field to leave out. An empty path stands for the whole object.
    pub(super) ignored: &'a Arc<[(String, String)]>,
}

impl SnapshotContext<'_> {
    pub(super) fn ignores_object(&self, key: &str) -> bool {
        self.ignored.iter().any(|(kind, path)| kind == kind_of(key) && path.is_empty())
    }

    pub(super) fn ignores_command(&self, command: &str) -> bool {
        self.ignored.iter().any(|(kind, text)| kind == COMMAND_KIND && command.contains(text))
    }
}

pub(super) struct Snapshot {
    pub(super) objects: Vec<CapturedObject>,
    pub(super) names: Arc<GeneratedNames>,
}

pub(super) struct CapturedObject {
    /// `KIND NAMESPACE/NAME`, with a generated suffix masked. Several objects can share a key.
    pub(super) key: String,
    pub(super) object: Arc<Value>,
    /// Whether nothing has written the object since the controller started.
    pub(super) is_untouched: bool,
    /// The step that created it, or `None` if it is older than the controller.
    pub(super) creation_step: Option<usize>,
    /// Field managers do not show a deletion, or the removal of a field.
    has_controller_written: bool,
    schema: TypeSchema,
    names: Arc<GeneratedNames>,
    ignored: Arc<[(String, String)]>,
    fields: OnceLock<Fields>,
}

impl Snapshot {
    pub(super) fn capture(api: &ApiServer, context: &SnapshotContext) -> Self {
        let resources = api.resources().into_iter();
        let lists: Vec<_> = resources.map(|it| (api.list(&it, None), it)).collect();
        let live = lists.iter().flat_map(|(objects, _)| objects);
        let live = live.filter_map(|object| GeneratedNames::name_if_generated(object));
        let names = Arc::new(GeneratedNames::new(context.generated_names, live));
        let mut objects = Vec::new();
        for (list, resource) in lists {
            for object in list.into_iter().filter(|it| is_compared(&resource.id, it)) {
                let revision = object.resource_version().parse().unwrap_or(u64::MAX);
                objects.push(CapturedObject {
                    key: names.mask(&object_key(&object)),
                    is_untouched: revision <= context.first_revision,
                    creation_step: context.creation_steps.get(object.uid()).copied(),
                    has_controller_written: (context.has_written)(object.uid()),
                    object,
                    schema: api.type_schema(&resource),
                    names: Arc::clone(&names),
                    ignored: Arc::clone(context.ignored),
                    fields: OnceLock::new(),
                });
            }
        }
        objects.retain(|it| !context.ignores_object(&it.key));
        Self { objects, names }
    }
}

impl CapturedObject {
    /// Whether only Kubernetes has written the object, as with the pods of a Deployment.
    pub(super) fn is_derived(&self) -> bool {
        let managers = self.object.items("/metadata/managedFields");
        !self.has_controller_written
            && !managers.is_empty()
            && managers.iter().all(|it| BUILT_IN_MANAGERS.contains(&it.text("/manager")))
    }

    pub(super) fn fields(&self) -> &Fields {
        self.fields.get_or_init(|| {
            let ignored = self.ignored.iter().filter(|(kind, _)| self.object["kind"] == **kind);
            let ignored: Vec<&str> = ignored.map(|(_, path)| path.as_str()).collect();
            let mut fields = normalize_object(&self.object, &self.schema, &self.names, &ignored);
            if let Some(uid) = fields.get_mut(CREATION_FIELD) {
                *uid = match self.creation_step {
                    None => "<created by the setup>".to_owned(),
                    Some(0) => "<created after the setup>".to_owned(),
                    Some(step) => format!("<created after step {step}>"),
                };
            }
            fields
        })
    }
}
