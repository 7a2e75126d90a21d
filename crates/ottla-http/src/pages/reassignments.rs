//! The progress of a rebalance, and of all other partition reassignments.

use axum::response::Response;
use maud::html;
use ottla_admin::text::{counted, list, size, span};

use crate::actions::RebalanceStatus;
use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::{Tone, count, empty, notice, sentence, table, text};

/// The most reassignments that are listed.
const ROWS_MAX: usize = 200;

pub(crate) async fn page(call: Call) -> Result<Response> {
    let RebalanceStatus { reassignments, rebalance } = RebalanceStatus::of(&call).await?;
    let rows = html! {
        @for moving in reassignments.iter().take(ROWS_MAX) {
            tr {
                td.name { a href=(call.links().topic(&moving.partition.topic, "")) { (text::line(moving.partition.to_string())) } }
                td { (list(&moving.replicas)) } td { (list(&moving.adding)) } td { (list(&moving.removing)) }
            }
        }
    };
    let layout = call.layout("Overview", "Reassignments").under("Overview", call.links().to("/"));
    Ok(layout.render(live(html! {
        @if let Some(progress) = &rebalance {
            @if let Some(problem) = &progress.problem { (notice(if progress.is_finished { Tone::Bad } else { Tone::Warning }, sentence(problem))) }
            section.card.rebalance {
                h2 {
                    @if !progress.is_finished { "Rebalancing" }
                    @else if progress.problem.is_none() { "Rebalance complete" }
                    @else { "Rebalance failed" }
                }
                @let by_bytes = 1.0 - progress.remaining_bytes as f64 / progress.bytes_to_copy.max(1) as f64;
                @let by_moves = if progress.moves == 0 { 1.0 } else { progress.completed_moves as f64 / progress.moves as f64 };
                progress value=(format!("{:.3}", if progress.bytes_to_copy == 0 { by_moves } else { by_bytes.max(0.0) })) aria-label="Progress" {}
                p {
                    (count(progress.completed_moves)) " of " (counted(progress.moves, "move", "moves")) " done"
                    @if !progress.is_finished { ", " (size(progress.remaining_bytes)) " left to copy" }
                    @if let Some(seconds) = progress.remaining_seconds { ", about " (span(seconds as f64)) }
                    "."
                }
            }
        }
        @if !reassignments.is_empty() {
            section {
                h2 { (counted(reassignments.len(), "partition is", "partitions are")) " moving" }
                (table("Reassignments", html! { th { "Partition" } th { "Replicas" } th { "Adding" } th { "Removing" } }, rows))
            }
        } @else if rebalance.is_none() {
            (empty("No partition is moving", html! { p { (call.action("", "Rebalance", call.links().to("/rebalance"))) } }))
        }
    })))
}
