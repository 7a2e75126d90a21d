//! Request metrics, by API.

pub(crate) mod request_errors;
pub(crate) mod request_times;
