//! Topic names and partitions.

use std::sync::Arc;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A legal topic name, which is therefore safe as part of a file name.
///
/// It has 1 to 249 characters out of `[a-zA-Z0-9._-]` and is neither `.` nor `..`. Source: Kafka `Topic.validate`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[serde(into = "String", try_from = "String")]
#[debug("{_0:?}")]
pub struct TopicName(Arc<str>);

/// The reason that a string is not a topic name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTopicName {
    /// The empty string.
    #[error("a topic name must not be empty")]
    Empty,
    /// `.` or `..`.
    #[error("a topic name must not be \".\" or \"..\"")]
    Dots,
    /// Longer than [`TopicName::LENGTH_MAX`].
    #[error("a topic name has at most {} characters, this one has {length}", TopicName::LENGTH_MAX)]
    TooLong {
        /// The name's length in bytes.
        length: usize,
    },
    /// A character outside `[a-zA-Z0-9._-]`.
    #[error("a topic name may contain only ASCII letters, digits, \".\", \"_\" and \"-\", not {found:?}")]
    Character {
        /// The first such character.
        found: char,
    },
}

impl TopicName {
    /// The length of the longest name, in characters: a file name must have room for it, a `-` and the partition's number.
    pub const LENGTH_MAX: usize = 249;

    /// Checks and copies `name`, so that a topic name never keeps the request's buffer alive.
    pub fn new(name: &str) -> Result<TopicName, InvalidTopicName> {
        if name.is_empty() {
            return Err(InvalidTopicName::Empty);
        }
        if name == "." || name == ".." {
            return Err(InvalidTopicName::Dots);
        }
        if let Some(found) = name.chars().find(|c| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'))) {
            return Err(InvalidTopicName::Character { found });
        }
        if name.len() > Self::LENGTH_MAX {
            return Err(InvalidTopicName::TooLong { length: name.len() });
        }
        Ok(TopicName(name.into()))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if the two names are equal once `.` is replaced by `_`, as in Kafka's metrics. Kafka refuses the second topic of such a
    /// pair.
    pub fn collides_with(&self, other: &TopicName) -> bool {
        self.0.len() == other.0.len()
            && self.0.bytes().zip(other.0.bytes()).all(|(a, b)| a == b || matches!((a, b), (b'.', b'_') | (b'_', b'.')))
    }
}

impl From<TopicName> for String {
    fn from(name: TopicName) -> String {
        name.0.as_ref().to_owned()
    }
}

impl TryFrom<String> for TopicName {
    type Error = InvalidTopicName;

    fn try_from(name: String) -> Result<TopicName, InvalidTopicName> {
        TopicName::new(&name)
    }
}

impl std::borrow::Borrow<str> for TopicName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// The number of a partition in its topic, counted from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[debug("{_0:?}")]
pub struct PartitionIndex(pub i32);

/// One partition of a topic. Its text is the name of its folder: `topic-0`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, derive_more::Debug)]
#[display("{topic}-{partition}")]
#[debug("{self}")]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicName,
    /// The partition within it.
    pub partition: PartitionIndex,
}

impl TopicPartition {
    /// Partition `partition` of `topic`.
    pub fn new(topic: TopicName, partition: PartitionIndex) -> TopicPartition {
        TopicPartition { topic, partition }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_accepts_legal_names_and_explains_illegal_ones() {
        let check = |name: &str, expected: Option<InvalidTopicName>| {
            assert_eq!(TopicName::new(name).err(), expected, "{name:?}")
        };
        check("orders", None);
        check("a.b_c-D9", None);
        check(&"x".repeat(249), None);
        check("", Some(InvalidTopicName::Empty));
        check(".", Some(InvalidTopicName::Dots));
        check("..", Some(InvalidTopicName::Dots));
        check("../etc", Some(InvalidTopicName::Character { found: '/' }));
        check("größe", Some(InvalidTopicName::Character { found: 'ö' }));
        check(&"x".repeat(250), Some(InvalidTopicName::TooLong { length: 250 }));
    }

    #[test]
    fn names_that_differ_in_dots_and_underscores_collide() {
        let name = |s| TopicName::new(s).expect("a legal name");
        assert!(name("a.b").collides_with(&name("a_b")));
        assert!(name("a.b").collides_with(&name("a.b")));
        assert!(!name("a.b").collides_with(&name("a-b")));
        assert!(!name("a.b").collides_with(&name("a.bc")));
    }
}
