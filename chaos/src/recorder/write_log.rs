//! Remembers the operator's latest changes to the members and their objects, so that a failure report can show them.
//!
//! Invariant: the log never holds a Secret. It parses a request only when a report asks for it.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use serde_json::Value;
use simulator::world::{CallDestination, OutgoingCall};

use crate::world::NAMESPACE;

const MAX_ENTRIES: usize = 200;
const MAX_FIELDS_PER_CHANGE: usize = 3;
const MAX_VALUE_CHARS: usize = 100;

/// The resources that the operator applies whole, so that two requests can be compared.
const APPLIED_RESOURCES: [&str; 4] =
    ["statefulsets", "configmaps", "services", "poddisruptionbudgets"];

#[derive(Default)]
pub(super) struct WriteLog {
    entries: VecDeque<Entry>,
    /// The distinct calls since [`Self::take_order`], oldest first.
    order: Vec<String>,
}

struct Entry {
    at: Duration,
    /// The call and the name of its object, such as `PATCH statefulsets demo`.
    what: String,
    applied: Option<Bytes>,
}

impl WriteLog {
    pub(super) fn record(&mut self, at: Duration, call: &OutgoingCall, body: &Bytes) {
        if !self.order.contains(&call.name) {
            self.order.push(call.name.clone());
        }
        let Some((what, is_applied)) = describe_call(call) else { return };
        let applied = is_applied.then(|| body.clone());
        let previous = match is_applied {
            true => self.entries.iter().rfind(|it| it.what == what),
            false => self.entries.back().filter(|it| it.what == what),
        };
        if previous.is_none_or(|it| it.applied != applied) {
            self.entries.drain(..self.entries.len().saturating_sub(MAX_ENTRIES - 1));
            self.entries.push_back(Entry { at, what, applied });
        }
    }

    pub(super) fn take_order(&mut self) -> Vec<String> {
        std::mem::take(&mut self.order)
    }

    /// Returns the time and description of each change, oldest first.
    pub(super) fn changes(&self) -> Vec<(Duration, String)> {
        let describe = |(index, entry): (usize, &Entry)| {
            let previous = self.entries.range(..index).rfind(|it| it.what == entry.what);
            let parse = |it: &Entry| serde_json::from_slice::<Value>(it.applied.as_ref()?).ok();
            let Some(now) = parse(entry) else { return Some((entry.at, entry.what.clone())) };
            let mut fields = Vec::new();
            let Some(before) = previous.and_then(parse) else {
                let replicas = now["spec"]["replicas"].as_u64();
                let replicas = replicas.map(|it| format!(": spec.replicas: {it}"));
                return Some((entry.at, entry.what.clone() + &replicas.unwrap_or_default()));
            };
            for section in ["spec", "data"] {
                compare(section, &before[section], &now[section], &mut fields);
            }
            fields.truncate(MAX_FIELDS_PER_CHANGE);
            (!fields.is_empty())
                .then(|| (entry.at, format!("{}: {}", entry.what, fields.join("; "))))
        };
        self.entries.iter().enumerate().filter_map(describe).collect()
    }
}

/// Returns the call with its object's name, and whether it applies a whole object. `None` if it is of no interest.
fn describe_call(call: &OutgoingCall) -> Option<(String, bool)> {
    if call.to == CallDestination::Etcd {
        return call.name.starts_with("Member").then(|| (call.name.clone(), false));
    }
    let (verb, resource) = call.name.split_once(' ')?;
    let is_applied = verb == "PATCH" && APPLIED_RESOURCES.contains(&resource);
    let (_, rest) = call.path.split_once(&format!("/namespaces/{NAMESPACE}/"))?;
    let name = rest.split(['/', '?']).nth(1)?;
    (is_applied || verb == "DELETE" || resource == "pods/eviction")
        .then(|| (format!("{} {name}", call.name), is_applied))
}

/// Appends a text such as `spec.replicas: 2 → 3` for each field that differs.
fn compare(path: &str, before: &Value, now: &Value, fields: &mut Vec<String>) {
    match (before, now) {
        _ if before == now => {}
        (Value::Object(old), Value::Object(new)) => {
            for key in new.keys().chain(old.keys().filter(|it| !new.contains_key(*it))) {
                compare(&format!("{path}.{key}"), &before[key], &now[key], fields);
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                compare(&format!("{path}[{index}]"), old, new, fields);
            }
        }
        (Value::Null, Value::String(text)) if text.contains('\n') => {
            fields.push(format!("{path} added"))
        }
        (_, Value::Null) => fields.push(format!("{path} removed")),
        (Value::String(old), Value::String(new)) if new.contains('\n') => {
            let line = new.lines().find(|line| old.lines().all(|it| it != *line));
            fields.push(format!("{path}: {:.MAX_VALUE_CHARS$}", line.unwrap_or("a line removed")));
        }
        _ => {
            let (before, now) = (before.to_string(), now.to_string());
            fields.push(format!("{path}: {before:.MAX_VALUE_CHARS$} → {now:.MAX_VALUE_CHARS$}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_shows_changed_fields_once_and_no_secret() {
        let mut log = WriteLog::default();
        for (resource, count) in
            [("statefulsets", 3), ("statefulsets", 3), ("secrets", 1), ("statefulsets", 2)]
        {
            let call = OutgoingCall {
                to: CallDestination::Kubernetes,
                name: format!("PATCH {resource}"),
                path: format!("/apis/apps/v1/namespaces/{NAMESPACE}/{resource}/demo?force=true"),
                writes: true,
                watches: false,
            };
            let body = format!(r#"{{"spec": {{"replicas": {count}}}}}"#);
            log.record(Duration::ZERO, &call, &body.into());
        }
        let changes: Vec<String> = log.changes().into_iter().map(|(_, what)| what).collect();
        let patch = "PATCH statefulsets demo: spec.replicas: 3";
        assert_eq!(changes, [patch.to_owned(), format!("{patch} → 2")]);
        assert_eq!(log.take_order(), ["PATCH statefulsets", "PATCH secrets"]);
    }
}
