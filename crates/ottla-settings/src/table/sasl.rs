//! Authentication by SASL.

use super::reasons::NO_JVM;
use super::settings;
use crate::spec::Setting;

const NO_KERBEROS: &str = "Kerberos is not served";
const OWN_TIMES: &str = "the identity provider has ten seconds to answer, and is asked again for the next login";
const RENEWED: &str = "a token is renewed for the first login in the second half of its life";

settings! {
    names {
        /// Mechanisms that clients may authenticate by, of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. A listener with SASL
        /// needs it, because GSSAPI is not served.
        _ = Setting::list("sasl.enabled.mechanisms").default("GSSAPI").per_broker();

        /// Mechanism by which a broker authenticates at another.
        _ = Setting::string("sasl.mechanism.inter.broker.protocol").default("GSSAPI").per_broker();

        /// Mechanism by which a node authenticates at a controller.
        _ = Setting::string("sasl.mechanism.controller.protocol").default("GSSAPI");

        /// Credentials and options of a mechanism, in JAAS's syntax.
        _ = Setting::password("sasl.jaas.config").per_broker();

        /// File in JAAS's syntax, for mechanisms without `sasl.jaas.config`. A `-D` with this name in `KAFKA_OPTS` sets it too.
        _ = Setting::string("java.security.auth.login.config").ours();

        /// Largest request, in bytes, that is read from a client that has not authenticated.
        _ = Setting::int("sasl.server.max.receive.size").default("524288")
            .without_effect("a client that has not authenticated may send requests of 16 KiB, and longer tokens");

        /// Java class that checks the credentials of clients. The checks of Kafka's own classes are built in. A listener with SASL does not
        /// open with any other.
        _ = Setting::class("sasl.server.callback.handler.class");

        /// Java class that gives the credentials with which this node authenticates.
        _ = Setting::class("sasl.client.callback.handler.class").without_effect(NO_JVM);

        /// A Java class that logs the node in.
        _ = Setting::class("sasl.login.class").without_effect(NO_JVM);

        /// Java class that gives the credentials with which the node logs in.
        _ = Setting::class("sasl.login.callback.handler.class").without_effect(NO_JVM);

        /// Longest time that a connection to the identity provider may take to be made.
        _ = Setting::int("sasl.login.connect.timeout.ms").without_effect(OWN_TIMES);

        /// Longest wait for the identity provider's response.
        _ = Setting::int("sasl.login.read.timeout.ms").without_effect(OWN_TIMES);

        /// Pause after the first failed login.
        _ = Setting::long("sasl.login.retry.backoff.ms").default("100").without_effect(OWN_TIMES);

        /// Longest pause after failed logins.
        _ = Setting::long("sasl.login.retry.backoff.max.ms").default("10000").without_effect(OWN_TIMES);

        /// Share of a credential's life after which it is renewed.
        _ = Setting::double("sasl.login.refresh.window.factor").default("0.8").per_broker()
            .without_effect(RENEWED);

        /// Largest random share of a credential's life that is added to `sasl.login.refresh.window.factor`.
        _ = Setting::double("sasl.login.refresh.window.jitter").default("0.05").per_broker()
            .without_effect(RENEWED);

        /// Shortest time that a credential is kept before it is renewed.
        _ = Setting::short("sasl.login.refresh.min.period.seconds").default("60").per_broker()
            .without_effect(RENEWED);

        /// Time before its end by which a credential is renewed.
        _ = Setting::short("sasl.login.refresh.buffer.seconds").default("300").per_broker()
            .without_effect(RENEWED);

        /// The Kerberos principal that brokers run as.
        _ = Setting::string("sasl.kerberos.service.name").per_broker().without_effect(NO_KERBEROS);

        /// Path of Kerberos' kinit.
        _ = Setting::string("sasl.kerberos.kinit.cmd").default("/usr/bin/kinit").per_broker()
            .without_effect(NO_KERBEROS);

        /// Share of a ticket's life after which it is renewed.
        _ = Setting::double("sasl.kerberos.ticket.renew.window.factor").default("0.8").per_broker()
            .without_effect(NO_KERBEROS);

        /// Largest random share of a ticket's life that is added to `sasl.kerberos.ticket.renew.window.factor`.
        _ = Setting::double("sasl.kerberos.ticket.renew.jitter").default("0.05").per_broker()
            .without_effect(NO_KERBEROS);

        /// Time in milliseconds between two attempts to log in.
        _ = Setting::long("sasl.kerberos.min.time.before.relogin").default("60000").per_broker()
            .without_effect(NO_KERBEROS);

        /// Rules that make short names of Kerberos principals; the first that fits counts.
        _ = Setting::list("sasl.kerberos.principal.to.local.rules").default("DEFAULT").per_broker()
            .without_effect(NO_KERBEROS);
    }
}
