//! The node's identity and roles.

use super::settings;
use crate::spec::Setting;
use crate::typed::ProcessRoles;

settings! {
    /// The node's identity and roles.
    pub struct Node {
        /// Id of the node. It must be unique in the cluster, and cannot change.
        node_id: i32 = Setting::int("node.id").default("1").at_least(0)
            .kafka_has(None, "a single node needs no configuration");

        /// Roles of the node: a broker stores partitions and serves clients, and a controller takes part in the metadata quorum.
        process_roles: ProcessRoles = Setting::list("process.roles").default("broker,controller")
            .one_of(&["broker", "controller"])
            .kafka_has(None, "a single node needs no configuration");

        /// Id of a newly bootstrapped cluster: 22 characters, as from `kafka-storage random-uuid`. If unset, a random id is generated. The
        /// environment variable is `CLUSTER_ID`. A node is rejected if its cluster has a different id.
        cluster_id: Option<String> = Setting::string("cluster.id").non_empty().ours();

        /// First producer id of a newly bootstrapped cluster. If unset, it is random, so that a producer that has its id from another
        /// cluster loses no records. Kafka begins at 0.
        first_producer_id: Option<u32> = Setting::int("first.producer.id").at_least(0).ours();

        /// Rack or availability zone of the broker. A partition's replicas are spread across racks.
        broker_rack: Option<String> = Setting::string("broker.rack");

        /// Declares that all disks of the cluster were restored from a backup, as `ottla start --restored` does. The
        /// cluster pauses deletion, and skips the ids that it may have issued after the backup. Set it for one startup.
        restored_from_backup: bool = Setting::boolean("restored.from.backup").default("false").ours();
    }

    names {
        /// Former name of `node.id`. If both are set, they must be equal.
        _ = Setting::int("broker.id").default("-1");
    }
}
