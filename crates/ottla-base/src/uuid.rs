//! Kafka's 16-byte ids, in Kafka's text form.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::Entropy;

/// A 16-byte id. Its text is URL-safe base64 without padding, 22 characters. Source: Kafka `Uuid.toString`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize, Display, derive_more::Debug)]
#[serde(into = "String", try_from = "String")]
#[display("{}", URL_SAFE_NO_PAD.encode(_0))]
#[debug("{self}")]
pub struct Uuid(pub [u8; 16]);

impl Ord for Uuid {
    /// The order of the bytes. Replication looks partitions up by their topic's id, and a derived comparison would call `memcmp`.
    #[inline]
    fn cmp(&self, other: &Uuid) -> Ordering {
        u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
    }
}

impl PartialOrd for Uuid {
    #[inline]
    fn partial_cmp(&self, other: &Uuid) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A string that is not the text of a [`Uuid`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not an id of 22 base64 characters")]
pub struct InvalidUuid {
    /// The string.
    pub text: String,
}

impl Uuid {
    /// The id that stands for no id.
    pub const ZERO: Uuid = Uuid([0; 16]);

    /// Draws a random id (RFC 9562 version 4) whose text does not begin with a dash, so that it can be an argument on a command line.
    pub fn random(entropy: &dyn Entropy) -> Uuid {
        loop {
            let mut bytes = [0; 16];
            entropy.fill(&mut bytes);
            bytes[6] = bytes[6] & 0x0f | 0x40;
            bytes[8] = bytes[8] & 0x3f | 0x80;
            let id = Uuid(bytes);
            if !id.to_string().starts_with('-') {
                return id;
            }
        }
    }
}

impl FromStr for Uuid {
    type Err = InvalidUuid;

    fn from_str(text: &str) -> Result<Uuid, InvalidUuid> {
        let invalid = || InvalidUuid { text: text.to_owned() };
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| invalid())?;
        bytes.try_into().map(Uuid).map_err(|_| invalid())
    }
}

impl From<Uuid> for String {
    fn from(id: Uuid) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for Uuid {
    type Error = InvalidUuid;

    fn try_from(text: String) -> Result<Uuid, InvalidUuid> {
        text.parse()
    }
}

macro_rules! uuid_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub Uuid);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

uuid_id! {
    /// A topic's id (KIP-516). A topic that is deleted and created again gets a new one.
    TopicId
}

uuid_id! {
    /// The id of one log directory, written into its `meta.properties` once (KIP-858).
    DirectoryId
}

uuid_id! {
    /// The id of one run of a broker process.
    Incarnation
}

uuid_id! {
    /// The id of one continuous metadata log. A cluster gets a new one when it is founded, and when it goes on without the majority of its
    /// controllers; offsets of different generations cannot be compared.
    Generation
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SeededEntropy;
    use proptest::prelude::*;

    #[test]
    fn text_matches_kafkas_form() {
        // Kafka's Uuid.ONE_UUID, in the form that `kafka-storage random-uuid` prints.
        let mut one = [0; 16];
        one[15] = 1;
        assert_eq!(Uuid(one).to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!("AAAAAAAAAAAAAAAAAAAAAQ".parse(), Ok(Uuid(one)));
    }

    #[test]
    fn malformed_text_is_rejected() {
        for text in ["", "AAAA", "AAAAAAAAAAAAAAAAAAAAAQ==", "AAAAAAAAAAAAAAAAAAAAA!", "AAAAAAAAAAAAAAAAAAAAAAAA"] {
            assert!(text.parse::<Uuid>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn random_ids_never_begin_with_a_dash() {
        let entropy = SeededEntropy::new(1);
        assert!((0..1000).all(|_| !Uuid::random(&entropy).to_string().starts_with('-')));
    }

    proptest! {
        #[test]
        fn text_reads_back(bytes: [u8; 16]) {
            prop_assert_eq!(Uuid(bytes).to_string().parse(), Ok(Uuid(bytes)));
        }
    }
}
