//! `kafka-consumer-groups.sh --reset-offsets`.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use ottla_admin::groups::{OffsetChange, ResetTarget, Selection};
use ottla_admin::offsets::OffsetSpec;
use ottla_admin::text::time;
use ottla_admin::{Admin, Error};
use ottla_base::{Clock as _, SystemClock, Timestamp};

use super::tell;
use crate::cli::terminal::table::Table;

/// The options of `--reset-offsets`.
#[derive(Debug, clap::Args)]
pub(super) struct Reset {
    #[command(flatten)]
    target: Target,

    /// All topics that the group has committed offsets for
    #[arg(long, conflicts_with = "topic")]
    all_topics: bool,

    /// Show what would change, which is the default
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,

    /// Commit the new offsets
    #[arg(long)]
    execute: bool,

    /// Not supported: print CSV
    #[arg(long, hide = true)]
    export: bool,
}

#[derive(Debug, clap::Args)]
#[group(multiple = false)]
struct Target {
    /// To the first record
    #[arg(long)]
    to_earliest: bool,

    /// To the end
    #[arg(long)]
    to_latest: bool,

    /// To the committed offset
    #[arg(long)]
    to_current: bool,

    /// To this offset
    #[arg(long)]
    to_offset: Option<i64>,

    /// Shift the committed offset by this number, which may be negative
    #[arg(long, allow_negative_numbers = true)]
    shift_by: Option<i64>,

    /// To the first record since a time, as in 2030-01-31T10:00:00.000; UTC if it names no zone
    #[arg(long)]
    to_datetime: Option<String>,

    /// To the first record within this duration before now, as in PT1H30M or P7D
    #[arg(long)]
    by_duration: Option<String>,

    /// Not supported: offsets from CSV
    #[arg(long, hide = true)]
    from_file: Option<String>,
}

impl Reset {
    /// Resets the offsets of `group` for `topics`, or shows what that would do. Returns the output.
    pub(super) async fn run(&self, admin: &Admin, group: &str, topics: &[Selection]) -> anyhow::Result<String> {
        ensure!(!self.export, "--export is not supported yet");
        ensure!(
            self.all_topics || !topics.is_empty(),
            "--reset-offsets takes one of these options: --all-topics, --topic"
        );
        let target = self.target.resolve(SystemClock::new().wall())?;
        if !self.execute && !self.dry_run {
            tell("WARN: No action will be performed as the --execute option is missing.");
        }
        let membership = admin.group_membership(group).await?;
        let mut table = Table::of_kafka(&[("GROUP", 15), ("TOPIC", 15), ("PARTITION", 10), ("NEW-OFFSET", 15)]);
        if !membership.members.is_empty() {
            let state = membership.state;
            return Ok(format!(
                "\nError: Assignments can only be reset if the group '{group}' is inactive, but the current state is {state}.\n\n{table}"
            ));
        }
        let plan = match admin.plan_offset_reset(group, topics, target).await {
            Err(Error::NoCommittedOffset(name)) => {
                bail!("Cannot shift offset for partition {name} since there is no current committed offset")
            }
            planned => planned?,
        };
        for OffsetChange { name, new_offset, requested_offset, .. } in &plan.changes {
            if new_offset != requested_offset {
                tell(format_args!(
                    "WARN New offset ({requested_offset}) is outside of the log of {name}. Value will be set to {new_offset}"
                ));
            }
            table.row([group.to_owned(), name.topic.clone(), name.partition.to_string(), new_offset.to_string()]);
        }
        if self.execute {
            admin.execute_offset_reset(&plan).await?;
        }
        Ok(format!("\n{table}"))
    }
}

impl Target {
    fn resolve(&self, now: Timestamp) -> anyhow::Result<ResetTarget> {
        Ok(match self {
            Target { to_earliest: true, .. } => ResetTarget::To(OffsetSpec::Earliest),
            Target { to_latest: true, .. } => ResetTarget::To(OffsetSpec::Latest),
            Target { to_current: true, .. } | Target { shift_by: Some(0), .. } => ResetTarget::Current,
            Target { to_offset: Some(offset), .. } => ResetTarget::To(OffsetSpec::Offset(*offset)),
            Target { shift_by: Some(count), .. } => ResetTarget::ShiftBy(*count),
            Target { to_datetime: Some(text), .. } => ResetTarget::To(OffsetSpec::Timestamp(datetime(text)?)),
            Target { by_duration: Some(text), .. } => {
                let span =
                    duration(text).with_context(|| format!("{text:?} is not a duration: expected PT1H30M or P7D"))?;
                ResetTarget::To(OffsetSpec::Timestamp(time::before(now, span).max(Timestamp(0))))
            }
            Target { from_file: Some(_), .. } => bail!("--from-file is not supported yet"),
            _ => bail!(
                "--reset-offsets takes one of these options: --to-earliest, --to-latest, --to-current, --to-offset, --shift-by, \
                 --to-datetime, --by-duration"
            ),
        })
    }
}

/// Reads a time as Kafka's tool does, but in UTC where it names no zone.
pub(super) fn datetime(text: &str) -> anyhow::Result<Timestamp> {
    let time = time::parse_absolute(text).filter(|_| text.contains(':')).map(|time| time.max(Timestamp(0)));
    time.with_context(|| format!("{text:?} is not a time: expected 2030-01-31T10:00:00.000"))
}

/// Reads a duration of ISO 8601, the only form that Kafka's tool takes.
fn duration(text: &str) -> Option<Duration> {
    ottla_settings::parse_span(text).filter(|_| text.starts_with(['P', 'p']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_kafkas_tool_reads_them() {
        let time = |text| datetime(text).unwrap().0;
        assert_eq!(time("2001-09-09T01:46:40.000"), 1_000_000_000_000);
        assert_eq!(time("2001-09-09T03:46:40.000+02:00"), 1_000_000_000_000);
        assert!(datetime("yesterday").is_err());
    }

    #[test]
    fn durations_are_those_of_iso_8601() {
        let check = |text, expected| assert_eq!(duration(text).map(|span| span.as_millis()), expected, "{text}");
        check("PT1H", Some(3_600_000));
        check("P1DT2H3M4S", Some(93_784_000));
        check("P7D", Some(604_800_000));
        for wrong in ["", "P", "PT", "1H", "P1H", "PT1D", "PT1M1H", "PT-1H"] {
            check(wrong, None);
        }
    }
}
