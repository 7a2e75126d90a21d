//! TLS: keys, certificates and handshakes.
