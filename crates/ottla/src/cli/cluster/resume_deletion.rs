//! `ottla cluster resume-deletion`.

use std::fmt;

use anyhow::{Context as _, bail};
use ottla_admin::cluster::{DeletionPreview, TopicDeletion};
use ottla_admin::text::{size, span, time};
use ottla_base::{Clock as _, SystemClock, Timestamp};
use serde::Serialize;

use crate::cli::connect::Connect;
use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::Table;

const PREVIEW_FAILED: &str = "cannot show what would be deleted (to resume regardless, run `ottla config alter \
    --cluster --set deletion.paused=false`)";

/// The arguments of `ottla cluster resume-deletion`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A quorum recovery, a restore or a mirror's failover pauses deletion, because configs may be outdated.
Correct them with `ottla topic alter` before you resume. The command also ends the wait after a jump of
the clock, so check that the clock is right. The amounts shown are upper bounds.

Examples:
    ottla cluster resume-deletion --dry-run
    ottla cluster resume-deletion --yes"
)]
pub(super) struct ResumeDeletion {
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,

    /// Do not prompt for confirmation
    #[arg(short, long)]
    yes: bool,

    /// Resume even though share groups have no dead-letter topic, or the metadata has forgotten evicted records
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla cluster resume-deletion`.
#[derive(Debug, Default, Serialize)]
struct Report {
    was_paused: bool,
    resumed: bool,
    /// The topics that a mirror's failover has paused.
    paused_topics: Vec<String>,
    /// The time of the brokers whose clock has jumped.
    unconfirmed_time: Option<Timestamp>,
    #[serde(flatten)]
    preview: DeletionPreview,
}

pub(super) fn run(ResumeDeletion { dry_run, yes, force, connect, output }: &ResumeDeletion) -> anyhow::Result<()> {
    connect.run(async |admin| {
        let is_cluster_paused = admin.is_deletion_paused().await?;
        let paused_topics = admin.topics_with_paused_deletion().await.context(PREVIEW_FAILED)?;
        let is_paused = is_cluster_paused || !paused_topics.is_empty();
        let unconfirmed_time = admin.unconfirmed_time().await?;
        if !is_paused && unconfirmed_time.is_none() {
            return output.show(&Report::default(), &"deletion is not paused\n");
        }

        let now = unconfirmed_time.unwrap_or_else(|| SystemClock::new().wall());
        let mut preview = admin.preview_deletion(now).await.context(PREVIEW_FAILED)?;
        if !is_cluster_paused && unconfirmed_time.is_none() {
            preview = preview.of_topics(&paused_topics);
        }
        let report = Report { was_paused: true, resumed: !dry_run, paused_topics, unconfirmed_time, preview };
        if *dry_run {
            return output.show(&report, &format_args!("{report}deletion is still paused\n"));
        }
        // The pause after an upgrade casts no doubt: nothing was lost.
        if is_paused && !force && (!report.paused_topics.is_empty() || admin.doubt_about_readers().await?.is_some()) {
            check_queues(&report.preview)?;
            if let Some(problem) = report.preview.forgotten_records.first() {
                bail!("{problem}, or pass --force to have consumers skip them");
            }
        }

        let mut unshown = report.to_string();
        if !yes {
            note(format_args!("the current policies apply as follows:\n{}", std::mem::take(&mut unshown)));
            confirm("this resumes deletion, and deleted data cannot be recovered")?;
        }
        for topic in &report.paused_topics {
            admin.resume_topic_deletion(topic).await?;
        }
        if let Some(time) = unconfirmed_time {
            admin.confirm_time(time).await?;
        }
        admin.resume_deletion().await?;
        output.show(&report, &format_args!("{unshown}resumed deletion\n"))
    })
}

/// Rejects the end of a pause that is all that keeps a queue from skipping or dropping jobs.
fn check_queues(preview: &DeletionPreview) -> anyhow::Result<()> {
    let mut remedies = Vec::new();
    for group in &preview.groups_without_settings {
        let topics =
            Vec::from_iter(preview.topics.iter().filter(|it| it.queues.contains(group)).map(|it| it.topic.as_str()));
        let topics = if topics.is_empty() { vec!["TOPIC"] } else { topics };
        remedies.extend(topics.iter().map(|topic| format!("`ottla queue create {topic} --group {group}`")));
    }
    if remedies.is_empty() {
        return Ok(());
    }

    let adoption = if preview.unadopted_topics.is_empty() { "" } else { "adopt their topics and " };
    bail!(
        "share groups may have lost their settings, and would skip or drop jobs: {adoption}run {} (with --dead-letter-topic unless \
         that was dlq.GROUP), or pass --force if they never had one",
        remedies.join(", ")
    )
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DeletionPreview {
            topics,
            empty_groups,
            missing_topics,
            shrunk_topics,
            groups_without_queues,
            unadopted_topics,
            forgotten_records,
            ..
        } = &self.preview;
        if let Some(now) = self.unconfirmed_time {
            writeln!(
                f,
                "the clock has jumped ahead, and retention is to take its time for right: {}",
                time::format(now)
            )?;
        }
        if !self.paused_topics.is_empty() {
            writeln!(
                f,
                "these topics were restored or mirrored, and may lack their last changes: {}",
                self.paused_topics.join(", ")
            )?;
        }
        if topics.is_empty() {
            writeln!(f, "no topic is compacted, or has records beyond its retention")?;
        } else {
            let mut table = Table::new(["topic", "policy", "expired records", "excess size"]);
            let unknown = || "unknown".to_owned();
            for topic in topics {
                let expired = topic.expired_records.map_or_else(unknown, |count| count.to_string());
                table.row([topic.topic.clone(), policy(topic), expired, topic.excess_bytes.map_or_else(unknown, size)]);
            }
            writeln!(f, "{table}")?;
        }
        if !empty_groups.is_empty() {
            writeln!(f, "the committed offsets of these empty groups may expire: {}", empty_groups.join(", "))?;
        }
        for warning in forgotten_records.iter().cloned().chain(topics.iter().flat_map(warnings_about_jobs)) {
            writeln!(f, "warning: {warning}")?;
        }
        for group in groups_without_queues {
            writeln!(
                f,
                "warning: share group {group} has no queue, so its workers may skip or drop jobs: if it had one, first run \
                 `ottla queue create TOPIC --group {group}`"
            )?;
        }
        for topic in missing_topics.iter().filter(|topic| !unadopted_topics.contains(topic)) {
            writeln!(
                f,
                "warning: topic {topic} does not exist, but groups have read it: unless you have deleted it, its records are \
                 lost, and a new one starts at offset 0"
            )?;
        }
        for topic in shrunk_topics.iter().filter(|topic| !unadopted_topics.contains(topic)) {
            writeln!(
                f,
                "warning: topic {topic} has had more partitions, of which no replica is left: `ottla log stray adopt {topic}` \
                 brings them back empty, so that keys keep their partitions"
            )?;
        }
        if !unadopted_topics.is_empty() {
            writeln!(
                f,
                "warning: set-aside replicas are not adopted yet, and deletion can prevent that: run `ottla log stray \
                 adopt TOPIC` for {}",
                unadopted_topics.join(", ")
            )?;
        }
        Ok(())
    }
}

/// The accident that has paused deletion may have lost queues, or the settings of their topic and groups.
fn warnings_about_jobs(deletion: &TopicDeletion) -> Vec<String> {
    let (topic, groups) = (&deletion.topic, deletion.queues.join(", "));
    let Some(first) = deletion.queues.first() else { return Vec::new() };
    let create = |group: &str| format!("`ottla queue create {topic} --group {group}`");

    let mut warnings = vec![if deletion.compacted {
        let alter = format!("`ottla topic alter {topic} --set cleanup.policy=delete`");
        format!("unfinished jobs of {groups} may be deleted: to keep them, run {alter} and {}", create(first))
    } else if deletion.keeps_unfinished_jobs {
        let remedy = create("GROUP");
        format!(
            "topic {topic} keeps the unfinished jobs of only these groups: {groups}; if one is missing, first run {remedy}"
        )
    } else {
        format!("unfinished jobs of {groups} may be deleted: to keep them, run {}", create(first))
    }];
    for group in &deletion.queues_without_dead_letters {
        warnings.push(format!("failed jobs of {group} get no dead letter: to keep them, run {}", create(group)));
    }
    warnings
}

fn policy(topic: &TopicDeletion) -> String {
    let rules = [
        topic.compacted.then(|| "compact".to_owned()),
        topic.mirror.as_ref().map(|mirror| format!("follow the source of mirror {mirror}")),
        topic.retention_ms.map(|ms| format!("keep {}", span(ms as f64 / 1000.0))),
        topic.retention_bytes.map(|bytes| format!("keep {} per partition", size(bytes))),
        topic.keeps_unfinished_jobs.then(|| "keep unfinished jobs".to_owned()),
    ];
    let rules = Vec::from_iter(rules.into_iter().flatten());
    if rules.is_empty() { "keep all".to_owned() } else { rules.join(", ") }
}
