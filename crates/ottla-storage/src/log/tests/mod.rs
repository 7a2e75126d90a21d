//! Tests of the log on a simulated disk, by operation.

mod appending;
mod closing;
mod compacting;
mod compaction_crashes;
mod conditions;
mod crashes;
mod due_index;
mod fixture;
mod flipping;
mod flushing;
mod indexes;
mod journal;
mod losses;
mod lost_markers;
mod model;
mod preserving;
mod producer_reset;
mod reading;
mod recent;
mod recovering;
mod repairing;
mod retaining;
mod rotting;
mod salvaging;
mod truncating;
mod verifying;
