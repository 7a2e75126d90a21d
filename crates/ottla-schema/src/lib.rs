//! The three schema languages of the registry.
//!
//! - `schema.rs`: [`Schema`], a parsed schema of any format, with its texts, its compatibility and its records as JSON.
//! - `avro/`, `protobuf/`, `json/`: one format each. `fault.rs`: the path to a problem in nested values.
//! - [`wire`]: the id by which a record names its schema. [`limits`]: the bounds on schemas and records.
//! - `allowance.rs`: [`Allowance`], the work that the records of one batch or request may take.
//! - [`Number`] and [`string_len`] also serve other crates that read JSON as text.
//!
//! **Architecture invariant:** schemas and records come from users. Whatever they hold, a function returns within the
//! [`limits`] of time, stack and memory, does not panic, and opens no file or URL. The crate knows no subject.

// The fuzz targets name this crate as its users do.
#[cfg(test)]
extern crate self as ottla_schema;

mod allowance;
mod avro;
mod fault;
#[cfg(test)]
mod fuzz_seeds;
mod json;
mod json_value;
pub mod limits;
mod protobuf;
mod schema;
pub mod wire;

pub use allowance::Allowance;
pub use json::number::Number;
pub use json_value::string_len;
pub use protobuf::protobuf_imports;
pub use schema::{DecimalStrings, Error, Incompatibility, Schema, View};
