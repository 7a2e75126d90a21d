//! The work on one stray. Each call takes one short step, so that no request outlasts its timeout and no worker is held
//! for long. Everything here blocks.

use ottla_base::{LeaderEpoch, TopicPartition};
use ottla_metadata::skip_epoch;
use ottla_protocol::strays::{Content, Location, Reply, Target, Task};
use ottla_storage::{Staging, StraySource, Verification};

use super::listing::is_stray_name;
use super::{Rejection, Strays};

/// The state of a [`Task`] between its steps.
pub(super) enum Progress {
    Measuring(StraySource),
    Staging(Box<Staging>),
    Releasing(StraySource, Target),
}

impl Progress {
    fn end(self) {
        if let Progress::Staging(staging) = self {
            staging.abandon();
        }
    }
}

impl Strays {
    pub(super) fn work(&self, location: Location, task: Task) -> Result<Reply, Rejection> {
        let earlier = self.unfinished.lock().remove(&location);
        let mut progress = match earlier {
            Some((same, progress)) if same == task => progress,
            Some((_, other)) => {
                other.end();
                self.begin(&location, &task)?
            }
            None => self.begin(&location, &task)?,
        };
        let reply = self.step(&mut progress);
        if matches!(reply, Ok(Reply::Unfinished | Reply::Waiting)) {
            self.unfinished.lock().insert(location, (task, progress));
        } else {
            progress.end();
        }
        reply
    }

    pub(super) fn create_stand_in(&self, target: &Target) -> Result<Location, Rejection> {
        let directory = self.log_dirs.all().iter().find(|it| it.health().failure().is_none());
        let directory = directory.ok_or("all log directories are offline")?;
        let partition = TopicPartition::new(target.name.clone(), target.partition);
        let name = directory.create_stand_in(&partition, target.topic_id, &*self.entropy)?;
        Ok(Location { directory: directory.id(), name })
    }

    fn begin(&self, location: &Location, task: &Task) -> Result<Progress, Rejection> {
        let directory = self.log_dirs.all().iter().find(|it| it.id() == location.directory);
        let directory = directory.filter(|it| it.health().failure().is_none()).ok_or("the log directory is offline")?;
        let path = directory.path().join(&location.name);
        if !is_stray_name(&location.name) || directory.disk().entry(&path)?.is_none() {
            return Err(format!("{} is not set aside", location.name).into());
        }
        let source = StraySource::open(directory.disk().clone(), &path)?;
        match task {
            Task::Measure => Ok(Progress::Measuring(source)),
            // A link may lead to the replica's own files, which would match themselves.
            Task::Release(_) if directory.disk().is_link(&path)? => Err("it is a symbolic link".into()),
            Task::Release(target) => Ok(Progress::Releasing(source, target.clone())),
            Task::Stage(target, in_logs, reached) => {
                let may_have_continued = self.may_have_continued(target, &source);
                let name = TopicPartition::new(target.name.clone(), target.partition);
                let mut staging = Staging::begin(
                    directory.clone(),
                    source,
                    (&name, target.topic_id),
                    self.next_epoch(target, *in_logs),
                    self.entropy.clone(),
                    self.clock.wall(),
                )?;
                staging.expect_end(*reached);
                if may_have_continued {
                    staging.expect_lost_end();
                }
                Ok(Progress::Staging(Box::new(staging)))
            }
        }
    }

    /// True if the partition may have had more records than `stray`, which nobody can tell any more. Only a replica that a
    /// recovery has forgotten is known to have been live to the end.
    fn may_have_continued(&self, target: &Target, stray: &StraySource) -> bool {
        let image = self.cluster.image();
        match image.partition(target.topic_id, target.partition) {
            // An offline one waits for a newer replica.
            Some(partition) => partition.leader.is_none() && !(image.may_be_outdated() && stray.is_forgotten()),
            // A deletion has taken the positions of its readers along.
            None => !stray.is_forgotten(),
        }
    }

    fn next_epoch(&self, target: &Target, in_logs: LeaderEpoch) -> LeaderEpoch {
        let image = self.cluster.image();
        let highest =
            image.partition(target.topic_id, target.partition).map_or(in_logs, |it| it.leader_epoch.max(in_logs));
        LeaderEpoch(skip_epoch(highest.0, self.clock.wall()))
    }

    fn step(&self, progress: &mut Progress) -> Result<Reply, Rejection> {
        match progress {
            Progress::Measuring(source) => {
                let Some(content) = source.measure()? else { return Ok(Reply::Unfinished) };
                Ok(Reply::Measured(Content {
                    is_replica: content.is_replica,
                    offsets: content.offsets,
                    leader_epoch: content.leader_epoch,
                    epochs: content.epochs,
                    skipped_bytes: content.skipped_bytes,
                    missing: content.missing,
                    lost: content.lost,
                    has_append_time: content.has_append_time,
                }))
            }
            Progress::Staging(staging) => {
                let Some(staged) = staging.step(self.clock.wall())? else { return Ok(Reply::Unfinished) };
                Ok(Reply::Staged { leader_epoch: staged.leader_epoch, open_transactions: staging.aborted_at_end() })
            }
            Progress::Releasing(source, target) => self.release(source, target),
        }
    }

    fn release(&self, source: &mut StraySource, target: &Target) -> Result<Reply, Rejection> {
        let image = self.cluster.image();
        let partition = image.partition(target.topic_id, target.partition).ok_or("the partition does not exist")?;
        let replica = self.partitions.replicas().get(target.name.as_str(), target.partition);
        let replica = replica.filter(|it| it.topic_id() == target.topic_id);
        let replica = replica.ok_or("there is no replica on this broker to compare it with")?;
        Ok(match source.release(replica.log(), Some(&*replica), partition.isr.contains(&self.cluster.broker_id()))? {
            Verification::Unfinished => Reply::Unfinished,
            Verification::Deleted => Reply::Released,
            Verification::Kept => Reply::Kept,
            Verification::Waiting => {
                // With cached acks, nothing else makes the new copy durable soon.
                replica.flush();
                Reply::Waiting
            }
        })
    }
}
