//! Tests, one file for each subject.

mod cluster;
mod credentials;
mod outages;
mod random;
mod replicas;
mod topics;
