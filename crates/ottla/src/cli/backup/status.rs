//! `ottla backup status`.

use anyhow::ensure;
use ottla_admin::backup::BackupStatus;
use ottla_admin::text::{counted, size, span};

use super::restore::progress_line;
use super::{Target, named};

pub(super) fn run(Target { connect, output }: &Target) -> anyhow::Result<()> {
    connect.run(async |admin| {
        let status = admin.backup_status().await?;
        let lines = facts(&status).into_iter().map(|(label, fact)| format!("{label:<11}{fact}\n"));
        output.show(&status, &String::from_iter(lines))?;
        ensure!(status.problems.is_empty(), "the backup has {}", counted(status.problems.len(), "problem", "problems"));
        Ok(())
    })
}

fn facts(status: &BackupStatus) -> Vec<(&'static str, String)> {
    let millis = |ms: u64| span(ms as f64 / 1000.0);
    let mut facts = vec![("state", status.state.to_string())];
    match &status.bucket {
        Some(bucket) => facts.extend([("bucket", bucket.clone()), ("interval", millis(status.interval_ms))]),
        None => facts
            .push(("bucket", format!("none on broker {}: start all brokers with --bucket URL", status.coordinator))),
    }
    facts.extend(status.retention_ms.map(|ms| ("retention", millis(ms))));
    facts
        .extend(status.newest_point.iter().map(|point| ("newest", format!("{}, {}", named(point), size(point.bytes)))));
    facts.extend(status.age_ms.map(|ms| ("age", millis(ms))));
    facts.extend(status.tiered_bytes.map(|bytes| ("tiered", format!("{} are only in the bucket", size(bytes)))));
    facts.extend(status.kept.iter().map(|kept| ("kept", format!("point {}: {}", kept.number, kept.reason))));
    facts.extend(status.delays.iter().map(|delay| ("waiting", delay.clone())));

    if let Some(restore) = &status.restore {
        let subject = restore.topic.as_deref().unwrap_or("the cluster");
        facts.push(("restoring", format!("{subject} from point {}  {}", restore.point, progress_line(restore))));
        facts.extend(restore.delays.iter().map(|delay| ("waiting", delay.clone())));
    }
    let problems = status
        .problems
        .iter()
        .map(|it| it.rsplit_once(": ").filter(|(_, remedy)| remedy.ends_with("status`")).map_or(&**it, |it| it.0));
    facts.extend(problems.map(|problem| ("problem", problem.to_owned())));
    facts
}
