//! The binary's command line: with a broker, next to other clients, and on its own.

#[path = "cli/altering.rs"]
mod altering;
#[path = "cli/cluster.rs"]
mod cluster;
#[path = "cli/files.rs"]
mod files;
#[path = "cli/groups.rs"]
mod groups;
#[path = "cli/kafka_tools.rs"]
mod kafka_tools;
#[path = "cli/records.rs"]
mod records;
#[path = "cli/settings.rs"]
mod settings;
#[path = "cli/start.rs"]
mod start;
#[path = "cli/topics.rs"]
mod topics;
#[path = "cli/transactions.rs"]
mod transactions;
