//! Tests, one file for each subject.

mod requests;
mod table;
