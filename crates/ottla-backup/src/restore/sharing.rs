//! Decides if a restored topic shares the chunks of its evicted records, and has it wait for a root with them.
//! `points/sharing.rs` writes that root.

use std::sync::Arc;

use ottla_admin::backup::RestoreRequest;
use ottla_metadata::{Image, Restore, RestoreScope};

use crate::context::Context;
use crate::error::{Error, Result, unless_damaged};
use crate::format::Root;
use crate::{ownership, points, steps};

/// The way in which a restore brings back evicted records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evicted {
    /// There are none, or the restore is of a cluster, whose topics keep their archives.
    NotConcerned,
    Shared,
    /// With the reason.
    Downloaded(&'static str),
}

/// What sharing depends on.
#[derive(Clone, Copy)]
struct Facts {
    skips_corrupt: bool,
    /// True if the archives know that they lack evicted records. Consumers of a tiered topic would wait there.
    has_missing: bool,
    /// True if the topic's configs let it be tiered.
    wants_tiering: bool,
    is_tiering_enabled: bool,
    /// True if the cluster writes the next root. No other one can keep the chunks from the sweep.
    owns_bucket: bool,
}

impl Evicted {
    pub(super) fn warning(self) -> Option<String> {
        let Evicted::Downloaded(reason) = self else { return None };
        Some(format!("the evicted records are downloaded too, because {reason}"))
    }

    /// Adds the warning to the rejection of a restore that does not fit, since it may have the better remedy.
    pub(super) fn explain(self, error: Error) -> Error {
        match (error, self.warning()) {
            (Error::Rejected(misfit), Some(warning)) => Error::Rejected(format!("{misfit}; {warning}")),
            (error, _) => error,
        }
    }
}

impl Facts {
    fn decide(self) -> Evicted {
        let obstacles = [
            (self.skips_corrupt, "--skip-corrupt has to read them"),
            (self.has_missing, "the bucket has lost some"),
            (!self.wants_tiering, "the topic's configs do not allow tiering"),
            (!self.owns_bucket, "this cluster does not write to the bucket"),
            (!self.is_tiering_enabled, "tiering is not enabled in this cluster"),
        ];
        let first = obstacles.into_iter().find(|(applies, _)| *applies);
        first.map_or(Evicted::Shared, |(_, reason)| Evicted::Downloaded(reason))
    }
}

/// `saved` is the metadata of `root`.
pub(super) async fn choose(
    context: &Context,
    request: &RestoreRequest,
    root: &Root,
    saved: &Image,
    scope: &RestoreScope,
) -> Result<Evicted> {
    let RestoreScope::Topic { source, .. } = *scope else { return Ok(Evicted::NotConcerned) };
    let archives = || root.contents.archives_of(source).map(|(_, archive)| archive);
    if !archives().any(|archive| archive.has_evicted()) {
        return Ok(Evicted::NotConcerned);
    }

    let topic = saved.topics.by_id(source).expect("the scope is of this point");
    let tiering = context.tiering();
    let facts = Facts {
        skips_corrupt: request.skips_corrupt,
        has_missing: archives().any(|archive| archive.has_missing()),
        wants_tiering: topic.has_remote_storage() && context.settings_of(topic).obstacle_to_tiering().is_none(),
        is_tiering_enabled: tiering.is_allowed && tiering.is_enabled,
        owns_bucket: owns_bucket(context).await?,
    };
    Ok(facts.decide())
}

/// Checks that the confirmed root has the archives of `restore`, and otherwise asks for one that has. All later roots have them too.
pub(super) async fn check_shared(context: &Arc<Context>, restore: &Restore) -> Result<()> {
    if !owns_bucket(context).await? {
        return Err(Error::Rejected(
            "the evicted records are to stay in the bucket, which this cluster no longer writes to".to_owned(),
        ));
    }

    let confirmed = context.image().backup.confirmed;
    let confirmed = confirmed.ok_or_else(|| Error::Unavailable("the cluster has no restore point".to_owned()))?;
    let confirmed = context.bucket()?.same_root(confirmed).await?;
    if points::has_shared_archives(&confirmed.contents, restore) {
        return Ok(());
    }

    // The rounds keep their failure to themselves.
    points::shared_archives(context, restore, &confirmed).await?;
    steps::hurry(context, None).await;
    Err(Error::Unavailable("the next restore point has to take over the evicted records".to_owned()))
}

async fn owns_bucket(context: &Context) -> Result<bool> {
    if context.is_detached() {
        return Ok(false);
    }
    // A damaged newest root stops the rounds, too.
    Ok(unless_damaged(ownership::is_owner(context).await)?.unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL_WELL: Facts = Facts {
        skips_corrupt: false,
        has_missing: false,
        wants_tiering: true,
        is_tiering_enabled: true,
        owns_bucket: true,
    };

    #[test]
    fn any_obstacle_means_a_download() {
        assert_eq!(ALL_WELL.decide(), Evicted::Shared);

        let table = [
            (Facts { skips_corrupt: true, ..ALL_WELL }, "--skip-corrupt"),
            (Facts { has_missing: true, ..ALL_WELL }, "has lost"),
            (Facts { wants_tiering: false, ..ALL_WELL }, "configs"),
            (Facts { is_tiering_enabled: false, ..ALL_WELL }, "not enabled"),
            (Facts { owns_bucket: false, ..ALL_WELL }, "does not write"),
        ];
        for (facts, expected) in table {
            assert!(matches!(facts.decide(), Evicted::Downloaded(reason) if reason.contains(expected)), "{expected}");
        }
    }
}
