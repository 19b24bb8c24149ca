//! etcd's HTTP endpoints: `/health`, `/livez`, `/readyz` and `/version`, plus routing to metrics and the JSON gateway.
//!
//! Invariants: `/health` and `/readyz` do a linearizable read, which makes them slow when there is no quorum. A query
//! parameter can turn that read off. `/livez` never does a linearizable read.

use std::{fmt::Write as _, sync::Arc};

use futures::FutureExt;
use http::{Method, Request, Response, StatusCode, header};

use super::{json_gateway, metrics::render_metrics};
use crate::{failure::Failure, member::Member, server::Server, state::ALARM_NO_SPACE};

type HttpResponse = Response<String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListenPortKind {
    Clients,
    Metrics,
    Peers,
}

/// Passes an HTTP request to its endpoint. `read_mode` says whether health checks do or skip their linearizable read.
pub(super) async fn route_request<B>(
    server: &Arc<Server>,
    request: &Request<B>,
    port: ListenPortKind,
    read_mode: ReadMode,
) -> HttpResponse {
    if let Some(call) = request.uri().path().strip_prefix("/v3/")
        && (request.method(), port) == (&Method::POST, ListenPortKind::Clients)
    {
        let (status, body) =
            server.with_member(|member| json_gateway::handle_gateway_call(member, call));
        return text_response(status, body);
    }
    if request.method() != Method::GET {
        return text_response(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n".to_owned());
    }
    let query = QueryString(request.uri().query().unwrap_or_default());
    let quirks = server.quirks();
    let path = request.uri().path();
    if ["/health", "/livez", "/readyz"].contains(&path) {
        // Each of these probes reads the database, so defragmentation blocks it.
        server.wait_for_defrag().await;
    }
    match path {
        "/version" if port != ListenPortKind::Metrics => {
            text_response(StatusCode::OK, version_json(server))
        }
        _ if port == ListenPortKind::Peers => text_response(
            StatusCode::NOT_IMPLEMENTED,
            format!("not modelled: the simulator does not serve GET {path} on the peer port\n"),
        ),
        "/health" => handle_health(server, &query, read_mode).await,
        "/livez" if quirks.livez_and_readyz => handle_livez(&query),
        "/readyz" if quirks.livez_and_readyz => handle_readyz(server, &query, read_mode).await,
        "/metrics" => text_response(StatusCode::OK, render_metrics(server)),
        _ => text_response(StatusCode::NOT_FOUND, "404 page not found\n".to_owned()),
    }
}

/// Returns the HTTP status that a GET of `path` on the metrics port would get now, without using the network.
///
/// Returns `None` if the request might block, for example on a linearizable read.
pub(crate) fn predict_http_status_on_metrics_port(
    server: &Arc<Server>,
    path: &str,
) -> Option<StatusCode> {
    if !server.can_serve_linearizable_read_now() {
        return None;
    }
    let request = Request::get(path).body(()).ok()?;
    let page = route_request(server, &request, ListenPortKind::Metrics, ReadMode::Skipped);
    page.now_or_never().map(|page| page.status())
}

/// How a health check does its linearizable read.
#[derive(Clone, Copy)]
pub(super) enum ReadMode {
    ReadIndex,
    /// Report success without performing the health check's linearizable read, because the caller has already
    /// established that the read would succeed immediately.
    Skipped,
}

impl ReadMode {
    async fn check_linearizable_read(self, server: &Arc<Server>) -> Result<(), Failure> {
        match self {
            Self::ReadIndex => server.wait_for_read_index().await,
            Self::Skipped => Ok(()),
        }
    }
}

struct QueryString<'a>(&'a str);

impl QueryString<'_> {
    fn has_param_with_value(&self, name: &str, value: &str) -> bool {
        self.0.split('&').any(|pair| pair.split_once('=') == Some((name, value)))
    }

    fn has_param(&self, name: &str) -> bool {
        self.0.split('&').any(|pair| pair.split('=').next() == Some(name))
    }
}

async fn handle_health(
    server: &Arc<Server>,
    query: &QueryString<'_>,
    read_mode: ReadMode,
) -> HttpResponse {
    let reason = unhealthy_reason(server, query, read_mode).await;
    let with_reason = server.quirks().health_has_reason;
    let healthy = reason.is_none();
    let reason = serde_json::Value::from(reason.unwrap_or_default());
    let body = match with_reason {
        true => format!(r#"{{"health":"{healthy}","reason":{reason}}}"#),
        false => format!(r#"{{"health":"{healthy}"}}"#),
    };
    if healthy {
        return text_response(StatusCode::OK, body);
    }
    text_response(StatusCode::SERVICE_UNAVAILABLE, body + "\n")
}

async fn unhealthy_reason(
    server: &Arc<Server>,
    query: &QueryString<'_>,
    read_mode: ReadMode,
) -> Option<String> {
    for alarm in server.with_member(|member| member.state().alarms()) {
        let name = if alarm.alarm == ALARM_NO_SPACE { "NOSPACE" } else { "CORRUPT" };
        if !query.has_param_with_value("exclude", name) {
            return Some(format!("ALARM {name}"));
        }
    }
    // The `etcdctl` parameter emulates `etcdctl endpoint health`, whose read a learner rejects.
    if query.has_param("etcdctl") && server.with_member(Member::is_learner) {
        return Some("rpc not supported for learner".to_owned());
    }
    if query.has_param_with_value("serializable", "true") {
        return None;
    }
    if server.with_member(Member::leader) == 0 {
        return Some("RAFT NO LEADER".to_owned());
    }
    let failed = read_mode.check_linearizable_read(server).await.err();
    failed.map(|failure| format!("RANGE ERROR:{failure}"))
}

fn handle_livez(query: &QueryString<'_>) -> HttpResponse {
    render_health_checks(vec![("serializable_read", Ok(()))], query)
}

async fn handle_readyz(
    server: &Arc<Server>,
    query: &QueryString<'_>,
    read_mode: ReadMode,
) -> HttpResponse {
    let mut checks =
        vec![("data_corruption", check_no_corrupt_alarm(server)), ("serializable_read", Ok(()))];
    if !query.has_param_with_value("exclude", "linearizable_read") {
        let result =
            read_mode.check_linearizable_read(server).await.map_err(|failure| failure.to_string());
        checks.push(("linearizable_read", result));
    }
    if server.quirks().learners_are_unready {
        let is_learner = server.with_member(Member::is_learner);
        let learner = if is_learner { Err("not supported for learner".to_owned()) } else { Ok(()) };
        checks.push(("non_learner", learner));
    }
    checks.retain(|(name, _)| !query.has_param_with_value("exclude", name));
    render_health_checks(checks, query)
}

fn check_no_corrupt_alarm(server: &Arc<Server>) -> Result<(), String> {
    let alarms = server.with_member(|member| member.state().alarms());
    let corrupt = alarms.into_iter().any(|alarm| alarm.alarm != ALARM_NO_SPACE);
    if corrupt { Err("alarm activated: CORRUPT".to_owned()) } else { Ok(()) }
}

fn render_health_checks(
    checks: Vec<(&str, Result<(), String>)>,
    query: &QueryString<'_>,
) -> HttpResponse {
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
        return text_response(StatusCode::SERVICE_UNAVAILABLE, reason + "\n");
    }
    let verbose = if query.has_param("verbose") { reason } else { String::new() };
    text_response(StatusCode::OK, verbose + "ok\n")
}

fn version_json(server: &Arc<Server>) -> String {
    server.with_member(|member| {
        let cluster = member.state().cluster_version.clone();
        let cluster = cluster.unwrap_or_else(|| "not_decided".to_owned());
        let server = member.version();
        if member.version_quirks().tells_storage {
            let storage = format!("{}.{}.0", server.major, server.minor);
            return format!(
                r#"{{"etcdserver":"{server}","etcdcluster":"{cluster}","storage":"{storage}"}}"#
            );
        }
        format!(r#"{{"etcdserver":"{server}","etcdcluster":"{cluster}"}}"#)
    })
}

fn text_response(status: StatusCode, body: String) -> HttpResponse {
    let mut page = Response::new(body);
    *page.status_mut() = status;
    let kind = header::HeaderValue::from_static("text/plain; charset=utf-8");
    page.headers_mut().insert(header::CONTENT_TYPE, kind);
    page
}
