//! [`Rejections`]: names the rejected clients in the node's log, so that operators find them.
//!
//! A rejected client usually sees no more than a closed connection. For each kind of rejection there is a line at once, and then at
//! most one a minute, which counts those that were left out. The number of kinds does not depend on what clients send, and what they say of
//! themselves is cut and escaped.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::FrameError;
use crate::timer::{self, Instant};

/// The least time between two lines about refusals of one kind.
const INTERVAL: Duration = Duration::from_secs(60);

/// The longest part, in bytes, that is kept of a name from a client.
const TEXT_MAX: usize = 100;

/// The longest part, in bytes, that is logged of a reason, which may repeat what the client has sent.
const REASON_MAX: usize = 300;

/// The cause of a refusal, and the API that was requested if that matters. Both are the program's own words, so that there are few.
type Kind = (&'static str, &'static str);

/// The refusals of a node.
#[derive(Debug, Default)]
pub(crate) struct Rejections {
    kinds: Mutex<BTreeMap<Kind, Recent>>,
    /// Notified when a refusal is left out.
    left_out: Notify,
}

/// The recent refusals of one kind.
#[derive(Debug)]
struct Recent {
    logged_at: Instant,
    /// The refusals since `logged_at`.
    left_out: u64,
    /// The last of them.
    last: Rejection,
}

/// One refusal, as the log shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Rejection {
    reason: String,
    address: SocketAddr,
    client: ClientIdentity,
}

/// The names that a client gives itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ClientIdentity {
    /// `client.id`.
    client_id: Option<String>,
    /// The software and its version.
    software: Option<String>,
}

/// A connection's client as the log names it. Clones share what the client has said of itself.
#[derive(Clone, Debug, Default)]
pub struct ClientName {
    introduction: Arc<OnceLock<ClientIdentity>>,
    rejections: Arc<Rejections>,
}

impl ClientName {
    /// The name of a client that has not introduced itself. Its refusals go to `rejections`.
    pub(crate) fn new(rejections: Arc<Rejections>) -> ClientName {
        ClientName { introduction: Arc::default(), rejections }
    }

    /// Notes what the client says of itself: its `client.id`, and its software with the version if it names them. The first call counts.
    pub fn introduce(&self, client_id: Option<&str>, software: Option<&str>) {
        let introduction = || ClientIdentity { client_id: client_id.map(cut), software: software.map(cut) };
        self.introduction.get_or_init(introduction);
    }

    /// The `client.id` with which the client has introduced itself.
    pub fn client_id(&self) -> Option<&str> {
        self.introduction.get()?.client_id.as_deref()
    }

    /// The name and the version of the client's software, if it has told them.
    pub fn software(&self) -> Option<(&str, &str)> {
        self.introduction.get()?.software.as_ref()?.split_once(' ')
    }

    /// Logs that the client at `address` is rejected. `cause` and `api` are the rejection's kind; `reason` says it in a sentence for the
    /// operator. `client_id` counts if the client has not introduced itself.
    pub fn refuse(&self, address: SocketAddr, (cause, api): Kind, reason: impl Display, client_id: Option<&str>) {
        let introduced = self.introduction.get().cloned();
        let client =
            introduced.unwrap_or_else(|| ClientIdentity { client_id: client_id.map(cut), ..ClientIdentity::default() });
        let reason = one_line(&reason.to_string(), REASON_MAX);
        self.rejections.record((cause, api), Rejection { reason, address, client }, timer::now());
    }

    /// Logs that the client's bytes are no frame that is served.
    pub(crate) fn reject_frame(&self, address: SocketAddr, error: &FrameError) {
        let (cause, reason) = frame_rejection(error);
        self.refuse(address, (cause, ""), reason, None);
    }
}

impl Rejections {
    fn record(&self, kind: Kind, rejection: Rejection, now: Instant) {
        let mut kinds = self.kinds.lock();
        let left_out = match kinds.get_mut(&kind) {
            Some(recent) if now - recent.logged_at < INTERVAL => {
                recent.left_out += 1;
                recent.last = rejection;
                drop(kinds);
                return self.left_out.notify_one();
            }
            recent => recent.map_or(0, |recent| recent.left_out),
        };
        kinds.insert(kind, Recent { logged_at: now, left_out: 0, last: rejection.clone() });
        drop(kinds);
        rejection.log(left_out);
    }

    /// Logs the refusals that were left out, a minute after the last line of their kind. Never ends.
    pub(crate) async fn log_left_out(&self) {
        loop {
            self.left_out.notified().await;
            timer::sleep(INTERVAL).await;
            self.take_left_out(timer::now()).into_iter().for_each(|(last, others)| last.log(others));
        }
    }

    /// The last refusal of each kind that has a line due, and the number of those before it that were left out.
    fn take_left_out(&self, now: Instant) -> Vec<(Rejection, u64)> {
        let mut kinds = self.kinds.lock();
        let due = kinds.values_mut().filter(|recent| recent.left_out > 0 && now - recent.logged_at >= INTERVAL);
        let take = |recent: &mut Recent| {
            recent.logged_at = now;
            (recent.last.clone(), std::mem::take(&mut recent.left_out) - 1)
        };
        due.map(take).collect()
    }
}

impl Rejection {
    /// Logs the refusal, and that there were as many `others` of its kind since the last line.
    fn log(&self, others: u64) {
        let Rejection { reason, address, client: ClientIdentity { client_id, software } } = self;
        let suppressed = (others > 0).then_some(others);
        let (client_id, software) = (client_id.as_deref(), software.as_deref());
        tracing::warn!(
            code = "client-rejected",
            client = %address,
            client_id,
            software,
            suppressed,
            "rejected client: {reason}"
        );
    }
}

/// The kind of a refusal for `error`, and the reason. Other protocols are recognised by the bytes where Kafka's has a frame's length.
fn frame_rejection(error: &FrameError) -> (&'static str, String) {
    let (FrameError::TooShort { length } | FrameError::TooLong { length, .. }) = error;
    match &length.to_be_bytes() {
        [0x16, 3, ..] => {
            ("tls", "TLS handshake on a listener without TLS: check the client's port and security.protocol".to_owned())
        }
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"CONN" | b"PRI " => {
            ("http", "HTTP request on a Kafka listener: HTTP is served on admin.listeners".to_owned())
        }
        [b'*', b'0'..=b'9', ..] => (
            "resp",
            "Redis command on a Kafka listener: Redis clients need a RESP listener, as from --redis".to_owned(),
        ),
        b"PROX" | [0x0d, 0x0a, 0x0d, 0x0a] => {
            ("proxy", "the PROXY protocol is not supported: disable it on the proxy".to_owned())
        }
        _ => ("frame", error.to_string()),
    }
}

/// The beginning of a client's name, up to [`TEXT_MAX`]. The log quotes and escapes it, as it does with every text in a field.
fn cut(name: &str) -> String {
    name[..name.floor_char_boundary(TEXT_MAX)].to_owned()
}

/// The first `bytes_max` bytes of `text`, with control characters escaped.
fn one_line(text: &str, bytes_max: usize) -> String {
    let escape = |character: char| match character.is_control() {
        true => character.escape_default().to_string(),
        false => character.to_string(),
    };
    text[..text.floor_char_boundary(bytes_max)].chars().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION: Kind = ("version", "Produce");

    fn rejection(port: u16) -> Rejection {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        Rejection { reason: "too old".to_owned(), address, client: ClientIdentity::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_that_are_left_out_are_counted_a_minute_later() {
        let rejections = Rejections::default();
        for port in 1..=5 {
            rejections.record(VERSION, rejection(port), timer::now());
        }
        rejections.record(("tls", ""), rejection(6), timer::now());
        assert_eq!(rejections.take_left_out(timer::now()), []);
        timer::sleep(INTERVAL).await;
        assert_eq!(rejections.take_left_out(timer::now()), [(rejection(5), 3)], "the first had a line of its own");
        assert_eq!(rejections.take_left_out(timer::now()), []);

        rejections.record(VERSION, rejection(7), timer::now());
        timer::sleep(INTERVAL).await;
        rejections.record(VERSION, rejection(8), timer::now());
        assert_eq!(rejections.take_left_out(timer::now()), [], "the line of the last refusal has counted it");
    }

    #[test]
    fn other_protocols_are_recognised_by_their_first_bytes() {
        let check = |bytes: [u8; 4], expected: &str| {
            let error = FrameError::TooLong { length: i32::from_be_bytes(bytes), max: 100 };
            assert_eq!(frame_rejection(&error).0, expected);
        };
        check([0x16, 3, 1, 2], "tls");
        check(*b"GET ", "http");
        check(*b"PROX", "proxy");
        check([0, 0, 1, 0], "frame");
        assert_eq!(frame_rejection(&FrameError::TooShort { length: -1 }).0, "frame");
    }

    #[test]
    fn the_text_of_a_client_is_cut_and_takes_one_line() {
        let name = ClientName::default();
        name.introduce(Some(&"é".repeat(1000)), None);
        let introduction = name.introduction.get().expect("it was introduced");
        assert_eq!(introduction.client_id.as_ref().map(String::len), Some(TEXT_MAX));
        assert_eq!(one_line("it's\n\u{1b}[31m", 10), "it's\\n\\u{1b}[31m");
        assert_eq!(one_line("abcdef", 3), "abc");
    }
}
