//! Translates ownership of the replicas field between an object and its `Scale` subresource. Ownership of other fields
//! is unaffected.
//!
//! Reproduces three quirks of the real API server (`ScaleHandler` in apimachinery, up to 1.34) that affect clients that
//! apply replicas. Updaters are identified by API version, which differs in the `Scale`, so on the way back their
//! ownership of replicas moves to a separate entry without a time. If an updater has two entries, the next write reads
//! the last. A scale of zero has no replicas field to own, and no owner is recorded afterwards.

use serde_json::Value;

use super::{
    field_set::FieldSet,
    managers::{self, Entry, Identity, Managers, Operation},
    path::Path,
};

const SCALE: &str = "autoscaling/v1";
const REPLICAS: &[&str] = &["spec", "replicas"];

/// The field managers of an object that is being written through its `Scale` subresource.
pub struct ScaleOwners<'a> {
    known: Managers,
    replicas: &'a [&'a str],
}

impl<'a> ScaleOwners<'a> {
    /// Reads the managers of `object`, whose replicas field is at the path `replicas`.
    #[must_use]
    pub fn of(object: &Value, replicas: &'a [&'a str]) -> Self {
        let known = managers::read(object);
        Self { known, replicas }
    }

    /// Returns `scale` with `managedFields` listing the owners of the replicas field.
    #[must_use]
    pub fn in_scale(&self, mut scale: Value) -> Value {
        let path = Path::of(self.replicas);
        let owners = self.known.iter().filter(|(_, it)| it.set.contains(&path.0));
        let in_scale = |(identity, entry): (&Identity, &Entry)| {
            let entry = Entry {
                set: FieldSet::from_paths([REPLICAS]),
                api_version: SCALE.to_owned(),
                time: entry.time,
            };
            (of_version(identity.clone(), SCALE), entry)
        };
        managers::write(&mut scale, &owners.map(in_scale).collect());
        scale
    }

    /// Updates the `managedFields` of `object`, which has version `api_version`, from the written `scale`.
    pub fn into_object(self, scale: &Value, api_version: &str, object: &mut Value) {
        let owners = managers::read(scale);
        let replicas = FieldSet::from_paths([self.replicas]);
        let mut entries = Vec::new();
        for (identity, entry) in &self.known {
            let mut entry = entry.clone();
            if !owners.contains_key(identity) {
                entry.set = entry.set.difference(&replicas);
            }
            if !entry.set.is_empty() {
                entries.push((identity.clone(), entry));
            }
        }
        let in_scale = Path::of(REPLICAS);
        let new = owners.into_iter().filter(|(owner, entry)| {
            !self.known.contains_key(owner) && entry.set.contains(&in_scale.0)
        });
        for (owner, _) in new {
            let entry =
                Entry { set: replicas.clone(), api_version: api_version.to_owned(), time: None };
            entries.push((of_version(owner, api_version), entry));
        }
        managers::write_all(object, entries.iter().map(|(id, it)| (id, it)).collect());
    }
}

fn of_version(identity: Identity, api_version: &str) -> Identity {
    match identity.operation {
        Operation::Apply => identity,
        Operation::Update => Identity { api_version: api_version.to_owned(), ..identity },
    }
}
