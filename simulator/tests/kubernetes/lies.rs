//! Lies that the comparison must see: the simulation, broken on purpose in one way at a time.
//!
//! A liar stands between the script and the simulated API server and changes what is asked or what
//! is answered, as a server would that has the bug. Each names the case that sees it.

use serde_json::{Value, json};

use crate::{
    play::{self, Arm, Ask, Told},
    simulated::{NAMESPACE, Simulated},
    two_arms::recording::{cases, difference, recorded, recorded_versions},
};

/// Changes a request, before the server sees it, or an answer, before the script does.
struct Liar {
    /// What is broken.
    bug: &'static str,
    /// The case that sees it.
    case: &'static str,
    asks: fn(&mut Ask),
    tells: fn(&Ask, &mut Told),
}

const HONEST: Liar = Liar { bug: "nothing", case: "life", asks: |_| {}, tells: |_, _| {} };

const LIARS: &[Liar] = &[
    Liar {
        bug: "patterns: a letter with an accent is a word character",
        case: "patterns",
        asks: |ask| ask.body = String::from_utf8_lossy(&ask.body).replace('é', "e").into_bytes(),
        ..HONEST
    },
    Liar {
        bug: "writes: a stale resourceVersion is not noticed",
        case: "life",
        asks: |ask| {
            edit(&mut ask.body, |body| drop(remove(&mut body["metadata"], "resourceVersion")))
        },
        ..HONEST
    },
    Liar {
        bug: "deletion: preconditions are not looked at",
        case: "life",
        asks: |ask| edit(&mut ask.body, |body| drop(remove(body, "preconditions"))),
        ..HONEST
    },
    Liar {
        bug: "deletion: finalizers do not hold an object",
        case: "finalizers",
        asks: |ask| edit(&mut ask.body, |body| drop(remove(&mut body["metadata"], "finalizers"))),
        ..HONEST
    },
    Liar {
        bug: "validation: the claim templates of a StatefulSet are not looked at",
        case: "embedded",
        asks: |ask| {
            edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "volumeClaimTemplates")))
        },
        ..HONEST
    },
    Liar {
        bug: "daemon sets: maxSurge is ignored",
        case: "daemon-sets",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "updateStrategy"))),
        ..HONEST
    },
    Liar {
        bug: "apply: every conflict is forced",
        case: "apply",
        asks: |ask| {
            if ask.path.contains("fieldManager=") && !ask.path.contains("force=") {
                ask.path.push_str("&force=true");
            }
        },
        ..HONEST
    },
    Liar {
        bug: "dry runs: they are real",
        case: "dry-runs",
        asks: |ask| ask.path = ask.path.replace("dryRun=All", ""),
        ..HONEST
    },
    Liar {
        bug: "lists: the selector is ignored",
        case: "lists",
        asks: |ask| ask.path = ask.path.replace("labelSelector=", "ignored="),
        ..HONEST
    },
    Liar {
        bug: "lists: there is no next page",
        case: "lists",
        tells: |_, told| {
            edit_text(&mut told.body, |body| drop(remove(&mut body["metadata"], "continue")))
        },
        ..HONEST
    },
    Liar {
        bug: "watches: a deletion is told as a modification",
        case: "watches",
        tells: |_, told| {
            told.body = told.body.replace(r#""type":"DELETED""#, r#""type":"MODIFIED""#)
        },
        ..HONEST
    },
    Liar {
        bug: "status: the main resource writes it too",
        case: "scale",
        asks: |ask| ask.path = ask.path.replace("/status?", "?").replace("/status", ""),
        ..HONEST
    },
    Liar {
        bug: "generation: labels raise it",
        case: "generation",
        tells: |ask, told| {
            if ask.method == "PATCH" && String::from_utf8_lossy(&ask.body).contains("labels") {
                edit_text(&mut told.body, |body| {
                    if let Some(generation) = body["metadata"]["generation"].as_i64() {
                        body["metadata"]["generation"] = json!(generation + 1);
                    }
                });
            }
        },
        ..HONEST
    },
    Liar {
        bug: "validation: unknown fields go without a word",
        case: "dry-runs",
        tells: |_, told| told.warnings.clear(),
        ..HONEST
    },
    Liar {
        bug: "refusals: a conflict is told as a bad request",
        case: "life",
        tells: |ask, told| {
            if told.code == 409 && !ask.path.ends_with("/serviceaccounts") {
                told.code = 400;
            }
        },
        ..HONEST
    },
    Liar {
        bug: "evictions: budgets are not asked",
        case: "budgets",
        asks: |ask| {
            if let Some(pod) = ask.path.strip_suffix("/eviction") {
                ask.path = pod.to_owned();
                ask.method = "DELETE".to_owned();
                ask.body.clear();
            }
        },
        ..HONEST
    },
    Liar {
        bug: "garbage: what has lost its owner stays",
        case: "garbage",
        asks: |ask| {
            edit(&mut ask.body, |body| drop(remove(&mut body["metadata"], "ownerReferences")))
        },
        ..HONEST
    },
    Liar {
        bug: "sets: pods do not wait for each other",
        case: "sets",
        asks: |ask| {
            edit(&mut ask.body, |body| {
                if body["spec"]["serviceName"].is_string() {
                    body["spec"]["podManagementPolicy"] = "Parallel".into();
                }
            })
        },
        ..HONEST
    },
    Liar {
        bug: "malformed requests: a media type that cannot be read is taken for JSON",
        case: "malformed",
        asks: |ask| {
            for (name, value) in &mut ask.headers {
                if *name == "content-type" && value == "text/plain" {
                    *value = "application/json".to_owned();
                }
            }
        },
        ..HONEST
    },
    Liar {
        bug: "definitions: a kind is established in the moment in which it is made",
        case: "definitions",
        tells: |ask, told| {
            if ask.method == "POST" && ask.path.ends_with("/customresourcedefinitions") {
                edit_text(&mut told.body, |body| {
                    body["status"]["conditions"] =
                        json!([{"type": "Established", "status": "True"}]);
                });
            }
        },
        ..HONEST
    },
    Liar {
        bug: "definitions: what is stored does not follow a new schema",
        case: "definitions-change",
        tells: |ask, told| {
            if ask.method == "GET" && ask.path.ends_with("/gizmos/a") {
                edit_text(&mut told.body, |body| drop(remove(&mut body["spec"], "color")));
            }
        },
        ..HONEST
    },
    Liar {
        bug: "pods: they get no token",
        case: "pod-tokens",
        asks: |ask| {
            if ask.path.ends_with("/pods") {
                edit(&mut ask.body, |body| {
                    body["spec"]["automountServiceAccountToken"] = false.into();
                });
            }
        },
        ..HONEST
    },
    Liar {
        bug: "quotas: they limit nothing",
        case: "quotas",
        asks: |ask| edit(&mut ask.body, |body| drop(remove(&mut body["spec"], "hard"))),
        ..HONEST
    },
    Liar {
        bug: "secrets: their type asks for nothing",
        case: "invalid",
        asks: |ask| edit(&mut ask.body, |body| drop(remove(body, "type"))),
        ..HONEST
    },
    Liar {
        bug: "patches: another uid is not noticed",
        case: "races",
        asks: |ask| {
            if ask.method == "PATCH" {
                edit(&mut ask.body, |body| drop(remove(&mut body["metadata"], "uid")));
            }
        },
        ..HONEST
    },
    Liar {
        bug: "versions: one that is not reached counts as reached",
        case: "versions",
        asks: |ask| ask.path = ask.path.replace("resourceVersion=999999999", ""),
        ..HONEST
    },
    Liar {
        bug: "watches: none says where it stands",
        case: "bookmarks",
        asks: |ask| ask.path = ask.path.replace("allowWatchBookmarks=true", ""),
        ..HONEST
    },
    Liar {
        bug: "deletion: a pod goes without a last modification",
        case: "last-events",
        tells: |_, told| {
            let last = |line: &&str| {
                line.contains(r#""type":"MODIFIED""#)
                    && line.contains(r#""kind":"Pod""#)
                    && line.contains(r#""deletionGracePeriodSeconds":0"#)
            };
            if told.body.lines().any(|line| last(&line)) {
                let kept: Vec<&str> = told.body.lines().filter(|line| !last(line)).collect();
                told.body = kept.join("\n");
            }
        },
        ..HONEST
    },
    Liar {
        bug: "RBAC: every request is the administrator's",
        case: "rbac",
        asks: |ask| ask.headers.retain(|(name, _)| *name != "impersonate-user"),
        ..HONEST
    },
    Liar {
        bug: "RBAC: resourceNames restrict nothing",
        case: "rbac",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/rules/0", "resourceNames"))),
        ..HONEST
    },
    Liar {
        bug: "RBAC: any user may grant any permission",
        case: "rbac-escalation",
        asks: |ask| {
            if ask.path.contains("rbac.authorization.k8s.io") {
                ask.headers.retain(|(name, _)| *name != "impersonate-user");
            }
        },
        ..HONEST
    },
    Liar {
        bug: "RBAC: ClusterRoles are not aggregated",
        case: "rbac-aggregation",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "", "aggregationRule"))),
        ..HONEST
    },
    Liar {
        bug: "ReplicaSets: the deletion cost is ignored",
        case: "replica-sets",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/metadata", "annotations"))),
        ..HONEST
    },
    Liar {
        bug: "Deployments: maxSurge and maxUnavailable are ignored",
        case: "deployments-scaling",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "strategy"))),
        ..HONEST
    },
    Liar {
        bug: "Deployments: Recreate is a rolling update",
        case: "deployments-recreate",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "strategy"))),
        ..HONEST
    },
    Liar {
        bug: "Deployments: a pause is ignored",
        case: "deployments-rolling",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "paused"))),
        ..HONEST
    },
    Liar {
        bug: "Jobs: pods run one at a time",
        case: "jobs",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "parallelism"))),
        ..HONEST
    },
    Liar {
        bug: "Jobs: backoffLimit is ignored",
        case: "jobs-failures",
        asks: |ask| edit(&mut ask.body, |body| drop(remove_at(body, "/spec", "backoffLimit"))),
        ..HONEST
    },
];

fn edit(body: &mut Vec<u8>, change: impl FnOnce(&mut Value)) {
    // What is no JSON object has nothing that could be lied about.
    if let Ok(mut value @ Value::Object(_)) = serde_json::from_slice::<Value>(body) {
        let before = value.clone();
        change(&mut value);
        // What is not changed stays as it was written.
        if value != before {
            *body = value.to_string().into_bytes();
        }
    }
}

fn edit_text(body: &mut String, change: impl FnOnce(&mut Value)) {
    let mut bytes = std::mem::take(body).into_bytes();
    edit(&mut bytes, change);
    *body = String::from_utf8(bytes).expect("JSON is text");
}

fn remove(from: &mut Value, name: &str) -> Option<Value> {
    from.as_object_mut()?.remove(name)
}

fn remove_at(body: &mut Value, pointer: &str, name: &str) -> Option<Value> {
    remove(body.pointer_mut(pointer)?, name)
}

struct Lying<'a> {
    liar: &'a Liar,
    server: Simulated,
}

impl Arm for Lying<'_> {
    fn ask(&mut self, ask: &Ask) -> Told {
        let mut changed = ask.clone();
        (self.liar.asks)(&mut changed);
        let mut told = self.server.ask(&changed);
        (self.liar.tells)(ask, &mut told);
        told
    }

    fn wait(&mut self, seconds: u16) {
        self.server.wait(seconds);
    }

    fn settle(&mut self, namespace: &str) {
        self.server.settle(namespace);
    }
}

/// Whether the liar's case sees it, in any version.
fn is_seen(liar: &Liar) -> bool {
    let case = cases().into_iter().find(|it| it.name == liar.case);
    let case = case.unwrap_or_else(|| panic!("there is no case {}", liar.case));
    recorded_versions().iter().any(|version| {
        // A case that is younger than a recording was recorded with another version.
        let Some(expected) = recorded(version, &case) else {
            return false;
        };
        let server = Simulated::new(&case.script);
        let answers = play::play(&mut Lying { liar, server }, NAMESPACE, &case.script);
        difference(&case, &expected, &answers, "simulated").is_some()
    })
}

#[test]
fn every_lie_is_seen_and_an_honest_server_is_believed() {
    if std::env::var_os("CASE").is_some() {
        return;
    }
    assert!(!is_seen(&HONEST));
    for liar in LIARS {
        assert!(is_seen(liar), "{} does not see: {}", liar.case, liar.bug);
        println!("{}: seen by {}", liar.bug, liar.case);
    }
}
