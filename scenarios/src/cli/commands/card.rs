//! `scenarios card`: compares etcd operators by running the same scenarios against each, one process per run.
//!
//! Runs alternate between the operators, so that machine load affects all operators equally. The HTML report is
//! rewritten after every run, so that an interrupted command still leaves partial results.

use std::{
    env, io,
    path::{Path, PathBuf},
    process::Stdio,
    thread,
    time::Duration,
};

use futures::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use super::{
    CommandError, CommandResult, adapter_setup, bad_input_error, failed_operation_error,
    load_scenarios, outputs::write_output_file,
};
use crate::{
    cli::{
        self,
        output::card::{render_html, render_text, summarize_run},
    },
    lost_output::record_error,
    report::{
        EXIT_BAD_INPUT, Verdict,
        card::{
            fair::is_on_score_card_by_default,
            offered::remove_unsupported_scenario_lines,
            score::{ScoreCard, ScoreCardFailureCategory, ScoredRun},
        },
        format_count, reproduce,
    },
    scenario::library::NamedScenario,
    stop_signal,
    worlds::WorldAbilities,
};

/// Runs in real time mostly wait.
const REAL_TIME_RUNS_PER_CORE: usize = 8;

/// The delay between starting runs in real time. Processes that start together would slow each other down.
const DELAY_BETWEEN_RUN_STARTS: Duration = Duration::from_millis(500);

const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(200);

struct PlannedRun {
    card: usize,
    args: Vec<String>,
    page: Option<PathBuf>,
    scored: ScoredRun,
}

pub(super) fn score_operators(options: &cli::ScoreCardArgs) -> CommandResult<Verdict> {
    let (mut cards, runs) = plan_runs(options, &select_scenarios(options)?)?;
    let all = runs.len();
    // Keep the previous page until there is a run to show.
    if !options.html.as_deref().is_some_and(Path::is_file) {
        write_html_page(options, &cards, all).map_err(CommandError::reclassify_as_bad_input)?;
    }
    let has_virtual_clock = simulator_process::SteppedClock::check_availability().is_ok();
    let runtime = stop_signal::install_stop_signal_handlers()
        .and_then(|()| tokio::runtime::Builder::new_current_thread().enable_all().build());
    let ended = runtime.map_err(spawn_error)?.block_on(execute_runs(
        options,
        &mut cards,
        runs,
        has_virtual_clock,
    ));
    let left = all - cards.iter().map(|card| card.runs.len()).sum::<usize>();
    if left == all && ended.is_err() {
        return ended.map(|()| Verdict::Crash);
    }
    let setting = describe_setup(options, left);
    if options.json {
        println!("{:#}", json!({"setting": setting, "cards": cards}));
    } else {
        print!("{}", render_text(&cards, &setting));
    }
    ended?;
    if let Some(signal) = stop_signal::received_stop_signal() {
        return Err(CommandError::StoppedBy(signal));
    }
    let wrong = cards.iter().flat_map(|card| &card.runs).flat_map(|run| run.wrong.keys());
    let verdicts = wrong.map(|it| {
        if *it == ScoreCardFailureCategory::GetsThere { Verdict::Liveness } else { Verdict::Safety }
    });
    let is_blank = cards.iter().any(|card| card.conclusive_runs().next().is_none());
    Ok(verdicts.fold(if is_blank { Verdict::Crash } else { Verdict::Pass }, Verdict::worse))
}

fn spawn_error(error: io::Error) -> CommandError {
    failed_operation_error(format!("start a run: {error}"))
}

fn select_scenarios(options: &cli::ScoreCardArgs) -> CommandResult<Vec<NamedScenario>> {
    let mut found = load_scenarios(&options.scenarios)?;
    found.retain(|it| !options.scenarios.is_empty() || is_on_score_card_by_default(&it.scenario));
    Ok(found)
}

fn plan_runs(
    options: &cli::ScoreCardArgs,
    scenarios: &[NamedScenario],
) -> CommandResult<(Vec<ScoreCard>, Vec<PlannedRun>)> {
    if options.operator.len() != options.adapter.len() {
        return Err(bad_input_error("give one --adapter for each --operator"));
    }
    let serve = WorldAbilities::of_serve(&[]);
    let (mut cards, mut runs) = (Vec::new(), Vec::new());
    for (index, path) in options.adapter.iter().enumerate() {
        let adapter = adapter_setup::load_adapter(path)?;
        let mut card = ScoreCard { operator: adapter.operator.clone(), ..ScoreCard::default() };
        for story in scenarios {
            // A scenario without its essential action would pass without testing anything. Manual edits are exempt:
            // they only apply to objects that exist.
            let reduced = remove_unsupported_scenario_lines(&adapter, &story.scenario);
            let missing =
                reduced.as_ref().ok().and_then(|it| serve.check_can_run(&it.scenario, None).err());
            let missing = missing.map(|it| it.first_line());
            match reduced.map_or_else(|it| Some(it.0), |it| it.essential).or(missing) {
                Some(sentence) => drop(card.not_offered.insert(story.name.clone(), sentence)),
                None => (1..=options.seeds).for_each(|seed| {
                    runs.push(plan_run(options, index, (&story.name, seed), runs.len()))
                }),
            }
        }
        cards.push(card);
    }
    runs.sort_by_key(|run| (run.scored.seed, run.scored.story.clone()));
    Ok((cards, runs))
}

fn plan_run(
    options: &cli::ScoreCardArgs,
    card_index: usize,
    (scenario, seed): (&str, u64),
    run_number: usize,
) -> PlannedRun {
    let (operator, adapter) =
        (&options.operator[card_index], options.adapter[card_index].to_string_lossy());
    let args = ["run", scenario, "--operator", operator, "--adapter", &adapter, "--fair", "--seed"];
    let mut args = args.map(str::to_owned).to_vec();
    args.push(seed.to_string());
    let plain = |path: &Path| {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        stem.replace(|c: char| !c.is_alphanumeric(), "-")
    };
    let (html, name) = (options.html.as_deref(), plain(Path::new(scenario)));
    let link = html.map(|html| format!("{}-runs/{run_number}-{name}.html", plain(html)));
    let page = html.zip(link.as_ref()).map(|(html, link)| html.with_file_name(link));
    let reproduce = format!("scenarios {}", reproduce::join(&args));
    let scored = ScoredRun {
        story: scenario.to_owned(),
        seed,
        reproduce,
        page: link,
        ..ScoredRun::default()
    };
    PlannedRun { card: card_index, args, page, scored }
}

async fn execute_runs(
    options: &cli::ScoreCardArgs,
    cards: &mut [ScoreCard],
    runs: Vec<PlannedRun>,
    has_virtual_clock: bool,
) -> CommandResult {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let (time, runs_per_core, delay) = if has_virtual_clock {
        ("virtual", 1, Duration::ZERO)
    } else {
        ("real", REAL_TIME_RUNS_PER_CORE, DELAY_BETWEEN_RUN_STARTS)
    };
    let (mut left, jobs) = (runs.len(), options.jobs.map_or(cores * runs_per_core, usize::from));
    let total = left;
    eprintln!("starting {} in {time} time, up to {jobs} in parallel", format_count(left, "run"));
    let one_by_one = stream::iter(runs).then(async |run| {
        sleep(delay).await;
        run
    });
    let mut ending = std::pin::pin!(one_by_one.map(run_in_child).buffer_unordered(jobs));
    while left > 0 && stop_signal::received_stop_signal().is_none() {
        let Ok(Some(ended)) = timeout(SIGNAL_POLL_INTERVAL, ending.next()).await else { continue };
        let (index, scored, failed_to_start) = ended?;
        let card = &mut cards[index];
        // Ctrl-C also kills the runs, so discard this result.
        if stop_signal::received_stop_signal().is_some() {
            break;
        }
        // An operator that fails to start will fail for the next scenario too.
        let error = scored.not_judged.as_ref().filter(|_| failed_to_start);
        if let Some(why) = error.filter(|_| card.runs.is_empty()) {
            return Err(CommandError::Cannot(why.clone()));
        }
        left -= 1;
        let summary = summarize_run(&scored);
        eprintln!(
            "[{} of {total} runs done] operator {}, scenario `{}`: {summary}",
            total - left,
            card.operator,
            scored.story
        );
        card.runs.push(scored);
        card.runs.sort_by_key(|run| (run.story.clone(), run.seed));
        write_html_page(options, cards, left).unwrap_or_else(record_error);
    }
    Ok(())
}

/// Executes `run` in a child process. Returns three values: the index of the run's score card (there is one card per
/// operator), the run's result, and whether the child crashed without printing a report.
async fn run_in_child(run: PlannedRun) -> CommandResult<(usize, ScoredRun, bool)> {
    let PlannedRun { card, args, page, scored } = run;
    let mut command = Command::new(env::current_exe().map_err(spawn_error)?);
    command.args(args).arg("--json").stdin(Stdio::null()).kill_on_drop(true);
    command.env(simulator_process::EXIT_WITH_PARENT_ENV, "1");
    if let Some(page) = page {
        command.arg("--html").arg(page);
    }
    let output = command.output().await.map_err(spawn_error)?;
    if let Ok(document) = serde_json::from_slice::<Value>(&output.stdout) {
        return Ok((card, scored.with_report(&document["runs"][0]), false));
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.code() == Some(EXIT_BAD_INPUT.into()) {
        return Err(CommandError::BadInput(stderr));
    }
    let why = if stderr.is_empty() {
        format!("`scenarios run` ended without a report ({})", output.status)
    } else {
        stderr
    };
    let failed_to_start = output.status.code() == Some(Verdict::Crash.exit_code().into());
    Ok((card, ScoredRun { not_judged: Some(why), page: None, ..scored }, failed_to_start))
}

fn write_html_page(
    options: &cli::ScoreCardArgs,
    cards: &[ScoreCard],
    runs_left: usize,
) -> CommandResult {
    let Some(path) = &options.html else { return Ok(()) };
    write_output_file("html", path, &render_html(cards, &describe_setup(options, runs_left)))
}

fn describe_setup(options: &cli::ScoreCardArgs, runs_left: usize) -> String {
    let seeds = match options.seeds {
        1 => "seed 1".to_owned(),
        last => format!("seeds 1 to {last}"),
    };
    let unfinished = if runs_left == 0 {
        String::new()
    } else {
        format!(
            ". The results lack {runs_left} of the planned runs, because `scenarios card` is \
             still running or was stopped early"
        )
    };
    format!(
        "tested on a simulated Kubernetes cluster with {seeds}, using version {} of the test \
         harness{unfinished}",
        *cli::BUILD_VERSION
    )
}
