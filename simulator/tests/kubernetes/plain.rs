//! An answer as text, without what differs from run to run.
//!
//! Always holds: the n-th UID and the n-th resource version of a script have the same name in both
//! arms, so it still shows which objects are the same and which writes changed one. Times become
//! `T`, generated names and addresses lose what is random, and everything else is kept, but for three
//! differences that are kept: an object that a refusal quotes is `OBJECT` (the order of its fields is
//! Go's own), the times of conditions that nobody has set are left out, which Go writes as `null`, and
//! of a text that is not JSON only that is told.

use regex::Captures;
use serde_json::Value;

use crate::{
    play::Told,
    two_arms::pattern::{Pattern, pattern},
};

static OBJECT: Pattern = pattern!(r#"Invalid value: "\{\\".*\}": "#);
static UID: Pattern = pattern!(r"\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b");
static PRECONDITION: Pattern = pattern!(r"(ResourceVersion in (precondition|object meta): )(\d+)");
static ASKED: Pattern = pattern!(r"(ResourceVersion in the precondition )\(\d{2,}\)");
static RECORD: Pattern = pattern!(r"(does not match the ResourceVersion in record )\(\d+\)");
static BEHIND: Pattern = pattern!(r"(resource version: \d+, current: )\d+");
/// What a reader of JSON stumbled over: in Go's words, and in serde's.
static UNREADABLE: Pattern = pattern!(
    r#": (unexpected end of JSON input|invalid character '[^']+' [a-z ]+[a-z]|[^:("\\]+ at line \d+ column \d+)"#
);
static GENERATED: Pattern = pattern!(r"\b(gen|kube-api-access)-[a-z0-9]{5}\b");

/// The start of the warning that only the simulator gives, for a kind that it only stores.
const ONLY_STORED: &str = "not modelled: the simulator stores";

pub(crate) struct Plain {
    namespace: String,
    uids: Vec<String>,
    revisions: Vec<String>,
}

impl Plain {
    pub(crate) fn new(namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), uids: Vec::new(), revisions: Vec::new() }
    }

    pub(crate) fn answer(&mut self, told: &Told) -> String {
        let mut text = told.code.to_string();
        for warning in told.warnings.iter().filter(|it| !it.starts_with(ONLY_STORED)) {
            text.push_str(&format!(" [{warning}]"));
        }
        // A watch is several values, one a line; a single one may be spread over lines.
        let whole = serde_json::from_str::<Value>(&told.body).map(|value| value.to_string());
        let body = whole.unwrap_or_else(|_| told.body.clone());
        let mut lines: Vec<String> = body
            .lines()
            .map(|line| match serde_json::from_str::<Value>(line) {
                Ok(mut value) => {
                    let is_list = value.get("items").is_some();
                    if value["type"] == "BOOKMARK" {
                        value["object"]["metadata"]["resourceVersion"] = "of the list".into();
                    }
                    if is_list {
                        value["metadata"]["resourceVersion"] = "of the list".into();
                    }
                    self.value(&mut value);
                    value.to_string()
                }
                Err(_) => line.to_owned(),
            })
            .collect();
        // Now and then a real server tells twice where it stands.
        lines.dedup_by(|one, other| one == other && one.contains(r#""type":"BOOKMARK""#));
        let body = self.words(&lines.join("\n"));
        let text = self.words(&text);
        let separator = if lines.len() > 1 { "\n" } else { " " };
        format!("{text}{separator}{body}").trim_end().to_owned()
    }

    fn value(&mut self, value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.value(item)),
            Value::Object(fields) => {
                for (name, field) in fields.iter_mut() {
                    self.field(name, field);
                }
                for name in ["lastProbeTime", "lastTransitionTime"] {
                    if fields.get(name).is_some_and(Value::is_null) {
                        fields.remove(name);
                    }
                    fields.remove(&format!("f:{name}"));
                }
            }
            _ => {}
        }
    }

    fn field(&mut self, name: &str, field: &mut Value) {
        match (name, &mut *field) {
            ("uid", Value::String(uid)) => *uid = named("uid", &mut self.uids, uid),
            ("resourceVersion", Value::String(revision))
                if !revision.is_empty() && revision != "of the list" =>
            {
                *revision = named("rv", &mut self.revisions, revision);
            }
            (
                "creationTimestamp" | "deletionTimestamp" | "time" | "lastTransitionTime",
                Value::String(time),
            ) => {
                *time = "T".to_owned();
            }
            ("continue", Value::String(token)) => *token = "TOKEN".to_owned(),
            ("clusterIP", Value::String(ip)) if ip != "None" => *ip = "IP".to_owned(),
            ("clusterIPs", Value::Array(ips)) if ips.iter().any(|ip| ip != "None") => {
                *ips = vec!["IP".into()];
            }
            // Real servers tell conflicts with managers in the order of a Go map.
            ("causes", Value::Array(causes)) => {
                if causes[..].iter().all(|it| it["reason"] == "FieldManagerConflict") {
                    causes.sort_by_key(ToString::to_string);
                }
                self.value(field);
            }
            // Entries of one second are in no order that a script could tell.
            ("managedFields", Value::Array(entries)) => {
                let key = |entry: &Value| {
                    let text = |name: &str| entry[name].as_str().unwrap_or_default().to_owned();
                    (text("manager"), text("operation"), text("subresource"), text("apiVersion"))
                };
                entries.sort_by_key(key);
                self.value(field);
            }
            (_, Value::String(text)) => {
                let plain = OBJECT.replace_all(text, "Invalid value: OBJECT: ");
                *text = plain.into_owned();
            }
            _ => self.value(field),
        }
    }

    /// What is volatile inside of texts.
    fn words(&mut self, text: &str) -> String {
        let text = text.replace(&self.namespace, "NAMESPACE");
        let text =
            UID.replace_all(&text, |found: &Captures| named("uid", &mut self.uids, &found[0]));
        let text = PRECONDITION.replace_all(&text, |found: &Captures| {
            format!("{}{}", &found[1], named("rv", &mut self.revisions, &found[3]))
        });
        let text = RECORD.replace_all(&text, "$1(rv)");
        let text = ASKED.replace_all(&text, "$1(rv)");
        let text = BEHIND.replace_all(&text, "$1(rv)");
        let text = GENERATED.replace_all(&text, "$1-RANDOM");
        let text = UNREADABLE.replace_all(&text, ": not JSON");
        text.into_owned()
    }
}

/// The name of a value: the how many-th different one it is.
fn named(what: &str, seen: &mut Vec<String>, value: &str) -> String {
    let at = seen.iter().position(|it| it == value).unwrap_or_else(|| {
        seen.push(value.to_owned());
        seen.len() - 1
    });
    format!("{what}{}", at + 1)
}

#[test]
fn what_is_random_is_named_by_when_it_came() {
    let mut plain = Plain::new("ns-1");
    let mut shown =
        |body: &str| plain.answer(&Told { code: 200, warnings: Vec::new(), body: body.to_owned() });
    let first = shown(
        r#"{"metadata":{"resourceVersion":"17","namespace":"ns-1","creationTimestamp":"2026"}}"#,
    );
    assert_eq!(
        first,
        r#"200 {"metadata":{"creationTimestamp":"T","namespace":"NAMESPACE","resourceVersion":"rv1"}}"#
    );
    let again = shown(r#"{"metadata":{"resourceVersion":"17"}}"#);
    assert_eq!(again, r#"200 {"metadata":{"resourceVersion":"rv1"}}"#);
    let other = shown(r#"{"metadata":{"resourceVersion":"19"}}"#);
    assert_eq!(other, r#"200 {"metadata":{"resourceVersion":"rv2"}}"#);
}
