//! Tests, one file for each subject. `stand_in.rs` has their identity provider.

mod kubernetes;
mod location;
mod stand_in;
