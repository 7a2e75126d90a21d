//! Authentication by SASL.

use super::reasons::NO_JVM;
use super::settings;
use crate::spec::Setting;

const NO_KERBEROS: &str = "Kerberos is not supported";
const OWN_TIMES: &str = "token requests time out after ten seconds, and are retried at the next login";
const RENEWED: &str = "a token is refreshed at the first login after half its lifetime";

settings! {
    names {
        /// Enabled SASL mechanisms, from PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. A SASL listener requires this setting,
        /// because GSSAPI is not supported.
        _ = Setting::list("sasl.enabled.mechanisms").default("GSSAPI").per_broker();

        /// SASL mechanism for connections to other brokers.
        _ = Setting::string("sasl.mechanism.inter.broker.protocol").default("GSSAPI").per_broker();

        /// SASL mechanism for connections to controllers.
        _ = Setting::string("sasl.mechanism.controller.protocol").default("GSSAPI");

        /// Credentials and options of a mechanism, in JAAS syntax.
        _ = Setting::password("sasl.jaas.config").per_broker();

        /// JAAS file for mechanisms without `sasl.jaas.config`. It can also be set with `-D` in `KAFKA_OPTS`.
        _ = Setting::string("java.security.auth.login.config").ours();

        /// Maximum request, in bytes, that is read from a client that has not authenticated.
        _ = Setting::int("sasl.server.max.receive.size").default("524288")
            .without_effect("unauthenticated requests are limited to 16 KiB, or more for OAuth tokens");

        /// Java class that verifies client credentials. Kafka's own classes are built in; any other class prevents a SASL listener from
        /// starting.
        _ = Setting::class("sasl.server.callback.handler.class");

        /// Java class that gives the credentials with which this node authenticates.
        _ = Setting::class("sasl.client.callback.handler.class").without_effect(NO_JVM);

        /// A Java class that logs the node in.
        _ = Setting::class("sasl.login.class").without_effect(NO_JVM);

        /// Java class that gives the credentials with which the node logs in.
        _ = Setting::class("sasl.login.callback.handler.class").without_effect(NO_JVM);

        /// Maximum time that a connection to the identity provider may take to be made.
        _ = Setting::int("sasl.login.connect.timeout.ms").without_effect(OWN_TIMES);

        /// Maximum wait for the identity provider's response.
        _ = Setting::int("sasl.login.read.timeout.ms").without_effect(OWN_TIMES);

        /// Backoff after the first failed login.
        _ = Setting::long("sasl.login.retry.backoff.ms").default("100").without_effect(OWN_TIMES);

        /// Maximum backoff after failed logins.
        _ = Setting::long("sasl.login.retry.backoff.max.ms").default("10000").without_effect(OWN_TIMES);

        /// Fraction of a credential's life after which it is renewed.
        _ = Setting::double("sasl.login.refresh.window.factor").default("0.8").per_broker()
            .without_effect(RENEWED);

        /// Maximum random fraction of a credential's life that is added to `sasl.login.refresh.window.factor`.
        _ = Setting::double("sasl.login.refresh.window.jitter").default("0.05").per_broker()
            .without_effect(RENEWED);

        /// Minimum time that a credential is kept before it is renewed.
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

        /// Fraction of a ticket's life after which it is renewed.
        _ = Setting::double("sasl.kerberos.ticket.renew.window.factor").default("0.8").per_broker()
            .without_effect(NO_KERBEROS);

        /// Maximum random fraction of a ticket's life that is added to `sasl.kerberos.ticket.renew.window.factor`.
        _ = Setting::double("sasl.kerberos.ticket.renew.jitter").default("0.05").per_broker()
            .without_effect(NO_KERBEROS);

        /// Time in milliseconds between two attempts to log in.
        _ = Setting::long("sasl.kerberos.min.time.before.relogin").default("60000").per_broker()
            .without_effect(NO_KERBEROS);

        /// Rules that make short names of Kerberos principals; the first matching rule applies.
        _ = Setting::list("sasl.kerberos.principal.to.local.rules").default("DEFAULT").per_broker()
            .without_effect(NO_KERBEROS);
    }
}
