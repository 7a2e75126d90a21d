//! The wide tests: real processes with other clients, Kafka's tools, network namespaces and containers. `cargo xtask test` installs what
//! they need and runs them.
//!
//! They are one program, and run side by side. So a test asserts a time only with room for a busy machine, or else behind
//! `proof::has_time_limits`. One that takes minutes or only measures is ignored here, and names the command that runs it.

mod accidents;
mod admin;
mod admin_pages;
mod avro;
mod backup;
mod bad_input;
mod cli;
mod clients;
mod cluster;
mod compaction;
mod compose;
mod console;
mod console_scale;
mod data_folders;
mod disk_backup;
mod disk_format;
mod disk_full;
mod disks;
mod every_client;
mod exactly_once;
mod examples;
mod fetch_memory;
mod file_systems;
mod first_hour;
mod forced_shutdown;
mod guides;
mod helm;
mod http;
mod internal_topics;
mod journal;
mod kafka_reads_groups;
mod kill;
mod log_dirs;
mod manual;
mod memory;
mod migration;
mod mirror;
mod monitoring;
mod moving;
mod neighbours;
mod network;
mod offsets_size;
mod outbox;
mod queues;
mod readme;
mod recorded;
mod redis;
mod registry;
mod released;
mod routine;
mod scale;
mod security;
mod set_aside;
mod settings;
mod silent_node;
mod slow_groups;
mod start;
mod stored_data;
mod suites;
mod terminal;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Waits until no other test uses a node's default ports, which pages of the manual and others' suites demand.
fn default_ports() -> MutexGuard<'static, ()> {
    static DEFAULT_PORTS: Mutex<()> = Mutex::new(());
    DEFAULT_PORTS.lock().unwrap_or_else(PoisonError::into_inner)
}
