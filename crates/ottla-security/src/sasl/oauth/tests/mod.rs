//! Tests, one file for each subject. `stand_in.rs` has their identity provider.

mod kubernetes;
mod location;
mod sign_on;
mod stand_in;
