//! SCRAM users and delegation tokens.

use std::time::Duration;

use super::settings;
use crate::spec::Setting;
use crate::typed::Password;

settings! {
    /// SCRAM users and delegation tokens.
    pub struct Credentials {
        /// Users that a start adds to the cluster, each name only once in the cluster's life. They are written as for Kafka's
        /// `--add-scram`, with commas between: `SCRAM-SHA-512=[name=admin,password=secret]`.
        initial_users: Password = Setting::password("sasl.scram.initial.users").ours();

        /// Secret that delegation tokens are signed with, the same on all brokers; without it there are none. A new secret ends all tokens.
        token_secret_key: Password = Setting::password("delegation.token.secret.key");

        /// Longest life of a token, however often it is renewed.
        token_max_lifetime_ms: i64 = Setting::long("delegation.token.max.lifetime.ms").default("604800000").at_least(1);

        /// Time after which a token must be renewed.
        token_expiry_time_ms: i64 = Setting::long("delegation.token.expiry.time.ms").default("86400000").at_least(1);

        /// Interval at which expired tokens are removed.
        token_expiry_check_interval: Duration = Setting::long("delegation.token.expiry.check.interval.ms")
            .default("3600000").at_least(1);
    }
}
