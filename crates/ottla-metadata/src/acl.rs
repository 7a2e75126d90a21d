//! ACLs as the metadata has them, and the filters that select them. `ottla-security` decides by them.
//!
//! **This shapes bytes on disk and between nodes:** records have Kafka's codes of the choices below, and JSON has their names.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Bound;

use ottla_base::Principal;
use serde::{Deserialize, Serialize};

/// The name of the only resource of the type [`AclResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// Allows or denies one operation on some resources to a principal. ACLs are ordered by their pattern, and then by their principal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: AclResourceType,
    /// Their name, or its beginning.
    pub resource_name: String,
    /// The meaning of `resource_name`.
    pub pattern_type: PatternType,
    /// The client; `User:*` is everybody.
    pub principal: Principal,
    /// The client's IP address, a range of them in CIDR notation, or `*`.
    pub host: String,
    /// The operation.
    pub operation: AclOperation,
    /// The verdict.
    pub permission: AclPermission,
}

impl Acl {
    /// Stands for every literal name, user or host.
    pub const WILDCARD: &str = "*";

    /// Returns true if the ACL is about the resource of its type that has this name.
    pub fn covers(&self, name: &str) -> bool {
        match self.pattern_type {
            PatternType::Literal => self.resource_name == name || self.resource_name == Acl::WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.resource_name),
        }
    }

    /// Returns true if the ACL is about any resource of this type and with one of these names.
    pub fn covers_any(&self, resource_type: AclResourceType, names: &BTreeSet<String>) -> bool {
        // A wildcard covers the first name. A name or a prefix covers the first that is not below it, or else none.
        let nearest = names.range::<str, _>((Bound::Included(self.resource_name.as_str()), Bound::Unbounded)).next();
        self.resource_type == resource_type && names.first().into_iter().chain(nearest).any(|name| self.covers(name))
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { resource_type, resource_name, pattern_type, principal, host, operation, permission } = self;
        write!(
            f,
            "{permission} {principal} from {host} to {operation} {resource_type} {resource_name} ({pattern_type})"
        )
    }
}

/// Selects ACLs. A field that is `None` matches all; `*` matches only itself. Source: Kafka `AclBindingFilter`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclFilter {
    /// See [`Acl::resource_type`].
    pub resource_type: Option<AclResourceType>,
    /// See [`Acl::resource_name`].
    pub resource_name: Option<String>,
    /// Selects all ACLs that [cover](Acl::covers) `resource_name`: Kafka's pattern type MATCH.
    pub covering: bool,
    /// See [`Acl::pattern_type`].
    pub pattern_type: Option<PatternType>,
    /// See [`Acl::principal`].
    pub principal: Option<String>,
    /// See [`Acl::host`].
    pub host: Option<String>,
    /// See [`Acl::operation`].
    pub operation: Option<AclOperation>,
    /// See [`Acl::permission`].
    pub permission: Option<AclPermission>,
}

impl AclFilter {
    /// Returns true if the filter selects `acl`.
    pub fn matches(&self, acl: &Acl) -> bool {
        let is_name = |name| if self.covering { acl.covers(name) } else { acl.resource_name == name };
        let is_principal = |text: &str| text.split_once(':') == Some((acl.principal.kind(), acl.principal.name()));
        self.resource_type.is_none_or(|it| it == acl.resource_type)
            && self.pattern_type.is_none_or(|it| it == acl.pattern_type)
            && self.operation.is_none_or(|it| it == acl.operation)
            && self.permission.is_none_or(|it| it == acl.permission)
            && self.resource_name.as_deref().is_none_or(is_name)
            && self.principal.as_deref().is_none_or(is_principal)
            && self.host.as_deref().is_none_or(|it| it == acl.host)
    }
}

macro_rules! choices {
    ($($(#[$doc:meta])+ $choice:ident { $($variant:ident = $code:literal, $name:literal;)+ })+) => {$(
        $(#[$doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $choice {
            $(#[doc = concat!("`", $name, "`")] #[serde(rename = $name)] $variant = $code,)+
        }

        impl $choice {
            /// All of them, by code.
            pub const ALL: &[$choice] = &[$($choice::$variant,)+];

            /// The one with Kafka's `code`. `None` also for the codes that only filters have.
            pub fn of(code: i8) -> Option<$choice> {
                $choice::ALL.iter().copied().find(|it| it.code() == code)
            }

            /// Kafka's code.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Kafka's name.
            pub const fn name(self) -> &'static str {
                match self {
                    $($choice::$variant => $name,)+
                }
            }
        }

        impl fmt::Display for $choice {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    )+};
}

choices! {
    /// The kinds of things that ACLs protect.
    AclResourceType {
        Topic = 2, "TOPIC";
        Group = 3, "GROUP";
        Cluster = 4, "CLUSTER";
        TransactionalId = 5, "TRANSACTIONAL_ID";
        DelegationToken = 6, "DELEGATION_TOKEN";
        User = 7, "USER";
    }

    /// The ways in which an ACL names resources (KIP-290).
    PatternType {
        Literal = 3, "LITERAL";
        Prefixed = 4, "PREFIXED";
    }

    /// The things that a client can do to a resource.
    AclOperation {
        All = 2, "ALL";
        Read = 3, "READ";
        Write = 4, "WRITE";
        Create = 5, "CREATE";
        Delete = 6, "DELETE";
        Alter = 7, "ALTER";
        Describe = 8, "DESCRIBE";
        ClusterAction = 9, "CLUSTER_ACTION";
        DescribeConfigs = 10, "DESCRIBE_CONFIGS";
        AlterConfigs = 11, "ALTER_CONFIGS";
        IdempotentWrite = 12, "IDEMPOTENT_WRITE";
        CreateTokens = 13, "CREATE_TOKENS";
        DescribeTokens = 14, "DESCRIBE_TOKENS";
        TwoPhaseCommit = 15, "TWO_PHASE_COMMIT";
    }

    /// The verdicts of ACLs.
    AclPermission {
        Deny = 2, "DENY";
        Allow = 3, "ALLOW";
    }
}

impl AclResourceType {
    /// The operations that resources of this type have. Source: Kafka `AclEntry.supportedOperations`.
    pub const fn operations(self) -> &'static [AclOperation] {
        use AclOperation::*;
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}
