//! Tests that `operator explain` reports the same next step as the running operator.

use k8s_openapi::api::core::v1::Service;
use kube::{Api, api::PostParams};
use operator::explain::{Explanation, explain};
use serde_json::{Value, json};
use simulator::{determinism::simulate, world::Operator};

use crate::stage::Stage;

async fn explain_cluster(operator: &Operator) -> Explanation {
    let explained =
        explain(&operator.create_api_clients(), "cluster.local", "default", "demo").await;
    explained.expect("an explanation")
}

/// Whether any condition in `status` has this reason.
fn has_condition_reason(status: &Value, reason: &str) -> bool {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["reason"] == reason)
}

#[test]
fn explain_and_operator_both_wait_on_an_unowned_service() {
    simulate(31, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let services: Api<Service> = Api::default_namespaced(stage.user.clone());
        let theirs = json!({"metadata": {"name": "demo"}, "spec": {"ports": [{"port": 80}]}});
        let theirs = serde_json::from_value(theirs).expect("a Service");
        services.create(&PostParams::default(), &theirs).await.expect("a name that is free");
        let operator = stage.operator("only");
        stage.create("demo", 3).await;
        stage.until("demo", |status| has_condition_reason(status, "ObjectNotOwned")).await;

        let explained = explain_cluster(&operator).await;
        assert_eq!(explained.next, [] as [&str; 0]);
        let waiting = explained.waiting.expect("something in the way");
        assert_eq!(waiting.reason, "ObjectNotOwned");
        assert!(waiting.message.contains("Service named demo"), "{}", waiting.message);
    })
    .expect("a simulation");
}
