//! Tests, one file for each subject.

mod coordinator;
mod partition;
