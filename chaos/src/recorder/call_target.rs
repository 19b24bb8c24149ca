//! Works out from the request path which objects a call to the API server acts on.
//!
//! Dry runs are ignored. A path without an object name, such as `.../pods`, counts only in a `deletecollection`
//! request.

use std::sync::Arc;

use serde_json::Value;
use simulator::{kubernetes::api::ApiServer, world::OutgoingCall};

use super::data_copies::object_name;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CallTarget<'a> {
    pub(super) namespace: &'a str,
    pub(super) plural: &'a str,
    pub(super) name: &'a str,
}

impl<'a> CallTarget<'a> {
    pub(super) fn from_call(call: &'a OutgoingCall) -> Option<Self> {
        Self::parse_path(call).filter(|target| !target.name.is_empty())
    }

    /// Returns every object that `call` acts on. This is usually the one object named in the request path. For a path
    /// such as `.../pods`, which names no object, returns one target for each of `collection_items`.
    pub(super) fn all_targets_of_call(
        call: &'a OutgoingCall,
        collection_items: &'a [Arc<Value>],
    ) -> Vec<Self> {
        match Self::parse_path(call) {
            Some(target) if target.name.is_empty() => {
                collection_items.iter().map(|it| Self { name: object_name(it), ..target }).collect()
            }
            target => target.into_iter().collect(),
        }
    }

    /// Extracts the namespace, resource and object name from the request path. The name is empty for a path such as
    /// `.../pods`. Returns `None` for a dry run or a path without a namespace.
    fn parse_path(call: &'a OutgoingCall) -> Option<Self> {
        let (path, query) = call.path.split_once('?').unwrap_or((&call.path, ""));
        let (_, path) = path.split_once("/namespaces/")?;
        let mut parts = path.split('/');
        let (namespace, plural) = (parts.next()?, parts.next()?);
        let name = parts.next().unwrap_or_default();
        (!query.contains("dryRun=")).then_some(Self { namespace, plural, name })
    }

    pub(super) fn get_targeted_object(self, api: &ApiServer) -> Option<Arc<Value>> {
        let resource = api.resources().into_iter().find(|it| it.plural == self.plural)?;
        api.get(&resource, self.namespace, self.name)
    }
}

/// Returns the objects that `call` deletes if it is a `deletecollection` request, and nothing otherwise.
pub(super) fn deleted_collection_items(api: &ApiServer, call: &OutgoingCall) -> Vec<Arc<Value>> {
    let deletes = call.name.starts_with("DELETE ");
    deletes.then(|| api.objects_deleted_by_request(&call.path)).flatten().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use simulator::{kubernetes::api::resource::CONFIG_MAPS, world::CallDestination};

    use super::*;

    fn write_call(name: String, path: String) -> OutgoingCall {
        OutgoingCall { to: CallDestination::Kubernetes, name, path, writes: true, watches: false }
    }

    #[test]
    fn parses_target_from_path() {
        let target = |path: &str| {
            let call = write_call(String::new(), path.to_owned());
            CallTarget::from_call(&call)
                .map(|target| format!("{} {} {}", target.namespace, target.plural, target.name))
        };
        let set = "/apis/apps/v1/namespaces/default/statefulsets/demo";
        let expected = Some("default statefulsets demo".to_owned());
        assert_eq!(target(set), expected);
        assert_eq!(target(&format!("{set}/scale?force=true")), expected);
        assert_eq!(target(&format!("{set}?dryRun=All")), None);
        assert_eq!(target("/api/v1/namespaces/default/pods"), None);
        assert_eq!(target("/api/v1/persistentvolumes/v"), None);
    }

    #[test]
    fn collection_deletion_targets_selected_objects() {
        let mut api = ApiServer::new(1);
        for (name, app) in [("a", "one"), ("b", "one"), ("c", "two")] {
            let metadata = json!({"name": name, "namespace": "default", "labels": {"app": app}});
            let object = json!({"metadata": metadata});
            api.create(jiff::Timestamp::UNIX_EPOCH, "user", &CONFIG_MAPS, object).expect("valid");
        }
        let names = |verb: &str, rest: &str| {
            let path = format!("/api/v1/namespaces/default/configmaps{rest}");
            let call = write_call(format!("{verb} configmaps"), path);
            let selected = deleted_collection_items(&api, &call);
            let targets = CallTarget::all_targets_of_call(&call, &selected);
            targets.iter().map(|it| it.name).collect::<String>()
        };
        assert_eq!(names("DELETE", ""), "abc");
        assert_eq!(names("DELETE", "?labelSelector=app%3Done"), "ab");
        assert_eq!(names("DELETE", "?fieldSelector=metadata.name%3Dc"), "c");
        assert_eq!(names("DELETE", "/b"), "b");
        assert_eq!(names("DELETE", "?dryRun=All"), "");
        assert_eq!(names("POST", ""), "");
    }
}
