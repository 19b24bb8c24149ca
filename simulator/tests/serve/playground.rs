//! `simulator playground`, used through its kubeconfig without any external program.

use std::{fs, io, path::Path, time::Duration};

use etcd_client::Channel;
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{
    Api, Client, Config,
    api::{ApiResource, DynamicObject, GroupVersionKind, PostParams},
    config::{KubeConfigOptions, Kubeconfig},
    runtime::wait::await_condition,
};
use operator::{
    backend::member_endpoint,
    tls::{CertKeyPair, TlsClient},
};
use serde_json::{Value, json};
use simulator::serve::{PlaygroundOptions, run_playground_until_stopped};
use tokio::time::{sleep, timeout};

/// Generous, because the cluster runs in real time and the machine may be busy.
const TEST_TIMEOUT: Duration = Duration::from_secs(240);
const PODS: &str = "/api/v1/namespaces/default/pods";

fn options_in(folder: &Path) -> PlaygroundOptions {
    PlaygroundOptions { listen: ([127, 0, 0, 1], 0).into(), kubeconfig: folder.join("kubeconfig") }
}

/// Runs `test` against a new playground, and returns what the playground printed.
async fn with_playground(test: impl AsyncFnOnce(Client)) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    let options = options_in(folder.path());
    let session = async {
        while !options.kubeconfig.exists() {
            sleep(Duration::from_millis(20)).await;
        }
        let kubeconfig = Kubeconfig::read_from(&options.kubeconfig).expect("a whole kubeconfig");
        let config =
            Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
        test(Client::try_from(config.expect("a context")).expect("a client")).await;
    };
    let mut out = Vec::new();
    let ended =
        timeout(TEST_TIMEOUT, run_playground_until_stopped(&options, &mut out, session)).await;
    ended.expect("the test ends in time").expect("the playground runs");
    assert_eq!(fs::read_dir(folder.path()).expect("a folder").count(), 0);
    String::from_utf8(out).expect("text")
}

/// Creates one of the operator's resources, and waits until its status satisfies `is_done`.
async fn create_and_wait(client: &Client, object: Value, is_done: impl Fn(&Value) -> bool) {
    let kind = object["kind"].as_str().expect("a kind");
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("etcd.etcd.io", "v1alpha1", kind));
    let api = Api::<DynamicObject>::default_namespaced_with(client.clone(), &resource);
    let object: DynamicObject = serde_json::from_value(object).expect("an object");
    api.create(&PostParams::default(), &object).await.expect("a valid object");
    let name = object.metadata.name.expect("a name");
    let condition = |it: Option<&DynamicObject>| it.is_some_and(|it| is_done(&it.data["status"]));
    await_condition(api, &name, condition).await.expect("a watch");
}

fn is_ready(status: &Value) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Connects to a member of `demo` through port forwarding, with the cluster's client certificate.
async fn connect_to_member(client: &Client, pod: &'static str) -> etcd_client::Client {
    let secret = Api::<Secret>::default_namespaced(client.clone()).get("demo-client-tls").await;
    let data = secret.expect("a Secret").data.expect("data");
    let text = |key: &str| String::from_utf8_lossy(&data[key].0).into_owned();
    let own = CertKeyPair { certificate: text("tls.crt"), key: text("tls.key") };
    let tls = TlsClient::new(&[text("ca.crt")], Some(&own), "127.0.0.1").expect("certificates");
    let pods = Api::<Pod>::default_namespaced(client.clone());
    let connector = tower::service_fn(move |_| {
        let (pods, tls) = (pods.clone(), tls.clone());
        async move {
            let mut forwarder = pods.portforward(pod, &[2379]).await.map_err(io::Error::other)?;
            let stream = forwarder.take_stream(2379).expect("a stream");
            tls.handshake(stream).await.map(TokioIo::new)
        }
    });
    let endpoint = member_endpoint("127.0.0.1", 2379, true).expect("an endpoint");
    let endpoint = endpoint.connect_timeout(TEST_TIMEOUT);
    let channel = endpoint.connect_with_connector(connector).await.expect("a connection");
    etcd_client::Client::from_channel(Channel::Tonic(channel), None).await.expect("a client")
}

#[tokio::test]
async fn a_tls_cluster_is_written_read_and_backed_up() {
    let banner = with_playground(async |client| {
        let example = include_str!("../../../examples/cluster.yaml");
        let mut cluster: Value = serde_saphyr::from_str(example).unwrap();
        cluster["spec"]["backup"] = json!({"store": {"s3": {
            "endpoint": "http://s3.playground:9000", "bucket": "backups",
            "credentialsSecretRef": {"name": "playground-s3"},
        }}});
        create_and_wait(&client, cluster, is_ready).await;

        // Larger than one forwarded message.
        let value = vec![b'x'; 100_000];
        let mut writer = connect_to_member(&client, "demo-0").await;
        writer.put("key", value.clone(), None).await.unwrap();
        let read = connect_to_member(&client, "demo-1").await.get("key", None).await.unwrap();
        assert!(read.kvs()[0].value() == value);

        let pods = Api::<Pod>::default_namespaced(client.clone());
        let mut closed = pods.portforward("demo-0", &[81]).await.unwrap();
        let error = closed.take_error(81).unwrap().await.unwrap();
        assert!(error.ends_with("127.0.0.1:81: connect: connection refused"), "{error}");

        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {"name": "first"}, "spec": {"clusterRef": {"name": "demo"}},
        });
        create_and_wait(&client, backup, |status| status["phase"] == "Completed").await;
    })
    .await;
    for setting in ["export KUBECONFIG=/", "http://s3.playground:9000", "playground-s3"] {
        assert!(banner.contains(setting), "{banner}");
    }
}

#[tokio::test]
async fn unsupported_requests_say_what_to_use_instead() {
    with_playground(async |client| {
        for (path, header, advice) in [
            ("p/exec", ("upgrade", "SPDY/3.1"), "kubectl etcd shell"),
            ("p/portforward", ("upgrade", "SPDY/3.1"), "kubectl etcd shell"),
            ("p/portforward?ports=2379", ("origin", "http://example.org"), "web pages"),
            ("", ("origin", "null"), "web pages"),
            ("", ("host", "rebound.example:6443"), "web pages"),
        ] {
            let request = http::Request::get(format!("{PODS}/{path}")).header(header.0, header.1);
            let error = client.request_text(request.body(Vec::new()).unwrap()).await.unwrap_err();
            assert!(error.to_string().contains(advice), "{path}: {error}");
        }
        let pods = Api::<Pod>::default_namespaced(client.clone());
        for (ports, status) in [(&[2379][..], "404"), (&[2379, 2380], "400")] {
            let error = pods.portforward("missing", ports).await.err().unwrap().to_string();
            assert!(error.contains(status), "{error}");
        }

        let example = include_str!("../../../examples/etcdctl.yaml");
        let pod: Value = serde_saphyr::from_str(example).unwrap();
        let request = http::Request::post(PODS).header("content-type", "application/json");
        let request = request.body(pod.to_string().into_bytes().into()).unwrap();
        let response = client.send(request).await.unwrap();
        assert!(response.headers()["warning"].to_str().unwrap().contains("kubectl etcd shell"));
    })
    .await;
}

#[tokio::test]
async fn another_kubeconfig_is_not_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let options = options_in(folder.path());
    fs::write(&options.kubeconfig, "apiVersion: v1").unwrap();
    let error = run_playground_until_stopped(&options, &mut io::sink(), std::future::pending())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("--kubeconfig"), "{error}");
    assert_eq!(fs::read_to_string(&options.kubeconfig).unwrap(), "apiVersion: v1");
}
