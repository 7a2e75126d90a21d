//! Recovery from a lost majority, and from damaged metadata files.

pub(crate) mod rebuild;
pub(crate) mod recover;
pub(crate) mod rejoin;
pub(crate) mod repair;
pub(crate) mod rollback;
