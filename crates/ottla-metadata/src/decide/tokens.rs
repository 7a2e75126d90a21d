//! The life of delegation tokens (KIP-48). Requests bring the time, and the key that signs tokens is known only to brokers.

use std::sync::Arc;

use ottla_base::{Principal, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Context, Decide, Decision};
use crate::{DelegationToken, Error, Record, RemoveDelegationTokenRecord};

/// The largest number of tokens in a cluster. Every user may create tokens, and every node holds all of them.
const TOKENS_MAX: usize = 10_000;

/// The largest number of tokens with one owner, so that one user does not take those of all.
const TOKENS_PER_OWNER_MAX: usize = 1_000;

/// Stores a new token. It is no error if the token is there already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateDelegationToken {
    /// The token.
    pub token: Box<DelegationToken>,
}

impl Decide for CreateDelegationToken {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let tokens = || context.image.credentials.tokens();
        if context.image.credentials.token(&self.token.token_id).is_some() {
            return Decision::unchanged(Ok(()));
        }
        let owned = tokens().filter(|token| token.owner == self.token.owner).count();
        let mut records = Vec::new();
        if owned >= TOKENS_PER_OWNER_MAX || tokens().len() >= TOKENS_MAX {
            let makes_room = |token: &DelegationToken| owned < TOKENS_PER_OWNER_MAX || token.owner == self.token.owner;
            records.extend(tokens().filter(|it| it.is_expired(self.token.issued_at) && makes_room(it)).map(removal));
            if records.is_empty() {
                return Decision::unchanged(Err(Error::TooManyTokens));
            }
        }
        records.push(Record::DelegationToken(self.token.clone().into()));
        Decision { records, response: Ok(()) }
    }
}

/// Moves the expiry of a token, or removes the token: RenewDelegationToken and ExpireDelegationToken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTokenExpiry {
    /// The token's [fingerprint](DelegationToken::fingerprint).
    pub fingerprint: Vec<u8>,
    /// The principal that asks.
    pub principal: Principal,
    /// The time of the request.
    pub now: Timestamp,
    /// The new expiry, as far as the token's lifetime allows; `None` removes the token.
    pub expires_at: Option<Timestamp>,
}

impl Decide for SetTokenExpiry {
    /// The token's new expiry.
    type Response = Result<Timestamp, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let Some(token) = context.image.credentials.token_with(&self.fingerprint) else {
            return Decision::unchanged(Err(Error::UnknownToken));
        };
        if !token.is_renewable_by(&self.principal) {
            return Decision::unchanged(Err(Error::NotTokenRenewer));
        }
        let (record, expires_at) = match self.expires_at.map(|wanted| wanted.min(token.expires_at_max)) {
            None => (removal(token), self.now),
            Some(_) if token.is_expired(self.now) => return Decision::unchanged(Err(Error::TokenExpired)),
            Some(expires_at) => {
                (Record::DelegationToken(Arc::new(DelegationToken { expires_at, ..token.clone() })), expires_at)
            }
        };
        Decision { records: vec![record], response: Ok(expires_at) }
    }
}

/// Removes the tokens that are expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveExpiredTokens {
    /// The time of the request.
    pub now: Timestamp,
}

impl Decide for RemoveExpiredTokens {
    /// The number of removed tokens.
    type Response = usize;

    fn decide(&self, context: &Context<'_>) -> Decision<usize> {
        let expired = context.image.credentials.tokens().filter(|token| token.is_expired(self.now));
        let records: Vec<_> = expired.map(removal).collect();
        Decision { response: records.len(), records }
    }
}

/// The record that removes `token`.
pub(super) fn removal(token: &DelegationToken) -> Record {
    Record::RemoveDelegationToken(RemoveDelegationTokenRecord { token_id: token.token_id.clone() })
}
