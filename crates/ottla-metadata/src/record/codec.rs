//! The encoding of integers, strings and lists in records.
//!
//! Unsigned integers are LEB128, signed ones are zigzag-encoded first; strings and lists have their length in front. A reader allocates no
//! memory by a length alone, because bytes from disk may be anything.

use ottla_base::{BrokerId, CollectMap as _, DirectoryId, InvalidTopicName, LeaderEpoch, Offset, TopicName, Uuid};

use super::{Candidate, Listener, LogPosition, SecurityProtocol};
use crate::{Configs, LevelRange, LevelRanges};

/// The cause for which bytes cannot be decoded as metadata records.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end inside a record.
    #[error("metadata records are truncated")]
    Truncated,
    /// More bytes than the record has fields.
    #[error("metadata record of type {record_type} has {bytes} trailing bytes")]
    Trailing {
        /// The record's type number.
        record_type: u64,
        /// The number of bytes left over.
        bytes: usize,
    },
    /// A record type that this version does not know.
    #[error("unknown metadata record type {record_type}: it was written by a newer version")]
    UnknownType {
        /// The number that was read.
        record_type: u64,
    },
    /// A version of a record that this version does not know.
    #[error("unknown version {version} of metadata record type {record_type}: it was written by a newer version")]
    UnknownVersion {
        /// The record's type number.
        record_type: u64,
        /// The version that was read.
        version: u64,
    },
    /// A level of the metadata that this version does not know.
    #[error(
        "the cluster's metadata has level {level}, and this version of Ottla knows levels up to {newest}: run the version that the other \
         nodes run, or a newer one"
    )]
    NewerLevel {
        /// The metadata's level.
        level: i16,
        /// The highest level that this version knows.
        newest: i16,
    },
    /// A number that does not fit its field.
    #[error("number out of range in a metadata record")]
    OutOfRange,
    /// A byte that is not a valid choice for its field.
    #[error("unknown tag {tag} in a metadata record")]
    UnknownTag {
        /// The byte that was read.
        tag: u8,
    },
    /// A string that is not UTF-8.
    #[error("string in a metadata record is not UTF-8")]
    NotUtf8,
    /// An invalid topic name.
    #[error(transparent)]
    TopicName(#[from] InvalidTopicName),
}

/// Appends fields to a buffer.
pub(super) struct Writer<'a>(pub(super) &'a mut Vec<u8>);

impl Writer<'_> {
    pub(super) fn unsigned(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }

    pub(super) fn signed(&mut self, value: i64) {
        self.unsigned(((value << 1) ^ (value >> 63)) as u64);
    }

    pub(super) fn bool(&mut self, value: bool) {
        self.0.push(u8::from(value));
    }

    pub(super) fn uuid(&mut self, id: Uuid) {
        self.0.extend_from_slice(&id.0);
    }

    pub(super) fn string(&mut self, text: &str) {
        self.bytes(text.as_bytes());
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.unsigned(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    pub(super) fn option<T>(&mut self, value: Option<&T>, write: impl FnOnce(&mut Self, &T)) {
        self.bool(value.is_some());
        if let Some(value) = value {
            write(self, value);
        }
    }

    pub(super) fn list<T>(&mut self, values: &[T], mut write: impl FnMut(&mut Self, &T)) {
        self.unsigned(values.len() as u64);
        values.iter().for_each(|value| write(self, value));
    }

    pub(super) fn broker(&mut self, id: &BrokerId) {
        self.signed(id.0.into());
    }

    pub(super) fn brokers(&mut self, ids: &[BrokerId]) {
        self.list(ids, Self::broker);
    }

    pub(super) fn directories(&mut self, ids: &[DirectoryId]) {
        self.list(ids, |w, id| w.uuid(id.0));
    }

    pub(super) fn listeners(&mut self, listeners: &[Listener]) {
        self.list(listeners, |w, listener| {
            w.string(&listener.name);
            w.string(&listener.host);
            w.unsigned(listener.port.into());
        });
    }

    /// Appends the field of `listeners` that [`Writer::listeners`] leaves out, because level 1 has none.
    pub(super) fn security_protocols(&mut self, listeners: &[Listener]) {
        for listener in listeners {
            self.option(listener.security_protocol.as_ref(), |w, protocol| {
                w.0.push(match protocol {
                    SecurityProtocol::Plaintext => 0,
                    SecurityProtocol::Ssl => 1,
                    SecurityProtocol::SaslPlaintext => 2,
                    SecurityProtocol::SaslSsl => 3,
                });
            });
        }
    }

    pub(super) fn features(&mut self, features: &LevelRanges) {
        self.unsigned(features.len() as u64);
        for (name, levels) in features {
            self.string(name);
            self.signed(levels.min.into());
            self.signed(levels.max.into());
        }
    }

    pub(super) fn configs(&mut self, configs: &Configs) {
        self.unsigned(configs.len() as u64);
        for (name, value) in configs.iter() {
            self.string(name);
            self.string(value);
        }
    }

    pub(super) fn candidates(&mut self, candidates: &[Candidate]) {
        self.list(candidates, |w, candidate| {
            w.broker(&candidate.broker_id);
            w.signed(candidate.position.leader_epoch.0.into());
            w.signed(candidate.position.end_offset.0);
        });
    }
}

/// Reads fields from the front of a slice.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(DecodeError::Truncated)?;
        self.0 = rest;
        Ok(taken)
    }

    pub(super) fn byte(&mut self) -> Result<u8, DecodeError> {
        Ok(self.take(1)?[0])
    }

    pub(super) fn unsigned(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if bits << shift >> shift != bits {
                return Err(DecodeError::OutOfRange);
            }
            value |= bits << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(DecodeError::OutOfRange)
    }

    /// Reads the length of a field or list that follows. Each unit takes at least one byte, so a length beyond the remaining bytes is an
    /// error.
    pub(super) fn length(&mut self) -> Result<usize, DecodeError> {
        let length = usize::try_from(self.unsigned()?).map_err(|_| DecodeError::Truncated)?;
        if length > self.0.len() { Err(DecodeError::Truncated) } else { Ok(length) }
    }

    pub(super) fn signed<T: TryFrom<i64>>(&mut self) -> Result<T, DecodeError> {
        let zigzag = self.unsigned()?;
        let value = (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64);
        T::try_from(value).map_err(|_| DecodeError::OutOfRange)
    }

    pub(super) fn bool(&mut self) -> Result<bool, DecodeError> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            tag => Err(DecodeError::UnknownTag { tag }),
        }
    }

    /// Reads a code of one byte, whose meaning `of` knows.
    pub(super) fn choice<T>(&mut self, of: fn(i8) -> Option<T>) -> Result<T, DecodeError> {
        let tag = self.byte()?;
        of(tag.cast_signed()).ok_or(DecodeError::UnknownTag { tag })
    }

    pub(super) fn uuid(&mut self) -> Result<Uuid, DecodeError> {
        Ok(Uuid(self.take(16)?.try_into().expect("sixteen bytes were taken")))
    }

    pub(super) fn string(&mut self) -> Result<String, DecodeError> {
        String::from_utf8(self.bytes()?).map_err(|_| DecodeError::NotUtf8)
    }

    pub(super) fn bytes(&mut self) -> Result<Vec<u8>, DecodeError> {
        let length = self.length()?;
        Ok(self.take(length)?.to_vec())
    }

    pub(super) fn topic_name(&mut self) -> Result<TopicName, DecodeError> {
        Ok(TopicName::new(&self.string()?)?)
    }

    pub(super) fn option<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        if self.bool()? { read(self).map(Some) } else { Ok(None) }
    }

    pub(super) fn list<T>(
        &mut self,
        mut read: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        (0..self.length()?).map(|_| read(self)).collect()
    }

    pub(super) fn broker(&mut self) -> Result<BrokerId, DecodeError> {
        Ok(BrokerId(self.signed()?))
    }

    pub(super) fn brokers(&mut self) -> Result<Vec<BrokerId>, DecodeError> {
        self.list(Self::broker)
    }

    pub(super) fn directories(&mut self) -> Result<Vec<DirectoryId>, DecodeError> {
        self.list(|r| Ok(DirectoryId(r.uuid()?)))
    }

    pub(super) fn listeners(&mut self) -> Result<Vec<Listener>, DecodeError> {
        self.list(|r| {
            let (name, host) = (r.string()?, r.string()?);
            let port = u16::try_from(r.unsigned()?).map_err(|_| DecodeError::OutOfRange)?;
            Ok(Listener { name, host, port, security_protocol: None })
        })
    }

    /// Reads the security protocols of `listeners`, which were read before.
    pub(super) fn security_protocols(&mut self, listeners: &mut [Listener]) -> Result<(), DecodeError> {
        for listener in listeners {
            listener.security_protocol = self.option(|r| match r.byte()? {
                0 => Ok(SecurityProtocol::Plaintext),
                1 => Ok(SecurityProtocol::Ssl),
                2 => Ok(SecurityProtocol::SaslPlaintext),
                3 => Ok(SecurityProtocol::SaslSsl),
                tag => Err(DecodeError::UnknownTag { tag }),
            })?;
        }
        Ok(())
    }

    pub(super) fn features(&mut self) -> Result<LevelRanges, DecodeError> {
        (0..self.length()?)
            .map(|_| Ok((self.string()?, LevelRange { min: self.signed()?, max: self.signed()? })))
            .collect()
    }

    pub(super) fn configs(&mut self) -> Result<Configs, DecodeError> {
        let entries = self.list(|r| Ok((r.string()?, r.string()?)))?;
        Ok(Configs::new(entries.collect_map()))
    }

    pub(super) fn candidates(&mut self) -> Result<Vec<Candidate>, DecodeError> {
        self.list(|r| {
            let broker_id = r.broker()?;
            let position = LogPosition { leader_epoch: LeaderEpoch(r.signed()?), end_offset: Offset(r.signed()?) };
            Ok(Candidate { broker_id, position })
        })
    }
}
