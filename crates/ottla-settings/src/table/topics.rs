//! Creation and deletion of topics.

use super::reasons::NO_JVM;
use super::settings;
use crate::spec::Setting;

settings! {
    /// Creation and deletion of topics.
    pub struct Topics {
        /// Default number of partitions per topic.
        num_partitions: i32 = Setting::int("num.partitions").default("1").at_least(1).shared();

        /// Creates a missing topic when a client requests its metadata or produces to it.
        auto_create_topics_enable: bool = Setting::boolean("auto.create.topics.enable").default("true");

        /// Allows topics to be deleted.
        delete_topic_enable: bool = Setting::boolean("delete.topic.enable").default("true");
    }

    names {
        /// Default replication factor of new topics. If unset, it is the number of nodes, up to 3.
        _ = Setting::int("default.replication.factor").default("1").between(1, 32_767).shared();

        /// A Java class that decides which topics may be created.
        _ = Setting::class("create.topic.policy.class.name").without_effect(NO_JVM);

        /// A Java class that decides which configs may be altered.
        _ = Setting::class("alter.config.policy.class.name").without_effect(NO_JVM);
    }
}
