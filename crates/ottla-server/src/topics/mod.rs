//! Topics that this broker creates: for clients, automatically, and for itself.

pub(crate) mod auto_creation;
pub(crate) mod creation;
pub(crate) mod internal;
pub(crate) mod propagation;
