//! The disk space of a restore. Its plan is rejected unless it fits, and a running one gives way to producers.
//!
//! ```text
//!   ├───── used ─────┼─── the restore ───┼────── headroom ──────┼── log.dir.min.free.bytes ──┤
//!                                        ▲           ▲          ▲
//!                               a plan ends here     │   records are rejected
//!                                            a restore gives way
//! ```
//!
//! Only the restore of a topic leaves headroom. An empty cluster has no producers, and may need its disks as full as they were.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_admin::text::{first_few, size};
use ottla_base::{BrokerId, DirectoryId, Offset, PartitionIndex, Timestamp};
use ottla_metadata::{Restore, RestoreScope};
use ottla_net::timer;
use ottla_storage::LogDirectory;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, PartitionKey, Root};
use crate::messages::{Disk, Step};
use crate::steps;

/// The headroom is one in this many bytes of the disk, or the size of the restore if that is less.
const HEADROOM_SHARE: u64 = 20;

/// The time after which a disk counts as hung.
const MEASURE_MAX: Duration = Duration::from_secs(5);

/// The bytes that each log directory of a broker gets.
pub(super) type Demand = BTreeMap<DirectoryId, u64>;

/// The offsets of `archive` that `restore` downloads.
pub(super) fn downloaded(restore: &Restore, archive: &Archive) -> Range<Offset> {
    let start = if restore.keeps_tiers() { archive.local_start() } else { archive.offsets.start };
    start..archive.offsets.end
}

/// An estimate of the bytes that `restore` downloads to each broker.
pub(super) fn demands(root: &Root, restore: &Restore) -> Result<BTreeMap<BrokerId, Demand>> {
    let mut demands = BTreeMap::<_, Demand>::new();
    for topic in restore.topics(&root.image()?) {
        for (index, replicas) in (0..).map(PartitionIndex).zip(&topic.placement) {
            let archive = root.contents.archives.get(&PartitionKey(topic.source.topic_id, index));
            let bytes = archive.map_or(0, |archive| archive.bytes_from(downloaded(restore, archive).start));
            for (broker_id, directory) in replicas {
                *demands.entry(*broker_id).or_default().entry(*directory).or_default() += bytes;
            }
        }
    }
    Ok(demands)
}

/// Returns a warning for each broker whose free space is unknown. Errors: `Rejected` if `restore` does not fit.
pub(super) async fn check_fit(context: &Arc<Context>, root: &Root, restore: &Restore) -> Result<Vec<String>> {
    let has_producers = matches!(restore.scope, RestoreScope::Topic { .. });
    let demands = demands(root, restore)?;
    let replies = join_all(demands.keys().map(|broker_id| disks_of(context, *broker_id))).await;

    let mut warnings = Vec::new();
    let mut misfits = Vec::new();
    for ((broker_id, demand), reply) in demands.iter().zip(replies) {
        match reply {
            Ok(disks) => {
                let of_broker = disks.iter().filter_map(|disk| misfit(disk, demand, has_producers));
                misfits.extend(of_broker.map(|misfit| format!("on broker {broker_id}, {misfit}")));
            }
            // A broker or a disk that does not respond must not prevent a restore.
            Err(error) => warnings.push(format!(
                "broker {broker_id} gets {}, and its free space is unknown ({error})",
                size(demand.values().sum())
            )),
        }
    }
    if misfits.is_empty() {
        return Ok(warnings);
    }

    let remedy = if has_producers {
        "free or add disk space, or restore the topic on another cluster that has the same bucket.url"
    } else {
        "use larger disks, or more brokers"
    };
    Err(Error::Rejected(format!("the restore does not fit: {}: {remedy}", first_few(&misfits))))
}

async fn disks_of(context: &Arc<Context>, broker_id: BrokerId) -> Result<Vec<Disk>> {
    let reply = timer::timeout(MEASURE_MAX, steps::take(context, broker_id, Step::Disks)).await;
    reply.map_err(|_| Error::log("a disk does not respond"))?
}

/// The disks of this broker, as far as they can be measured.
pub(crate) async fn own_disks(context: &Context) -> Vec<Disk> {
    let directories = context.parts.log_dirs.all().to_vec();
    let now = context.parts.clock.wall();
    context.on_worker(move || measure(&directories, now)).await
}

/// Blocks.
fn measure(directories: &[Arc<LogDirectory>], now: Timestamp) -> Vec<Disk> {
    let mut disks = Vec::<(&LogDirectory, Disk)>::new();
    for directory in directories.iter().filter(|it| it.health().failure().is_none()) {
        let Ok(stat) = directory.disk().stat(directory.path()) else { continue };
        if let Some((_, disk)) = disks.iter_mut().find(|(other, _)| other.file_system().contains(stat.id)) {
            disk.directories.push(directory.id());
            continue;
        }

        let Ok(room) = directory.health().measure_disk_space(&**directory.file_system(), now) else { continue };
        let Some(space) = room.space else { continue };
        let disk = Disk {
            path: directory.path().display().to_string(),
            directories: vec![directory.id()],
            spare_bytes: space.free.saturating_sub(room.kept_free()),
            total_bytes: space.total,
        };
        disks.push((directory, disk));
    }
    disks.into_iter().map(|(_, disk)| disk).collect()
}

fn bytes_on(disk: &Disk, demand: &Demand) -> u64 {
    disk.directories.iter().filter_map(|directory| demand.get(directory)).sum()
}

/// Giving way frees only what the restore has taken, so a small one needs little headroom.
fn headroom(disk: &Disk, demand: &Demand) -> u64 {
    bytes_on(disk, demand).min(disk.total_bytes / HEADROOM_SHARE)
}

/// The sizes, if `disk` cannot take its part of `demand`.
fn misfit(disk: &Disk, demand: &Demand, has_producers: bool) -> Option<String> {
    let bytes = bytes_on(disk, demand);
    let headroom = if has_producers { headroom(disk, demand) } else { 0 };
    if bytes + headroom <= disk.spare_bytes {
        return None;
    }

    let left = if has_producers { format!(", of which producers keep {}", size(headroom)) } else { String::new() };
    Some(format!("{} would get {}, but has {} for records{left}", disk.path, size(bytes), size(disk.spare_bytes)))
}

/// The sizes, if a running restore with `demand` has to leave `disk` to producers, instead of writing its `next` bytes.
pub(super) fn shortage(disk: &Disk, demand: &Demand, next: &Demand) -> Option<String> {
    // The other half of the headroom is for the errors of the estimate, and for the records that have come since the plan.
    let needed = bytes_on(disk, next) + headroom(disk, demand) / 2;
    (disk.spare_bytes < needed).then(|| {
        format!(
            "{} has only {} left for records, and the restore takes {} there",
            disk.path,
            size(disk.spare_bytes),
            size(bytes_on(disk, demand))
        )
    })
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;

    fn directory(number: u8) -> DirectoryId {
        DirectoryId(Uuid([number; 16]))
    }

    /// A disk of 1000 bytes with the directories 0 and 1. Directory 2 is on another one.
    fn disk(spare_bytes: u64) -> Disk {
        Disk { path: "/data".to_owned(), directories: vec![directory(0), directory(1)], spare_bytes, total_bytes: 1000 }
    }

    fn demand(bytes: [u64; 3]) -> Demand {
        (0..).map(directory).zip(bytes).collect()
    }

    #[test]
    fn a_plan_fits_if_it_leaves_headroom_to_producers() {
        // The spare bytes, the demand, and the fit of a topic and of a cluster.
        let table = [
            (450, [400, 0, 0], true, true),
            (449, [400, 0, 0], false, true),
            (400, [400, 0, 0], false, true),
            (399, [400, 0, 0], false, false),
            // A small restore needs little headroom.
            (20, [10, 0, 0], true, true),
            (19, [10, 0, 0], false, true),
            // The directories of one disk share its space.
            (450, [300, 300, 0], false, false),
            // A full disk that gets nothing is no obstacle.
            (0, [0, 0, 5000], true, true),
        ];
        for (spare_bytes, bytes, as_topic, as_cluster) in table {
            let fits = |has_producers| misfit(&disk(spare_bytes), &demand(bytes), has_producers).is_none();
            assert_eq!([fits(true), fits(false)], [as_topic, as_cluster], "{bytes:?} in {spare_bytes}");
        }
    }

    #[test]
    fn a_misfit_names_the_sizes() {
        let message = misfit(&disk(420), &demand([400, 0, 0]), true).unwrap();
        assert_eq!(message, "/data would get 400 B, but has 420 B for records, of which producers keep 50 B");
    }

    #[test]
    fn a_running_restore_gives_way_at_half_of_its_headroom() {
        // The spare bytes, the whole demand, the next bytes, and true if it gives way.
        let table = [
            (25, [400, 0, 0], [0, 0, 0], false),
            (24, [400, 0, 0], [0, 0, 0], true),
            (125, [400, 0, 0], [100, 0, 0], false),
            (124, [400, 0, 0], [100, 0, 0], true),
            (25, [400, 0, 400], [0, 0, 100], false),
            (0, [0, 0, 400], [0, 0, 100], false),
        ];
        for (spare_bytes, whole, next, gives_way) in table {
            let shortage = shortage(&disk(spare_bytes), &demand(whole), &demand(next));
            assert_eq!(shortage.is_some(), gives_way, "{next:?} of {whole:?} in {spare_bytes}");
        }
    }
}
