//! Typed access to the fields of Kubernetes objects. A field of another type fails the test.

use serde_json::Value;

#[track_caller]
pub(super) fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

#[track_caller]
pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

#[track_caller]
pub(super) fn number(value: &Value) -> u32 {
    value.as_u64().and_then(|number| number.try_into().ok()).expect("a number")
}
