//! The dialog that begins a rebalance.

use axum::response::Response;
use maud::html;
use ottla_admin::text::{counted, size, span};
use serde::Deserialize;

use super::{Dialog, Outcome, input, tense, warnings};
use crate::actions::{Rebalance, RebalancePlan};
use crate::call::Call;
use crate::error::Result;
use crate::html::{count, table};

#[derive(Deserialize)]
struct Fields {
    throttle_mib: Option<u32>,
    min_replication_factor: Option<usize>,
}

pub(crate) async fn dialog(call: Call) -> Result<Response> {
    let (call, back, progress) = (&call, call.links().to("/"), &call.links().to("/reassignments"));
    let fields = Some(html! {
        p { "Gives all brokers an equal share of each topic's replicas and leaders. " a href=(progress) { "Show the moves in progress" } "." }
        div.row {
            (input(call, "Throttle in MiB/s", "throttle_mib", "number", "none", "Limits what each broker copies."))
            (input(call, "Minimum replication factor", "min_replication_factor", "number", "unchanged", "Adds replicas to topics with fewer."))
        }
    });
    let run = |dry_run| async move {
        let Fields { throttle_mib, min_replication_factor } = call.form()?;
        let throttle = throttle_mib.map(|mib| u64::from(mib) << 20);
        let RebalancePlan { plan, warnings: risks } =
            Rebalance { throttle, min_replication_factor }.run(call, dry_run).await?;
        let summary = html! {
            @if plan.moves.is_empty() { "The replicas are balanced, so only the preferred leaders " (tense(dry_run, "will be", "are")) " elected." }
            @else {
                (counted(plan.moves.len(), "partition", "partitions")) (tense(dry_run, " will move", " began to move"))
                ", with " (size(plan.bytes_to_copy)) " to copy"
                @if let Some(time) = throttle.and_then(|rate| plan.duration_at(rate)) { " in at least " (span(time.as_secs_f64())) }
                "."
            }
        };
        let rows = html! {
            @for impact in &plan.brokers {
                tr {
                    td { (impact.broker) }
                    td.number { (count(impact.before.replicas)) " → " (count(impact.after.replicas)) }
                    td.number { (count(impact.before.preferred_leaders)) " → " (count(impact.after.preferred_leaders)) }
                    td.number { (size(impact.before.bytes)) " → " (size(impact.after.bytes)) }
                }
            }
        };
        let head = html! { th { "Broker" } th.number { "Replicas" } th.number { "Leaders" } th.number { "Size" } };
        let details = html! { (warnings(&risks)) (table("Brokers", head, rows)) };
        Ok(Outcome { summary, details, pinned: Vec::new(), next: ("Show the progress", progress.clone()) })
    };
    let layout = call.layout("Overview", "Rebalance").under("Overview", back.clone());
    Dialog { call, layout, verb: "Start rebalance", is_destructive: false, back, fields }.respond(run).await
}
