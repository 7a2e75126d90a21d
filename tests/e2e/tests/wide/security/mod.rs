//! TLS, SASL and ACLs, as clients and operators meet them.

mod acls;
mod on_behalf;
mod safe_cluster;
pub(crate) mod sasl;
mod tls;
mod users;
