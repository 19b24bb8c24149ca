//! Benchmarks request handling and watch delivery in the simulated API server, without a network transport.

use benches::api::BenchApiServer;
use criterion::{Criterion, criterion_group, criterion_main};
use serde_json::json;

const PODS_PATH: &str = "/api/v1/namespaces/default/pods";
const CONFIG_MAPS_PATH: &str = "/api/v1/namespaces/default/configmaps";

fn bench_verbs(criterion: &mut Criterion) {
    let mut api = BenchApiServer::with_pods(5);
    criterion.bench_function("api/get a pod", |bencher| {
        bencher.iter(|| api.send("GET", &format!("{PODS_PATH}/pod-0"), ""));
    });
    criterion.bench_function("api/list 5 pods", |bencher| {
        bencher.iter(|| api.send("GET", PODS_PATH, ""));
    });
    let mut turn = 0_u64;
    criterion.bench_function("api/server-side apply of a ConfigMap", |bencher| {
        bencher.iter(|| {
            turn += 1;
            let map = json!({
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map"},
                "data": {"turn": turn.to_string(), "text": "some lines\n".repeat(20)},
            });
            let path = format!("{CONFIG_MAPS_PATH}/map?fieldManager=bench&force=true");
            api.send("PATCH", &path, &map.to_string())
        });
    });
}

fn bench_watches(criterion: &mut Criterion) {
    for watchers in [1_u16, 10, 100] {
        let mut api = BenchApiServer::with_pods(5);
        let mut open = api.watch(PODS_PATH, watchers);
        let mut turn = 0_u64;
        let name = format!("api/one change sent to {watchers} watchers");
        criterion.bench_function(&name, |bencher| {
            bencher.iter(|| {
                turn += 1;
                let labels = json!({"metadata": {"labels": {"turn": turn.to_string()}}});
                api.send("PATCH", &format!("{PODS_PATH}/pod-0"), &labels.to_string());
                let told =
                    open.iter_mut().map(|watch| api.poll_and_count_events(watch)).sum::<usize>();
                assert_eq!(told, usize::from(watchers));
            });
        });
    }
}

criterion_group!(benches, bench_verbs, bench_watches);
criterion_main!(benches);
