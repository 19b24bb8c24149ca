//! An operator some of whose caches lag behind the others.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use crate::stage::{Stage, options};
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::ConfigMap};
use kube::Api;
use simulator::{
    determinism::simulate,
    world::{
        CallDestination, InjectedError, InterceptDecision, OutgoingCall, OutgoingCallInterceptor,
    },
};
use tokio::time::sleep;

/// Watches end after this long at most, and are opened anew.
const WATCHED: Duration = Duration::from_secs(300);

/// A way on which two things can be taken from the operator.
#[derive(Default)]
struct Way {
    no_news_of_configuration: AtomicBool,
    no_members: AtomicBool,
}

impl OutgoingCallInterceptor for Way {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        let watches_configuration = call.watches && call.path.contains("/configmaps");
        let refused = match call.to {
            CallDestination::Kubernetes => {
                watches_configuration && self.no_news_of_configuration.load(SeqCst)
            }
            CallDestination::Etcd => self.no_members.load(SeqCst),
        };
        if !refused {
            return InterceptDecision::Pass;
        }
        InterceptDecision::Refuse(InjectedError {
            code: 503,
            reason: "ServiceUnavailable",
            message: "not now".to_owned(),
        })
    }
}

/// The configuration is where the membership is looked up while no member tells it.
#[test]
fn no_pods_are_made_for_members_that_an_old_configuration_names() {
    simulate(5, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let way = Arc::new(Way::default());
        let operator =
            stage.sim.world.start_intercepted_operator(options("only"), Some(way.clone()));
        let _operator = operator.unwrap();
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        way.no_news_of_configuration.store(true, SeqCst);
        sleep(WATCHED).await;
        stage.scale(1).await;
        stage.until_ready(1).await;
        let configs: Api<ConfigMap> = Api::default_namespaced(stage.user.clone());
        let config = configs.get("demo-config").await.unwrap();
        assert_eq!(config.data.unwrap().len(), 1, "the latest one names one member");

        way.no_members.store(true, SeqCst);
        let sets: Api<StatefulSet> = Api::default_namespaced(stage.user.clone());
        for _ in 0..60 {
            sleep(Duration::from_millis(500)).await;
            let set = sets.get("demo").await.unwrap();
            assert_eq!(set.spec.unwrap().replicas, Some(1));
        }
    })
    .unwrap();
}
