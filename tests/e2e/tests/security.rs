//! TLS, SASL and ACLs, as clients and operators meet them.
#[path = "security/sasl.rs"]
mod sasl;
