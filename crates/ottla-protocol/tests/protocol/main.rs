//! Tests of the crate's public functions. They use the broker's allocator, as the memory that a forged length reserves must be available.

mod counting;
mod hostile;
mod messages;
mod samples;
mod share;

#[global_allocator]
static ALLOCATOR: counting::Counting = counting::Counting;
