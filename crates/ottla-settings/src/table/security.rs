//! Plug-ins for security, none of which is loaded.

use super::reasons::{NO_JVM, NO_PROVIDERS};
use super::settings;
use crate::spec::Setting;

settings! {
    names {
        /// Java class that gives the client of a connection its name.
        _ = Setting::class("principal.builder.class")
            .default("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder").per_broker()
            .without_effect(NO_JVM);

        /// Java classes that bring further cryptographic algorithms.
        _ = Setting::string("security.providers").without_effect(NO_JVM);

        /// Names of the providers that settings may take their values from (KIP-297).
        _ = Setting::list("config.providers").default("").cluster_wide()
            .without_effect(NO_PROVIDERS);
    }
}
