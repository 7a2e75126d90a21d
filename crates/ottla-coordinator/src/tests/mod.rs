//! Tests of groups through their shard, one behaviour each. After every step the log is replayed and compared with the live shard.

mod consumers;
mod failures;
mod histories;
mod joining;
mod loading;
mod members;
mod offsets;
mod retention;
mod shares;
mod static_members;
mod streams;
mod transactional_offsets;
