//! The backup and its restore points. The page only reads: restores are made on the command line.

use std::time::Duration;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::backup::{BackupState, BackupStatus, RestorePoints, RestoreProgress};
use ottla_admin::text::{size, span};
use ottla_net::timer;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::{Tone, badge, count, empty, exact_span, notice, or_dash, sentence, table, text, tile, timestamp};

/// The most points that are listed. Each costs a request to the bucket.
const ROWS_MAX: usize = 10;

/// The time for which the page waits for the bucket.
const LISTING_MAX: Duration = Duration::from_secs(3);

pub(crate) async fn page(call: Call) -> Result<Response> {
    let admin = call.views();
    let status = admin.backup_status().await?;
    let content = match &status.bucket {
        None => empty(
            "No backup yet",
            html! {
                p { "With a bucket, the cluster writes a restore point every minute. Give the same one to all brokers:" }
                pre { code { "ottla start --bucket s3://NAME/PREFIX" } }
            },
        ),
        Some(bucket) => {
            let listed = timer::timeout(LISTING_MAX, admin.list_restore_points(None, ROWS_MAX)).await;
            html! {
                (tiles(&status))
                @if let Some(restore) = &status.restore { (progress(restore)) }
                section {
                    h2 { "Restore points in " (text::name(bucket)) }
                    @match listed {
                        Ok(Ok(listed)) => (points(&listed)),
                        _ => p.faint { "The bucket cannot be read at the moment." },
                    }
                }
            }
        }
    };
    Ok(call.layout("Backup", "Backup").render(live(html! {
        @for problem in &status.problems { (notice(Tone::Bad, sentence(problem))) }
        @for delay in &status.delays { (delay_notice(status.state, delay)) }
        @for kept in &status.kept { (notice(Tone::Plain, sentence(&format!("point {} is kept: {}", kept.number, kept.reason)))) }
        (content)
    })))
}

fn delay_notice(state: BackupState, delay: &str) -> Html {
    match state {
        BackupState::Waiting => notice(Tone::Plain, sentence(delay)),
        _ => notice(Tone::Warning, sentence(&format!("the last attempt was incomplete: {delay}"))),
    }
}

fn tiles(status: &BackupStatus) -> Html {
    let tone = match status.state {
        BackupState::Running => Tone::Good,
        BackupState::Failing => Tone::Bad,
        BackupState::Detached | BackupState::Restoring => Tone::Warning,
        BackupState::Off | BackupState::Starting | BackupState::Waiting => Tone::Plain,
    };
    html! {
        dl.tiles {
            (tile("State", badge(tone, status.state.to_string())))
            (tile("Age of the newest point", or_dash(status.age_ms.map(|ms| span(ms as f64 / 1000.0)))))
            (tile("Size", or_dash(status.newest_point.as_ref().map(|point| size(point.bytes)))))
            @if let Some(bytes) = status.tiered_bytes { (tile("Only in the bucket", size(bytes))) }
            (tile("Interval", exact_span(Duration::from_millis(status.interval_ms))))
            (tile("Retention", or_dash(status.retention_ms.map(|ms| exact_span(Duration::from_millis(ms))))))
        }
    }
}

fn progress(restore: &RestoreProgress) -> Html {
    html! {
        @for delay in &restore.delays { (notice(Tone::Warning, sentence(delay))) }
        section.card.rebalance {
            h2 { "Restoring " (text::name(restore.topic.as_deref().unwrap_or("the cluster"))) " from point " (restore.point) }
            progress value=(format!("{:.3}", restore.fraction())) aria-label="Progress" {}
            p { (size(restore.done_bytes)) " of " (size(restore.total_bytes)) " downloaded." }
        }
    }
}

fn points(listed: &RestorePoints) -> Html {
    let head = html! {
        th { "Point" } th { "Time" } th { "State" } th.wide { "Written by" } th.number.wide { "Topics" } th.number { "Size" }
    };
    let rows = html! {
        @for point in &listed.points {
            tr {
                td { (point.number) }
                td { (timestamp(point.timestamp)) }
                td { (badge(if point.complete { Tone::Good } else { Tone::Warning }, point.state())) }
                td.wide { code { (point.cluster_id) } }
                td.number.wide { (count(point.topics)) }
                td.number { (size(point.bytes)) }
            }
        }
    };
    html! {
        @for message in &listed.unreadable { (notice(Tone::Bad, sentence(message))) }
        (table("Restore points", head, rows))
        @if listed.has_more { p.faint { code { "ottla backup list --all" } " also shows the older ones." } }
    }
}
