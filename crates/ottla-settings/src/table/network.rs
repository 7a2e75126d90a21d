//! Listeners, connections and the limits of requests.

use std::collections::BTreeMap;
use std::time::Duration;

use super::reasons::{NOTHING_TO_SWEEP, PROBED, SIZED_BY_MACHINE};
use super::settings;
use crate::spec::Setting;
use crate::typed::{Endpoint, HttpEndpoint, SecurityProtocol};

settings! {
    /// Listeners, connections and the limits of requests.
    pub struct Network {
        /// Addresses to listen on, as NAME://host:port. An empty host binds to all addresses, and `localhost` to both 127.0.0.1 and [::1].
        listeners: Vec<Endpoint> = Setting::list("listeners").default("PLAINTEXT://localhost:9092")
            .kafka_has(Some("PLAINTEXT://:9092"), "a node without authentication should not be reachable from other machines by default");

        /// Addresses advertised to clients. If unset, or if the host is empty, the broker advertises the address that the client connected
        /// to.
        advertised_listeners: Option<Vec<Endpoint>> = Setting::list("advertised.listeners");

        /// Addresses that serve `/metrics`, `/healthz`, `/readyz` and the console (see `console.access`), as http://host:port; an empty
        /// value disables them. The metrics expose topic and group names without authentication. If unset, `http://localhost:9644` is used,
        /// unless that port is taken.
        admin_listeners: Option<Vec<HttpEndpoint>> = Setting::list("admin.listeners").ours();

        /// Security protocol of each listener, as NAME:PROTOCOL. A listener that is not listed uses the protocol that matches its name.
        /// Besides Kafka's protocols there are `RESP` and `RESP_SSL`, for Redis clients.
        listener_security_protocol_map: BTreeMap<String, SecurityProtocol> =
            Setting::string("listener.security.protocol.map")
            .default("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT");

        /// Listener for traffic between brokers. If unset, the listener named like `security.inter.broker.protocol` is used.
        inter_broker_listener_name: Option<String> = Setting::string("inter.broker.listener.name");

        /// Security protocol for traffic between brokers, if `inter.broker.listener.name` is unset.
        security_inter_broker_protocol: String = Setting::string("security.inter.broker.protocol")
            .default("PLAINTEXT")
            .one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]);

        /// Maximum size of a request. A larger request closes the connection.
        socket_request_max_bytes: usize = Setting::int("socket.request.max.bytes").default("104857600").at_least(1);

        /// Maximum memory for all in-flight requests. At the limit, the node stops reading from connections. -1 and 0 mean no limit. If
        /// unset, it is at least `socket.request.max.bytes`.
        queued_max_request_bytes: Option<usize> = Setting::long("queued.max.request.bytes").default("134217728")
            .at_least(-1)
            .kafka_has(Some("-1"), "memory must stay bounded whatever clients send");

        /// Time after which an idle connection is closed; -1 means never.
        connections_max_idle: Option<Duration> = Setting::long("connections.max.idle.ms").default("600000");

        /// Maximum number of connections; further ones are closed immediately. In a cluster, the inter-broker listener is exempt if clients
        /// use a different one.
        max_connections: usize = Setting::int("max.connections").default("2147483647").at_least(0).cluster_wide();

        /// Maximum number of connections from one IP address; further ones are closed immediately.
        max_connections_per_ip: usize = Setting::int("max.connections.per.ip").default("2147483647").at_least(0)
            .cluster_wide();

        /// Maximum number of new client connections per second; further ones are delayed. With the prefix `listener.name.NAME.`, it sets an
        /// additional limit for that listener.
        max_connection_creation_rate: u32 = Setting::int("max.connection.creation.rate").default("2147483647")
            .at_least(0).cluster_wide();

        /// Maximum size of a Fetch response, whatever the client requests. A first batch that is larger is still returned.
        fetch_max_bytes: usize = Setting::int("fetch.max.bytes").default("57671680").at_least(1024);

        /// Maximum number of incremental fetch sessions (KIP-227).
        max_incremental_fetch_session_cache_slots: usize = Setting::int("max.incremental.fetch.session.cache.slots")
            .default("1000").at_least(0);

        /// Maximum number of partitions in one response to DescribeTopicPartitions.
        max_request_partition_size_limit: usize = Setting::int("max.request.partition.size.limit").default("2000")
            .at_least(1);

        /// Maximum time that the node waits for the metadata quorum, at startup and for each metadata change such as a new topic.
        request_timeout: Duration = Setting::int("request.timeout.ms").default("30000").at_least(0);

        /// Threads for each kind of I/O that may block: slow appends, replication and cold reads. Unless it is set, each has one
        /// thread for each core.
        num_io_threads: usize = Setting::int("num.io.threads").default("8").at_least(1).cluster_wide();
    }

    names {        /// Size of a connection's send buffer in the kernel (SO_SNDBUF); -1 leaves it to the system.
        _ = Setting::int("socket.send.buffer.bytes").default("102400")
            .without_effect(SIZED_BY_MACHINE);

        /// Size of a connection's receive buffer in the kernel (SO_RCVBUF); -1 leaves it to the system.
        _ = Setting::int("socket.receive.buffer.bytes").default("102400")
            .without_effect(SIZED_BY_MACHINE);

        /// Number of connections that may wait to be accepted.
        _ = Setting::int("socket.listen.backlog.size").default("50").at_least(1)
            .without_effect(SIZED_BY_MACHINE);

        /// Exceptions from `max.connections.per.ip`, as address:count.
        _ = Setting::string("max.connections.per.ip.overrides").default("").cluster_wide()
            .without_effect("the limit is the same for every address");

        /// Threads that read and write sockets.
        _ = Setting::int("num.network.threads").default("3").at_least(1).cluster_wide()
            .without_effect(SIZED_BY_MACHINE);

        /// Number of requests that may wait for a thread.
        _ = Setting::int("queued.max.requests").default("500").at_least(1)
            .without_effect("queued.max.request.bytes limits requests by size instead");

        /// Delay before the node responds to a failed authentication and closes the connection. It hides how long the check took.
        _ = Setting::int("connection.failed.authentication.delay.ms").default("100").at_least(0);

        /// Number of waiting Produce requests after which completed ones are removed.
        _ = Setting::int("producer.purgatory.purge.interval.requests").default("1000")
            .without_effect(NOTHING_TO_SWEEP);

        /// Number of waiting Fetch requests after which completed ones are removed.
        _ = Setting::int("fetch.purgatory.purge.interval.requests").default("1000")
            .without_effect(NOTHING_TO_SWEEP);

        /// Listeners that open before the authorizer is ready; without it, the controllers'.
        _ = Setting::list("early.start.listeners")
            .without_effect("controller listeners open early, and all others once the ACLs are loaded");

        /// Maximum session lifetime before a client must re-authenticate; 0 means no limit.
        _ = Setting::long("connections.max.reauth.ms").default("0");

        /// Time that a first attempt to connect to another node may take.
        _ = Setting::long("socket.connection.setup.timeout.ms").default("10000").without_effect(PROBED);

        /// Maximum time that an attempt to connect to another node may take after others have failed.
        _ = Setting::long("socket.connection.setup.timeout.max.ms").default("30000").without_effect(PROBED);

        /// Number of waiting DeleteRecords requests after which completed ones are removed.
        _ = Setting::int("delete.records.purgatory.purge.interval.requests").default("1")
            .without_effect(NOTHING_TO_SWEEP);

        /// Number of waiting ShareFetch requests after which completed ones are removed.
        _ = Setting::int("share.fetch.purgatory.purge.interval.requests").default("1000")
            .without_effect(NOTHING_TO_SWEEP);
    }
}
