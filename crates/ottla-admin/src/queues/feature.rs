//! Tells a cluster that has yet to be upgraded to `ottla.queue.version` from one that fails for other reasons.

use ottla_metadata::QUEUE_FEATURE;

use crate::features::METADATA_VERSION;
use crate::{Admin, Error, Result, queues};

impl Admin {
    /// Returns true if the leaders of queues track dead jobs, which those of a cluster that is not upgraded do not.
    pub async fn tracks_dead_jobs(&self) -> Result<bool> {
        match self.require_queue_level(3).await {
            Err(Error::Queue(queues::Error::NeedsUpgrade)) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    /// Errors: [`queues::Error::NeedsUpgrade`], [`Error::NotOttla`].
    pub(super) async fn require_queue_feature(&self) -> Result<()> {
        self.require_queue_level(1).await
    }

    /// The same for a higher level.
    pub(super) async fn require_queue_level(&self, needed: i16) -> Result<()> {
        let features = self.describe_features().await?;
        let level = |name: &str| features.iter().find(|feature| feature.name == name).map(|feature| feature.level);
        match (level(QUEUE_FEATURE), level(METADATA_VERSION)) {
            (Some(level), _) if level >= needed => Ok(()),
            (_, Some(_)) => Err(queues::Error::NeedsUpgrade.into()),
            (_, None) => Err(Error::NotOttla),
        }
    }

    /// The cause of `error`, with which a command that needs the feature has failed. An older broker cannot read such
    /// a command, and responds as Kafka does.
    pub(super) async fn explain_unsupported(&self, error: Error) -> Error {
        if error.is_unsupported() || matches!(error, Error::NotOttla) {
            return self.require_queue_level(3).await.err().unwrap_or(error);
        }
        error
    }
}
