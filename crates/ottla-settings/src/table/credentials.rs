//! SCRAM users and delegation tokens.

use std::time::Duration;

use super::settings;
use crate::spec::Setting;
use crate::typed::Password;

settings! {
    /// SCRAM users and delegation tokens.
    pub struct Credentials {
        /// SCRAM users to create at startup, each only once in the lifetime of the cluster. The comma-separated entries have the syntax of
        /// Kafka's `--add-scram`: `SCRAM-SHA-512=[name=admin,password=secret]`.
        initial_users: Password = Setting::password("sasl.scram.initial.users").ours();

        /// Secret for signing delegation tokens, identical on all brokers. If unset, tokens are disabled. Changing it invalidates all
        /// tokens.
        token_secret_key: Password = Setting::password("delegation.token.secret.key");

        /// Maximum lifetime of a token, including renewals.
        token_max_lifetime_ms: i64 = Setting::long("delegation.token.max.lifetime.ms").default("604800000").at_least(1);

        /// Time after which a token must be renewed.
        token_expiry_time_ms: i64 = Setting::long("delegation.token.expiry.time.ms").default("86400000").at_least(1);

        /// Interval at which expired tokens are removed.
        token_expiry_check_interval: Duration = Setting::long("delegation.token.expiry.check.interval.ms")
            .default("3600000").at_least(1);
    }
}
