//! The vocabulary of the broker, and the seams through which it touches the world.
//!
//! It holds newtypes for Kafka's domain (offsets, epochs, ids, topic names), the seams [`Clock`], [`Entropy`] and [`Workers`],
//! [`OffsetWatch`] for every wait on an offset, and [`DurationHistogram`] for every measured duration.
//!
//! **Architecture invariant:** base holds no policy: no file, no socket, no setting, no message. It knows no async runtime.

mod clock;
mod collect_map;
mod due;
mod entropy;
mod hash;
mod histogram;
mod ids;
mod markers;
pub mod memory;
mod offset;
mod partition_map;
mod principal;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod topic;
mod uuid;
pub mod wakeups;
mod watch;
mod workers;

pub use clock::{Clock, ClockDoubt, Instant, Now, PendingJump, SystemClock, Timestamp};
pub use collect_map::CollectMap;
pub use due::{Delayed, DueKey, Lookahead, Mark, Prioritized, RetryOverride, queue_headers};
pub use entropy::{Entropy, OsEntropy, SeededEntropy};
pub use hash::fnv1a;
pub use histogram::{BUCKET_BOUNDS, DurationCounts, DurationHistogram};
pub use ids::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, ProducerEpoch, ProducerId};
pub use markers::Markers;
pub use offset::Offset;
pub use partition_map::PartitionMap;
pub use principal::{InvalidPrincipal, Principal};
pub use topic::{InvalidTopicName, PartitionIndex, TopicName, TopicPartition};
pub use uuid::{DirectoryId, Generation, Incarnation, InvalidUuid, TopicId, Uuid};
pub use watch::{OffsetWatch, Wait, Wake};
pub use workers::{Completion, Job, Lane, Saturated, ThreadWorkers, Workers};
