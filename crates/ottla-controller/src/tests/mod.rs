//! Tests, one file for each subject.

mod brokers;
mod controller;
mod full_disk;
mod membership;
mod migration;
mod os_disk;
mod quorum;
mod recover;
