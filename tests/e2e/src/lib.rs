//! Real clients against the real binary: helpers of the tests in `tests/wide` and in the package `smoke`.
//!
//! Each test file covers one subject. Tests of behaviour that every Kafka broker has take their broker from [`Target`], so that they can
//! also run against Apache Kafka, which defines what they expect. Tests of promises that only Ottla makes start it with [`testkit`].
//!
//! `OTTLA_BIN` names the binary (default: the debug build), `OTTLA_E2E_BOOTSTRAP` another broker to test instead, and `KCAT` the kcat
//! program if it is not on the path.
//!
//! **Architecture invariant:** the tests know the broker from outside only and share nothing of its code but the codecs and the list of
//! HTTP routes. They expect what Kafka does or what the project promises.

mod compacted;
mod group;
mod group_ledger;
mod kcat_records;
mod leaders;
mod librdkafka;
mod lines;
mod load;
mod log_files;
mod recorder;
mod sample;
mod stored_replicas;
mod target;
mod under_load;

pub use compacted::{EAGER_CLEANER, EAGER_TOPIC, compacted_topic, eager_launcher, fetch_all};
pub use group::{Group, MemberEvent, PartitionOffset};
pub use group_ledger::{FetchedCommit, GroupCommit, GroupFault, GroupLedger, Span};
pub use kcat_records::{kcat_read, kcat_samples, kcat_write};
pub use leaders::{wait_until_led, write_to_each, write_value_to_each};
pub use librdkafka::{Delivery, FLUSH_STEP, admin, config, consumer, produce, read, read_messages, sample};
pub use lines::{parse_record, parse_records, record_line, record_lines};
pub use load::{ClientProgress, Load, Recorded, SESSION_TIMEOUT_MS, Workers};
pub use log_files::{damaged_copy, log_files};
pub use recorder::{Recorder, keep};
pub use sample::{Sample, assert_same, samples};
pub use target::Target;
pub use under_load::{PARTITIONS, TOPIC, under_librdkafka_load, under_load};
