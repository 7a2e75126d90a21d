//! The settings of a mirror's source. Their names stand for all that have another `NAME`, or another end for the `*`.

use super::settings;
use crate::spec::Setting;

settings! {
    names {
        /// Brokers of the cluster that mirrors know as the source `NAME`, as host:port. `NAME` has letters, digits, `_`
        /// and `-`. Define a source on every broker. `ottla start --mirror-source NAME=HOST:PORT` sets this too.
        _ = Setting::list("mirror.source.NAME.bootstrap.servers").ours();

        /// Protocol of the source's listener.
        _ = Setting::string("mirror.source.NAME.security.protocol")
            .default("PLAINTEXT")
            .one_of_any_case(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"])
            .ours();

        /// A client's settings for TLS, in the names of Java's client or of librdkafka, such as
        /// `ssl.truststore.location`. Files are read for the first connection, and again after a failed handshake.
        _ = Setting::password("mirror.source.NAME.ssl.*").ours();

        /// A client's settings for SASL: `sasl.mechanism`, with `sasl.jaas.config` or with `sasl.username` and
        /// `sasl.password`, or those of OAuth.
        _ = Setting::password("mirror.source.NAME.sasl.*").ours();
    }
}
