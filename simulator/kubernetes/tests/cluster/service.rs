//! The tower service and the loopback server, which do not depend on a version of kube.

use http_body_util::Full;
use kube::{Client, Config, config::Kubeconfig};
use simulator_kubernetes::{Cluster, Requests, Verb};
use tower::ServiceExt;

use crate::fixtures::{config_map, config_maps, error_code};

#[tokio::test(start_paused = true)]
async fn the_service_takes_any_body_and_has_faults() {
    let cluster = Cluster::start();
    let fault = cluster.fail(Requests::new(Verb::Create, "configmaps"), 503);
    let create = async |body: String| {
        let request =
            http::Request::post("/api/v1/namespaces/default/configmaps")
                .body(Full::<bytes::Bytes>::from(body));
        cluster.controller_service().oneshot(request.unwrap()).await.unwrap().status()
    };
    let body = r#"{"metadata": {"name": "a"}}"#;
    assert_eq!(create(body.to_owned()).await, 503);
    assert_eq!(create(body.to_owned()).await, 201);
    assert_eq!(create(" ".repeat(4 << 20)).await, 413);
    assert_eq!(fault.fired(), 1);
}

#[tokio::test]
async fn a_client_from_the_kubeconfig_has_the_permissions_and_faults_of_the_service() {
    let cluster = Cluster::start();
    let connect = async |path| {
        let config = Config::from_custom_kubeconfig(
            Kubeconfig::read_from(path).unwrap(),
            &Default::default(),
        )
        .await;
        config_maps(Client::try_from(config.unwrap()).unwrap())
    };
    let server = cluster.controller_service().listen().await.unwrap();
    let maps = connect(server.kubeconfig().to_owned()).await;
    let lost = cluster.lose_reply(Requests::writes());
    assert!(maps.create(&Default::default(), &config_map("a", "1")).await.is_err());
    assert_eq!(lost.fired(), 1);
    maps.get("a").await.unwrap();

    let limited = cluster.service_account_service("default", "default").listen().await.unwrap();
    assert_eq!(error_code(connect(limited.kubeconfig().to_owned()).await.get("a").await), 403);
    let path = server.kubeconfig().to_owned();
    drop(server);
    assert!(!path.exists());
}
