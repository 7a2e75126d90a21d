//! Tests, one file for each subject.

mod brokers;
mod controller;
mod membership;
mod os_disk;
mod quorum;
mod recover;
