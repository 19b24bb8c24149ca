//! etcd's HTTP endpoints: `/health`, `/livez`, `/readyz` and `/version`, plus routing to metrics and the JSON gateway.
//!
//! Invariants: `/health` and `/readyz` do a linearizable read unless the query disables it, so they are slow without
//! quorum; `/livez` never does one.

use std::{fmt::Write as _, sync::Arc};

use futures::FutureExt;
use http::{Method, Request, Response, StatusCode, header};

use super::{json_gateway, metrics::metrics};
use crate::{failure::Failure, member::Member, server::Server, state::NO_SPACE};

type Page = Response<String>;

/// The kind of port that a request arrived on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Port {
    Clients,
    Metrics,
}

pub(super) async fn answer<B>(server: &Arc<Server>, request: &Request<B>, port: Port) -> Page {
    answer_with(server, request, port, Read::Asked).await
}

/// Routes an HTTP request. `read` selects how a linearizable read is done, if the endpoint needs one.
async fn answer_with<B>(
    server: &Arc<Server>,
    request: &Request<B>,
    port: Port,
    read: Read,
) -> Page {
    if let Some(call) = request.uri().path().strip_prefix("/v3/")
        && (request.method(), port) == (&Method::POST, Port::Clients)
    {
        let (status, body) = server.look(|member| json_gateway::answer(member, call));
        return page(status, body);
    }
    if request.method() != Method::GET {
        return page(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n".to_owned());
    }
    let query = Query(request.uri().query().unwrap_or_default());
    let quirks = server.look(Member::quirks);
    let path = request.uri().path();
    if ["/health", "/livez", "/readyz"].contains(&path) {
        // Each of these probes reads the database, so defragmentation blocks it.
        server.database().await;
    }
    match path {
        "/health" => health(server, &query, read).await,
        "/livez" if quirks.livez_and_readyz => livez(&query),
        "/readyz" if quirks.livez_and_readyz => readyz(server, &query, read).await,
        "/metrics" => page(StatusCode::OK, metrics(server)),
        "/version" if port == Port::Clients => page(StatusCode::OK, version(server)),
        _ => page(StatusCode::NOT_FOUND, "404 page not found\n".to_owned()),
    }
}

/// Returns the HTTP status that a GET on the metrics port would get now, without sending one. Returns `None` if the
/// response might have to wait, for example for a linearizable read.
pub(crate) fn status_at_once(server: &Arc<Server>, path: &str) -> Option<StatusCode> {
    if !server.would_confirm_reads() {
        return None;
    }
    let request = Request::get(path).body(()).ok()?;
    let page = answer_with(server, &request, Port::Metrics, Read::Granted);
    page.now_or_never().map(|page| page.status())
}

/// How a health check performs its linearizable read.
#[derive(Clone, Copy)]
enum Read {
    /// Send a ReadIndex request to the leader.
    Asked,
    /// Skip the read, because it is known to succeed immediately.
    Granted,
}

impl Read {
    async fn confirm(self, server: &Arc<Server>) -> Result<(), Failure> {
        match self {
            Self::Asked => server.read().await,
            Self::Granted => Ok(()),
        }
    }
}

/// The query string of a URL.
struct Query<'a>(&'a str);

impl Query<'_> {
    fn has(&self, name: &str, value: &str) -> bool {
        let wanted = Some((name, value));
        self.0.split('&').any(|pair| pair.split_once('=') == wanted)
    }

    fn names(&self, name: &str) -> bool {
        self.0.split('&').any(|pair| pair.split('=').next() == Some(name))
    }
}

async fn health(server: &Arc<Server>, query: &Query<'_>, read: Read) -> Page {
    let reason = unhealthy(server, query, read).await;
    let with_reason = server.look(|member| member.quirks().health_has_reason);
    let healthy = reason.is_none();
    let body = match (with_reason, reason.unwrap_or_default()) {
        (true, reason) => {
            format!(r#"{{"health":"{healthy}","reason":{}}}"#, serde_json::Value::from(reason))
        }
        (false, _) => format!(r#"{{"health":"{healthy}"}}"#),
    };
    if healthy {
        return page(StatusCode::OK, body);
    }
    page(StatusCode::SERVICE_UNAVAILABLE, body + "\n")
}

async fn unhealthy(server: &Arc<Server>, query: &Query<'_>, read: Read) -> Option<String> {
    for alarm in server.look(|member| member.state().alarms()) {
        let name = if alarm.alarm == NO_SPACE { "NOSPACE" } else { "CORRUPT" };
        if !query.has("exclude", name) {
            return Some(format!("ALARM {name}"));
        }
    }
    // The `etcdctl` parameter emulates `etcdctl endpoint health`, whose read a learner rejects.
    if query.names("etcdctl") && server.look(Member::is_learner) {
        return Some("rpc not supported for learner".to_owned());
    }
    if query.has("serializable", "true") {
        return None;
    }
    if server.look(Member::leader) == 0 {
        return Some("RAFT NO LEADER".to_owned());
    }
    let failed = read.confirm(server).await.err();
    failed.map(|failure| format!("RANGE ERROR:{failure}"))
}

fn livez(query: &Query<'_>) -> Page {
    report(vec![("serializable_read", Ok(()))], query)
}

async fn readyz(server: &Arc<Server>, query: &Query<'_>, read: Read) -> Page {
    let mut checks = vec![("data_corruption", corruption(server)), ("serializable_read", Ok(()))];
    if !query.has("exclude", "linearizable_read") {
        let read = read.confirm(server).await;
        let read = read.map_err(|failure| failure.to_string());
        checks.push(("linearizable_read", read));
    }
    if server.look(|member| member.quirks().learners_are_unready) {
        let learner = if server.look(Member::is_learner) {
            Err("not supported for learner".to_owned())
        } else {
            Ok(())
        };
        checks.push(("non_learner", learner));
    }
    checks.retain(|(name, _)| !query.has("exclude", name));
    report(checks, query)
}

fn corruption(server: &Arc<Server>) -> Result<(), String> {
    let corrupt = server
        .look(|member| member.state().alarms().into_iter().any(|alarm| alarm.alarm != NO_SPACE));
    if corrupt { Err("alarm activated: CORRUPT".to_owned()) } else { Ok(()) }
}

fn report(checks: Vec<(&str, Result<(), String>)>, query: &Query<'_>) -> Page {
    let healthy = checks.iter().all(|(_, result)| result.is_ok());
    let mut reason = String::new();
    for (name, result) in checks {
        // Writing to a string cannot fail.
        let _ = match result {
            Ok(()) => writeln!(reason, "[+]{name} ok"),
            Err(problem) => writeln!(reason, "[-]{name} failed: {problem}"),
        };
    }
    if !healthy {
        return page(StatusCode::SERVICE_UNAVAILABLE, reason + "\n");
    }
    let verbose = if query.names("verbose") { reason } else { String::new() };
    page(StatusCode::OK, verbose + "ok\n")
}

fn version(server: &Arc<Server>) -> String {
    server.look(|member| {
        let cluster = member.state().cluster_version.clone();
        let cluster = cluster.unwrap_or_else(|| "not_decided".to_owned());
        let server = member.version();
        if member.quirks().tells_storage {
            let storage = format!("{}.{}.0", server.major, server.minor);
            return format!(
                r#"{{"etcdserver":"{server}","etcdcluster":"{cluster}","storage":"{storage}"}}"#
            );
        }
        format!(r#"{{"etcdserver":"{server}","etcdcluster":"{cluster}"}}"#)
    })
}

fn page(status: StatusCode, body: String) -> Page {
    let mut page = Response::new(body);
    *page.status_mut() = status;
    let kind = header::HeaderValue::from_static("text/plain; charset=utf-8");
    page.headers_mut().insert(header::CONTENT_TYPE, kind);
    page
}
