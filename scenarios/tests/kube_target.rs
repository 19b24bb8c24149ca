//! Which cluster and which operator `--world kube` may touch. The cluster is a simulated Kubernetes on loopback.

use std::{fs, io, net::TcpListener, time::Duration};

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, PostParams},
    config::Kubeconfig,
};
use serde_json::{Value, json};
use simulator::serve::{ServeOptions, serve};
use tokio::time::{sleep, timeout};

use crate::program::Folder;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const KUBE: &str = "--world kube --kubeconfig kubeconfig";
const SCENARIO: &str = "cluster demo: size 1, version 3.6.16
step \"faults\"
  kill the operator
  wait 1s
  stop the operator for 500ms
  wait 1s
";

#[test]
fn no_command_contacts_a_context_that_the_user_did_not_name() {
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    server.set_nonblocking(true).expect("a socket");
    let url = format!("http://{}", server.local_addr().expect("an address"));
    let kubeconfig = json!({
        "current-context": "production",
        "contexts": [{"name": "production", "context": {"cluster": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": url}}],
    });
    let folder = Folder::with(&[("kubeconfig", &kubeconfig.to_string()), ("a.scenario", SCENARIO)]);
    let commands = [
        ("run a.scenario", 64),
        ("fuzz", 64),
        ("soak --hours 1", 64),
        ("assess m.yaml", 64),
        ("list a.scenario", 0),
    ];
    for (command, code) in commands {
        folder.run(&format!("{command} {KUBE}")).expect(code, &["pass --context production"]);
    }
    assert_eq!(server.accept().map(drop).map_err(|it| it.kind()), Err(io::ErrorKind::WouldBlock));
}

/// Creates a Deployment with the operator's label, and waits for its pod.
async fn deploy(client: &Client, name: &str, env: Value) {
    let labels = json!({"app.kubernetes.io/name": "etcd-operator"});
    let container = json!({"name": "manager", "image": "example.org/manager:1", "env": env});
    let deployment = json!({"metadata": {"name": name, "labels": labels}, "spec": {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
    }});
    let deployment: Deployment = serde_json::from_value(deployment).expect("a Deployment");
    let api = Api::default_namespaced(client.clone());
    api.create(&PostParams::default(), &deployment).await.expect("created");
    while pod_uids(client, name).await.is_empty() {
        sleep(POLL_INTERVAL).await;
    }
}

async fn pod_uids(client: &Client, deployment: &str) -> Vec<String> {
    let pods = Api::<Pod>::default_namespaced(client.clone()).list(&ListParams::default()).await;
    let pods = pods.expect("a list").items.into_iter();
    pods.filter(|it| it.name_any().starts_with(deployment)).filter_map(|it| it.uid()).collect()
}

async fn inject_operator_faults(folder: &Folder) {
    let path = folder.path("kubeconfig");
    while !path.metadata().is_ok_and(|it| it.len() > 0) {
        sleep(POLL_INTERVAL).await;
    }
    let renamed = fs::read_to_string(&path).expect("a file").replace("simulator", "staging");
    fs::write(&path, renamed).expect("written");
    let client = Client::try_from(Kubeconfig::read_from(path).expect("a file")).expect("a client");
    Api::all(client.clone())
        .create(&PostParams::default(), &operator::cluster_crd())
        .await
        .expect("created");
    let run = async |more: &str| {
        let command = folder.command(&format!("run a.scenario {KUBE} --context staging{more}"));
        let output = tokio::process::Command::from(command).output().await.expect("it starts");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let own = json!([{"name": "LEASE_NAMESPACE", "value": "default"}]);
    deploy(&client, "foreign", json!([])).await;
    let foreign = pod_uids(&client, "foreign").await;
    let text = run("").await;
    assert!(text.contains("No Deployment of the operator was found"), "{text}");
    deploy(&client, "first", own.clone()).await;
    let first = pod_uids(&client, "first").await;
    let text = run("").await;
    assert_ne!(pod_uids(&client, "first").await, first, "{text}");
    deploy(&client, "second", own).await;
    let (first, second) = (pod_uids(&client, "first").await, pod_uids(&client, "second").await);
    let text = run("").await;
    assert!(text.contains("2 Deployments match [default/first, default/second]"), "{text}");
    let text = run(" --deployment default/second").await;
    assert_ne!(pod_uids(&client, "second").await, second, "{text}");
    assert!(pod_uids(&client, "first").await.iter().any(|it| first.contains(it)));
    assert_eq!(pod_uids(&client, "foreign").await, foreign);
}

#[tokio::test]
async fn faults_touch_only_the_operator_under_test() {
    let folder = Folder::with(&[("a.scenario", SCENARIO)]);
    let options = ServeOptions {
        listen: "127.0.0.1:0".parse().expect("an address"),
        kubeconfig: folder.path("kubeconfig"),
        nodes: 3,
        etcd: Vec::new(),
        seed: 1,
        verbose: false,
    };
    let mut log = io::sink();
    let test = timeout(Duration::from_secs(180), Box::pin(inject_operator_faults(&folder)));
    tokio::select! {
        result = Box::pin(serve(&options, &mut log)) => panic!("the server stopped: {result:?}"),
        ended = test => ended.expect("it ends in time"),
    }
}
