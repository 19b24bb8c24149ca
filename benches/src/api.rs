//! Calls the simulated API server directly, without a socket. A rejected request panics.

use jiff::Timestamp;
use serde_json::json;
use simulator::kubernetes::api::{ApiResponse, ApiServer, Reply, Request, Watch};

/// A simulated API server that benchmarks call in-process.
pub struct BenchApiServer {
    server: ApiServer,
    now: Timestamp,
}

impl BenchApiServer {
    #[must_use]
    pub fn with_pods(count: u16) -> Self {
        let now = Timestamp::UNIX_EPOCH;
        let mut api = Self { server: ApiServer::new(1), now };
        for number in 0..count {
            let pod = json!({
                "apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("pod-{number}")},
                "spec": {"containers": [{"name": "etcd", "image": "etcd:v3.5.21"}]},
            });
            api.send("POST", "/api/v1/namespaces/default/pods", &pod.to_string());
        }
        api
    }

    /// Sends a request and returns the reply.
    ///
    /// # Panics
    ///
    /// Panics if the request is rejected or starts a watch.
    pub fn send(&mut self, method: &str, path: &str, body: &str) -> Reply {
        match self.server.handle(self.now, &build_request(method, path, body)) {
            ApiResponse::Reply(reply) if reply.code < 300 => reply,
            ApiResponse::Reply(reply) => panic!("{method} {path}: {}", reply.json_body()),
            ApiResponse::Watch(_) => panic!("{method} {path} is a watch"),
        }
    }

    /// Opens `count` watches on the collection at `path`, from the current resource version.
    ///
    /// # Panics
    ///
    /// Panics if the server rejects a watch.
    pub fn watch(&mut self, path: &str, count: u16) -> Vec<Watch> {
        let revision = self.server.revision();
        let path = format!("{path}?watch=true&resourceVersion={revision}");
        let mut open = || match self.server.handle(self.now, &build_request("GET", &path, "")) {
            ApiResponse::Watch(watch) => *watch,
            ApiResponse::Reply(reply) => panic!("{path}: {}", reply.json_body()),
        };
        (0..count).map(|_| open()).collect()
    }

    pub fn poll_and_count_events(&self, watch: &mut Watch) -> usize {
        watch.poll_events(&self.server, self.now).lines.len()
    }
}

fn build_request(method: &str, path: &str, body: &str) -> Request {
    let kind = match (method, path.contains("fieldManager=")) {
        ("PATCH", true) => "application/apply-patch+yaml",
        ("PATCH", false) => "application/merge-patch+json",
        _ => "application/json",
    };
    http::Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", kind)
        .header("user-agent", "bench/1")
        .body(body.to_owned().into())
        .expect("paths of benchmarks are valid")
}
