//! TLS, SASL and ACLs, as clients and operators meet them.
