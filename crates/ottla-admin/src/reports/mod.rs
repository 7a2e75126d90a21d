//! Lists and curves of the whole cluster, from one request to each broker. Only Ottla's brokers serve them.
//!
//! A broker that does not respond fails nothing: each result names those that are missing from it.

mod doubt;
mod groups;
mod history;
mod readers;
mod topics;

use std::time::Duration;

use ottla_protocol::report::{Report, ReportRequest};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::doubt::Doubt;
pub use self::groups::{Delay, GroupSummary, LagPoint};
pub use self::history::Sample;
pub use self::readers::{Reader, ReaderKind};
pub use self::topics::{Rates, TopicActivity, TopicSummary};
use crate::admin::Gathered;
use crate::{Admin, Rejection, Result};

/// The longest wait for a report. A broker waits less for the leaders that it asks.
const REPORT_TIME_MAX: Duration = Duration::from_secs(4);

/// Items from all brokers that responded.
#[derive(Debug)]
pub struct Listing<T> {
    /// The items.
    pub items: Vec<T>,
    /// The registered brokers whose part is missing, or may be.
    pub unresponsive: Vec<i32>,
}

/// A connection of a client to a broker.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ClientConnection {
    /// The client's `client.id`, if it has sent ApiVersions.
    pub client_id: Option<String>,
    /// The name and the version of its library.
    pub software: Option<String>,
    /// The client's principal.
    pub principal: String,
    /// The client's IP address and port.
    pub address: String,
    /// The broker's id.
    pub broker: i32,
    /// The broker's listener.
    pub listener: String,
    /// The age of the connection.
    pub connected_seconds: u64,
}

impl Admin {
    /// Lists the connections of clients, sorted by client id.
    pub async fn list_clients(&self) -> Result<Listing<ClientConnection>> {
        let Gathered { results, unresponsive } =
            self.reports(ReportRequest { clients: true, ..Default::default() }).await?;
        let mut items = Vec::from_iter(results.into_iter().flat_map(|(broker, report)| {
            report.clients.into_iter().map(move |client| ClientConnection {
                client_id: client.client_id,
                software: client.software,
                principal: client.principal,
                address: client.address.to_string(),
                broker,
                listener: client.listener,
                connected_seconds: client.connected_ms / 1000,
            })
        }));
        items.sort_by(|one, other| one.client_id.cmp(&other.client_id));
        Ok(Listing { items, unresponsive })
    }

    async fn reports(&self, request: ReportRequest) -> Result<Gathered<Report>> {
        let read = |response: ottla_protocol::messages::DescribeClusterResponse| {
            Rejection::check(response.error_code, None)?;
            Ok(Report::of(&response))
        };
        let mut gathered =
            self.gather_within(self.timeout().min(REPORT_TIME_MAX), 0..=0, &request.to_wire(), read).await?;
        let incomplete = gathered.results.iter().filter(|(_, report)| report.lacks_groups);
        gathered.unresponsive.extend(incomplete.map(|(broker, _)| *broker));
        gathered.unresponsive.sort_unstable();
        Ok(gathered)
    }
}
