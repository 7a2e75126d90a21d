//! The cluster as clients see it: brokers, their endpoints, and leaders.

pub(crate) mod client_view;
pub(crate) mod current_leaders;
pub(crate) mod endpoints;
pub(crate) mod known_brokers;
pub(crate) mod lost_leaders;
