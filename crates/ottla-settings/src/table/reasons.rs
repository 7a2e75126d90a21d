//! Reasons for having no effect that several settings share.

pub(super) const FLUSHED_BY_ITSELF: &str =
    "acks=all waits for the disk unless write.caching is set, and what nobody waits for is flushed within a minute";
pub(super) const GROWS: &str = "a file's length is what was written, and room is set aside for it a few MiB ahead";
pub(super) const INTERNAL: &str = "it steers the insides of Kafka's own broker";
pub(super) const NOTHING_TO_SWEEP: &str = "a request that waits leaves nothing to sweep";
pub(super) const NOT_REMOTE: &str = "logs are kept on the broker's own disk";
pub(super) const NO_GATHERING: &str = "a coordinator appends each operation's few records at once, as they are";
pub(super) const NO_JVM: &str = "there is no JVM to load Java classes";
pub(super) const NO_SAMPLES: &str = "metrics are counted as they happen, not sampled";
pub(super) const NO_SHARE_GROUPS: &str = "share groups are not served yet";
pub(super) const NO_STREAMS_GROUPS: &str = "groups of Kafka Streams are not served yet";
pub(crate) const NO_SUCH_SETTING: &str = "Apache Kafka's brokers have no such setting";
pub(super) const NO_WINDOWS: &str = "a throttle keeps an even rate, without windows";
pub(super) const OWN_LEVEL: &str = "a batch that is compressed anew gets its codec's own level";
pub(super) const PROBED: &str = "nodes probe their connections, and give up one that is silent for two seconds";
pub(super) const SIZED_BY_MACHINE: &str = "threads, buffers and queues are sized by the machine's cores and kernel";
