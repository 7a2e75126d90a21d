//! Background work on logs.

pub(crate) mod cleaner;
pub(crate) mod cluster_clock;
pub(crate) mod housekeeping;
pub(crate) mod mover;
