//! Creates and deletes user-owned objects, and detects changes to them. The status and server-managed metadata are
//! ignored.

use chaos::world::{WorldOperationError, WorldResult};
use kube::{
    Client,
    api::{DeleteParams, DynamicObject, PostParams},
};
use serde_json::{Value, json};

use super::{
    User, UserObject, kubernetes_error,
    manual_edits::{
        CONFIG_MAPS, DISRUPTION_BUDGETS, LIMIT_RANGES, RESOURCE_QUOTAS, SERVICES, namespaced_api,
    },
    objects::UserObjectKind,
};

/// A user-owned object as it was right after creation.
#[derive(Clone, Debug)]
pub(super) struct CreatedObject {
    own: UserObject,
    object: Value,
}

impl CreatedObject {
    /// Returns `KIND/NAME/UID`.
    pub(super) fn identity(&self) -> String {
        let uid = self.object["metadata"]["uid"].as_str().unwrap_or_default();
        format!("{}/{}/{uid}", self.own.kind, self.own.name)
    }

    pub(super) fn matches(&self, own: &UserObject) -> bool {
        self.own == *own
    }
}

fn resource_type(own: &UserObject) -> super::manual_edits::ResourceType {
    match own.kind {
        UserObjectKind::ConfigMap => CONFIG_MAPS,
        UserObjectKind::Service => SERVICES,
        UserObjectKind::PodDisruptionBudget => DISRUPTION_BUDGETS,
        UserObjectKind::ResourceQuota => RESOURCE_QUOTAS,
        UserObjectKind::LimitRange => LIMIT_RANGES,
    }
}

impl User {
    /// Creates a user-owned object and remembers its contents.
    pub(crate) async fn create_user_object(&self, own: Option<UserObject>) -> WorldResult {
        if let Some(own) = own {
            let made = create_object(self.world.kube(), &self.namespace, &own).await?;
            self.own.lock().push(made);
        }
        Ok(())
    }

    /// Deletes a user-owned object and stops tracking it.
    pub(crate) async fn delete_user_object(&self, own: Option<UserObject>) -> WorldResult {
        let Some(own) = own else { return Ok(()) };
        self.own.lock().retain(|made| !made.matches(&own));
        let api = namespaced_api(self.world.kube(), &self.namespace, resource_type(&own));
        let deleted = api.delete(&own.name, &DeleteParams::default()).await;
        deleted.map(drop).map_err(|error| kubernetes_error(&format!("delete the {own}"), error))
    }
}

async fn create_object(
    kube: Client,
    namespace: &str,
    own: &UserObject,
) -> Result<CreatedObject, WorldOperationError> {
    let theirs = json!({"app": "something-else"});
    let (version, content) = match own.kind {
        UserObjectKind::ConfigMap => ("v1", ("data", json!({"app.conf": "mine"}))),
        UserObjectKind::Service => {
            ("v1", ("spec", json!({"selector": theirs, "ports": [{"port": 80}]})))
        }
        UserObjectKind::PodDisruptionBudget => {
            let spec = json!({"minAvailable": 1, "selector": {"matchLabels": theirs}});
            ("policy/v1", ("spec", spec))
        }
        UserObjectKind::ResourceQuota => {
            let spec = json!({"hard": {"limits.memory": "64Gi"}});
            ("v1", ("spec", spec))
        }
        UserObjectKind::LimitRange => {
            let volumes = json!({"type": "PersistentVolumeClaim", "min": {"storage": "5Gi"}});
            ("v1", ("spec", json!({"limits": [volumes]})))
        }
    };
    let mut object = json!({
        "apiVersion": version, "kind": own.kind.to_string(), "metadata": {"name": own.name},
    });
    object[content.0] = content.1;
    let doing = format!("create the {own}");
    let object: DynamicObject =
        serde_json::from_value(object).map_err(|error| kubernetes_error(&doing, error))?;
    let made = namespaced_api(kube, namespace, resource_type(own))
        .create(&PostParams::default(), &object)
        .await
        .map_err(|error| kubernetes_error(&doing, error))?;
    let object = serde_json::to_value(made).map_err(|error| kubernetes_error(&doing, error))?;
    let own = own.clone();
    Ok(CreatedObject { own, object })
}

/// Describes how the object was modified or deleted since its creation, or returns `None` if it is unchanged.
pub(super) async fn describe_change(
    kube: Client,
    namespace: &str,
    made: &CreatedObject,
) -> Result<Option<String>, WorldOperationError> {
    let own = &made.own;
    let doing = format!("read the {own}");
    let found = namespaced_api(kube, namespace, resource_type(own)).get_opt(&own.name).await;
    let Some(found) = found.map_err(|error| kubernetes_error(&doing, error))? else {
        return Ok(Some(format!("the {own} was deleted")));
    };
    let found = serde_json::to_value(found).map_err(|error| kubernetes_error(&doing, error))?;
    let (before, now) = (user_writable_fields(&made.object), user_writable_fields(&found));
    Ok((before != now).then(|| format!("the {own} changed from {before} to {now}")))
}

/// Returns the object without its status and server-managed metadata.
fn user_writable_fields(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        for kept_by_the_server in ["managedFields", "resourceVersion", "generation"] {
            metadata.remove(kept_by_the_server);
        }
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_changes_count_and_status_changes_do_not() {
        let object = |owners: Value, ready: u32| {
            user_writable_fields(&json!({
                "metadata": {"name": "a", "resourceVersion": ready.to_string(), "ownerReferences": owners},
                "data": {"a": "b"}, "status": {"ready": ready},
            }))
        };
        assert_eq!(object(json!([]), 1), object(json!([]), 2));
        assert_ne!(object(json!([]), 1), object(json!([{"name": "demo"}]), 1));
    }
}
