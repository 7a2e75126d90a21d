//! Accidents of an operator, each followed by the remedy that the manual or the error message names.

mod abandoned_files;
mod clean_ups;
mod foreign_files;
mod forgotten_partitions;
mod losses;
mod manual_moves;
mod policy;
mod procedures;
mod reassignments;
mod rollback;
mod standbys;
mod state;
mod strays;
mod sync;
mod transactions;
mod unfinished_moves;

pub(crate) use rollback::{assert_no_alarm, assert_no_loss, resume_deletion};
