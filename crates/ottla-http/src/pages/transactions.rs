//! The list of transactional ids, and the page of one.

use std::convert::identity;

use axum::response::Response;
use maud::{Html, html};
use ottla_admin::text::{list as id_list, span};
use ottla_admin::transactions::{TransactionFilter, TransactionListing};

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{self, Listed};
use crate::html::{Tone, badge, empty, or_dash, table, text, tile, timestamp, unresponsive};

type Column = list::Column<TransactionListing>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("id", "Transactional id", |it, call| {
            html! { a href=(call.links().transaction(&it.transactional_id)) { (text::name(&it.transactional_id)) } }
        })
        .ascending(|it| &it.transactional_id)
        .class("name"),
        Column::new("state", "State", |it, _| state(&it.state))
            .order(|one, other| (!one.is_open(), &one.state).cmp(&(!other.is_open(), &other.state))),
        Column::number("producer", "Producer id", |it| it.producer_id, identity).wide(),
        Column::number("coordinator", "Coordinator", |it| it.coordinator, identity).wide(),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let transactions = call.views().available_transactions(&TransactionFilter::default()).await?;
    let is_empty = transactions.items.is_empty();
    let listed = Listed::new(&call, columns(), transactions.items, |it| vec![&it.transactional_id, &it.state])?;
    let advice = html! { p { "A producer appears here once it has a " code { "transactional.id" } " and has initialized its transactions." } };
    Ok(call.layout("Transactions", "Transactions").with_tools(listed.filter("transactions")).render(live(html! {
        (unresponsive(&transactions.unresponsive))
        @if is_empty { (empty("No transactions yet", advice)) } @else { (listed.table("transactions")) }
    })))
}

pub(crate) async fn page(call: Call) -> Result<Response> {
    let transaction = call.views().describe_transaction(&super::id(&call)?).await?;
    let rows = html! {
        @for (topic, partitions) in &transaction.partitions {
            tr { td.name { a href=(call.links().topic(topic, "")) { (text::name(topic)) } } td.name { (id_list(partitions)) } }
        }
    };
    let layout = call
        .layout("Transactions", &transaction.transactional_id)
        .under("Transactions", call.links().to("/transactions"));
    Ok(layout.render(live(html! {
        dl.tiles {
            (tile("State", state(&transaction.state)))
            (tile("Began (UTC)", or_dash(transaction.start_timestamp.map(timestamp))))
            (tile("Timeout", span(f64::from(transaction.timeout_ms) / 1000.0)))
            (tile("Producer id", transaction.producer_id))
            (tile("Producer epoch", transaction.producer_epoch))
        }
        section {
            h2 { "Partitions" }
            @if transaction.partitions.is_empty() { p.faint { "No partition is waiting for a marker of this id." } }
            @else { (table("Partitions", html! { th { "Topic" } th { "Partitions" } }, rows)) }
        }
    })))
}

fn state(state: &str) -> Html {
    badge(if state == "Ongoing" { Tone::Good } else { Tone::Plain }, state)
}
