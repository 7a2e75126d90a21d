//! [`CleanShutdown`]: the content of Kafka's file `.kafka_cleanshutdown`, which marks a log directory as closed with all data on disk.
//!
//! ```text
//! {"version":0,"brokerEpoch":17}
//! ```
//!
//! The manifest has the same mark, which counts. If an operator removes this file, the next start recovers all the same, as in Kafka.
//! Source: Kafka `CleanShutdownFileHandler` (KIP-966).

use ottla_base::BrokerEpoch;
use serde::{Deserialize, Serialize};

/// The file's name in a log directory.
pub const CLEAN_SHUTDOWN_FILE: &str = ".kafka_cleanshutdown";

const VERSION: u32 = 0;

/// The broker's state when it stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CleanShutdown {
    /// The epoch of the broker's last registration; `None` in files of older Kafka versions.
    pub broker_epoch: Option<BrokerEpoch>,
}

#[derive(Serialize, Deserialize)]
struct Content {
    version: u32,
    #[serde(rename = "brokerEpoch")]
    broker_epoch: i64,
}

impl CleanShutdown {
    /// Encodes the file.
    pub fn encode(&self) -> Vec<u8> {
        let broker_epoch = self.broker_epoch.map_or(-1, |epoch| epoch.0);
        serde_json::to_vec(&Content { version: VERSION, broker_epoch }).expect("two numbers have a JSON form")
    }

    /// Decodes the file. `None` if it is damaged or of an unknown version: the shutdown then counts as unclean, which costs a recovery and
    /// loses nothing. An empty file is a clean shutdown without an epoch, as Kafka wrote it before KIP-966.
    pub fn decode(bytes: &[u8]) -> Option<CleanShutdown> {
        if bytes.is_empty() {
            return Some(CleanShutdown { broker_epoch: None });
        }
        let content: Content =
            serde_json::from_slice(bytes).ok().filter(|content: &Content| content.version == VERSION)?;
        Some(CleanShutdown { broker_epoch: Some(BrokerEpoch(content.broker_epoch)).filter(|epoch| epoch.0 >= 0) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn encode_writes_kafkas_format() {
        let mark = CleanShutdown { broker_epoch: Some(BrokerEpoch(17)) };
        assert_eq!(mark.encode(), br#"{"version":0,"brokerEpoch":17}"#);
    }

    #[test]
    fn a_damaged_or_unknown_mark_counts_as_unclean() {
        for text in ["{", "{\"version\":1,\"brokerEpoch\":17}", "{\"version\":0}", "[]"] {
            assert_eq!(CleanShutdown::decode(text.as_bytes()), None, "{text}");
        }
        assert_eq!(CleanShutdown::decode(b""), Some(CleanShutdown { broker_epoch: None }));
    }

    proptest! {
        #[test]
        fn an_encoded_mark_reads_back(epoch in prop::option::of(0..i64::MAX)) {
            let mark = CleanShutdown { broker_epoch: epoch.map(BrokerEpoch) };
            prop_assert_eq!(CleanShutdown::decode(&mark.encode()), Some(mark));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = CleanShutdown::decode(&bytes);
        }
    }
}
