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

use super::{CommandFailed, any_operator, outputs::write};
use crate::{
    card::{
        fair::is_on_cards,
        offered::offered,
        score::{Aspect, Card, Played},
    },
    cli,
    library::{self, Entry},
    report::{EXIT_BAD_INPUT, Verdict},
    reproduce, show, stop_signal,
};

const RUNS_A_CORE: usize = 8;

/// The delay between starting runs. Processes that start together would slow each other down.
const BETWEEN_STARTS: Duration = Duration::from_millis(500);

const HEARS_SIGNALS: Duration = Duration::from_millis(200);

/// A run of one scenario, seed and operator that has not started yet.
struct Planned {
    card: usize,
    words: Vec<String>,
    page: Option<PathBuf>,
    played: Played,
}

pub(super) fn card(options: &cli::Card) -> Result<Verdict, CommandFailed> {
    let (mut cards, runs) = plan(options, &stories(options)?)?;
    let all = runs.len();
    // Keep the previous page until there is a run to show.
    if !options.html.as_deref().is_some_and(Path::is_file) {
        keep(options, &cards, all).map_err(CommandFailed::into_bad_input)?;
    }
    let runtime = stop_signal::listen()
        .and_then(|()| tokio::runtime::Builder::new_current_thread().enable_all().build());
    let ended = runtime.map_err(cannot)?.block_on(play_all(options, &mut cards, runs));
    let left = all - cards.iter().map(|card| card.runs.len()).sum::<usize>();
    if left == all && ended.is_err() {
        return ended.map(|()| Verdict::Crash);
    }
    if options.json {
        println!("{:#}", json!({"setting": setting(options, left), "cards": cards}));
    } else {
        print!("{}", show::card::text(&cards, &setting(options, left)));
    }
    ended?;
    if let Some(signal) = stop_signal::received() {
        return Err(CommandFailed::StoppedBy(signal));
    }
    let wrong = cards.iter().flat_map(|card| &card.runs).flat_map(|run| run.wrong.keys());
    let verdicts =
        wrong.map(|it| if *it == Aspect::GetsThere { Verdict::Liveness } else { Verdict::Safety });
    let is_blank = cards.iter().any(|card| card.judged().next().is_none());
    Ok(verdicts.fold(if is_blank { Verdict::Crash } else { Verdict::Pass }, Verdict::worse))
}

fn cannot(error: io::Error) -> CommandFailed {
    CommandFailed::Cannot(format!("error: failed to start a run: {error}"))
}

fn stories(options: &cli::Card) -> Result<Vec<Entry>, CommandFailed> {
    let found = if options.scenarios.is_empty() {
        library::all().map(|all| all.into_iter().filter(|it| is_on_cards(&it.scenario)).collect())
    } else {
        let named = options.scenarios.iter().map(|it| library::matching(it));
        named.collect::<Result<Vec<_>, _>>().map(|it| it.concat())
    };
    found.map_err(|error| CommandFailed::BadInput(error.to_string()))
}

fn plan(
    options: &cli::Card,
    stories: &[Entry],
) -> Result<(Vec<Card>, Vec<Planned>), CommandFailed> {
    if options.operator.len() != options.adapter.len() {
        return Err(CommandFailed::BadInput(
            "error: each --operator requires one --adapter".to_owned(),
        ));
    }
    let (mut cards, mut runs) = (Vec::new(), Vec::new());
    for (index, path) in options.adapter.iter().enumerate() {
        let adapter = any_operator::adapter(path)?;
        let mut card = Card { operator: adapter.operator.clone(), ..Card::default() };
        for story in stories {
            // A scenario without its essential action would pass without testing anything. Manual edits are exempt:
            // they only apply to objects that exist.
            match offered(&adapter, &story.scenario).map_or_else(
                |it| Some(it.0),
                |it| it.undone.into_iter().find(|it| !it.ends_with("by hand")),
            ) {
                Some(sentence) => drop(card.not_offered.insert(story.name.clone(), sentence)),
                None => (1..=options.seeds).for_each(|seed| {
                    runs.push(planned(options, index, (&story.name, seed), runs.len()))
                }),
            }
        }
        cards.push(card);
    }
    runs.sort_by_key(|run| (run.played.seed, run.played.story.clone()));
    Ok((cards, runs))
}

fn planned(options: &cli::Card, card: usize, (story, seed): (&str, u64), number: usize) -> Planned {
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
        Played { story: story.to_owned(), seed, reproduce, page: link, ..Played::default() };
    Planned { card, words, page, played }
}

async fn play_all(
    options: &cli::Card,
    cards: &mut [Card],
    runs: Vec<Planned>,
) -> Result<(), CommandFailed> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let (mut left, jobs) = (runs.len(), options.jobs.map_or(cores * RUNS_A_CORE, usize::from));
    eprintln!("{left} runs in real time, {jobs} in parallel");
    let one_by_one = stream::iter(runs).then(async |run| {
        sleep(BETWEEN_STARTS).await;
        run
    });
    let mut ending = std::pin::pin!(one_by_one.map(play).buffer_unordered(jobs));
    while left > 0 && stop_signal::received().is_none() {
        let Ok(Some(ended)) = timeout(HEARS_SIGNALS, ending.next()).await else { continue };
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
            return Err(CommandFailed::Cannot(why.clone()));
        }
        left -= 1;
        eprintln!(
            "{left:>4} to go  {}, {}: {}",
            card.operator,
            played.story,
            show::card::in_short(&played)
        );
        card.runs.push(played);
        card.runs.sort_by_key(|run| (run.story.clone(), run.seed));
        keep(options, cards, left)?;
    }
    Ok(())
}

async fn play(
    Planned { card, words, page, played }: Planned,
) -> Result<(usize, Played), CommandFailed> {
    let mut command = Command::new(env::current_exe().map_err(cannot)?);
    command.args(words).arg("--json").stdin(Stdio::null()).kill_on_drop(true);
    command.env(stop_signal::ENDS_WITH_ITS_PARENT, "1");
    if let Some(page) = page {
        command.arg("--html").arg(page);
    }
    let output = command.output().await.map_err(cannot)?;
    if let Ok(document) = serde_json::from_slice::<Value>(&output.stdout) {
        return Ok((card, played.with_report(&document["runs"][0])));
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.code() == Some(EXIT_BAD_INPUT.into()) {
        return Err(CommandFailed::BadInput(said));
    }
    let why = if said.is_empty() { format!("the run ended with {}", output.status) } else { said };
    Ok((card, Played { not_judged: Some(why), page: None, ..played }))
}

fn keep(options: &cli::Card, cards: &[Card], left: usize) -> Result<(), CommandFailed> {
    let page = |path| write("page", path, &show::card::page(cards, &setting(options, left)));
    options.html.as_deref().map_or(Ok(()), page)
}

fn setting(options: &cli::Card, left: usize) -> String {
    let seeds = if options.seeds == 1 {
        "seed 1".to_owned()
    } else {
        format!("seeds 1 to {}", options.seeds)
    };
    let unfinished =
        if left == 0 { String::new() } else { format!("; incomplete: {left} runs remaining") };
    format!("scenarios {}, world serve, {seeds}{unfinished}", *cli::BUILD)
}
