//! TLS.

use super::reasons::NO_JVM;
use super::settings;
use crate::spec::Setting;

const ANY_NAMES: &str = "a new certificate may always have other names";

settings! {
    names {
        /// Certificates of clients: they must show one (`required`), may (`requested`), or are not asked (`none`). On a SASL_SSL listener
        /// it counts only with the listener's prefix.
        _ = Setting::string("ssl.client.auth").default("none").one_of(&["required", "requested", "none"]).per_broker();

        /// Versions of TLS that are spoken.
        _ = Setting::list("ssl.enabled.protocols").default("TLSv1.2,TLSv1.3").per_broker();

        /// Newest version of TLS that is spoken to other nodes.
        _ = Setting::string("ssl.protocol").default("TLSv1.3").per_broker();

        /// Cipher suites that are spoken; empty is all.
        _ = Setting::list("ssl.cipher.suites").default("").per_broker();

        /// Algorithm that checks the name in another node's certificate; empty does not check it.
        _ = Setting::string("ssl.endpoint.identification.algorithm").default("https").per_broker();

        /// Form of the key store: JKS, PKCS12 or PEM. Any of them is read, whatever this says.
        _ = Setting::string("ssl.keystore.type").default("JKS").per_broker();

        /// File of the key store.
        _ = Setting::string("ssl.keystore.location").per_broker();

        /// Password of the key store.
        _ = Setting::password("ssl.keystore.password").per_broker();

        /// Private key of the node itself, in PEM.
        _ = Setting::password("ssl.keystore.key").per_broker();

        /// Certificates of the node themselves, in PEM.
        _ = Setting::password("ssl.keystore.certificate.chain").per_broker();

        /// Password of the private key.
        _ = Setting::password("ssl.key.password").per_broker();

        /// Form of the trust store: JKS, PKCS12 or PEM. Any of them is read, whatever this says.
        _ = Setting::string("ssl.truststore.type").default("JKS").per_broker();

        /// File of the trust store.
        _ = Setting::string("ssl.truststore.location").per_broker();

        /// Password of the trust store.
        _ = Setting::password("ssl.truststore.password").per_broker();

        /// Trusted certificates themselves, in PEM.
        _ = Setting::password("ssl.truststore.certificates").per_broker();

        /// PEM file of the private key, in place of a key store.
        _ = Setting::string("ssl.key.location").per_broker().ours();

        /// PEM file of that key's certificate and its issuers.
        _ = Setting::string("ssl.certificate.location").per_broker().ours();

        /// PEM file of the trusted certificates, in place of a trust store.
        _ = Setting::string("ssl.ca.location").per_broker().ours();

        /// File of the key store, relative to /etc/kafka/secrets, as the apache/kafka image has it.
        _ = Setting::string("ssl.keystore.filename").per_broker().ours();

        /// File with the password of the key store, relative to /etc/kafka/secrets.
        _ = Setting::password("ssl.keystore.credentials").per_broker().ours();

        /// File with the password of the private key, relative to /etc/kafka/secrets.
        _ = Setting::password("ssl.key.credentials").per_broker().ours();

        /// File of the trust store, relative to /etc/kafka/secrets.
        _ = Setting::string("ssl.truststore.filename").per_broker().ours();

        /// File with the password of the trust store, relative to /etc/kafka/secrets.
        _ = Setting::password("ssl.truststore.credentials").per_broker().ours();

        /// Rules that make short names of the names in certificates; the first that fits counts.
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
