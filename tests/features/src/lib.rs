//! Has no code. Cargo unifies the features of a dependency only among the packages that a command selects, so `cargo test -p NAME` after
//! `cargo test` would compile most dependencies once more. The tests of every package depend on this crate, which turns on the features
//! that any of them needs. A test of `xtask` names what is missing here.
//!
//! The shipped binary does not depend on it.
