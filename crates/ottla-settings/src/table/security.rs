//! Plug-ins for security, none of which is loaded.

use super::reasons::NO_JVM;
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

        /// Names of the providers that resolve placeholders in the node's static configuration (KIP-421). Altering it has no effect.
        _ = Setting::list("config.providers").default("").cluster_wide();
    }
}
