//! The transaction coordinators of this node, and the two ways in which they and the leaders of partitions reach each other.
//!
//! - `add_partitions.rs`: adds partitions to a transaction that this node coordinates, or verifies that they are in it.

mod add_partitions;

pub(crate) use add_partitions::{AddPartitions, add_partitions};
