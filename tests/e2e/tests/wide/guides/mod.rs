//! The commands of the guides, taken from their pages and run on real nodes.

mod using;
