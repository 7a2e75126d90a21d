//! Tests, one file for each subject.

mod authorization;
mod feed;
mod heartbeats;
mod membership;
mod migration;
mod moves;
mod quorum;
mod released;
