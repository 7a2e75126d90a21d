//! The credentials that the cluster keeps: those of SCRAM users (KIP-554), and delegation tokens (KIP-48).
//!
//! Neither has a password or anything that would serve as one. This crate only stores them: the crate `security` derives and checks them.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use ottla_base::{Principal, Timestamp};
use serde::{Deserialize, Serialize};

/// SCRAM with one hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ScramMechanism {
    /// `SCRAM-SHA-256`.
    Sha256,
    /// `SCRAM-SHA-512`.
    Sha512,
}

/// The values with which a server checks a password (RFC 5802).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScramCredential {
    /// The salt of the password.
    pub salt: Vec<u8>,
    /// The hash that a client's proof must lead to.
    pub stored_key: Vec<u8>,
    /// The key with which the server proves itself.
    pub server_key: Vec<u8>,
    /// The number of rounds in which the password is salted.
    pub iterations: u32,
}

/// The credentials of one user or token.
pub type ScramCredentials = BTreeMap<ScramMechanism, ScramCredential>;

/// A token with which a client acts as its owner for a limited time. Its password is the HMAC of its id, which is not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegationToken {
    /// The name under which a client logs in with it.
    pub token_id: String,
    /// The principal of such a client.
    pub owner: Principal,
    /// The principal that has asked for the token.
    pub requester: Principal,
    /// The principals that may renew and expire it, besides the owner.
    pub renewers: Vec<Principal>,
    /// The time of its creation.
    pub issued_at: Timestamp,
    /// The last time at which it is valid, unless it is renewed.
    pub expires_at: Timestamp,
    /// The time beyond which it cannot be renewed.
    pub expires_at_max: Timestamp,
    /// The hash of its HMAC, by which requests name a token.
    pub fingerprint: Vec<u8>,
    /// Its credential for each mechanism. They are derived once, so that an unknown client cannot make a node salt passwords.
    pub credentials: ScramCredentials,
}

impl ScramMechanism {
    /// All mechanisms.
    pub const ALL: [ScramMechanism; 2] = [ScramMechanism::Sha256, ScramMechanism::Sha512];

    /// The name in SASL.
    pub fn name(self) -> &'static str {
        match self {
            ScramMechanism::Sha256 => "SCRAM-SHA-256",
            ScramMechanism::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The mechanism with `name`.
    pub fn from_name(name: &str) -> Option<ScramMechanism> {
        ScramMechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The number in Kafka's messages and in records.
    pub fn code(self) -> i8 {
        match self {
            ScramMechanism::Sha256 => 1,
            ScramMechanism::Sha512 => 2,
        }
    }

    /// The mechanism with `code`.
    pub fn from_code(code: i8) -> Option<ScramMechanism> {
        ScramMechanism::ALL.into_iter().find(|mechanism| mechanism.code() == code)
    }
}

impl fmt::Display for ScramMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ScramCredential {
    /// The iterations that a credential may have, as in Kafka.
    pub const ITERATIONS: RangeInclusive<u32> = 4096..=16384;

    /// The iterations of a credential for which none are asked, as in Kafka.
    pub const ITERATIONS_DEFAULT: u32 = 4096;
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ScramCredential(..)")
    }
}

impl DelegationToken {
    /// Returns true if the token is no longer valid at `now`.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at < now
    }

    /// Returns true if `principal` may renew and expire the token.
    pub fn is_renewable_by(&self, principal: &Principal) -> bool {
        self.owner == *principal || self.renewers.contains(principal)
    }

    /// The token's owner, its requester and its renewers.
    pub fn principals(&self) -> impl Iterator<Item = &Principal> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers)
    }
}
