//! Nodes with an open console, readers of JSON, and a client of server-sent events.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use testkit::{Broker, Cluster, ClusterPlan, HttpClient, HttpConnection, Launcher, OttlaCli, Page};

pub(super) const V2_JSON: &str = "application/vnd.kafka.json.v2+json";

/// A node whose console needs no login.
pub(super) fn open_node() -> Result<Launcher> {
    Launcher::default().setting("console.access", "open").setting("offsets.topic.num.partitions", 1).admin()
}

/// Three nodes whose consoles need no login.
pub(super) fn open_cluster() -> Result<Cluster> {
    let plan = ClusterPlan::combined(3).with_admin_pages();
    plan.setting("console.access", "open").setting("offsets.topic.num.partitions", 3).start()
}

pub(super) fn client_of(node: &Broker) -> HttpClient {
    HttpClient::new(node.admin_address())
}

/// Runs a command line of `ottla`.
pub(super) fn ottla(bootstrap: &str, command: &str) -> Result<String> {
    OttlaCli::new(bootstrap.to_owned()).run(&Vec::from_iter(command.split(' ')), b"")
}

/// The time of day in milliseconds.
#[expect(clippy::disallowed_methods, reason = "the clock of a client, outside of any simulation")]
pub(super) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later than 1970").as_millis() as i64
}

#[track_caller]
pub(crate) fn elements(array: &Value) -> &[Value] {
    array.as_array().unwrap_or_else(|| panic!("{array} is no array"))
}

#[track_caller]
pub(crate) fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_else(|| panic!("{string} is no string"))
}

#[track_caller]
pub(super) fn number(integer: &Value) -> i64 {
    integer.as_i64().unwrap_or_else(|| panic!("{integer} is no integer"))
}

/// The partition and the offset of a record.
#[track_caller]
pub(super) fn place(record: &Value) -> (i64, i64) {
    (number(&record["partition"]), number(&record["offset"]))
}

/// Asserts that a request has failed with `status`, and with an explanation that has `words`.
#[track_caller]
pub(super) fn assert_fails(page: &Page, status: u16, words: &str) {
    assert!(page.status == status && page.body.contains(words), "expected {status} with {words:?}: {page:?}");
}

/// A stream of server-sent events.
pub(crate) struct Events {
    connection: HttpConnection,
    unparsed: Vec<u8>,
    /// The id of the last event that had one.
    pub(super) last_id: String,
}

impl Events {
    /// Opens the stream, and waits until it has named its start.
    pub(crate) fn open(client: &HttpClient, path: &str) -> Result<Events> {
        let mut connection = client.connect()?;
        connection.send("GET", path, "")?;
        let page = connection.receive_head()?;
        ensure!(page.status == 200, "{page:?}: {}", connection.read_body()?.escape_ascii());
        ensure!(page.header("content-type") == Some("text/event-stream"), "{page:?}");
        let mut events = Events { connection, unparsed: Vec::new(), last_id: String::new() };
        ensure!(events.until_next_id()?.is_empty(), "a record came before the first id");
        Ok(events)
    }

    /// The records up to the next id. Errors: the stream has ended or failed.
    pub(crate) fn until_next_id(&mut self) -> Result<Vec<Value>> {
        let (mut records, mut id) = (Vec::new(), None);
        loop {
            let line = self.line()?;
            match line.split_once(": ") {
                Some(("data", record)) => records.push(serde_json::from_str(record)?),
                Some(("id", cursor)) => id = Some(cursor.to_owned()),
                Some(_) => anyhow::bail!("{line}, {}", self.line()?),
                None => {
                    if let Some(id) = id {
                        self.last_id = id;
                        return Ok(records);
                    }
                }
            }
        }
    }

    fn line(&mut self) -> Result<String> {
        loop {
            if let Some(end) = self.unparsed.iter().position(|byte| *byte == b'\n') {
                return Ok(String::from_utf8(self.unparsed.drain(..=end).collect())?.trim_end().to_owned());
            }
            self.unparsed.extend(self.connection.read_piece()?.context("the stream has ended")?);
        }
    }
}
