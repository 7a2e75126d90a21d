//! Records that are written exactly once: by idempotent producers, in transactions, and by applications that are built on them.

mod pipeline;
mod retries;
mod stable_offsets;
mod streams;
pub(crate) mod support;
