//! The state of this broker's log directories, as far as requests depend on it.

pub(crate) mod disk_space;
pub(crate) mod move_queue;
pub(crate) mod unserved;
