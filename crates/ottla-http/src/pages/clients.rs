//! The list of connected clients.

use axum::response::Response;
use maud::html;
use ottla_admin::reports::ClientConnection;
use ottla_admin::text::span;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{Column, Listed, highest_first};
use crate::html::{empty, or_dash, text, unresponsive};

const COLUMNS: [Column<ClientConnection>; 7] = [
    Column {
        key: "client",
        label: "Client id",
        class: "name",
        order: |one, other| one.client_id.cmp(&other.client_id),
        cell: |client, _| or_dash(client.client_id.as_deref().map(text::name)),
    },
    Column {
        key: "software",
        label: "Library",
        class: "name wide",
        order: |one, other| one.software.cmp(&other.software),
        cell: |client, _| or_dash(client.software.as_deref().map(text::name)),
    },
    Column {
        key: "principal",
        label: "Principal",
        class: "name wide",
        order: |one, other| one.principal.cmp(&other.principal),
        cell: |client, _| text::name(&client.principal),
    },
    Column {
        key: "address",
        label: "Address",
        class: "mono",
        order: |one, other| one.address.cmp(&other.address),
        cell: |client, _| html! { (client.address) },
    },
    Column {
        key: "broker",
        label: "Broker",
        class: "wide",
        order: |one, other| one.broker.cmp(&other.broker),
        cell: |client, _| html! { (client.broker) },
    },
    Column {
        key: "listener",
        label: "Listener",
        class: "wide",
        order: |one, other| one.listener.cmp(&other.listener),
        cell: |client, _| html! { (client.listener) },
    },
    Column {
        key: "connected",
        label: "Connected",
        class: "number",
        order: |one, other| highest_first(one.connected_seconds, other.connected_seconds),
        cell: |client, _| html! { (span(client.connected_seconds as f64)) },
    },
];

pub(crate) async fn list(call: Call) -> Result<Response> {
    let clients = call.views().list_clients().await?;
    let is_empty = clients.items.is_empty();
    let listed = Listed::new(&call, &COLUMNS, clients.items, |client| {
        client
            .client_id
            .iter()
            .chain(&client.software)
            .chain([&client.principal, &client.address])
            .map(String::as_str)
            .collect()
    })?;
    let advice = html! { p { "Each connection of a Kafka client is listed here while it is open. Try one:" } pre { code { "ottla consume greetings" } } };
    Ok(call.layout("Clients", "Clients").with_tools(listed.filter("clients")).render(live(html! {
        (unresponsive(&clients.unresponsive))
        @if is_empty { (empty("No client is connected", advice)) } @else { (listed.table("clients")) }
    })))
}
