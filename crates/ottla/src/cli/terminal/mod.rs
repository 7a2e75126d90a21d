//! The terminal: results as text or JSON, prompts, and signals.

pub(super) mod confirm;
pub(super) mod deletion;
pub(super) mod output;
pub(super) mod record_json;
pub(super) mod stop_signal;
pub(super) mod table;
