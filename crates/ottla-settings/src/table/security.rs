//! Authorization, and the providers that belong to it.

use super::reasons::{NO_AUTHORIZER, NO_JVM, NO_PROVIDERS};
use super::settings;
use crate::spec::Setting;

settings! {
    names {
        /// Java class that decides which client may do what; without it every client may do everything. A node does not
        /// start with one, because there is no authorization yet.
        _ = Setting::string("authorizer.class.name").default("").without_effect(NO_AUTHORIZER);

        /// Users that `authorizer.class.name` lets do everything, as Type:name with semicolons between.
        _ = Setting::string("super.users").hidden().without_effect(NO_AUTHORIZER);

        /// Makes `authorizer.class.name` allow everything for which there is no rule.
        _ = Setting::boolean("allow.everyone.if.no.acl.found").default("false").hidden().without_effect(NO_AUTHORIZER);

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
