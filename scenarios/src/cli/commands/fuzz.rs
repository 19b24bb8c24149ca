//! `scenarios fuzz`: runs a [campaign](crate::campaign) or one of its workers, and prints the verdict.

use super::{
    CommandError, CommandResult,
    adapter_setup::into_prepared_world,
    campaign_reporter::ConsoleCampaignReporter,
    option_checks::{check_etcd_option, check_kube_options, reject_if},
    recording::RunRecording,
};
use crate::{
    campaign::{
        FuzzCampaign, FuzzCampaignMode, SeededScenarioFactory, run_idle_worker, run_worker,
    },
    cli::{
        FuzzArgs,
        output::{campaign as show, summary},
    },
    fuzz::failure::FuzzFailure,
    lost_output::{is_pipe_closed, record_error},
    report::{Verdict, describe_environment_limits, run::WorldKind},
    stop_signal::{self, StopSignal},
    worlds::prepare_world,
};

pub(super) struct CampaignOutcome {
    pub(super) verdict: Verdict,
    pub(super) stopped: Option<StopSignal>,
    pub(super) runs: u64,
    pub(super) found: Vec<FuzzFailure>,
    /// The Markdown sections that list the known failure causes and the coverage.
    pub(super) notes: String,
}

impl CampaignOutcome {
    /// Returns the verdict, or an error if a signal stopped the campaign before anything failed.
    pub(super) fn to_command_result(&self) -> CommandResult<Verdict> {
        match self.stopped {
            Some(signal) if self.verdict == Verdict::Pass => Err(CommandError::StoppedBy(signal)),
            _ => Ok(self.verdict),
        }
    }
}

pub(super) fn run_fuzz(args: &FuzzArgs) -> CommandResult<Verdict> {
    validate_world_options(args)?;
    let options = args.to_campaign_options();
    let generator = SeededScenarioFactory::new(&options, || args.manifest.load(args.world))?;
    if args.worker {
        let world =
            into_prepared_world(prepare_world(args.world, args.etcd.as_deref(), &args.kube))?;
        run_worker::<RunRecording>(&options, &world, &generator);
        return Ok(Verdict::Pass);
    }
    if args.print {
        options
            .shard_seeds()
            .take_while(|_| !is_pipe_closed())
            .for_each(|seed| print!("{}", generator.generate_scenario(seed)));
        return Ok(Verdict::Pass);
    }
    if args.world != WorldKind::Sim {
        let code = run_idle_worker(&options)?.code().and_then(|it| u8::try_from(it).ok());
        if code != Some(0) {
            let code = code.unwrap_or(Verdict::Crash.exit_code());
            return Err(CommandError::EndedElsewhere(code.into()));
        }
    }
    run_campaign(args, FuzzCampaignMode::Shard { folder: args.out.clone(), suite: None })?
        .to_command_result()
}

fn validate_world_options(options: &FuzzArgs) -> CommandResult {
    let is_kube = options.world == WorldKind::Kube;
    reject_if(
        options.world == WorldKind::Serve,
        "`scenarios fuzz` supports `--world sim`, `--world process` and `--world kube`",
    )?;
    check_etcd_option(options.world, options.etcd.as_deref(), "")?;
    reject_if(
        is_kube && options.jobs > 1,
        "`--world kube` runs one scenario at a time, because their faults share the nodes. Remove \
         --jobs",
    )?;
    check_kube_options(options.world, &options.kube, false)
}

pub(super) fn run_campaign(
    args: &FuzzArgs,
    role: FuzzCampaignMode,
) -> CommandResult<CampaignOutcome> {
    // Without a handler, a signal ends the campaign immediately. Failures found by then are already on disk.
    let _ = stop_signal::install_stop_signal_handlers();
    with_campaign(args, role, |campaign| {
        eprintln!("{}", show::campaign_name(campaign.summary().options));
        campaign.run()?;
        Ok(campaign.shrink_failures()?)
    })
}

/// Creates a campaign and passes it to `work`. Then writes the final reports and prints the verdict.
pub(super) fn with_campaign(
    args: &FuzzArgs,
    role: FuzzCampaignMode,
    work: impl FnOnce(&mut FuzzCampaign<'_>) -> CommandResult,
) -> CommandResult<CampaignOutcome> {
    let (options, mut reporter) = (args.to_campaign_options(), ConsoleCampaignReporter::new(args));
    let generator = SeededScenarioFactory::new(&options, || args.manifest.load(args.world))?;
    let mut campaign = FuzzCampaign::new(&options, role, &generator, &mut reporter)
        .map_err(|error| CommandError::from(error).reclassify_as_bad_input())?;
    match work(&mut campaign) {
        // The failures that were found before the error still decide the exit code.
        Err(error) if campaign.summary().verdict != Verdict::Pass => record_error(error),
        worked => worked?,
    }
    for written in [campaign.write_junit_report(), campaign.save_shard_result()] {
        written.map_err(CommandError::from).unwrap_or_else(record_error);
    }
    let shown = campaign.summary();
    let inactive_checks = generator.abilities.inactive_checks_of_campaign();
    if args.json {
        let mut document = show::render_json(&shown);
        document["inactive_checks"] = inactive_checks.into();
        println!("{document:#}");
    } else {
        describe_environment_limits(&inactive_checks, &[]).iter().for_each(|it| println!("{it}"));
        print!("{}", show::render_text(&shown, args.situations));
    }
    let (verdict, stopped, notes) =
        (shown.verdict, shown.stopped, summary::render_errors_and_coverage(&shown));
    Ok(CampaignOutcome {
        verdict,
        stopped,
        runs: shown.tally.runs,
        found: shown.found.to_vec(),
        notes,
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::{
        campaign::CampaignOptions,
        cli::{Cli, Command},
    };

    fn parse_options(arguments: &[&str]) -> CampaignOptions {
        let words = ["scenarios", "fuzz"].iter().chain(arguments);
        match Cli::try_parse_from(words).map(|cli| cli.command) {
            Ok(Command::Fuzz(options)) => options.to_campaign_options(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn shards_cover_each_seed_once() {
        let share =
            |share| parse_options(&["--seed", "5", "--seeds", "7", "--shard", share]).shard_seeds();
        assert_eq!(share("1/3").collect::<Vec<_>>(), [5, 8, 11]);
        assert_eq!(share("2/3").collect::<Vec<_>>(), [6, 9]);
        assert_eq!(share("3/3").collect::<Vec<_>>(), [7, 10]);
        assert_eq!(parse_options(&["--seeds", "2", "--shard", "3/3"]).shard_seeds().next(), None);
    }

    #[test]
    fn a_time_limit_removes_the_default_seed_limit() {
        assert_eq!(parse_options(&[]).shard_seeds().count(), 100);
        assert_eq!(parse_options(&["--for", "1m"]).shard_seeds().nth(1_000), Some(1_001));
        assert_eq!(parse_options(&["--for", "1m", "--seeds", "3"]).shard_seeds().count(), 3);
    }
}
