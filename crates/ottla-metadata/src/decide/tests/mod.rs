//! Tests, one file for each subject.

mod cluster;
mod credentials;
mod fenced_members;
mod outages;
mod random;
mod replicas;
mod topics;
