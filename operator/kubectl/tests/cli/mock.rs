//! A mock API server with one EtcdCluster and a scripted operator.

use std::{
    convert::Infallible,
    fs,
    future::pending,
    path::PathBuf,
    process::Stdio,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::{HeaderMap, Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{
    body::{Bytes, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{net::TcpListener, process::Command, sync::watch, time::timeout};

pub(crate) const CLUSTER_ID: &str = "9d3f0c1b2a4e5f60";
const FAILED_BACKUP_NAME: &str = "demo-by-hand-1";

/// A scripted operator: given the restore annotation after a patch, returns the successive condition lists to write.
type ScriptedOperator = fn(Option<&str>) -> Vec<Value>;

pub(crate) struct MockApiServer {
    pub address: String,
    folder: TempDir,
    /// Every state of the cluster. A state's `resourceVersion` is its index plus one.
    history: watch::Sender<Vec<Value>>,
    operator: ScriptedOperator,
    pub requests: Mutex<Vec<(String, HeaderMap)>>,
}

/// Builds a condition with status `True` and a message derived from its reason.
pub(crate) fn condition(type_: &str, reason: &str) -> Value {
    json!({
        "type": type_, "status": "True", "reason": reason, "message": format!("details of {reason}"),
        "lastTransitionTime": "2026-12-20T10:03:00Z",
    })
}

impl MockApiServer {
    /// Starts a server whose operator never responds.
    pub(crate) async fn start_idle() -> Arc<Self> {
        Self::start(|_| Vec::new()).await
    }

    pub(crate) async fn start(operator: ScriptedOperator) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let mut status = json!(operator::api::EtcdClusterStatus::default());
        status["clusterID"] = json!(CLUSTER_ID);
        let store = json!({"s3": {"bucket": "backups", "credentialsSecretRef": {"name": "keys"}}});
        let cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "namespace": "default", "uid": "1", "resourceVersion": "1"},
            "spec": {"size": 3, "backup": {"store": store}},
            "status": status,
        });
        let mock = Arc::new(Self {
            address: listener.local_addr().expect("an address").to_string(),
            folder: tempfile::tempdir().expect("a folder"),
            history: watch::Sender::new(vec![cluster]),
            operator,
            requests: Mutex::default(),
        });
        mock.set_cluster_entry(&json!({"server": format!("http://{}", mock.address)}));
        let server = Arc::clone(&mock);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let server = Arc::clone(&server);
                let service = service_fn(move |request| Arc::clone(&server).respond(request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        mock
    }

    pub(crate) fn temp_path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    /// Writes the kubeconfig with this entry for the Kubernetes cluster.
    pub(crate) fn set_cluster_entry(&self, cluster: &Value) {
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "mock",
            "clusters": [{"name": "mock", "cluster": cluster}],
            "contexts": [{"name": "mock", "context": {"cluster": "mock", "namespace": ""}}],
        });
        fs::write(self.temp_path("config"), kubeconfig.to_string()).expect("to write");
    }

    pub(crate) fn plugin_command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-etcd"));
        command.args(line.split(' ')).env_clear().env("KUBECONFIG", self.temp_path("config"));
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    pub(crate) async fn run_plugin(&self, line: &str) -> PluginOutput {
        run_to_completion(self.plugin_command(line)).await
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<String> {
        let annotations = &self.cluster()["metadata"]["annotations"];
        annotations[format!("etcd.etcd.io/{name}")].as_str().map(str::to_owned)
    }

    pub(crate) fn set_restore_annotation(&self, value: &str) {
        self.update_cluster(|it| {
            it["metadata"]["annotations"] = json!({"etcd.etcd.io/restore": value})
        });
    }

    pub(crate) fn set_conditions(&self, conditions: Value) {
        self.update_cluster(|cluster| cluster["status"]["conditions"] = conditions);
    }

    /// Sets a condition whose message requests the approval `word`.
    pub(crate) fn request_approval(&self, word: &str, value: &str) {
        let mut degraded = condition("Degraded", "QuorumLost");
        degraded["message"] = json!(format!(
            "`kubectl annotate etcdcluster demo -n default --overwrite etcd.etcd.io/{word}={value}`"
        ));
        self.set_conditions(json!([degraded]));
    }

    /// Waits until the cluster has a restore annotation.
    pub(crate) async fn wait_for_restore_request(&self) {
        let mut changes = self.history.subscribe();
        while self.annotation("restore").is_none() {
            let changed = timeout(Duration::from_secs(60), changes.changed()).await;
            changed.expect("a request").expect("the server runs");
        }
    }

    pub(crate) fn update_cluster(&self, change: impl FnOnce(&mut Value)) {
        let mut cluster = self.cluster();
        change(&mut cluster);
        self.history.send_modify(|history| {
            cluster["metadata"]["resourceVersion"] = json!((history.len() + 1).to_string());
            history.push(cluster);
        });
    }

    fn cluster(&self) -> Value {
        self.history.borrow().last().expect("a state").clone()
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let (head, body) = request.into_parts();
        let line = format!("{} {}", head.method, head.uri);
        self.requests.lock().expect("a lock").push((line.clone(), head.headers));
        let (code, body) = if head.method == Method::PATCH {
            let body = body.collect().await.expect("a body").to_bytes();
            self.patch(&serde_json::from_slice(&body).expect("JSON"))
        } else if line.contains("/etcdclusters/unresponsive") {
            pending().await
        } else if line.contains("watch=true") {
            (200, self.next_event(&line).await)
        } else if head.method == Method::POST && line.contains("/etcdbackups") {
            (201, failed_backup())
        } else if line.contains(FAILED_BACKUP_NAME) {
            (200, json!({"metadata": {"resourceVersion": "1"}, "items": [failed_backup()]}))
        } else if line.contains("/etcdclusters/demo") {
            (200, self.cluster())
        } else if line.contains("/etcdclusters") {
            let cluster = self.cluster();
            let metadata = json!({"resourceVersion": cluster["metadata"]["resourceVersion"]});
            (200, json!({"metadata": metadata, "items": [cluster]}))
        } else {
            (404, json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404}))
        };
        let response = Response::builder().status(code).body(Full::from(format!("{body}\n")));
        Ok(response.expect("a response"))
    }

    /// Each watch delivers one event and ends; the client then resumes from that event.
    async fn next_event(&self, line: &str) -> Value {
        let seen = line.split('&').find_map(|it| it.strip_prefix("resourceVersion="));
        let seen: usize = seen.and_then(|it| it.parse().ok()).expect("a resourceVersion");
        let mut changes = self.history.subscribe();
        let history = changes.wait_for(|it| it.len() > seen).await.expect("the server runs");
        json!({"type": "MODIFIED", "object": history[seen]})
    }

    fn patch(&self, patch: &Value) -> (u16, Value) {
        let expected = &patch["metadata"]["resourceVersion"];
        if !expected.is_null() && *expected != self.cluster()["metadata"]["resourceVersion"] {
            return error_response(409);
        }
        let mut annotations = patch["metadata"]["annotations"].as_object().expect("a map").clone();
        annotations.retain(|_, value| !value.is_null());
        self.update_cluster(|cluster| cluster["metadata"]["annotations"] = json!(annotations));
        let patched = self.cluster();
        for conditions in (self.operator)(self.annotation("restore").as_deref()) {
            self.set_conditions(conditions);
        }
        (200, patched)
    }
}

/// The EtcdBackup that results from any request to create one.
fn failed_backup() -> Value {
    json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": FAILED_BACKUP_NAME, "namespace": "default", "resourceVersion": "1"},
        "spec": {"clusterRef": {"name": "demo"}},
        "status": {"phase": "Failed", "message": "the store is full"},
    })
}

fn error_response(code: u16) -> (u16, Value) {
    (code, json!({"kind": "Status", "status": "Failure", "message": "failed", "code": code}))
}

#[derive(Debug)]
pub(crate) struct PluginOutput {
    code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

pub(crate) async fn run_to_completion(mut command: Command) -> PluginOutput {
    let output = timeout(Duration::from_secs(60), command.output()).await;
    let output = output.expect("it ends").expect("it starts");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    PluginOutput {
        code: output.status.code(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    }
}

impl PluginOutput {
    #[track_caller]
    pub(crate) fn assert_succeeded(&self) {
        assert_eq!(self.code, Some(0), "{self:?}");
    }

    #[track_caller]
    pub(crate) fn assert_failed(&self, messages: &[&str]) {
        assert_eq!(self.code, Some(1), "{self:?}");
        assert!(messages.iter().all(|it| self.stderr.contains(it)), "{self:?}");
    }
}
