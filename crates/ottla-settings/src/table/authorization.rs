//! ACLs and the audit log.

use std::path::PathBuf;

use super::settings;
use crate::spec::Setting;

settings! {
    /// ACLs and the audit log.
    pub struct Authorization {
        /// Set to `org.apache.kafka.metadata.authorizer.StandardAuthorizer` to enforce ACLs. If unset, every client has full access.
        authorizer_class_name: String = Setting::string("authorizer.class.name").default("");

        /// Semicolon-separated principals, as Type:name, that bypass ACLs. Include the cluster's nodes.
        super_users: Option<String> = Setting::string("super.users").hidden();

        /// Allows everyone full access to a resource that has no ACLs.
        allow_everyone_if_no_acl_found: bool = Setting::boolean("allow.everyone.if.no.acl.found").default("false").hidden();

        /// Directory for this node's audit log: `changes.jsonl` and `refusals.jsonl`.
        audit_log_dir: Option<PathBuf> = Setting::string("audit.log.dir").ours();

        /// Topic for this broker's audit log: changes go to partition 0, and denials to partition 1. It is created automatically.
        audit_log_topic: Option<String> = Setting::string("audit.log.topic").non_empty().ours();

        /// Bytes that the audit log retains, separately for changes and for denials. It becomes the topic's `retention.bytes` at creation.
        audit_log_retention_bytes: u64 = Setting::long("audit.log.retention.bytes").default("268435456").at_least(4 << 20).ours();
    }
}

impl Authorization {
    /// Returns true if ACLs are enforced.
    pub fn has_authorizer(&self) -> bool {
        !self.authorizer_class_name.is_empty()
    }

    /// The entries of `super.users`.
    pub fn super_users(&self) -> impl Iterator<Item = &str> {
        self.super_users.iter().flat_map(|text| text.split(';')).map(str::trim).filter(|entry| !entry.is_empty())
    }
}
