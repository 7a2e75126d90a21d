//! The list of connected clients.

use axum::response::Response;
use maud::html;
use ottla_admin::reports::ClientConnection;
use ottla_admin::text::span;

use crate::call::Call;
use crate::error::Result;
use crate::html::layout::live;
use crate::html::list::{self, Listed};
use crate::html::{empty, or_dash, text, unresponsive};

type Column = list::Column<ClientConnection>;

fn columns() -> Vec<Column> {
    vec![
        Column::new("client", "Client id", |it, _| or_dash(it.client_id.as_deref().map(text::name)))
            .ascending(|it| &it.client_id)
            .class("name"),
        Column::new("software", "Library", |it, _| or_dash(it.software.as_deref().map(text::name)))
            .ascending(|it| &it.software)
            .class("name")
            .wide(),
        Column::name("principal", "Principal", |it| &it.principal).wide(),
        Column::new("address", "Address", |it, _| html! { (it.address) }).ascending(|it| &it.address).class("mono"),
        Column::new("broker", "Broker", |it, _| html! { (it.broker) }).ascending(|it| &it.broker).wide(),
        Column::new("listener", "Listener", |it, _| html! { (it.listener) }).ascending(|it| &it.listener).wide(),
        Column::number("connected", "Connected", |it| it.connected_seconds, |seconds| span(seconds as f64)),
    ]
}

pub(crate) async fn list(call: Call) -> Result<Response> {
    let clients = call.views().list_clients().await?;
    let is_empty = clients.items.is_empty();
    let listed = Listed::new(&call, columns(), clients.items, |client| {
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
