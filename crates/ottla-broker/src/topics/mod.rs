//! Topics that this broker creates: for clients, automatically, and for itself.

pub mod auto_creation;
pub(crate) mod creation;
pub mod internal;
pub mod propagation;
