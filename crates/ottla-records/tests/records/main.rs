//! Tests with batches that are checked in.

mod fuzz_seeds;
mod kafka_vectors;
