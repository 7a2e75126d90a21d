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

use ottla_metadata::{Image, REGISTRY_FEATURE};
use ottla_protocol::ErrorCode;

pub use check::{Halt, SchemaCheck};
pub use held_sequences::HeldSequences;
pub use ottla_schema::Allowance;

use crate::error::Failure;

/// The topic settings that switch validation on.
const SWITCHES: [&str; 2] = ["confluent.key.schema.validation", "confluent.value.schema.validation"];

/// Rejects the new configs of a topic if they switch validation on while the cluster may have nodes that would ignore
/// it. `new_value` returns the value that a config gets.
pub fn check_configs<'a>(image: &Image, new_value: impl Fn(&str) -> Option<&'a String>) -> Result<(), Failure> {
    let is_on = |name: &&str| new_value(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    let of_ids = SWITCHES.into_iter().filter(|_| image.feature_level(REGISTRY_FEATURE) == 0);
    let mut ignored = of_ids.chain(image.may_have_version_0_4().then_some("schema.json.validation"));

    let Some(name) = ignored.find(is_on) else { return Ok(()) };
    let message =
        format!("{name} is disabled until `ottla cluster upgrade` is run, because older nodes would ignore it");
    Err(Failure::new(ErrorCode::InvalidConfig, message))
}
