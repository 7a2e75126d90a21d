//! `ottla cluster upgrade`.

use std::collections::BTreeMap;

use ottla_admin::features::{Feature, METADATA_VERSION, UpgradePlan};
use ottla_base::CollectMap as _;
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla cluster upgrade`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Run this once on a single node before other nodes can join it.

After a rolling upgrade the cluster keeps its old metadata version, so that you can roll back. This command finalizes the
upgrade and enables features that all nodes must support, such as transactions. Older versions cannot join afterwards.
The controller rejects the upgrade while any node does not support the new levels.

Example:
    ottla cluster upgrade --yes")]
pub(super) struct Upgrade {
    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla cluster upgrade`.
#[derive(Debug, Serialize)]
struct Upgraded {
    upgraded: bool,
    level: i16,
    previous_level: i16,
    /// The other features that were upgraded, with their new levels.
    features: BTreeMap<String, i16>,
}

pub(super) fn run(Upgrade { yes, connect, output }: &Upgrade) -> anyhow::Result<()> {
    connect.run(async |admin| {
        let plan = admin.plan_upgrade().await?;
        let report = Upgraded::new(&plan);
        if plan.features.is_empty() {
            let level = plan.metadata.level;
            return output.show(
                &report,
                &format_args!("the metadata version is {level}, the highest that this node supports\n"),
            );
        }
        let steps = plan.features.iter().map(step).collect::<Vec<_>>().join(", ");
        if !yes {
            confirm(&format!(
                "this upgrades {steps}, and cannot be undone: versions without these levels will no longer start"
            ))?;
        }
        admin.upgrade(&plan).await?;
        output.show(&report, &format_args!("upgraded {steps}\n"))
    })
}

impl Upgraded {
    fn new(UpgradePlan { metadata, features }: &UpgradePlan) -> Upgraded {
        let others = features.iter().filter(|feature| feature.name != METADATA_VERSION);
        Upgraded {
            upgraded: !features.is_empty(),
            level: metadata.level.max(metadata.max_level()),
            previous_level: metadata.level,
            features: others.map(|feature| (feature.name.clone(), feature.max_level())).collect_map(),
        }
    }
}

fn step(feature: &Feature) -> String {
    let name = if feature.name == METADATA_VERSION { "the metadata version" } else { &feature.name };
    format!("{name} from {} to {}", feature.level, feature.max_level())
}
