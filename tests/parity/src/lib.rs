//! Recorded conversations with Apache Kafka, replayed against the real binary. `README.md` describes their format.
//!
//! - [`Suite`] starts the nodes for a folder of conversations, and records or replays them.
//! - `script`, `options`, `subject`, `answers`: the files. `value`, `yaml`: messages as trees and as text.
//! - `player` plays a conversation, with `nodes`, `connection`, `tools`, `own_tools` and `variables`.
//! - `tool_options` lists the options of Kafka's tools.
//! - `codec` turns trees into bytes and back, by the definitions that `protocol` reads.
//! - `judge` compares answers. `served` finds the versions that have no conversation.
//!
//! **Architecture invariant:** the player shares no codec with the broker, except for compression. Its messages are defined by
//! `protocol.txt`, which is generated from Kafka's jar. Only recording and Kafka's console tools need Java.

mod answers;
mod codec;
mod connection;
mod files;
mod judge;
mod nodes;
mod options;
mod own_tools;
mod pattern;
mod player;
mod protocol;
mod retry;
mod script;
mod served;
mod subject;
mod suite;
mod tool_options;
mod tools;
mod value;
mod variables;
mod versions;
mod yaml;

pub use suite::{Suite, check, record_protocol};
pub use tool_options::{check_tool_options, record_tool_options};
