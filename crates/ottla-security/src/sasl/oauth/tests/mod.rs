//! Tests, one file for each subject. `stand_in.rs` has their identity provider.

mod kubernetes;
mod location;
mod sign_on;
pub(super) mod stand_in;
