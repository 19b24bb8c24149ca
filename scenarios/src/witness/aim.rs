//! What a call to the API server is about.
//!
//! Owns: reading the object off the path.
//! Always holds: a call on a whole collection, or one that is only tried, is about no object.
//! Deliberately does not know: what the call does to it.

use std::sync::Arc;

use serde_json::Value;
use simulator::{kubernetes::api::ApiServer, world::Outgoing};

/// An object, as a path names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Aim<'a> {
    pub(super) namespace: &'a str,
    pub(super) plural: &'a str,
    pub(super) name: &'a str,
}

impl<'a> Aim<'a> {
    pub(super) fn of(call: &'a Outgoing) -> Option<Self> {
        let (path, query) = call.path.split_once('?').unwrap_or((&call.path, ""));
        let (_, path) = path.split_once("/namespaces/")?;
        let mut parts = path.split('/');
        let aim = Self {
            namespace: parts.next()?,
            plural: parts.next()?,
            name: parts.next().filter(|name| !name.is_empty())?,
        };
        (!query.contains("dryRun=")).then_some(aim)
    }

    pub(super) fn object(self, api: &ApiServer) -> Option<Arc<Value>> {
        let resource = api.resources().into_iter().find(|it| it.plural == self.plural)?;
        api.get(&resource, self.namespace, self.name)
    }
}

#[cfg(test)]
mod tests {
    use simulator::world::Side;

    use super::*;

    #[test]
    fn the_object_is_in_the_path() {
        let aim = |path: &str| {
            let call = Outgoing {
                to: Side::Kubernetes,
                name: String::new(),
                path: path.to_owned(),
                writes: true,
                watches: false,
            };
            Aim::of(&call).map(|aim| format!("{} {} {}", aim.namespace, aim.plural, aim.name))
        };
        let set = "/apis/apps/v1/namespaces/default/statefulsets/demo";
        let expected = Some("default statefulsets demo".to_owned());
        assert_eq!(aim(set), expected);
        assert_eq!(aim(&format!("{set}/scale?force=true")), expected);
        assert_eq!(aim(&format!("{set}?dryRun=All")), None);
        assert_eq!(aim("/api/v1/namespaces/default/pods"), None);
        assert_eq!(aim("/api/v1/persistentvolumes/v"), None);
    }
}
