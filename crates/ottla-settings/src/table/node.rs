//! The node's identity and roles.

use super::settings;
use crate::spec::Setting;
use crate::typed::ProcessRoles;

settings! {
    /// The node's identity and roles.
    pub struct Node {
        /// Id of the node, unique in the cluster and kept for its life.
        node_id: i32 = Setting::int("node.id").default("1").at_least(0)
            .kafka_has(None, "a first node needs no configuration");

        /// Roles of the node: a broker holds partitions and serves clients, a controller votes in the metadata quorum.
        process_roles: ProcessRoles = Setting::list("process.roles").default("broker,controller")
            .one_of(&["broker", "controller"])
            .kafka_has(None, "a first node needs no configuration");

        /// Id that a cluster gets when it is founded, 22 characters as from `kafka-storage random-uuid`; without it, the
        /// cluster draws one. It is `CLUSTER_ID` in the environment. A node whose cluster has another id is rejected.
        cluster_id: Option<String> = Setting::string("cluster.id").non_empty().ours();

        /// Rack of the broker; the replicas of a partition are spread over racks.
        broker_rack: Option<String> = Setting::string("broker.rack");
    }

    names {
        /// Older name of `node.id`. If both are set they must be equal.
        _ = Setting::int("broker.id").default("-1");
    }
}
