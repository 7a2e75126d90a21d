//! The mapping between Redis' keys and partitions. **This file shapes the names of topics**, so the mapping never changes.
//!
//! | key | topic | rule |
//! |---|---|---|
//! | `orders` | `orders` | |
//! | `orders#3` | `orders`, partition 3 | |
//! | `a:b` | `a--3Ab` | A byte that a topic's name cannot have is *escaped*: two dashes and two hex digits, in capitals. |
//! | `a--3Ab` | `a--2D-3Ab` | The first dash of what looks like an escape is escaped itself. |
//! | `a--41` | `a--41` | `A` is never escaped, so this does not look like an escape. |
//!
//! Thus no two keys have the same topic, and every topic has a key.

use bytes::Bytes;
use ottla_base::{PartitionIndex, TopicName};

use crate::Error;

/// The topic that `key` stands for, and the partition if the key names one. Errors: the key is empty, `.`, `..` or too long.
pub fn topic_of(key: &[u8]) -> Result<(String, Option<PartitionIndex>), Error> {
    let (name, partition) = split_partition(key);
    if matches!(name, b"" | b"." | b"..") {
        return Err(Error::new("ERR a key is the name of a topic, so it cannot be empty, '.' or '..'"));
    }
    let mut topic = String::with_capacity(name.len().min(TopicName::LENGTH_MAX));
    for (at, &byte) in name.iter().enumerate() {
        if is_legal(byte) && escape_at(&name[at..]).is_none() {
            topic.push(char::from(byte));
        } else {
            let digit = |value: u8| char::from(HEX_DIGITS[usize::from(value)]);
            topic.extend(['-', '-', digit(byte >> 4), digit(byte & 15)]);
        }
        if topic.len() > TopicName::LENGTH_MAX {
            return Err(Error::new(format!(
                "ERR the key is too long: it has at most {} bytes, and any but letters, digits, '.', '_' and '-' count as four",
                TopicName::LENGTH_MAX
            )));
        }
    }
    Ok((topic, partition))
}

/// The key of `topic`, or of one of its partitions. A key that would seem to end in a partition gets `#0`.
pub fn key_of(topic: &str, partition: Option<PartitionIndex>) -> Bytes {
    let (mut key, mut rest) = (Vec::with_capacity(topic.len()), topic.as_bytes());
    while let Some(&first) = rest.first() {
        let (byte, width) = escape_at(rest).map_or((first, 1), |byte| (byte, 4));
        key.push(byte);
        rest = &rest[width..];
    }
    if let Some(partition) = partition.or_else(|| split_partition(&key).1.map(|_| PartitionIndex(0))) {
        key.extend_from_slice(format!("#{partition}").as_bytes());
    }
    key.into()
}

const HEX_DIGITS: &[u8; 16] = b"0123456789ABCDEF";

fn is_legal(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')
}

/// The byte that `text` begins with an escape of. `--2D` is an escape only if the dash that it stands for would begin another.
fn escape_at(text: &[u8]) -> Option<u8> {
    let mut rest = text.strip_prefix(b"-")?;
    let mut first = None;
    loop {
        let [b'-', high, low, after @ ..] = rest else {
            return None;
        };
        let value = |digit: &u8| HEX_DIGITS.iter().position(|known| known == digit);
        let byte = (value(high)? << 4 | value(low)?) as u8;
        first = first.or(Some(byte));
        if byte != b'-' {
            return first.filter(|_| !is_legal(byte));
        }
        rest = after;
    }
}

/// Splits off `#` and a number without sign or leading zeros.
fn split_partition(key: &[u8]) -> (&[u8], Option<PartitionIndex>) {
    let split = || {
        let at = key.iter().rposition(|&byte| byte == b'#').filter(|&at| at > 0)?;
        let digits = &key[at + 1..];
        let index = str::from_utf8(digits).ok()?.parse().ok()?;
        matches!(digits, b"0" | [b'1'..=b'9', ..]).then_some((&key[..at], Some(PartitionIndex(index))))
    };
    split().unwrap_or((key, None))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keys_name_topics_and_partitions() {
        for (key, topic, partition) in [
            ("orders", "orders", None),
            ("orders#3", "orders", Some(3)),
            ("orders#03", "orders--2303", None),
            ("#3", "--233", None),
            ("a:b#0", "a--3Ab", Some(0)),
            ("a--3Ab", "a--2D-3Ab", None),
            ("a--2D-3Ab", "a--2D-2D-3Ab", None),
            ("a--41--3a--2D", "a--41--3a--2D", None),
            ("ü", "--C3--BC", None),
        ] {
            let partition = partition.map(PartitionIndex);
            assert_eq!(topic_of(key.as_bytes()), Ok((topic.to_owned(), partition)));
            assert_eq!(key_of(topic, partition), key);
        }
    }

    #[test]
    fn a_key_that_no_topic_can_have_is_an_error() {
        assert!(topic_of(&[b'a'; 249]).is_ok());
        for key in [&b""[..], b".", b"..#1", &[b'a'; 250], &[b':'; 63]] {
            assert!(topic_of(key).is_err(), "{key:?}");
        }
    }

    proptest! {
        #[test]
        fn every_key_comes_back_from_its_topic(key in "(-|--|2D|-2D|3A|41|:|#|1|a){1,12}") {
            let (topic, partition) = topic_of(key.as_bytes()).unwrap();
            prop_assert!(TopicName::new(&topic).is_ok());
            prop_assert_eq!(key_of(&topic, partition), key);
        }

        #[test]
        fn every_topic_comes_back_from_its_key(topic in "(-|--|2D|-2D|3A|41|23|1|a){1,12}") {
            prop_assert_eq!(topic_of(&key_of(&topic, None)).unwrap().0, topic);
        }
    }
}
