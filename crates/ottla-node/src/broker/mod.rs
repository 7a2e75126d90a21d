//! The broker role.

pub(crate) mod membership;
pub(crate) mod registration;
