//! [`Principal`]: who a client is.

use std::borrow::Cow;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Somebody who can have rights, written as `User:alice`. Authentication finds only users, but ACLs and tokens may name any type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[display("{kind}:{name}")]
#[debug("{:?}", self.to_string())]
pub struct Principal {
    kind: Cow<'static, str>,
    name: Cow<'static, str>,
}

/// A text that has no colon between a type and a name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid principal: expected User:NAME")]
pub struct InvalidPrincipal(String);

impl Principal {
    /// The type of users.
    pub const USER: &str = "User";

    /// The type of mirrors. Only a broker can act as one: authentication finds only users, and only they own tokens.
    const MIRROR: &str = "Mirror";

    /// The type of the cluster's own services, as which likewise only a broker can act.
    const CLUSTER: &str = "Cluster";

    /// The principal of a type and a name.
    pub fn new(kind: impl Into<String>, name: impl Into<String>) -> Principal {
        Principal { kind: Cow::Owned(kind.into()), name: Cow::Owned(name.into()) }
    }

    /// The user with `name`.
    pub fn user(name: impl Into<String>) -> Principal {
        Principal { kind: Cow::Borrowed(Principal::USER), name: Cow::Owned(name.into()) }
    }

    /// The mirror with `name`, in its requests to its own cluster. It has all rights and no quotas.
    pub fn mirror(name: impl Into<String>) -> Principal {
        Principal { kind: Cow::Borrowed(Principal::MIRROR), name: Cow::Owned(name.into()) }
    }

    /// Automatic balancing, in its requests to its own cluster. It has all rights.
    pub fn balancer() -> Principal {
        Principal { kind: Cow::Borrowed(Principal::CLUSTER), name: Cow::Borrowed("balancer") }
    }

    /// A client that has not authenticated.
    pub fn anonymous() -> &'static Principal {
        const { &Principal { kind: Cow::Borrowed(Principal::USER), name: Cow::Borrowed("ANONYMOUS") } }
    }

    /// Stands for every client in an ACL: `User:*`.
    pub fn everybody() -> &'static Principal {
        const { &Principal { kind: Cow::Borrowed(Principal::USER), name: Cow::Borrowed("*") } }
    }

    /// Returns true for a [mirror](Principal::mirror).
    pub fn is_mirror(&self) -> bool {
        self.kind == Principal::MIRROR
    }

    /// Returns true for a mirror, and for the [balancer](Principal::balancer).
    pub fn is_internal(&self) -> bool {
        self.is_mirror() || self.kind == Principal::CLUSTER
    }

    /// The type.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// The name, which may have colons of its own.
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl FromStr for Principal {
    type Err = InvalidPrincipal;

    fn from_str(text: &str) -> Result<Principal, InvalidPrincipal> {
        let (kind, name) = text.split_once(':').ok_or_else(|| InvalidPrincipal(text.to_owned()))?;
        Ok(Principal::new(kind, name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_colon_ends_the_type() {
        assert_eq!("User:spiffe://a".parse(), Ok(Principal::user("spiffe://a")));
        assert_eq!("User:ANONYMOUS".parse().as_ref(), Ok(Principal::anonymous()));
        assert!("alice".parse::<Principal>().is_err());
    }
}
