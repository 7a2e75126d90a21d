//! Record batches like those of a producer: uncompressed, with a single timestamp and values of a given size.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_records::{BatchBuilder, Compression};

use crate::case::BatchShape;

/// The prefix of a value that has the schema with the id 1.
const SCHEMA_ID: [u8; 5] = [0, 0, 0, 0, 1];

/// One batch of `shape`, with base offset 0.
pub(crate) fn build(shape: BatchShape) -> Result<Bytes> {
    let timestamp = now()?;
    let filler = (0..).map(|at: usize| (at * 31 % 251) as u8);
    let value: Vec<u8> = SCHEMA_ID.into_iter().chain(filler).take(shape.value_bytes).collect();
    let mut builder = BatchBuilder::new(Compression::None);
    for _ in 0..shape.records {
        builder.append(timestamp, None, Some(&value));
    }
    Ok(builder.build().bytes())
}

/// The timestamp of a record that is created now.
pub(crate) fn now() -> Result<Timestamp> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).context("read the clock")?;
    Ok(Timestamp(i64::try_from(now.as_millis()).context("read the clock")?))
}
