//! Scripted worlds: sequences that would lose records or split a cluster, and that random faults hardly ever bring about.
//!
//! `scripted/cluster.rs` has the nodes and the steps of a script. The seed chooses only delays, and what a power cut leaves.

mod climate;
mod cluster;
mod controllers;
mod disks;
mod last_copies;
mod leaders;
mod names;
mod new_topics;
mod newcomers;
mod recovery;
mod registry;
mod storage;
mod streams_groups;
mod transactions;
