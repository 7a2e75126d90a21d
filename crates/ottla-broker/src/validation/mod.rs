//! Schema validation: the check that the keys or values of a topic name schemas of its subjects.
//!
//! ```text
//!   Produce, XADD ──► check ──► Ok: append
//!                       ▲  └──► Unresolved ──► resolve: ask the registry ─┐
//!                       └─────────────────────────────────────────────────┘
//! ```
//!
//! - `check.rs`: [`SchemaCheck`], which judges batches before they reach their partition. `subject.rs` judges a record.
//! - `held_sequences.rs`: [`HeldSequences`], which keeps producers in order while the registry is unavailable.
//!
//! Markers, dead letters and audit events are appended by the broker itself, and are not checked.

mod check;
mod held_sequences;
mod subject;

pub use check::{Halt, SchemaCheck};
pub use held_sequences::HeldSequences;
pub use ottla_schema::Allowance;
