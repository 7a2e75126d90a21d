//! Records that are written exactly once: by idempotent producers, in transactions, and by applications that are built on them.

#[path = "exactly_once/cost.rs"]
mod cost;
#[path = "exactly_once/pipeline.rs"]
mod pipeline;
#[path = "exactly_once/retries.rs"]
mod retries;
#[path = "exactly_once/stable_offsets.rs"]
mod stable_offsets;
#[path = "exactly_once/streams.rs"]
mod streams;
#[path = "exactly_once/support.rs"]
mod support;
