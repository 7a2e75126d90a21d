//! The active controller's view of the brokers: registration, heartbeats, fencing, and the elections that follow.

pub(crate) mod active;
pub(crate) mod elections;
pub(crate) mod heartbeat;
pub(crate) mod moves;
pub(crate) mod registrations;
pub(crate) mod sessions;
