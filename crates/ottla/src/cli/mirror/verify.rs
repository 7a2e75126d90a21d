//! `ottla mirror verify`.

use anyhow::bail;
use ottla_admin::mirrors::{TopicVerification, Verdict, Verification};
use ottla_admin::text::counted;

use super::{Target, printable};
use crate::cli::terminal::table::Table;

/// The most partitions of a topic for which the reason is shown why they were not compared.
const FAILURES_MAX: usize = 10;

/// The arguments of `ottla mirror verify`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A broker reads both sides and compares the records at each offset that both have, so this takes about as long as a copy.
NOT COPIED counts the later offsets that only the source has, and NOT KEPT the earlier ones. The exit code is 1 if the sides
differ, or if a part could not be compared, such as a selected topic that is not mirrored.

Examples:
    ottla mirror verify old
    ottla mirror verify old --topic orders"
)]
pub(super) struct Verify {
    /// Compare this topic only; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,

    #[command(flatten)]
    mirror: Target,
}

pub(super) fn run(Verify { topics, mirror }: &Verify) -> anyhow::Result<()> {
    mirror.run(async |admin| {
        let verification = admin.verify_mirror(&mirror.name, topics).await?;
        mirror.output.show(&verification, &render(&verification))?;
        match verification.verdict {
            Verdict::Equal => Ok(()),
            Verdict::Incomplete if verification.topics.is_empty() => bail!("the mirror has no topics"),
            Verdict::Incomplete => bail!("no difference was found, but a part could not be compared"),
            Verdict::Different => bail!("the mirror differs from its source"),
        }
    })
}

fn render(Verification { verdict, topics, .. }: &Verification) -> String {
    let mut table = Table::new(["topic", "result", "compared", "differences", "not copied", "not kept"]);
    for topic in topics {
        table.row([
            topic.name.clone(),
            topic.verdict.to_string(),
            topic.compared.to_string(),
            topic.difference_count.to_string(),
            topic.not_copied.to_string(),
            topic.not_kept.to_string(),
        ]);
    }
    let mut end = String::new();
    for topic in topics {
        end.extend(findings(topic).iter().map(|finding| format!("{}: {}\n", topic.name, printable(finding))));
    }
    if *verdict == Verdict::Equal {
        let compared = topics.iter().map(|topic| topic.compared).fold(0, u64::saturating_add);
        end += &format!("no difference in the {} that both sides have\n", counted(compared, "offset", "offsets"));
    }
    format!("{table}\n{end}")
}

fn findings(topic: &TopicVerification) -> Vec<String> {
    let other_count = topic.source_partition_count.filter(|count| *count != topic.partition_count);
    let counts = other_count.map(|count| format!("partitions: {} here, {count} in the source", topic.partition_count));
    let differences = topic.differences.iter().map(ToString::to_string);
    let failures = topic.failures.iter().take(FAILURES_MAX).map(ToString::to_string);
    let more = (topic.failures.len() > FAILURES_MAX).then(|| "--json lists all that were not compared".to_owned());
    counts.into_iter().chain(differences).chain(failures).chain(more).collect()
}
