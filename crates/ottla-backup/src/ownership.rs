//! Decides if a cluster owns its bucket. The owner is the one whose metadata knows the newest root, and only it may write the next
//! one, delete objects and evict records. Nothing here changes the bucket.

use std::time::Duration;

use ottla_admin::text::{first_few, span, time};
use ottla_base::{TopicName, Uuid};
use ottla_broker::topics::internal::is_internal_in;
use ottla_metadata::{AlterBackup, Backup, Image, RootId};

use crate::context::Context;
use crate::error::{Error, Result, unless_damaged};
use crate::format::{Root, Summary, root_key};

/// An owner counts as running for this many intervals after its last root, but at least for the least time.
const RECENT_INTERVALS: u32 = 5;
const RECENT_MIN: Duration = Duration::from_secs(600);

/// The facts of a cluster on which its claim rests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Claim {
    cluster_id: Uuid,
    confirmed: Option<RootId>,
    announced: Vec<RootId>,
    /// True if it has no past of its own, so that a backup is more likely its source than its rival.
    is_new: bool,
}

/// The newest root of a bucket.
#[derive(Clone, Debug)]
pub(crate) enum Newest {
    None { has_objects: bool },
    Damaged(Error),
    Root { id: RootId, cluster_id: Uuid },
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nobody has written to the bucket, and the cluster has never had a backup.
    Vacant,
    Own,
    /// The newest root is its own, but a failure has kept that from the metadata.
    Unconfirmed,
    Conflict(Conflict),
}

/// The ways in which a bucket is not as a cluster has left it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// A new cluster has found a backup, which this cluster id has written if that is known.
    Backup(Option<Uuid>),
    /// Another cluster is the owner.
    Rival(Uuid),
    /// The bucket has later roots of this cluster: its disks have gone back, or a copy of them has taken over.
    Ahead,
    /// The bucket lacks the root with this number, and all later ones.
    Behind(u64),
    /// It has objects, but no root.
    WithoutRoots,
    Damaged(Error),
}

impl Claim {
    pub(crate) fn of(context: &Context, image: &Image) -> Claim {
        let Backup { confirmed, announced, is_detached, .. } = &*image.backup;
        let audit_topic = context.parts.config.at_startup().authorization.audit_log_topic.as_deref();
        let mut names = image.topics.iter().map(|topic| topic.name.as_str());
        let has_topics = names.any(|name| !is_internal_in(image, name) && Some(name) != audit_topic);
        let has_had_bucket = confirmed.is_some() || *is_detached;

        // After a recovery, the metadata says too little about the past.
        let is_recovered = context.parts.config.live().get().storage.recovered_at >= 0;
        let has_past = is_recovered || (has_topics && has_had_bucket);
        Claim {
            cluster_id: image.cluster_id.unwrap_or_default(),
            confirmed: *confirmed,
            announced: announced.clone(),
            is_new: !has_past,
        }
    }

    pub(crate) fn judge(&self, newest: Newest) -> Verdict {
        let conflict = match (newest, self.confirmed) {
            (Newest::Root { id, .. }, _) if self.announced.contains(&id) => return Verdict::Unconfirmed,
            (Newest::Root { id, .. }, Some(confirmed)) if id == confirmed => return Verdict::Own,
            (Newest::None { has_objects: false }, None) => return Verdict::Vacant,

            (Newest::None { .. }, Some(confirmed)) => Conflict::Behind(confirmed.number),
            (Newest::None { has_objects: true }, None) => Conflict::WithoutRoots,
            (Newest::Damaged(_), None) if self.is_new && self.announced.is_empty() => Conflict::Backup(None),
            (Newest::Damaged(error), _) => Conflict::Damaged(error),
            (Newest::Root { cluster_id, .. }, _) if self.is_new => Conflict::Backup(Some(cluster_id)),
            (Newest::Root { cluster_id, .. }, _) if cluster_id != self.cluster_id => Conflict::Rival(cluster_id),
            (Newest::Root { id, .. }, Some(confirmed)) if id.number < confirmed.number => {
                Conflict::Behind(confirmed.number)
            }
            (Newest::Root { .. }, _) => Conflict::Ahead,
        };
        Verdict::Conflict(conflict)
    }
}

impl Newest {
    pub(crate) fn of(summary: &Summary) -> Newest {
        Newest::Root { id: summary.root, cluster_id: summary.cluster_id }
    }
}

impl Conflict {
    /// The error for the operator. The `forgotten` topics are tiered in the newest root, and missing from the metadata.
    pub(crate) fn explain(&self, url: &str, forgotten: &[TopicName]) -> Error {
        let take_over = "check bucket.url, or have this cluster write there with `ottla backup attach --take-over`";
        let message = match self {
            Conflict::Backup(writer) => {
                let writer = writer.map(|cluster_id| format!(" ({cluster_id})")).unwrap_or_default();
                format!(
                    "{url} has the backup of another cluster{writer}: restore it with `ottla cluster restore`, or set another \
                     bucket.url"
                )
            }
            Conflict::Rival(cluster_id) => format!(
                "another cluster ({cluster_id}) writes to {url}, so this one writes no points and evicts nothing: {take_over}"
            ),
            Conflict::Ahead if forgotten.is_empty() => {
                format!(
                    "{url} has points that this cluster does not know, from a copy of its disks or from before their restore: make sure \
                     that no other copy of this cluster runs, and then run `ottla backup attach --take-over`"
                )
            }
            Conflict::Ahead => format!(
                "{url} has points that this cluster does not know, as after a restore of its disks: check bucket.url; a takeover \
                 leaves the evicted records of forgotten topics behind, so first run `ottla log stray adopt TOPIC` for those of {} \
                 that you need, and then `ottla backup attach --take-over`",
                first_few(forgotten)
            ),
            Conflict::Behind(number) => {
                format!("{url} lacks {}, so it was emptied, rolled back or replaced: {take_over}", root_key(*number))
            }
            Conflict::WithoutRoots => format!("{url} has the records of a backup, but none of its points: {take_over}"),
            Conflict::Damaged(error) => format!("in {url}, {error}: {take_over}"),
        };
        Error::Conflict(message)
    }
}

/// True if the cluster of `backup` has written the root `id`, and it is the last one of which it knows.
pub(crate) fn is_own(backup: &Backup, id: RootId) -> bool {
    backup.confirmed == Some(id) || backup.announced.contains(&id)
}

/// True if the root with `number` is this cluster's last one, by a read of the quorum.
pub(crate) async fn has_written(context: &Context, number: u64) -> Result<bool> {
    let Ok(summary) = unless_damaged(context.bucket()?.summary(number).await)? else { return Ok(false) };
    Ok(is_own(&context.alter(AlterBackup::Read).await?.backup, summary.root))
}

/// Asks the bucket if this cluster owns it. Any broker may, while rounds go on.
pub(crate) async fn is_owner(context: &Context) -> Result<bool> {
    let bucket = context.bucket()?;
    let Some(confirmed) = context.image().backup.confirmed else { return Ok(false) };
    let Some(number) = bucket.root_numbers(confirmed.number).await?.pop() else { return Ok(false) };
    let newest = bucket.summary(number).await?.root;

    // A round may have ended since the listing.
    let backup = &context.image().backup;
    Ok(is_own(backup, newest) || backup.confirmed.is_some_and(|root| root.number > number))
}

/// A warning for a takeover of the bucket whose `newest` root that is, if its owner seems to be running.
pub(crate) fn recent_writer_warning(context: &Context, newest: &Root) -> Option<String> {
    if is_own(&context.image().backup, newest.summary.root) {
        return None;
    }
    let window = RECENT_MIN.max(context.settings().backup_interval * RECENT_INTERVALS);
    let warning = format!(
        "cluster {} has written to the bucket within the last {}. If it still runs, this ends its backup and its evictions",
        newest.summary.cluster_id,
        span(window.as_secs_f64())
    );

    // The writer's clock may be ahead.
    (newest.summary.timestamp > time::before(context.parts.clock.wall(), window)).then_some(warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: Uuid = Uuid([1; 16]);
    const THEIRS: Uuid = Uuid([2; 16]);

    fn id(number: u64, writer: u8) -> RootId {
        RootId { number, id: Uuid([writer; 16]) }
    }

    fn root(number: u64, writer: u8, cluster_id: Uuid) -> Newest {
        Newest::Root { id: id(number, writer), cluster_id }
    }

    #[test]
    fn each_cluster_gets_one_verdict_on_each_bucket() {
        use Conflict::{Ahead, Backup, Behind, Damaged, Rival, WithoutRoots};
        let conflict = Verdict::Conflict;
        let corrupt = || Error::corrupt("points/7");

        let rebuilt = Claim { cluster_id: OURS, ..Claim::default() };
        let new = Claim { is_new: true, ..rebuilt.clone() };
        let running = Claim { confirmed: Some(id(7, 1)), announced: vec![id(8, 1)], ..rebuilt.clone() };
        // It has written to a mistyped bucket before.
        let corrected = Claim { is_new: true, ..running.clone() };

        let table = [
            (&new, Newest::None { has_objects: false }, Verdict::Vacant),
            (&new, Newest::None { has_objects: true }, conflict(WithoutRoots)),
            (&new, Newest::Damaged(corrupt()), conflict(Backup(None))),
            (&new, root(7, 2, THEIRS), conflict(Backup(Some(THEIRS)))),
            (&new, root(7, 2, OURS), conflict(Backup(Some(OURS)))),
            (&corrected, root(3, 2, THEIRS), conflict(Backup(Some(THEIRS)))),
            (&corrected, root(9, 2, THEIRS), conflict(Backup(Some(THEIRS)))),
            (&corrected, root(7, 1, OURS), Verdict::Own),
            (&corrected, Newest::Damaged(corrupt()), conflict(Damaged(corrupt()))),
            (&running, root(7, 1, OURS), Verdict::Own),
            (&running, root(8, 1, OURS), Verdict::Unconfirmed),
            (&running, root(8, 2, THEIRS), conflict(Rival(THEIRS))),
            (&running, root(3, 2, THEIRS), conflict(Rival(THEIRS))),
            (&running, root(7, 2, OURS), conflict(Ahead)),
            (&running, root(9, 1, OURS), conflict(Ahead)),
            (&running, root(6, 1, OURS), conflict(Behind(7))),
            (&running, Newest::None { has_objects: false }, conflict(Behind(7))),
            (&running, Newest::None { has_objects: true }, conflict(Behind(7))),
            (&running, Newest::Damaged(corrupt()), conflict(Damaged(corrupt()))),
            (&rebuilt, Newest::None { has_objects: false }, Verdict::Vacant),
            (&rebuilt, Newest::Damaged(corrupt()), conflict(Damaged(corrupt()))),
            (&rebuilt, root(7, 1, OURS), conflict(Ahead)),
            (&rebuilt, root(7, 1, THEIRS), conflict(Rival(THEIRS))),
        ];
        for (claim, newest, expected) in table {
            assert_eq!(claim.judge(newest.clone()), expected, "{claim:?} on {newest:?}");
        }
    }

    #[test]
    fn a_new_cluster_is_never_advised_to_take_a_backup_over() {
        for writer in [None, Some(THEIRS)] {
            let advice = Conflict::Backup(writer).explain("s3://logs", &[]).to_string();
            assert!(advice.contains("cluster restore") && !advice.contains("take-over"), "{advice}");
        }
    }
}
