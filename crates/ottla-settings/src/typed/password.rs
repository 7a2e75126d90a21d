//! [`Password`]: the value of a secret setting.

use super::FromValue;
use crate::value::Value;

/// A text that `Debug` does not show.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("[hidden]")]
pub struct Password(String);

impl Password {
    /// The text, which is empty if the setting has no value.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl FromValue for Password {
    fn from_value(value: &Value) -> Result<Self, String> {
        Ok(Password(Option::from_value(value)?.unwrap_or_default()))
    }
}
