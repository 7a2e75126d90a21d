//! Tagged fields that hold JSON, so that later versions can add to them.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("texts and numbers are JSON").into()
}

/// The field `tag` of `fields`; `None` if it is absent or malformed.
pub(crate) fn decode<T: DeserializeOwned>(fields: &BTreeMap<i32, Bytes>, tag: i32) -> Option<T> {
    serde_json::from_slice(fields.get(&tag)?).ok()
}
