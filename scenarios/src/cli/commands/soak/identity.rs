//! The build and options that a soak run belongs to. `--resume` continues a run only with the same ones.

use std::{collections::BTreeMap, fmt::Display};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use simulator::checksum::checksum;

use crate::{
    campaign::CampaignError,
    cli::{SoakArgs, commands::CommandResult},
    fuzz::shard::build_id,
    scenario::Scenario,
    worlds::PreparedWorld,
};

/// The value of each setting, by its name in messages. Options that were not given are absent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct SoakIdentity(BTreeMap<String, String>);

impl SoakIdentity {
    pub(super) fn new(
        options: &SoakArgs,
        world: &PreparedWorld,
        initial: &Scenario,
    ) -> CommandResult<Self> {
        // Exhaustive, so that each new option needs a decision. The ignored ones choose only the output, or are
        // resolved in `world` and `initial`.
        #[rustfmt::skip]
        let SoakArgs {
            world: kind, manifest, days, hours, seed, episode, generator, report_every, backups, moments, puts, reads,
            per, only, without, upgrade_to, etcd, planted, most_memory, longest_stall,
            etcd_version: _, kube: _, out: _, html: _, junit: _, resume: _, metrics: _, verbose: _, json: _,
        } = options;
        let kube = match world {
            PreparedWorld::Kube { options, .. } => options.to_arguments().join(" "),
            _ => String::new(),
        };
        let generator = generator.and_then(|it| it.to_possible_value());
        let manifest = (!manifest.manifest.is_empty()).then(|| checksum(&initial.to_string()));
        let settings = [
            ("the build", build_id().map_err(CampaignError::BuildId)?),
            ("the duration (--days, --hours)", format!("{} h", days * 24.0 + hours)),
            ("the checksum of --manifest", join(manifest)),
            ("the choice of Kubernetes options", kube),
            ("--world", kind.name().to_owned()),
            ("--seed", join(seed)),
            ("--episode", episode.to_string()),
            ("--generator", join(generator.as_ref().map(|it| it.get_name()))),
            ("--report-every", report_every.to_string()),
            ("--backups", join(backups)),
            ("--moments", join(moments.then_some("set"))),
            ("--puts", puts.to_string()),
            ("--reads", reads.to_string()),
            ("--per", per.to_string()),
            ("--only", join(only)),
            ("--without", join(without)),
            ("--etcd-version", initial.cluster.version.to_string()),
            ("--upgrade-to", join(upgrade_to)),
            ("--etcd", join(etcd.as_ref().map(|it| it.display()))),
            ("--planted", join(planted.map(|it| it.name))),
            ("--most-memory", join(most_memory)),
            ("--longest-stall", join(longest_stall)),
        ];
        let given = settings.into_iter().filter(|(_, value)| !value.is_empty());
        Ok(Self(given.map(|(name, value)| (name.to_owned(), value)).collect()))
    }

    /// Returns one line for each setting that is not as in `saved`.
    pub(super) fn differences_from(&self, saved: &Self) -> Vec<String> {
        let added = self.0.keys().filter(|name| !saved.0.contains_key(*name));
        let changed =
            saved.0.keys().chain(added).filter(|name| self.0.get(*name) != saved.0.get(*name));
        changed
            .map(|name| {
                format!("{name} was {}, and is now {}", saved.value(name), self.value(name))
            })
            .collect()
    }

    fn value(&self, name: &str) -> &str {
        self.0.get(name).map_or("not set", String::as_str)
    }
}

fn join(values: impl IntoIterator<Item = impl Display>) -> String {
    values.into_iter().map(|it| it.to_string()).collect::<Vec<_>>().join(", ")
}
