//! TLS.

use super::reasons::NO_JVM;
use super::settings;
use crate::spec::Setting;

const ANY_NAMES: &str = "a new certificate may always have different names";

settings! {
    names {
        /// Client certificate authentication: mandatory (`required`), optional (`requested`) or off (`none`). On a SASL_SSL listener, it
        /// applies only with the listener's prefix.
        _ = Setting::string("ssl.client.auth").default("none").one_of(&["required", "requested", "none"]).per_broker();

        /// Enabled TLS versions.
        _ = Setting::list("ssl.enabled.protocols").default("TLSv1.2,TLSv1.3").per_broker();

        /// Highest TLS version for connections to other nodes.
        _ = Setting::string("ssl.protocol").default("TLSv1.3").per_broker();

        /// Enabled cipher suites; empty means all supported ones.
        _ = Setting::list("ssl.cipher.suites").default("").per_broker();

        /// Host name verification for other nodes' certificates; an empty value disables it.
        _ = Setting::string("ssl.endpoint.identification.algorithm").default("https").per_broker();

        /// Format of the key store: JKS, PKCS12 or PEM. The actual format is detected regardless of this setting.
        _ = Setting::string("ssl.keystore.type").default("JKS").per_broker();

        /// Path of the key store.
        _ = Setting::string("ssl.keystore.location").per_broker();

        /// Password of the key store.
        _ = Setting::password("ssl.keystore.password").per_broker();

        /// Private key, inline in PEM format.
        _ = Setting::password("ssl.keystore.key").per_broker();

        /// Certificate chain, inline in PEM format.
        _ = Setting::password("ssl.keystore.certificate.chain").per_broker();

        /// Password of the private key.
        _ = Setting::password("ssl.key.password").per_broker();

        /// Format of the trust store: JKS, PKCS12 or PEM. The actual format is detected regardless of this setting.
        _ = Setting::string("ssl.truststore.type").default("JKS").per_broker();

        /// Path of the trust store.
        _ = Setting::string("ssl.truststore.location").per_broker();

        /// Password of the trust store.
        _ = Setting::password("ssl.truststore.password").per_broker();

        /// Trusted certificates, inline in PEM format.
        _ = Setting::password("ssl.truststore.certificates").per_broker();

        /// PEM file of the private key, in place of a key store.
        _ = Setting::string("ssl.key.location").per_broker().ours();

        /// PEM file with the certificate chain for `ssl.key.location`.
        _ = Setting::string("ssl.certificate.location").per_broker().ours();

        /// PEM file of the trusted certificates, in place of a trust store.
        _ = Setting::string("ssl.ca.location").per_broker().ours();

        /// Key store file, relative to /etc/kafka/secrets, as in the apache/kafka image.
        _ = Setting::string("ssl.keystore.filename").per_broker().ours();

        /// File with the password of the key store, relative to /etc/kafka/secrets.
        _ = Setting::password("ssl.keystore.credentials").per_broker().ours();

        /// File with the password of the private key, relative to /etc/kafka/secrets.
        _ = Setting::password("ssl.key.credentials").per_broker().ours();

        /// Path of the trust store, relative to /etc/kafka/secrets.
        _ = Setting::string("ssl.truststore.filename").per_broker().ours();

        /// File with the password of the trust store, relative to /etc/kafka/secrets.
        _ = Setting::password("ssl.truststore.credentials").per_broker().ours();

        /// Rules that map a certificate's subject to a principal name. The first matching rule applies.
        _ = Setting::string("ssl.principal.mapping.rules").default("DEFAULT");

        /// Lets a running broker's new certificate have another distinguished name.
        _ = Setting::boolean("ssl.allow.dn.changes").default("false").without_effect(ANY_NAMES);

        /// Lets a running broker's new certificate have other alternative names.
        _ = Setting::boolean("ssl.allow.san.changes").default("false").without_effect(ANY_NAMES);

        /// A Java class that speaks TLS.
        _ = Setting::class("ssl.engine.factory.class").per_broker().without_effect(NO_JVM);

        /// The Java algorithm that chooses a key.
        _ = Setting::string("ssl.keymanager.algorithm").default("SunX509").per_broker().without_effect(NO_JVM);

        /// The Java algorithm that trusts a certificate.
        _ = Setting::string("ssl.trustmanager.algorithm").default("PKIX").per_broker().without_effect(NO_JVM);

        /// The Java provider of TLS.
        _ = Setting::string("ssl.provider").per_broker().without_effect(NO_JVM);

        /// The Java source of randomness for TLS.
        _ = Setting::string("ssl.secure.random.implementation").per_broker().without_effect(NO_JVM);
    }
}
