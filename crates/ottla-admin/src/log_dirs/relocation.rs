//! [`Relocation`]: moves the replicas of a topic to another log directory of their broker.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_net::timer;

use super::{LogDir, locations};
use crate::{Admin, Result, TopicPartition};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A validated move of replicas to one log directory.
#[derive(Debug)]
pub struct Relocation {
    /// The broker that hosts the replicas.
    pub broker: i32,
    /// The target directory.
    pub directory: PathBuf,
    /// The partitions of the replicas, sorted.
    pub partitions: Vec<TopicPartition>,
}

/// The reason why a relocation is impossible, or has failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum Error {
    #[error("broker {broker} has no log directory {}: it has {}", .directory.display(), .known.join(", "))]
    UnknownLogDir { broker: i32, directory: PathBuf, known: Vec<String> },
    #[error("broker {broker} has no replica of {partition}")]
    NoReplica { broker: i32, partition: TopicPartition },
    #[error("broker {broker} has no replica of topic {topic}")]
    NoReplicaOfTopic { broker: i32, topic: String },
    #[error("log directory {} is offline", .0.display())]
    Offline(PathBuf),
    #[error("log directory {} is out of disk space", .0.display())]
    Full(PathBuf),
    #[error("the move of {partition} was cancelled or has failed: see the log of broker {broker}")]
    Aborted { broker: i32, partition: TopicPartition },
}

impl Admin {
    /// Validates a move of `partitions` of `topic`, or of all that `broker` hosts if the list is empty, and changes nothing.
    pub async fn plan_relocation(
        &self,
        broker: i32,
        topic: &str,
        partitions: &[i32],
        directory: &Path,
    ) -> Result<Relocation> {
        Ok(Relocation::new(&self.describe_log_dirs(broker).await?, broker, topic, partitions, directory)?)
    }

    /// Starts the moves, which the broker then completes on its own.
    pub async fn start_relocation(&self, relocation: &Relocation) -> Result<()> {
        let Relocation { broker, directory, partitions } = relocation;
        for partition in partitions {
            let started = self.retrying(|| self.alter_replica_log_dir(*broker, partition, directory)).await;
            started.map_err(|error| {
                error.about(format_args!("move {partition} to {} on broker {broker}", directory.display()))
            })?;
        }
        Ok(())
    }

    /// Waits, without a timeout, until all replicas have moved. Calls `on_progress` whenever the number of remaining moves changes.
    pub async fn wait_for_relocation(
        &self,
        relocation: &Relocation,
        mut on_progress: impl FnMut(usize) + Send,
    ) -> Result<()> {
        let Relocation { broker, directory, partitions } = relocation;
        let mut reported = 0;
        loop {
            let locations = self.locate_replicas(*broker).await?;
            let mut remaining = 0;
            for partition in partitions {
                match locations.get(partition) {
                    Some(location) if location.future.as_ref() == Some(directory) => remaining += 1,
                    Some(location) if location.directory == *directory => {}
                    _ => return Err(Error::Aborted { broker: *broker, partition: partition.clone() }.into()),
                }
            }
            if remaining == 0 {
                return Ok(());
            }
            if std::mem::replace(&mut reported, remaining) != remaining {
                on_progress(remaining);
            }
            timer::sleep(POLL_INTERVAL).await;
        }
    }
}

impl Relocation {
    fn new(
        log_dirs: &[LogDir],
        broker: i32,
        topic: &str,
        numbers: &[i32],
        directory: &Path,
    ) -> Result<Relocation, Error> {
        let directory = directory.to_owned();
        let Some(target) = log_dirs.iter().find(|log_dir| log_dir.path == directory) else {
            let known = log_dirs.iter().map(|log_dir| log_dir.path.display().to_string()).collect();
            return Err(Error::UnknownLogDir { broker, directory, known });
        };
        let mut replicas = locations(log_dirs);
        replicas.retain(|it, _| it.topic == topic && (numbers.is_empty() || numbers.contains(&it.partition)));
        let mut requested = numbers.iter().map(|number| TopicPartition::new(topic, *number));
        if let Some(partition) = requested.find(|partition| !replicas.contains_key(partition)) {
            return Err(Error::NoReplica { broker, partition });
        }
        if replicas.is_empty() {
            return Err(Error::NoReplicaOfTopic { broker, topic: topic.to_owned() });
        }
        if target.is_offline {
            return Err(Error::Offline(directory));
        }
        // Cancelling a move needs no disk space.
        if target.is_full && replicas.values().any(|location| location.directory != directory) {
            return Err(Error::Full(directory));
        }
        Ok(Relocation { broker, directory, partitions: replicas.into_keys().collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_dirs::Replica;

    #[test]
    fn a_full_directory_accepts_only_the_replicas_that_it_has() {
        let log_dir = |path: &str, is_full, number| {
            let replica =
                Replica { partition: TopicPartition::new("t", number), size_bytes: 1, offset_lag: 0, is_future: false };
            LogDir {
                findings: Default::default(),
                path: path.into(),
                is_offline: false,
                is_full,
                free_bytes: None,
                capacity_bytes: None,
                replicas: vec![replica],
            }
        };
        let log_dirs = [log_dir("/a", false, 0), log_dir("/b", true, 1)];
        let plan = |numbers: &[i32], to: &str| Relocation::new(&log_dirs, 1, "t", numbers, Path::new(to));
        assert_eq!(plan(&[], "/a").unwrap().partitions.len(), 2);
        assert_eq!(plan(&[1], "/b").unwrap().partitions, [TopicPartition::new("t", 1)]);
        assert!(matches!(plan(&[], "/b"), Err(Error::Full(_))));
        assert!(matches!(plan(&[2], "/a"), Err(Error::NoReplica { .. })));
        assert_eq!(plan(&[], "/c").unwrap_err().to_string(), "broker 1 has no log directory /c: it has /a, /b");
    }
}
