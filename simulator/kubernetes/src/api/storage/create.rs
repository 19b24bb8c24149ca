//! The create operation: naming, defaulting, admission, validation and server-set metadata.
//!
//! Invariants: a new object has a `uid` and a `creationTimestamp`, and no `deletionTimestamp`. Kind-specific rules are
//! in `kinds`.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    owners,
    write::{Writer, Written, check_size, check_type},
};
use crate::{
    api::{
        ApiError, ApiServer, Cause, Resource, kinds, metadata, names,
        resource::{NAMESPACES, SERVICE_ACCOUNTS},
    },
    object::Meta,
};

/// The maximum number of names to try when a name from `generateName` is already taken.
const NAMING_ATTEMPTS: usize = 8;

impl ApiServer {
    /// Creates an object in its `metadata.namespace`.
    ///
    /// # Errors
    ///
    /// Fails if the object already exists or is invalid, or if its namespace is missing or terminating.
    pub fn create(
        &mut self,
        now: Timestamp,
        actor: &str,
        r: &Resource,
        object: Value,
    ) -> Result<Arc<Value>, ApiError> {
        self.create_as(&Writer::new(now, actor), r, object).map(|written| written.object)
    }

    pub(crate) fn create_as(
        &mut self,
        writer: &Writer,
        r: &Resource,
        mut object: Value,
    ) -> Result<Written, ApiError> {
        check_type(r, &mut object)?;
        let mut warnings = self.decode(writer, r, &mut object)?;
        warnings.extend(owners::keep_one_of_each(writer, &mut object));
        let result = self.create_decoded(writer, r, object);
        if let Ok(object) = &result {
            warnings.extend((r.rules.warn)(object));
        }
        Written::or_refused(result, warnings)
    }

    fn create_decoded(
        &mut self,
        writer: &Writer,
        r: &Resource,
        mut object: Value,
    ) -> Result<Arc<Value>, ApiError> {
        self.name(r, &mut object);
        (r.rules.default)(&mut object);
        let (namespace, name) = place(&object);
        self.check_namespace(r, &namespace, &name)?;
        self.check_kind(r, &name)?;
        metadata::of(&mut object).remove("deletionTimestamp");
        if !writer.tracked {
            object = self.track(writer, r, "", None, &object);
        }
        (r.rules.admit)(self, &mut object)?;
        kinds::begin(r, &mut object);
        let revision = object.resource_version().to_owned();
        self.stamp(writer.now, r, &mut object);
        self.check_new(r, &mut object)?;
        self.admit_by_rules(writer, r, &object, None)?;
        if let Some(live) = self.store.get(&r.id, &namespace, &name) {
            let mut refusal = ApiError::already_exists(r, &name);
            if live.is_terminating() {
                refusal.message = format!("object is being deleted: {}", refusal.message);
            }
            return Err(refusal);
        }
        if !matches!(revision.as_str(), "" | "0") {
            let why = "resourceVersion should not be set on objects to be created";
            return Err(ApiError::new(500, "", why));
        }
        check_size(writer, r, &object)?;
        let object = self.commit(writer, r, object);
        self.accompany(writer, r, &name)?;
        Ok(object)
    }

    fn name(&mut self, r: &Resource, object: &mut Value) {
        let base = object.text("/metadata/generateName").to_owned();
        let unnamed = object.name().is_empty();
        let namespace = object.namespace().to_owned();
        let metadata = metadata::of(object);
        if unnamed && !base.is_empty() {
            let mut name = names::generated(&base, &mut self.rng);
            for _ in 1..NAMING_ATTEMPTS {
                if self.store.get(&r.id, &namespace, &name).is_none() {
                    break;
                }
                name = names::generated(&base, &mut self.rng);
            }
            metadata.insert("name".into(), name.into());
        }
        if !r.namespaced {
            metadata.remove("namespace");
        }
    }

    fn stamp(&mut self, now: Timestamp, r: &Resource, object: &mut Value) {
        let uid = names::uid(&mut self.rng);
        let metadata = metadata::of(object);
        for field in ["deletionGracePeriodSeconds", "selfLink", "resourceVersion"] {
            metadata.remove(field);
        }
        metadata.insert("uid".into(), uid.into());
        metadata.insert("creationTimestamp".into(), metadata::time(now).into());
        if r.generation {
            metadata.insert("generation".into(), 1.into());
        }
    }

    fn check_new(&mut self, r: &Resource, object: &mut Value) -> Result<(), ApiError> {
        let mut causes = check_name(r, object);
        causes.extend(kinds::validate(r, object));
        causes.extend(self.validate_custom(r, object, None));
        if causes.is_empty() {
            causes = (r.rules.allocate)(self, object);
        }
        if causes.is_empty() {
            return Ok(());
        }
        Err(ApiError::invalid(r, object.name(), &causes))
    }

    /// Creates the `default` ServiceAccount of a new namespace. A real controller does this within milliseconds, and
    /// pods cannot be created without it.
    fn accompany(&mut self, writer: &Writer, r: &Resource, name: &str) -> Result<(), ApiError> {
        if r.id != NAMESPACES.id || writer.dry_run {
            return Ok(());
        }
        let account = json!({"metadata": {"namespace": name, "name": "default"}});
        let controller = Writer::new(writer.now, "kube-controller-manager");
        self.create_as(&controller, &SERVICE_ACCOUNTS, account).map(drop)
    }
}

fn place(object: &Value) -> (String, String) {
    (object.namespace().to_owned(), object.name().to_owned())
}

fn check_name(r: &Resource, object: &Value) -> Vec<Cause> {
    let name = object.name();
    let mut causes = Vec::new();
    if name.is_empty() {
        let why = "name or generateName is required";
        causes.push(Cause::required("metadata.name", why));
    } else if let Some(wrong) = (r.rules.check_name)(name) {
        causes.push(Cause::invalid("metadata.name", format!("{name:?}"), wrong));
    }
    causes
}
