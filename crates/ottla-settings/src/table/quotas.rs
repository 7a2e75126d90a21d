//! Quotas of clients and replicas.

use super::reasons::{NO_JVM, NO_WINDOWS};
use super::settings;
use crate::spec::Setting;

settings! {
    /// The quotas of clients.
    pub struct Quotas {
        /// Number of time windows over which a client can accumulate unused quota.
        quota_window_num: u32 = Setting::int("quota.window.num").default("11").at_least(1);

        /// Length of each window of `quota.window.num`.
        quota_window_size_seconds: u64 = Setting::int("quota.window.size.seconds").default("1").at_least(1);

        /// Number of time windows over which a client can accumulate unused `controller_mutation_rate` quota.
        controller_quota_window_num: u32 = Setting::int("controller.quota.window.num").default("11").at_least(1);

        /// Length of each window of `controller.quota.window.num`.
        controller_quota_window_size_seconds: u64 = Setting::int("controller.quota.window.size.seconds").default("1")
            .at_least(1);
    }

    names {
        /// Java class that chooses the quota of a client.
        _ = Setting::class("client.quota.callback.class").without_effect(NO_JVM);

        /// Number of time windows over which the bytes of throttled replicas are counted.
        _ = Setting::int("replication.quota.window.num").default("11").at_least(1).without_effect(NO_WINDOWS);

        /// Length of each window of `replication.quota.window.num`.
        _ = Setting::int("replication.quota.window.size.seconds").default("1").at_least(1).without_effect(NO_WINDOWS);

        /// Number of time windows over which the bytes of replicas that move to another directory are counted.
        _ = Setting::int("alter.log.dirs.replication.quota.window.num").default("11").at_least(1)
            .without_effect(NO_WINDOWS);

        /// Length of each window of `alter.log.dirs.replication.quota.window.num`.
        _ = Setting::int("alter.log.dirs.replication.quota.window.size.seconds").default("1").at_least(1)
            .without_effect(NO_WINDOWS);
    }
}
