//! ACLs and the audit log.

use std::path::PathBuf;

use super::settings;
use crate::spec::Setting;

settings! {
    /// ACLs and the audit log.
    pub struct Authorization {
        /// With `org.apache.kafka.metadata.authorizer.StandardAuthorizer`, ACLs decide which client may do what. Without it every
        /// client may do everything.
        authorizer_class_name: String = Setting::string("authorizer.class.name").default("");

        /// Users that `authorizer.class.name` lets do everything, as Type:name with semicolons between. The nodes of a cluster belong here.
        super_users: Option<String> = Setting::string("super.users").hidden();

        /// Makes `authorizer.class.name` allow everything on a resource that has no ACL at all.
        allow_everyone_if_no_acl_found: bool = Setting::boolean("allow.everyone.if.no.acl.found").default("false").hidden();

        /// Folder to which this node writes its audit log, as `changes.jsonl` and `refusals.jsonl`.
        audit_log_dir: Option<PathBuf> = Setting::string("audit.log.dir").ours();

        /// Topic to which this broker writes its audit log: changes to partition 0, refusals to partition 1. It is created if need be.
        audit_log_topic: Option<String> = Setting::string("audit.log.topic").non_empty().ours();

        /// Bytes that the audit log keeps of changes, and again of refusals. A topic gets them as its `retention.bytes` when it is created.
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
