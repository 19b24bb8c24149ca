//! `scenarios card`: scores operators by running each scenario in a separate process.
//!
//! The operators' runs are interleaved, so that machine load affects them equally. The HTML page is rewritten after
//! every run, so it survives an interruption.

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

use super::{CommandError, adapter_setup, outputs::write_output_file};
use crate::{
    cli,
    cli::output,
    report::{
        EXIT_BAD_INPUT, Verdict,
        card::{
            fair::is_scored_by_default,
            offered::reduce_to_supported,
            score::{CheckCategory, ScoreCard, ScoredRun},
        },
        reproduce,
    },
    scenario::{library, library::NamedScenario},
    stop_signal,
};

const RUNS_PER_CORE: usize = 8;

/// The delay between starting runs. Processes that start together would slow each other down.
const START_INTERVAL: Duration = Duration::from_millis(500);

const SIGNAL_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A run of one scenario, seed and operator that has not started yet.
struct PlannedRun {
    card: usize,
    words: Vec<String>,
    page: Option<PathBuf>,
    played: ScoredRun,
}

pub(super) fn score_operators(options: &cli::Card) -> Result<Verdict, CommandError> {
    let (mut cards, runs) = plan_runs(options, &select_scenarios(options)?)?;
    let all = runs.len();
    // Keep the previous page until there is a run to show.
    if !options.html.as_deref().is_some_and(Path::is_file) {
        write_html_page(options, &cards, all).map_err(CommandError::into_bad_input)?;
    }
    let runtime = stop_signal::install_handlers()
        .and_then(|()| tokio::runtime::Builder::new_current_thread().enable_all().build());
    let ended = runtime.map_err(spawn_error)?.block_on(execute_runs(options, &mut cards, runs));
    let left = all - cards.iter().map(|card| card.runs.len()).sum::<usize>();
    if left == all && ended.is_err() {
        return ended.map(|()| Verdict::Crash);
    }
    if options.json {
        println!("{:#}", json!({"setting": describe_setup(options, left), "cards": cards}));
    } else {
        print!("{}", output::card::render_text(&cards, &describe_setup(options, left)));
    }
    ended?;
    if let Some(signal) = stop_signal::received() {
        return Err(CommandError::StoppedBy(signal));
    }
    let wrong = cards.iter().flat_map(|card| &card.runs).flat_map(|run| run.wrong.keys());
    let verdicts = wrong.map(|it| {
        if *it == CheckCategory::GetsThere { Verdict::Liveness } else { Verdict::Safety }
    });
    let is_blank = cards.iter().any(|card| card.conclusive_runs().next().is_none());
    Ok(verdicts.fold(if is_blank { Verdict::Crash } else { Verdict::Pass }, Verdict::worse))
}

fn spawn_error(error: io::Error) -> CommandError {
    CommandError::Cannot(format!("error: failed to start a run: {error}"))
}

fn select_scenarios(options: &cli::Card) -> Result<Vec<NamedScenario>, CommandError> {
    let found = if options.scenarios.is_empty() {
        library::all_built_in()
            .map(|all| all.into_iter().filter(|it| is_scored_by_default(&it.scenario)).collect())
    } else {
        let named = options.scenarios.iter().map(|it| library::find_matching(it));
        named.collect::<Result<Vec<_>, _>>().map(|it| it.concat())
    };
    found.map_err(|error| CommandError::BadInput(error.to_string()))
}

fn plan_runs(
    options: &cli::Card,
    stories: &[NamedScenario],
) -> Result<(Vec<ScoreCard>, Vec<PlannedRun>), CommandError> {
    if options.operator.len() != options.adapter.len() {
        return Err(CommandError::BadInput(
            "error: each --operator requires one --adapter".to_owned(),
        ));
    }
    let (mut cards, mut runs) = (Vec::new(), Vec::new());
    for (index, path) in options.adapter.iter().enumerate() {
        let adapter = adapter_setup::load_adapter(path)?;
        let mut card = ScoreCard { operator: adapter.operator.clone(), ..ScoreCard::default() };
        for story in stories {
            // A scenario without its essential action would pass without testing anything. Manual edits are exempt:
            // they only apply to objects that exist.
            match reduce_to_supported(&adapter, &story.scenario).map_or_else(
                |it| Some(it.0),
                |it| it.undone.into_iter().find(|it| !it.ends_with("by hand")),
            ) {
                Some(sentence) => drop(card.not_offered.insert(story.name.clone(), sentence)),
                None => (1..=options.seeds).for_each(|seed| {
                    runs.push(plan_run(options, index, (&story.name, seed), runs.len()))
                }),
            }
        }
        cards.push(card);
    }
    runs.sort_by_key(|run| (run.played.seed, run.played.story.clone()));
    Ok((cards, runs))
}

fn plan_run(
    options: &cli::Card,
    card: usize,
    (story, seed): (&str, u64),
    number: usize,
) -> PlannedRun {
    let (operator, adapter) =
        (&options.operator[card], options.adapter[card].display().to_string());
    let words = [
        "run",
        story,
        "--operator",
        operator,
        "--adapter",
        &adapter,
        "--fair",
        "--seed",
        &seed.to_string(),
    ];
    let words = words.map(str::to_owned).to_vec();
    let plain = |path: &Path| {
        path.file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .replace(|c: char| !c.is_alphanumeric(), "-")
    };
    let link = options
        .html
        .as_ref()
        .map(|html| format!("{}-runs/{number}-{}.html", plain(html), plain(story.as_ref())));
    let page =
        options.html.as_ref().zip(link.as_ref()).map(|(html, link)| html.with_file_name(link));
    let reproduce = format!("scenarios {}", reproduce::join(&words));
    let played =
        ScoredRun { story: story.to_owned(), seed, reproduce, page: link, ..ScoredRun::default() };
    PlannedRun { card, words, page, played }
}

async fn execute_runs(
    options: &cli::Card,
    cards: &mut [ScoreCard],
    runs: Vec<PlannedRun>,
) -> Result<(), CommandError> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let (mut left, jobs) = (runs.len(), options.jobs.map_or(cores * RUNS_PER_CORE, usize::from));
    eprintln!("{left} runs in real time, {jobs} in parallel");
    let one_by_one = stream::iter(runs).then(async |run| {
        sleep(START_INTERVAL).await;
        run
    });
    let mut ending = std::pin::pin!(one_by_one.map(execute_run).buffer_unordered(jobs));
    while left > 0 && stop_signal::received().is_none() {
        let Ok(Some(ended)) = timeout(SIGNAL_POLL_INTERVAL, ending.next()).await else { continue };
        let (index, played) = ended?;
        let card = &mut cards[index];
        // Ctrl-C also kills the runs, so discard this result.
        if stop_signal::received().is_some() {
            break;
        }
        // An operator that fails to start will fail for the next scenario too.
        if let Some(why) = played
            .not_judged
            .as_ref()
            .filter(|it| card.runs.is_empty() && it.starts_with("error: "))
        {
            return Err(CommandError::Cannot(why.clone()));
        }
        left -= 1;
        eprintln!(
            "{left:>4} to go  {}, {}: {}",
            card.operator,
            played.story,
            output::card::summarize_run(&played)
        );
        card.runs.push(played);
        card.runs.sort_by_key(|run| (run.story.clone(), run.seed));
        write_html_page(options, cards, left)?;
    }
    Ok(())
}

async fn execute_run(
    PlannedRun { card, words, page, played }: PlannedRun,
) -> Result<(usize, ScoredRun), CommandError> {
    let mut command = Command::new(env::current_exe().map_err(spawn_error)?);
    command.args(words).arg("--json").stdin(Stdio::null()).kill_on_drop(true);
    command.env(stop_signal::EXIT_WITH_PARENT_ENV, "1");
    if let Some(page) = page {
        command.arg("--html").arg(page);
    }
    let output = command.output().await.map_err(spawn_error)?;
    if let Ok(document) = serde_json::from_slice::<Value>(&output.stdout) {
        return Ok((card, played.with_report(&document["runs"][0])));
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.code() == Some(EXIT_BAD_INPUT.into()) {
        return Err(CommandError::BadInput(said));
    }
    let why = if said.is_empty() { format!("the run ended with {}", output.status) } else { said };
    Ok((card, ScoredRun { not_judged: Some(why), page: None, ..played }))
}

fn write_html_page(
    options: &cli::Card,
    cards: &[ScoreCard],
    left: usize,
) -> Result<(), CommandError> {
    let page = |path| {
        write_output_file(
            "page",
            path,
            &output::card::render_html(cards, &describe_setup(options, left)),
        )
    };
    options.html.as_deref().map_or(Ok(()), page)
}

fn describe_setup(options: &cli::Card, left: usize) -> String {
    let seeds = if options.seeds == 1 {
        "seed 1".to_owned()
    } else {
        format!("seeds 1 to {}", options.seeds)
    };
    let unfinished =
        if left == 0 { String::new() } else { format!("; incomplete: {left} runs remaining") };
    format!("scenarios {}, world serve, {seeds}{unfinished}", *cli::BUILD_VERSION)
}
