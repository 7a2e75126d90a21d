//! TLS, SASL and ACLs, as clients and operators meet them.

mod acls;
mod safe_cluster;
mod sasl;
mod tls;
mod users;
