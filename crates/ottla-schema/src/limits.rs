//! The bounds on schemas and records.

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
