//! The `list` verb: selectors, pagination with `limit` and `continue`, and lists at an exact revision.
//!
//! Invariants: all pages of a list are read at the same revision.

use std::sync::Arc;

use serde_json::Value;

use super::{list_options, selector::Selector};
use crate::api::{
    ApiError, ApiResult, ApiServer, Resource,
    resource_type::is_built_in,
    storage::store::object_key,
    wire::{query::Query, render::ListMeta},
};

pub(crate) struct ListPage {
    pub(crate) objects: Vec<Arc<Value>>,
    pub(crate) meta: ListMeta,
}

/// A parsed `continue` token: the list's revision and the last object returned.
struct ContinueToken {
    revision: u64,
    after: (String, String),
}

impl ContinueToken {
    fn parse(token: &str) -> ApiResult<Self> {
        let parse = || {
            let mut parts = token.splitn(3, '|');
            let revision = parts.next()?.parse().ok()?;
            Some(Self { revision, after: (parts.next()?.to_owned(), parts.next()?.to_owned()) })
        };
        parse().ok_or_else(|| {
            ApiError::bad_request("invalid continue token: continue key is not valid: encoded continue token is not valid")
        })
    }
}

impl ApiServer {
    pub(crate) fn list_page(
        &self,
        resource: &Resource,
        namespace: Option<&str>,
        selector: &Selector,
        query: &Query,
    ) -> ApiResult<ListPage> {
        list_options::check_list_options(query)?;
        let from_cache = query.get("resourceVersion") == Some("0");
        let resume = query.get("continue");
        if resume.is_some() && !from_cache && query.get("resourceVersion").is_some() {
            let why = "specifying resource version is not allowed when using continue";
            return Err(ApiError::bad_request(why));
        }
        let resume = resume.map(ContinueToken::parse).transpose()?;
        let (revision, objects) = match &resume {
            Some(ContinueToken { revision, .. }) => {
                (*revision, self.objects_at_resource_version(resource, namespace, *revision, true)?)
            }
            None => self.revision_and_objects_for_query(resource, namespace, query)?,
        };
        let passed = |object: &Arc<Value>| {
            resume.as_ref().is_some_and(|resume| object_key(object) <= resume.after)
        };
        let remaining: Vec<_> = objects.into_iter().filter(|object| !passed(object)).collect();
        let chosen = remaining.iter().filter(|object| selector.matches(object));
        let mut objects: Vec<Arc<Value>> = chosen.cloned().collect();
        // A list served from the watch cache (`resourceVersion=0`) ignores `limit`.
        let limit = query.get_integer("limit")?.filter(|_| !from_cache);
        let limit = limit.and_then(|limit| usize::try_from(limit).ok());
        let mut meta = ListMeta { revision, ..ListMeta::default() };
        let limit = limit.filter(|limit| (1..=objects.len()).contains(limit));
        // A `continue` token is returned if any objects remain, even if none of them matches the selector.
        let has_more =
            |limit: &usize| !Arc::ptr_eq(&objects[limit - 1], &remaining[remaining.len() - 1]);
        if let Some(limit) = limit.filter(has_more) {
            let (namespace, name) = object_key(&objects[limit - 1]);
            meta.next = Some(format!("{revision}|{namespace}|{name}"));
            // With a selector, kube-apiserver omits `remainingItemCount`.
            meta.remaining = selector.is_empty().then(|| objects.len() - limit);
            objects.truncate(limit);
        } else if !is_built_in(resource) {
            // The last page of a custom resource list has an empty `continue` field.
            meta.next = Some(String::new());
        }
        Ok(ListPage { objects, meta })
    }

    fn revision_and_objects_for_query(
        &self,
        resource: &Resource,
        namespace: Option<&str>,
        query: &Query,
    ) -> ApiResult<(u64, Vec<Arc<Value>>)> {
        let current = self.store.revision();
        let requested = query.resource_version()?.unwrap_or(0);
        let exact = || self.objects_at_resource_version(resource, namespace, requested, false);
        match query.get("resourceVersionMatch") {
            Some("Exact") => Ok((requested, exact()?)),
            // Without `resourceVersionMatch`, a `limit` makes the requested revision exact.
            None if requested > 0 && query.get_integer("limit")?.is_some_and(|limit| limit > 0) => {
                Ok((requested, exact()?))
            }
            _ if requested > current => Err(revision_too_large_error(requested, current)),
            _ => Ok(self.read_objects(resource, namespace)),
        }
    }

    /// Returns the revision that the request reads at, and the objects at that revision.
    pub(super) fn read_objects(
        &self,
        resource: &Resource,
        namespace: Option<&str>,
    ) -> (u64, Vec<Arc<Value>>) {
        let at = |revision| {
            Some((revision, self.store.list_at_revision(&resource.id, namespace, revision)?))
        };
        let current =
            || (self.store.revision(), self.store.list(&resource.id, namespace).cloned().collect());
        self.earlier_read_revision().and_then(at).unwrap_or_else(current)
    }

    fn objects_at_resource_version(
        &self,
        resource: &Resource,
        namespace: Option<&str>,
        revision: u64,
        has_continue_token: bool,
    ) -> ApiResult<Vec<Arc<Value>>> {
        let current = self.store.revision();
        if revision > current {
            return Err(revision_too_large_error(revision, current));
        }
        self.store.list_at_revision(&resource.id, namespace, revision).ok_or_else(|| {
            let why = if has_continue_token {
                "The provided continue parameter is too old to display a consistent list result. You can start a new list without the continue parameter, or use the continue token in this response to retrieve the remainder of the results. Continuing with the provided token results in an inconsistent list - objects that were created, modified, or deleted between the time the first chunk was returned and now may show up in the list."
            } else {
                "The resourceVersion for the provided list is too old."
            };
            ApiError::expired(why)
        })
    }
}

pub(crate) fn revision_too_large_error(requested: u64, current: u64) -> ApiError {
    let message = format!("Timeout: Too large resource version: {requested}, current: {current}");
    ApiError::new(504, "Timeout", message).with_details(serde_json::json!({
        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        "retryAfterSeconds": 1,
    }))
}
