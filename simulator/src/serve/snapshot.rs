//! Serves a copy of a stopped simulation's API server to `kubectl`, read-only.

use std::{
    future::ready,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::Arc,
};

use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::{ServeError, kubeconfig::TemporaryKubeconfig};
use crate::{
    clock::Clock,
    kubernetes::api::{self, ApiServer, ClientIdentity},
    net::RealListener,
    trace::Trace,
};

/// The user of every request, and the name of its role.
const READER: &str = "snapshot-reader";

/// Serves `api`, whose clock starts at `now`, on a free loopback port until Ctrl-C or SIGTERM. Calls `on_ready` once
/// `kubeconfig` exists, and removes that file at the end. Call it inside a runtime with I/O enabled.
///
/// # Errors
/// If no port is free, or `kubeconfig` cannot be written.
pub async fn serve_snapshot(
    mut api: ApiServer,
    now: Timestamp,
    kubeconfig: &Path,
    on_ready: impl FnOnce(),
) -> Result<(), ServeError> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(ServeError::Signals)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(ServeError::Signals)?;
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let listen_failed = |source| ServeError::Listen { address, source };
    let listener = RealListener::bind(address).await.map_err(listen_failed)?;
    let _file =
        TemporaryKubeconfig::create(kubeconfig, listener.address().map_err(listen_failed)?)?;
    allow_reads(&mut api);
    let clock = Clock::starting_at(now);
    let as_reader = |stream| {
        ready(Ok((stream, ClientIdentity::User { name: READER.to_owned(), groups: Vec::new() })))
    };
    let (api, trace) = (Arc::new(Mutex::new(api)), Trace::new(clock, 1));
    on_ready();
    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
        () = api::serve_with_handshake(api, Box::new(listener), clock, trace, as_reader) => {
            Err(ServeError::Broken)
        }
    }
}

fn allow_reads(api: &mut ApiServer) {
    let (group, metadata) = ("rbac.authorization.k8s.io", json!({"name": READER}));
    let version = format!("{group}/v1");
    api.add_hidden_rbac_object(json!({
        "apiVersion": version, "kind": "ClusterRole", "metadata": metadata,
        "rules": [
            {"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]},
            {"nonResourceURLs": ["*"], "verbs": ["get"]},
        ],
    }));
    api.add_hidden_rbac_object(json!({
        "apiVersion": version, "kind": "ClusterRoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": READER},
        "subjects": [{"apiGroup": group, "kind": "User", "name": READER}],
    }));
}
