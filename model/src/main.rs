//! Command line of the model checker: parses the bounds, and prints progress and the result.
//!
//! Exit codes: 0 no violation, 1 safety violation, 2 no convergence, 64 invalid arguments.

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::Parser;
use model::{
    MAX_MEMBERS, OperatorRuleViolation, SearchBounds, SearchProgress, SearchReport, placement,
    search, trust,
};
use operator::{api::version::EtcdVersion, plan::plan};

// Most of the run time is spent allocating short-lived strings.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Check the operator's decisions in every reachable state of a model etcd cluster, within the given bounds.
#[derive(Parser)]
struct Arguments {
    /// Largest cluster size, at most 5. Every initial size up to this one is checked. With 5, no mounted PVC is deleted,
    /// because replacing it needs a sixth member.
    #[arg(long, default_value_t = 3)]
    sizes: u8,
    /// Maximum number of spec edits per run. An edit resizes the cluster, changes the pod template, or breaks the
    /// template so that members cannot start.
    #[arg(long, default_value_t = 1)]
    edits: u8,
    /// Maximum number of faults per run: member crashes, data loss, deletions, stale caches and operator crashes.
    #[arg(long, default_value_t = 1)]
    faults: u8,
    /// etcd version to model. 3.6 allows two learners at a time.
    #[arg(long, default_value = "3.5.21")]
    version: EtcdVersion,
    /// Model-check certificate rotation instead of cluster management, and fail if any TLS connection would be
    /// rejected. In this mode, `--edits` limits the number of CA changes.
    #[arg(long)]
    trust: bool,
    /// Model-check the membership procedure on nodes in these zones, with one letter per node, such as aabbc. The
    /// cluster starts with `--sizes` members, and each kind of volume is tried with room for one and two members a node.
    #[arg(long, value_name = "ZONES", conflicts_with = "trust", value_parser = parse_zones)]
    placement: Option<String>,
    /// Stop the search after this many states. Each state takes about 80 bytes of memory.
    #[arg(long, default_value_t = 200_000_000)]
    states: usize,
}

#[expect(clippy::disallowed_methods, reason = "progress is reported in real time")]
fn main() -> ExitCode {
    operator::manager::broken_pipe::exit_on_broken_pipe();
    let Arguments { sizes, edits, faults, version, states, trust, placement } = Arguments::parse();
    if usize::from(sizes) > MAX_MEMBERS || edits > 7 || faults > 7 {
        eprintln!(
            "--sizes must be at most {MAX_MEMBERS}, and --edits and --faults must each be at \
             most 7"
        );
        return ExitCode::from(64);
    }
    if trust {
        let report = trust::check_certificate_rotation(&trust::next_rotation_step, edits);
        return print_cert_rotation_report(&report);
    }
    if let Some(zones) = placement {
        return check_placements(&zones, sizes.into(), edits, faults);
    }
    let bounds = SearchBounds { largest: sizes, edits, faults, version, states };
    let start = Instant::now();
    let mut last = start;
    let report = search(&bounds, &plan, &mut |progress| {
        if last.elapsed() >= Duration::from_secs(5) {
            last = Instant::now();
            println!("{}", progress_line(progress, start.elapsed()));
        }
    });
    println!("{}", progress_line(&report.progress, start.elapsed()));
    print_report(&report)
}

fn parse_zones(text: &str) -> Result<String, &'static str> {
    let is_valid = (3..=9).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_lowercase());
    is_valid.then(|| text.to_owned()).ok_or("expected 3 to 9 lower-case letters")
}

fn check_placements(zones: &str, size: u32, edits: u8, faults: u8) -> ExitCode {
    use placement::VolumeTopology::{Anywhere, Local, Zonal};
    if !(3..=zones.len()).contains(&(size as usize)) {
        eprintln!("with --placement, --sizes must be at least 3, and at most the number of nodes");
        return ExitCode::from(64);
    }
    for (volumes, room) in [Zonal, Local, Anywhere].into_iter().flat_map(|it| [(it, 1), (it, 2)]) {
        let bounds = placement::PlacementBounds {
            zones,
            room,
            volumes,
            size,
            edits,
            faults,
            follows_preference: true,
        };
        let report = placement::search_placements(&bounds, &plan);
        println!("{volumes:?} volumes, room for {room}: {} states", report.states);
        if let Some(lines) = report.violation {
            println!("{}", lines.join("\n"));
            return ExitCode::from(2);
        }
    }
    println!(
        "checked every state within the bounds: each run ends Ready, or asks for a missing node"
    );
    ExitCode::SUCCESS
}

fn print_cert_rotation_report(found: &trust::CertRotationReport) -> ExitCode {
    println!("{} states", found.worlds);
    let Some((refused, steps)) = &found.refused else {
        println!("checked every state within the bounds: no TLS connection is rejected");
        return ExitCode::SUCCESS;
    };
    for (number, step) in steps.iter().enumerate() {
        println!("{number:>3}. {step}");
    }
    println!("{refused}");
    ExitCode::from(1)
}

fn progress_line(progress: &SearchProgress, elapsed: Duration) -> String {
    let SearchProgress { states, done, steps, depth, pictures } = progress;
    let seconds = elapsed.as_secs_f64().max(0.001);
    let (each_second, steps_each_second) = (*done as f64 / seconds, *steps as f64 / seconds);
    format!(
        "after {seconds:.0} s: {states} states found, {done} explored ({each_second:.0}/s), \
         {steps} transitions ({steps_each_second:.0}/s), search depth {depth}, {pictures} calls to \
         the operator's planner"
    )
}

fn print_report(report: &SearchReport) -> ExitCode {
    let Some(violation) = &report.violation else {
        if report.complete {
            println!(
                "checked every state within the bounds: no safety violation, and the cluster \
                 always converges to the spec once faults stop"
            );
        } else {
            println!(
                "no violation found, but the search is incomplete. Raise --states to finish it"
            );
        }
        return ExitCode::SUCCESS;
    };
    for (number, (step, world)) in violation.trace.iter().enumerate() {
        println!("{number:>3}. {step}");
        if !world.is_empty() {
            println!("     {world}");
        }
    }
    println!("{}", violation.broken);
    match violation.broken {
        OperatorRuleViolation::Stuck(_) => ExitCode::from(2),
        _ => ExitCode::from(1),
    }
}
