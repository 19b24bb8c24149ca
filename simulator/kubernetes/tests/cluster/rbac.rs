//! Clients of ServiceAccounts.

use std::future::pending;

use simulator_kubernetes::{Cluster, Requests, RestartCheck, RestartFailure};

use crate::fixtures::{config_map, config_maps, error_code};

const ROLE: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: app, namespace: shop}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: app, namespace: shop}
rules: [{apiGroups: [''], resources: [configmaps], verbs: [create]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: app, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: app}
subjects: [{kind: ServiceAccount, namespace: shop, name: app}]
";

#[tokio::test(start_paused = true)]
async fn only_a_missing_permission_is_listed_as_denied() {
    let cluster = Cluster::start();
    cluster.apply(ROLE).unwrap();
    let maps = config_maps(cluster.service_account_client("shop", "app"));
    let (params, map) = (Default::default(), config_map("a", ""));
    let fault = cluster.fail(Requests::writes(), 403);
    assert_eq!((error_code(maps.create(&params, &map).await), fault.fired()), (403, 1));
    maps.create(&params, &map).await.unwrap();
    assert_eq!(cluster.denied_requests(), Vec::<String>::new());

    assert_eq!(error_code(maps.get("a").await), 403);
    let denied = r#"configmaps "a" is forbidden: User "system:serviceaccount:shop:app" cannot get resource "configmaps" in API group "" in the namespace "shop""#;
    assert_eq!(cluster.denied_requests(), [denied]);
    let timeout = cluster.wait_until("nothing", async || false).await.unwrap_err();
    assert!(timeout.to_string().contains(denied), "{timeout}");

    cluster.apply(&ROLE.replace("[create]", "[create, get]")).unwrap();
    maps.get("a").await.unwrap();
}

#[test]
fn a_denied_request_fails_a_restart_check_even_if_the_controller_ignores_it() {
    let controller = async |client| {
        let maps = config_maps(client);
        let _ = maps.create(&Default::default(), &config_map("a", "")).await;
        let _ = maps.get("a").await;
        pending().await
    };
    let check = |role: &str| {
        let setup = async |cluster: &Cluster| cluster.apply(role).unwrap();
        RestartCheck::new(setup, controller).service_account("shop", "app").run()
    };
    let error = check(ROLE).unwrap_err();
    assert!(matches!(error.failure, RestartFailure::Denied { .. }), "{error}");
    assert_eq!(check(&ROLE.replace("[create]", "[create, get]")).unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_account_that_is_bound_but_does_not_exist_is_denied() {
    let cluster = Cluster::start();
    cluster
        .apply(&ROLE.replace("namespace: shop, name: app}]", "namespace: shop, name: typo}]"))
        .unwrap();
    let maps = config_maps(cluster.service_account_client("shop", "typo"));
    assert_eq!(error_code(maps.create(&Default::default(), &config_map("a", "")).await), 401);
    assert_eq!(cluster.denied_requests(), ["the ServiceAccount shop/typo does not exist"]);
}
