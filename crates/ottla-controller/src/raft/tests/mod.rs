//! Tests, one file for each subject.

mod log_store;
mod wire;
