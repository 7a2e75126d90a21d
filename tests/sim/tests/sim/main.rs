//! Whole nodes in one thread: random worlds from seeds, and scripts.
// The recursion limit is raised because a whole node is one deeply nested future, whose layout an optimised build computes at once.
#![recursion_limit = "256"]

mod cluster;
mod next_version;
mod restarts;
mod scripted;
mod single_node;
mod worlds;
