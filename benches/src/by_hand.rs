//! Compares the operator with a script that scales a cluster with `kubectl` and `etcdctl`, on a real cluster.
//!
//! With the operator, a scaling step ends when the EtcdCluster's status and all members report the new membership, and
//! the pods of removed members are gone. With the script, a step ends when `etcdctl` reports every member as healthy.

use std::{
    error::Error,
    path::PathBuf,
    process::{Command, Stdio},
};

use clap::Args;
use scenarios::{
    cli::WorldKind,
    runner::RunEvent,
    scenario::{EtcdVersion, InvalidScenario, Scenario, parse, parse_version},
    worlds::{self, PreparedWorld, RunRequest, WorldSetupOutcome, kube::KubeOptions},
};

/// The member counts that the benchmark scales the cluster to, in order. They match the steps of `walk.scenario`.
const TARGET_CLUSTER_SIZES: [u32; 5] = [1, 3, 5, 3, 1];

type SecondsPerScalingStep = [f64; TARGET_CLUSTER_SIZES.len()];

/// Options of `report by-hand`.
#[derive(Clone, Debug, Args)]
pub struct OperatorVersusScriptOptions {
    /// The script that scales etcd with kubectl and etcdctl. The values of --context and --namespace are passed to it
    /// in $CONTEXT and $NAMESPACE.
    #[arg(long, default_value = "benches/by-hand/scale", value_name = "PATH")]
    pub script: PathBuf,
    /// The etcd version.
    #[arg(long, default_value = "3.5.21", value_parser = parse_version)]
    pub etcd_version: EtcdVersion,
    /// How many times the operator and the script each run.
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
    /// Options that select the Kubernetes cluster and the operator to measure.
    #[command(flatten)]
    pub kube: KubeOptions,
}

/// Scales a cluster alternately with the operator and with the script. Prints each scaling step's median duration.
///
/// # Errors
///
/// Fails if `rounds` is 0, the cluster is unreachable, or the operator or the script does not finish.
pub fn compare_operator_with_scaling_script(
    options: &OperatorVersusScriptOptions,
) -> Result<(), Box<dyn Error>> {
    if options.rounds == 0 {
        return Err("--rounds must be at least 1".into());
    }
    let scenario = scaling_scenario(options.etcd_version)?;
    let prepared = worlds::prepare_world(WorldKind::Kube, None, &options.kube)
        .map_err(|error| format!("failed to prepare the cluster: {}", error.0))?;
    let WorldSetupOutcome::Here(world) = prepared else {
        return Err("failed to prepare the cluster: the setup ran in a child process, which this benchmark \
                    does not support"
            .into());
    };
    let (mut operator, mut script) = (Vec::new(), Vec::new());
    for round in 1..=options.rounds {
        let seconds = measure_operator_scaling_times(&world, &scenario);
        operator
            .push(seconds.map_err(|error| format!("failed to scale with the operator: {error}"))?);
        let (seconds, path) = (measure_scaling_by_script(options), options.script.display());
        script.push(
            seconds.map_err(|error| format!("failed to scale with the script {path}: {error}"))?,
        );
        println!("finished benchmark round {round} of {}", options.rounds);
    }
    println!("{:>8} {:>10} {:>10} {:>7}", "to", "operator", "by hand", "ratio");
    let print_row = |label: &str, seconds: &dyn Fn(&SecondsPerScalingStep) -> f64| {
        let operator = median(operator.iter().map(seconds).collect());
        let script = median(script.iter().map(seconds).collect());
        println!("{label:>8} {operator:>8.1} s {script:>8.1} s {:>7.2}", operator / script);
    };
    for (step, size) in TARGET_CLUSTER_SIZES.iter().enumerate() {
        print_row(&size.to_string(), &|steps: &SecondsPerScalingStep| steps[step]);
    }
    print_row("all", &|steps: &SecondsPerScalingStep| steps.iter().sum::<f64>());
    Ok(())
}

fn scaling_scenario(version: EtcdVersion) -> Result<Scenario, String> {
    let mut scenario = parse(include_str!("../by-hand/walk.scenario")).map_err(|diagnostics| {
        let invalid = InvalidScenario { file: "walk.scenario".to_owned(), diagnostics };
        format!("failed to parse walk.scenario:\n{invalid}")
    })?;
    scenario.cluster.version = version;
    Ok(scenario)
}

fn measure_operator_scaling_times(
    world: &PreparedWorld,
    scenario: &Scenario,
) -> Result<SecondsPerScalingStep, Box<dyn Error>> {
    let mut seconds: Vec<f64> = Vec::new();
    let result = world.run(&RunRequest::new(scenario.clone(), 1), &mut |event| {
        if let RunEvent::Ended(step) = event {
            seconds.push(step.took.as_secs_f64());
        }
    })?;
    if let Some(reason) = result.outcome.reason {
        return Err(reason.into());
    }
    Ok(*seconds.first_chunk().ok_or("walk.scenario ended without running all scaling steps")?)
}

fn measure_scaling_by_script(
    options: &OperatorVersusScriptOptions,
) -> Result<SecondsPerScalingStep, Box<dyn Error>> {
    let mut command = Command::new(&options.script);
    command.args(TARGET_CLUSTER_SIZES.map(|size| size.to_string()));
    command.env("VERSION", options.etcd_version.to_string());
    if let Some(kubeconfig) = &options.kube.kubeconfig {
        command.env("KUBECONFIG", kubeconfig);
    }
    let KubeOptions { image, context, namespace, .. } = &options.kube;
    for (variable, value) in [("IMAGE", image), ("CONTEXT", context), ("NAMESPACE", namespace)] {
        command.env(variable, value.as_deref().unwrap_or_default());
    }
    let output = command.stderr(Stdio::inherit()).output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    // The script prints `SIZE SECONDS` after each step.
    let seconds: Vec<f64> =
        text.lines().filter_map(|line| line.split(' ').nth(1)?.parse().ok()).collect();
    let count = TARGET_CLUSTER_SIZES.len();
    let timings = SecondsPerScalingStep::try_from(seconds).ok().filter(|_| output.status.success());
    timings.ok_or_else(|| {
        format!(
            "the script printed {text:?} and ended with {1}. It must succeed and print {0} lines, \
             one per scaling step. Each line holds the member count and the seconds taken, such as \
             `3 4.2`",
            count, output.status
        )
        .into()
    })
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenario_has_one_step_per_size_and_the_chosen_version() {
        let version = parse_version("3.6.16").unwrap();
        let scenario = scaling_scenario(version).unwrap();
        assert_eq!(scenario.steps.len(), TARGET_CLUSTER_SIZES.len());
        assert_eq!(scenario.cluster.version, version);
    }
}
