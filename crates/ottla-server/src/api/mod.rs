//! The Kafka API: one file for each API key.
//!
//! - `table.rs`: the table of served APIs. To add an API, write its handler in a file of its own and name it there.
//! - `handler.rs`: [`handler::Handler`], which each API implements, and how a request is decoded, handled and answered.
//! - `access/`: the rights that an API needs.
//! - `expected_errors.rs`: the error codes that clients do not expect, by API and version.
//! - `pipelining.rs`: the requests that a connection handles while an earlier one waits.
//! - `replica_fetch.rs`: the Fetch of a follower.
//! - `by_topic.rs`, `by_partition.rs`, `named_partitions.rs`, `quorum_change.rs`, `client_view.rs`, `current_leaders.rs`,
//!   `acls.rs`, `mutations.rs`, `sync_wait.rs`: shared by several handlers.

mod access;
mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_user_scram_credentials;
mod api_versions;
mod by_partition;
mod by_topic;
mod client_view;
#[cfg(test)]
mod cluster_stories;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod create_topics;
mod current_leaders;
mod delegation_tokens;
mod delete_acls;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_delegation_token;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod expected_errors;
mod expire_delegation_token;
mod fetch;
#[cfg(test)]
mod fetch_session_stories;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod handler;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod mutations;
mod named_partitions;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod pipelining;
#[cfg(test)]
mod pipelining_stories;
mod produce;
mod push_telemetry;
mod quorum_change;
mod remove_raft_voter;
mod renew_delegation_token;
mod replica_fetch;
#[cfg(test)]
mod replica_fetch_stories;
mod sasl;
#[cfg(test)]
mod stories;
mod sync_group;
mod sync_wait;
mod table;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod write_txn_markers;

pub(crate) use api_versions::unsupported as unsupported_api_versions;
pub(crate) use handler::{Call, Outcome};
pub(crate) use produce::{WaitingRoom, acknowledged};
pub(crate) use table::{Api, TABLE, find, position};

#[cfg(test)]
#[path = "docs_test.rs"]
mod docs_tests;
