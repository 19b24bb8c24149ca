//! Creates and deletes user-owned objects, and detects changes to them. The status and server-managed metadata are
//! ignored.

use kube::{
    Client,
    api::{DeleteParams, DynamicObject, PostParams},
};
use serde_json::{Value, json};

use super::{
    Own, User,
    edits::{BUDGETS, CONFIG_MAPS, LIMITS, QUOTAS, SERVICES, api},
    failed,
    objects::Kind,
};
use crate::world::{Done, WorldFailed};

/// A user-owned object as it was right after creation.
#[derive(Clone, Debug)]
pub(super) struct Made {
    own: Own,
    object: Value,
}

impl Made {
    /// Returns `KIND/NAME/UID`.
    pub(super) fn identity(&self) -> String {
        let uid = self.object["metadata"]["uid"].as_str().unwrap_or_default();
        format!("{}/{}/{uid}", self.own.kind, self.own.name)
    }

    pub(super) fn is(&self, own: &Own) -> bool {
        self.own == *own
    }
}

fn kind(own: &Own) -> super::edits::Kind {
    match own.kind {
        Kind::ConfigMap => CONFIG_MAPS,
        Kind::Service => SERVICES,
        Kind::PodDisruptionBudget => BUDGETS,
        Kind::ResourceQuota => QUOTAS,
        Kind::LimitRange => LIMITS,
    }
}

impl User {
    /// Creates a user-owned object and remembers its contents.
    pub(crate) async fn make(&self, own: Option<Own>) -> Done {
        if let Some(own) = own {
            let made = make(self.world.kube(), &self.namespace, &own).await?;
            self.own.lock().push(made);
        }
        Ok(())
    }

    /// Deletes a user-owned object and stops tracking it.
    pub(crate) async fn give_up(&self, own: Option<Own>) -> Done {
        let Some(own) = own else { return Ok(()) };
        self.own.lock().retain(|made| !made.is(&own));
        let api = api(self.world.kube(), &self.namespace, kind(&own));
        let deleted = api.delete(&own.name, &DeleteParams::default()).await;
        deleted.map(drop).map_err(|error| failed(&format!("delete the {own}"), error))
    }
}

async fn make(kube: Client, namespace: &str, own: &Own) -> Result<Made, WorldFailed> {
    let theirs = json!({"app": "something-else"});
    let (version, content) = match own.kind {
        Kind::ConfigMap => ("v1", ("data", json!({"app.conf": "mine"}))),
        Kind::Service => ("v1", ("spec", json!({"selector": theirs, "ports": [{"port": 80}]}))),
        Kind::PodDisruptionBudget => {
            let spec = json!({"minAvailable": 1, "selector": {"matchLabels": theirs}});
            ("policy/v1", ("spec", spec))
        }
        Kind::ResourceQuota => {
            let spec = json!({"hard": {"limits.memory": "64Gi"}});
            ("v1", ("spec", spec))
        }
        Kind::LimitRange => {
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
        serde_json::from_value(object).map_err(|error| failed(&doing, error))?;
    let made = api(kube, namespace, kind(own))
        .create(&PostParams::default(), &object)
        .await
        .map_err(|error| failed(&doing, error))?;
    let object = serde_json::to_value(made).map_err(|error| failed(&doing, error))?;
    let own = own.clone();
    Ok(Made { own, object })
}

/// Describes how the object was modified or deleted since its creation, or returns `None` if it is unchanged.
pub(super) async fn touched(
    kube: Client,
    namespace: &str,
    made: &Made,
) -> Result<Option<String>, WorldFailed> {
    let own = &made.own;
    let doing = format!("read the {own}");
    let found = api(kube, namespace, kind(own)).get_opt(&own.name).await;
    let Some(found) = found.map_err(|error| failed(&doing, error))? else {
        return Ok(Some(format!("the {own} was deleted")));
    };
    let found = serde_json::to_value(found).map_err(|error| failed(&doing, error))?;
    let (before, now) = (written(&made.object), written(&found));
    Ok((before != now).then(|| format!("the {own} changed from {before} to {now}")))
}

/// Returns the object without its status and server-managed metadata.
fn written(object: &Value) -> Value {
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
    fn an_owner_is_a_change_and_a_status_is_none() {
        let object = |owners: Value, ready: u32| {
            written(&json!({
                "metadata": {"name": "a", "resourceVersion": ready.to_string(), "ownerReferences": owners},
                "data": {"a": "b"}, "status": {"ready": ready},
            }))
        };
        assert_eq!(object(json!([]), 1), object(json!([]), 2));
        assert_ne!(object(json!([]), 1), object(json!([{"name": "demo"}]), 1));
    }
}
