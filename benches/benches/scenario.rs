//! Benchmarks full simulations: an idle cluster, a scaling scenario, generated fault scenarios and shrinking.

use std::{hint::black_box, time::Duration};

use benches::runs;
use chaos::faults::Fault;
use criterion::{Criterion, criterion_group, criterion_main};
use scenarios::fuzz::{generate, run_fuzz_scenario, shrink::shrink};

fn bench_scenarios(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("scenario");
    group.sample_size(10).measurement_time(Duration::from_secs(10));
    for size in [1, 3, 5] {
        let minutes = runs::idle_scenario(size, "10m");
        group.bench_function(format!("10 idle minutes, {size} members"), |bencher| {
            bencher.iter(|| runs::run_to_completion(&minutes, 1));
        });
    }
    let walk = runs::scaling_scenario();
    group.bench_function("scale 1-3-5-3-1", |bencher| {
        bencher.iter(|| runs::run_to_completion(&walk, 1));
    });
    group.finish();
}

fn bench_fuzzing(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("fuzz");
    group.sample_size(10).measurement_time(Duration::from_secs(20));
    let kinds = Fault::one_of_each_kind();
    group.bench_function("8 seeds", |bencher| {
        bencher.iter(|| {
            for seed in 1..=8 {
                black_box(run_fuzz_scenario(&generate::scenario(seed, &kinds), seed));
            }
        });
    });
    // Measures only the shrinker, without the scenario runs that it would request.
    let story = generate::scenario(5, &kinds);
    group.bench_function("shrink, runs not counted", |bencher| {
        bencher.iter(|| shrink(&story, 200, &mut |smaller| smaller.steps.len() > 2));
    });
    group.finish();
}

criterion_group!(benches, bench_scenarios, bench_fuzzing);
criterion_main!(benches);
