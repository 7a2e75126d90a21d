//! TLS, SASL and ACLs, as clients and operators meet them.

#[path = "security/acls.rs"]
mod acls;
#[path = "security/safe_cluster.rs"]
mod safe_cluster;
#[path = "security/sasl.rs"]
mod sasl;
#[path = "security/tls/mod.rs"]
mod tls;
#[path = "security/users.rs"]
mod users;
