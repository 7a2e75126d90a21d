//! The fields of the messages of share groups that are newer than the codec.
//!
//! In a decoded message they are held in tagged fields, which `share_codec.rs` moves to their place on the wire. A version that lacks a
//! field leaves it out, so a broker may set the fields of a response in any version.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition;
use crate::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest};
use crate::tags;

/// The acquire mode in which `max_records` is rounded up to the end of a batch. Version 1 has no other.
pub const BATCH_OPTIMIZED: i8 = 0;

/// The acquire mode in which `max_records` is exact (KIP-1206).
pub const RECORD_LIMIT: i8 = 1;

/// The `ShareAcquireMode` of ShareFetch 2.
pub trait AcquireMode: Sized {
    /// [`BATCH_OPTIMIZED`], [`RECORD_LIMIT`], or any other number that the client has sent.
    fn acquire_mode(&self) -> i8;
    /// Sets the field.
    fn with_acquire_mode(self, mode: i8) -> Self;
}

/// The `IsRenewAck` of ShareFetch 2 and ShareAcknowledge 2 (KIP-1222).
pub trait RenewAck: Sized {
    /// Returns true if the request may renew locks.
    fn is_renew_ack(&self) -> bool;
    /// Sets the field. A request in which it is true cannot be encoded in version 1.
    fn with_is_renew_ack(self, is_renew_ack: bool) -> Self;
}

/// The `AcquisitionLockTimeoutMs` of the response to ShareAcknowledge 2 (KIP-1222).
pub trait LockTimeout: Sized {
    /// The duration of a lock; 0 in version 1.
    fn acquisition_lock_timeout_ms(&self) -> i32;
    /// Sets the field.
    fn with_acquisition_lock_timeout_ms(self, millis: i32) -> Self;
}

/// The `Lag` of a partition in the response to DescribeShareGroupOffsets 1 (KIP-1226).
pub trait Lag: Sized {
    /// The number of unfinished records; -1 if it is unknown, and in version 0.
    fn lag(&self) -> i64;
    /// Sets the field.
    fn with_lag(self, lag: i64) -> Self;
}

impl AcquireMode for ShareFetchRequest {
    fn acquire_mode(&self) -> i8 {
        held(&self.unknown_tagged_fields, tags::ACQUIRE_MODE).map_or(BATCH_OPTIMIZED, i8::from_be_bytes)
    }

    fn with_acquire_mode(mut self, mode: i8) -> Self {
        hold(
            &mut self.unknown_tagged_fields,
            tags::ACQUIRE_MODE,
            (mode != BATCH_OPTIMIZED).then(|| mode.to_be_bytes()),
        );
        self
    }
}

impl RenewAck for ShareFetchRequest {
    fn is_renew_ack(&self) -> bool {
        self.unknown_tagged_fields.contains_key(&tags::IS_RENEW_ACK)
    }

    fn with_is_renew_ack(mut self, is_renew_ack: bool) -> Self {
        hold(&mut self.unknown_tagged_fields, tags::IS_RENEW_ACK, is_renew_ack.then_some([]));
        self
    }
}

impl RenewAck for ShareAcknowledgeRequest {
    fn is_renew_ack(&self) -> bool {
        self.unknown_tagged_fields.contains_key(&tags::IS_RENEW_ACK)
    }

    fn with_is_renew_ack(mut self, is_renew_ack: bool) -> Self {
        hold(&mut self.unknown_tagged_fields, tags::IS_RENEW_ACK, is_renew_ack.then_some([]));
        self
    }
}

impl LockTimeout for ShareAcknowledgeResponse {
    fn acquisition_lock_timeout_ms(&self) -> i32 {
        held(&self.unknown_tagged_fields, tags::LOCK_TIMEOUT).map_or(0, i32::from_be_bytes)
    }

    fn with_acquisition_lock_timeout_ms(mut self, millis: i32) -> Self {
        hold(&mut self.unknown_tagged_fields, tags::LOCK_TIMEOUT, (millis != 0).then(|| millis.to_be_bytes()));
        self
    }
}

impl Lag for DescribeShareGroupOffsetsResponsePartition {
    fn lag(&self) -> i64 {
        held(&self.unknown_tagged_fields, tags::LAG).map_or(-1, i64::from_be_bytes)
    }

    fn with_lag(mut self, lag: i64) -> Self {
        hold(&mut self.unknown_tagged_fields, tags::LAG, (lag != -1).then(|| lag.to_be_bytes()));
        self
    }
}

fn held<const N: usize>(fields: &BTreeMap<i32, Bytes>, tag: i32) -> Option<[u8; N]> {
    fields.get(&tag)?.as_ref().try_into().ok()
}

/// A default is not held, so that messages with the same fields are equal.
fn hold<const N: usize>(fields: &mut BTreeMap<i32, Bytes>, tag: i32, value: Option<[u8; N]>) {
    match value {
        Some(value) => fields.insert(tag, Bytes::copy_from_slice(&value)),
        None => fields.remove(&tag),
    };
}
