//! The metadata quorum: its voters, its timeouts, and its log.

use std::path::PathBuf;
use std::time::Duration;

use super::reasons::PROBED;
use super::settings;
use crate::spec::Setting;

const NO_PAUSES: &str = "there are no garbage collection pauses, so failover can be faster";
const PIECES: &str = "voters replicate in chunks small enough not to delay heartbeats";

settings! {
    /// The metadata quorum: its voters, its timeouts, and its log.
    pub struct Quorum {
        /// Listeners used by the controllers. They do not serve clients.
        controller_listener_names: Vec<String> = Setting::list("controller.listener.names").default("CONTROLLER")
            .kafka_has(None, "a single node needs no configuration");

        /// Directory of the metadata log. If unset, the one of `log.dirs` that has it, or else the first. The node shuts down if this
        /// directory fails.
        metadata_log_dir: Option<PathBuf> = Setting::string("metadata.log.dir");

        /// Bytes of metadata records after which a snapshot is taken and the older records are deleted.
        metadata_log_max_record_bytes_between_snapshots: u64 =
            Setting::long("metadata.log.max.record.bytes.between.snapshots").default("20971520").at_least(1);

        /// Time without contact with the active controller before a voter starts an election. A random delay of up to the same time is
        /// added.
        controller_quorum_election_timeout: Duration =
            Setting::int("controller.quorum.election.timeout.ms").default("400").at_least(1)
            .kafka_has(Some("1000"), NO_PAUSES);

        /// Time without a heartbeat after which a broker is fenced and loses its leadership; -1 means no limit. A broker whose process has
        /// exited is fenced immediately.
        broker_session_timeout: Option<Duration> = Setting::int("broker.session.timeout.ms").default("3000")
            .kafka_has(Some("9000"), NO_PAUSES);
    }

    names {
        /// Voters of the metadata quorum, as id@host:port, identical on every node. A node that lists no other controller is a single-node
        /// cluster.
        _ = Setting::list("controller.quorum.voters").default("");

        /// Controllers, as host:port, if `controller.quorum.voters` is unset. To bootstrap a new cluster, list all of them.
        _ = Setting::list("controller.quorum.bootstrap.servers").default("");

        /// Maximum time between a metadata record and the next snapshot; 0 means no limit.
        _ = Setting::long("metadata.log.max.snapshot.interval.ms").default("3600000").at_least(0)
            .without_effect("snapshots are triggered by size, not by age");

        /// Size at which a segment of the metadata log is rolled.
        _ = Setting::int("metadata.log.segment.bytes").default("1073741824")
            .at_least(8_388_608)
            .without_effect("metadata log segments have a fixed size");

        /// Time without a response from the active controller after which a voter starts an election.
        _ = Setting::int("controller.quorum.fetch.timeout.ms").default("2000").at_least(0)
            .without_effect("controller.quorum.election.timeout.ms applies instead");

        /// Maximum wait for the response of another voter.
        _ = Setting::int("controller.quorum.request.timeout.ms").default("2000").at_least(0)
            .without_effect(PROBED);

        /// Lets a controller join the voters by itself.
        _ = Setting::boolean("controller.quorum.auto.join.enable").default("false")
            .without_effect("`ottla quorum add` makes a controller a voter");

        /// Maximum backoff between two elections that failed.
        _ = Setting::int("controller.quorum.election.backoff.max.ms").default("1000").at_least(0)
            .without_effect("the backoff is derived from controller.quorum.election.timeout.ms");

        /// Time that metadata records wait to be flushed together.
        _ = Setting::int("controller.quorum.append.linger.ms").default("25").at_least(0)
            .without_effect("records are batched during the previous flush, without lingering");

        /// Backoff before a voter repeats a request.
        _ = Setting::int("controller.quorum.retry.backoff.ms").default("20").at_least(0)
            .without_effect("the backoff grows from 20 ms to 500 ms");

        /// Maximum wait for a controller's socket.
        _ = Setting::int("controller.socket.timeout.ms").default("30000").without_effect(PROBED);

        /// Age at which a segment of the metadata log is rolled.
        _ = Setting::long("metadata.log.segment.ms").default("604800000")
            .without_effect("metadata log segments roll by size only");

        /// Size of the metadata log and its snapshots above which the oldest are deleted.
        _ = Setting::long("metadata.max.retention.bytes").default("104857600")
            .without_effect("metadata records are deleted as soon as a snapshot covers them");

        /// Age above which parts of the metadata log and its snapshots are deleted.
        _ = Setting::long("metadata.max.retention.ms").default("604800000")
            .without_effect("metadata records are deleted as soon as a snapshot covers them");

        /// Interval at which an idle leader appends an empty record.
        _ = Setting::int("metadata.max.idle.interval.ms").default("500").at_least(0)
            .without_effect("an idle controller appends no records");

        /// Interval at which a broker sends a heartbeat to the active controller.
        _ = Setting::int("broker.heartbeat.interval.ms").default("2000")
            .without_effect("brokers send two heartbeats a second");

        /// Time after which a broker that cannot register exits.
        _ = Setting::int("initial.broker.registration.timeout.ms").default("60000")
            .without_effect("a broker waits for the active controller indefinitely");

        /// Bytes of the metadata log that one Fetch of another voter gets.
        _ = Setting::int("controller.quorum.fetch.max.bytes").default("1048576").at_least(1).without_effect(PIECES);

        /// Bytes of a snapshot that one FetchSnapshot gets.
        _ = Setting::int("controller.quorum.fetch.snapshot.max.bytes").default("1048576").at_least(1)
            .without_effect(PIECES);
    }
}
