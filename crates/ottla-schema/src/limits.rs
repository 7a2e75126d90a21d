//! The bounds on schemas and records.

use ottla_base::memory;

use crate::Error;

/// The longest text of one schema, in bytes.
pub const TEXT_BYTES_MAX: usize = 1 << 20;

/// The most schemas that one schema uses, also indirectly.
pub const IMPORTS_MAX: usize = 1000;

/// The size of all their texts, in bytes.
pub const IMPORT_BYTES_MAX: usize = 8 << 20;

/// The deepest nesting of a schema or a record.
pub const DEPTH_MAX: usize = 100;

/// The most pairs of types that one compatibility check compares.
pub const STEPS_MAX: usize = 1_000_000;

/// The most incompatibilities that one check reports.
pub const INCOMPATIBILITIES_MAX: usize = 20;

/// The longest JSON that a record is decoded to, in bytes.
pub const JSON_BYTES_MAX: usize = 16 << 20;

/// The memory of a parsed schema that checks records, for each byte of its texts.
pub const PARSED_BYTES_PER_BYTE: usize = 64;

/// The steps of an [`Allowance`](crate::Allowance): those that any has, those for each byte of its records, and the most in all.
/// A step is about one look at a value or a character, so the most take a few seconds.
pub(crate) const FREE_STEPS: usize = 10_000_000;
pub(crate) const STEPS_PER_BYTE: usize = 32;
pub(crate) const RECORD_STEPS_MAX: usize = 400_000_000;

/// The most memory that one record takes while it is checked or converted, if memory is ample.
const RECORD_MEMORY_MAX: usize = 192 << 20;

/// Fails if a record may not take `bytes` of memory.
pub(crate) fn check_memory(bytes: usize) -> Result<(), Error> {
    let limit = memory::scaled(RECORD_MEMORY_MAX);
    if bytes > limit {
        return Err(Error(format!(
            "the record has too many values: they take more than {} MiB of memory",
            limit >> 20
        )));
    }
    Ok(())
}
