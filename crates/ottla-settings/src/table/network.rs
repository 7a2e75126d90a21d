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
        /// Addresses that the node listens on, as NAME://host:port. An empty host is every address of the machine, and
        /// `localhost` is both 127.0.0.1 and [::1].
        listeners: Vec<Endpoint> = Setting::list("listeners").default("PLAINTEXT://localhost:9092")
            .kafka_has(Some("PLAINTEXT://:9092"), "without authentication a new node serves its own machine, until told otherwise");

        /// Addresses that clients are told to connect to. Without it, or with an empty host, each client is told the
        /// address that it came to.
        advertised_listeners: Option<Vec<Endpoint>> = Setting::list("advertised.listeners");

        /// Addresses that serve `/metrics` and `/healthz`, as http://host:port; an empty value serves them nowhere.
        /// Everybody who reaches them can read the names of topics and groups. Without the setting they are served on
        /// `http://localhost:9644`, or not at all if another process has that port.
        admin_listeners: Option<Vec<HttpEndpoint>> = Setting::list("admin.listeners").ours();

        /// Security protocol of each listener, as NAME:PROTOCOL. A listener that is not named here speaks the protocol
        /// that its name is.
        listener_security_protocol_map: BTreeMap<String, SecurityProtocol> =
            Setting::string("listener.security.protocol.map")
            .default("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT");

        /// Listener on which brokers talk to each other. Without it, it is the one that is named like
        /// `security.inter.broker.protocol`.
        inter_broker_listener_name: Option<String> = Setting::string("inter.broker.listener.name");

        /// Protocol that brokers speak to each other if `inter.broker.listener.name` does not choose a listener.
        security_inter_broker_protocol: String = Setting::string("security.inter.broker.protocol")
            .default("PLAINTEXT")
            .one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]);

        /// Largest request that is read; a larger one closes its connection.
        socket_request_max_bytes: usize = Setting::int("socket.request.max.bytes").default("104857600").at_least(1);

        /// Memory that requests may hold together from their arrival until they are done; while it is used up, no
        /// connection is read from. -1 and 0 are no bound. Unless it is set, it grows with `socket.request.max.bytes`.
        queued_max_request_bytes: Option<usize> = Setting::long("queued.max.request.bytes").default("134217728")
            .at_least(-1)
            .kafka_has(Some("-1"), "memory has a bound, whatever clients send");

        /// Time after which a silent connection is closed; -1 keeps it.
        connections_max_idle: Option<Duration> = Setting::long("connections.max.idle.ms").default("600000");

        /// Largest number of connections to the node; further ones are closed at once. In a cluster, the listener for
        /// other brokers is exempt if clients have another.
        max_connections: usize = Setting::int("max.connections").default("2147483647").at_least(0).cluster_wide();

        /// Largest number of connections from one address; further ones are closed at once.
        max_connections_per_ip: usize = Setting::int("max.connections.per.ip").default("2147483647").at_least(0)
            .cluster_wide();

        /// Number of clients' new connections that the node serves in a second; further ones wait. With the prefix
        /// `listener.name.NAME.` it is a limit of that listener besides.
        max_connection_creation_rate: u32 = Setting::int("max.connection.creation.rate").default("2147483647")
            .at_least(0).cluster_wide();

        /// Largest number of bytes in the response to one Fetch, whatever it asks for; a larger first batch is sent
        /// whole.
        fetch_max_bytes: usize = Setting::int("fetch.max.bytes").default("57671680").at_least(1024);

        /// Number of incremental fetch sessions (KIP-227) that are kept.
        max_incremental_fetch_session_cache_slots: usize = Setting::int("max.incremental.fetch.session.cache.slots")
            .default("1000").at_least(0);

        /// Largest number of partitions in one response to DescribeTopicPartitions.
        max_request_partition_size_limit: usize = Setting::int("max.request.partition.size.limit").default("2000")
            .at_least(1);

        /// Longest time that the node waits for the metadata quorum: when it starts, and for each change of the metadata,
        /// such as a new topic.
        request_timeout: Duration = Setting::int("request.timeout.ms").default("30000").at_least(0);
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

        /// Threads that handle requests.
        _ = Setting::int("num.io.threads").default("8").at_least(1).cluster_wide()
            .without_effect(SIZED_BY_MACHINE);

        /// Number of requests that may wait for a thread.
        _ = Setting::int("queued.max.requests").default("500").at_least(1)
            .without_effect("requests are bounded by their bytes, queued.max.request.bytes");

        /// Time after which a failed authentication is answered and its connection closed. It hides how long the check took.
        _ = Setting::int("connection.failed.authentication.delay.ms").default("100").at_least(0);

        /// Number of waiting Produce requests after which completed ones are removed.
        _ = Setting::int("producer.purgatory.purge.interval.requests").default("1000")
            .without_effect(NOTHING_TO_SWEEP);

        /// Number of waiting Fetch requests after which completed ones are removed.
        _ = Setting::int("fetch.purgatory.purge.interval.requests").default("1000")
            .without_effect(NOTHING_TO_SWEEP);

        /// Listeners that open before the authorizer is ready; without it, the controllers'.
        _ = Setting::list("early.start.listeners")
            .without_effect("the controllers' listeners open early, and all others once the node has the ACLs");

        /// Longest session before its client must authenticate again; 0 is no limit.
        _ = Setting::long("connections.max.reauth.ms").default("0");

        /// Time that a first attempt to connect to another node may take.
        _ = Setting::long("socket.connection.setup.timeout.ms").default("10000").without_effect(PROBED);

        /// Longest time that an attempt to connect to another node may take after others have failed.
        _ = Setting::long("socket.connection.setup.timeout.max.ms").default("30000").without_effect(PROBED);

        /// Number of waiting DeleteRecords requests after which completed ones are removed.
        _ = Setting::int("delete.records.purgatory.purge.interval.requests").default("1")
            .without_effect(NOTHING_TO_SWEEP);

        /// Number of waiting ShareFetch requests after which completed ones are removed.
        _ = Setting::int("share.fetch.purgatory.purge.interval.requests").default("1000")
            .without_effect(NOTHING_TO_SWEEP);
    }
}
