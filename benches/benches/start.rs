//! Benchmarks the time from starting a cluster to its first answered request. Stopping it is not measured.
//!
//! If `KUBEBUILDER_ASSETS` names a folder with `kube-apiserver` and `etcd`, it also starts those, without controllers.

#[expect(dead_code, reason = "the comparison tests also start a controller manager")]
#[path = "../../simulator/tests/kubernetes/bare.rs"]
mod bare;

use std::{env, path::Path, time::Duration};

use criterion::{BatchSize, Criterion, SamplingMode, criterion_group, criterion_main};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, Config};
use simulator::kubernetes::Cluster;
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, sleep, timeout},
};

use crate::bare::Bare;

const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

async fn wait_for_first_answer(client: Client) {
    let namespaces = Api::<Namespace>::all(client);
    let answered = async {
        while namespaces.get("default").await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(START_TIMEOUT, answered).await.expect("an API server that starts");
}

async fn start_simulated() -> Cluster {
    let cluster = Cluster::start();
    wait_for_first_answer(cluster.client()).await;
    cluster
}

async fn start_real(assets: &Path) -> Bare {
    let server = Bare::start(assets);
    let mut config = Config::new(server.url().parse().expect("a valid address"));
    config.accept_invalid_certs = true;
    config.default_retry = false;
    config.auth_info.token = Some(server.token().to_owned().into());
    wait_for_first_answer(Client::try_from(config).expect("a client")).await;
    server
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

fn start(criterion: &mut Criterion) {
    // Criterion's warm-up hides the one-time parsing of schemas, which the first test of a process pays for.
    runtime().block_on(async {
        let began = Instant::now();
        let _cluster = start_simulated().await;
        eprintln!("start/simulated, first in the process: {:.1?}", began.elapsed());
    });
    let mut group = criterion.benchmark_group("start");
    group.bench_function("simulated", |bencher| {
        let start = |runtime: Runtime| (runtime.block_on(start_simulated()), runtime);
        bencher.iter_batched(runtime, start, BatchSize::PerIteration);
    });
    if let Some(assets) = env::var_os("KUBEBUILDER_ASSETS") {
        group.sample_size(10).sampling_mode(SamplingMode::Flat);
        group.bench_function("real", |bencher| {
            let start = |runtime: Runtime| (runtime.block_on(start_real(assets.as_ref())), runtime);
            bencher.iter_batched(runtime, start, BatchSize::PerIteration);
        });
    }
    group.finish();
}

criterion_group!(benches, start);
criterion_main!(benches);
