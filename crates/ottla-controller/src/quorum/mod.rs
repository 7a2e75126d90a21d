//! The controller quorum: its members, the calls between them, and the transfer of leadership.

pub(crate) mod describe;
pub(crate) mod maintenance;
pub(crate) mod membership;
pub(crate) mod peers;
pub(crate) mod replacement;
mod takeover;
pub(crate) mod transfer;
