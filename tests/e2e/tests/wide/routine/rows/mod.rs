//! The operations, by subject. Each changes the site and its ledger, and leaves the verdict to the judge.

pub(super) mod directories;
pub(super) mod files;
pub(super) mod members;
pub(super) mod restarts;
pub(super) mod settings;
pub(super) mod time;
pub(super) mod topics;
