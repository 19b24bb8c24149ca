//! Creates and deletes user-owned objects, and detects changes to them. The status and server-managed metadata are
//! ignored.

use chaos::world::WorldResult;
use kube::api::{DynamicObject, PostParams};
use serde_json::{Value, json};

use super::{
    KubeErrorContext, User, UserOwnedObject, UserResult,
    manual_edits::{
        CONFIG_MAPS, DISRUPTION_BUDGETS, LIMIT_RANGES, RESOURCE_QUOTAS, ResourceType, SERVICES,
    },
    objects::UserObjectKind,
};

#[derive(Clone, Debug)]
pub(super) struct UserObjectAsCreated {
    own: UserOwnedObject,
    object: Value,
}

impl UserObjectAsCreated {
    /// Returns `KIND/NAME/UID`.
    pub(super) fn kind_name_and_uid(&self) -> String {
        let uid = self.object["metadata"]["uid"].as_str().unwrap_or_default();
        format!("{}/{}/{uid}", self.own.kind, self.own.name)
    }
}

fn resource_type(object: &UserOwnedObject) -> ResourceType {
    match object.kind {
        UserObjectKind::ConfigMap => CONFIG_MAPS,
        UserObjectKind::Service => SERVICES,
        UserObjectKind::PodDisruptionBudget => DISRUPTION_BUDGETS,
        UserObjectKind::ResourceQuota => RESOURCE_QUOTAS,
        UserObjectKind::LimitRange => LIMIT_RANGES,
    }
}

impl User {
    pub(crate) async fn create_user_owned_object(
        &self,
        user_object: Option<UserOwnedObject>,
    ) -> WorldResult {
        let Some(user_object) = user_object else { return Ok(()) };
        let doing = format!("create the {user_object}");
        let object: DynamicObject =
            serde_json::from_value(user_object_manifest(&user_object)).context(&doing)?;
        let api = self.api_for(resource_type(&user_object));
        let created = api.create(&PostParams::default(), &object).await;
        let object = serde_json::to_value(created.context(&doing)?).context(&doing)?;
        self.user_objects.lock().push(UserObjectAsCreated { own: user_object, object });
        Ok(())
    }

    pub(crate) async fn delete_user_object(
        &self,
        user_object: Option<UserOwnedObject>,
    ) -> WorldResult {
        let Some(user_object) = user_object else { return Ok(()) };
        self.user_objects.lock().retain(|created| created.own != user_object);
        let doing = format!("delete the {user_object}");
        self.delete_named(resource_type(&user_object), &user_object.name, &doing).await
    }

    /// Describes how the object was modified or deleted since its creation, or returns `None` if it is unchanged.
    pub(super) async fn describe_user_object_change(
        &self,
        created: &UserObjectAsCreated,
    ) -> UserResult<Option<String>> {
        let own = &created.own;
        let doing = format!("read the {own}");
        let api = self.api_for(resource_type(own));
        let found = api.get_opt(&own.name).await.context(&doing)?;
        let Some(found) = found else { return Ok(Some(format!("the {own} was deleted"))) };
        let found = serde_json::to_value(found).context(&doing)?;
        let (before, now) = (user_writable_fields(&created.object), user_writable_fields(&found));
        Ok((before != now).then(|| format!("the {own} changed from {before} to {now}")))
    }
}

fn user_object_manifest(user_object: &UserOwnedObject) -> Value {
    use UserObjectKind::*;
    let labels = json!({"app": "something-else"});
    let (version, field, content) = match user_object.kind {
        ConfigMap => ("v1", "data", json!({"app.conf": "mine"})),
        Service => ("v1", "spec", json!({"selector": labels, "ports": [{"port": 80}]})),
        PodDisruptionBudget => {
            ("policy/v1", "spec", json!({"minAvailable": 1, "selector": {"matchLabels": labels}}))
        }
        ResourceQuota => ("v1", "spec", json!({"hard": {"limits.memory": "64Gi"}})),
        LimitRange => {
            let volumes = json!({"type": "PersistentVolumeClaim", "min": {"storage": "5Gi"}});
            ("v1", "spec", json!({"limits": [volumes]}))
        }
    };
    let mut object = json!({
        "apiVersion": version, "kind": user_object.kind.to_string(), "metadata": {"name": user_object.name},
    });
    object[field] = content;
    object
}

fn user_writable_fields(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        for field in ["managedFields", "resourceVersion", "generation"] {
            metadata.remove(field);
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
