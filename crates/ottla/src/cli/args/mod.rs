//! Parsers for the values of arguments that several commands have.

pub(super) mod duration;
pub(super) mod name_value;
pub(super) mod offset_spec;
