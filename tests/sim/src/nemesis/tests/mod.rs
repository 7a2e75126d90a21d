//! Tests, one file for each subject.

mod cluster;
mod torn_logs;
