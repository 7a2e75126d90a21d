//! Reasons for having no effect that several settings share.

pub(super) const FLUSHED_BY_ITSELF: &str =
    "acks=all waits for the disk unless write.caching is set, and other writes are flushed within a minute";
pub(super) const GROWS: &str = "disk space is always preallocated a few MiB ahead, without changing the file's size";
pub(super) const INTERNAL: &str = "it is internal to Kafka's implementation";
pub(super) const NOTHING_TO_SWEEP: &str = "there is no purgatory to purge";
pub(super) const NO_PLUG_IN: &str =
    "tiered storage reads the objects of the backup in `bucket.url`, and has no plug-in";
pub(super) const NO_GATHERING: &str = "coordinators append records immediately and uncompressed";
pub(super) const NO_JVM: &str = "there is no JVM to load Java classes";
pub(super) const NO_QUEUE_SNAPSHOTS: &str = "`__queue_state` is a compacted topic, and needs no snapshots";
pub(super) const NO_SAMPLES: &str = "metrics are counted as they happen, not sampled";
pub(super) const NO_CLIENT_TAGS: &str = "standby tasks are spread over processes, whatever their tags";
pub(super) const ONLY_STICKY: &str = "sticky is the only assignor of tasks";
pub(crate) const NO_SUCH_SETTING: &str = "Apache Kafka's brokers have no such setting";
pub(super) const NO_WINDOWS: &str = "throttles enforce a steady rate, without windows";
pub(super) const OWN_LEVEL: &str = "recompression uses the codec's default level";
pub(super) const PROBED: &str = "nodes probe their connections, and close one after two seconds without a response";
pub(super) const SIZED_BY_MACHINE: &str = "threads, buffers and queues are sized automatically";
pub(super) const NO_WARMUP: &str = "there are no warm-up tasks";
