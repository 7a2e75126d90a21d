//! A leader's part in a round: it cuts its partitions, and brings their archives up to the cut.
//!
//! - `hold.rs`: cuts them. `source.rs`: reads one. `copy.rs`: decides what its archive gets. `writer.rs`: builds and uploads objects.
//! - `evicted.rs`: the part of an archive that outlasts a new copy. `pace.rs`: spreads a round over time.

mod copy;
mod evicted;
mod hold;
mod pace;
mod source;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use ottla_base::Offset;
use ottla_net::timer;

use self::copy::Copier;
pub(crate) use self::evicted::evicted_part;
pub(crate) use self::hold::{hold, release};
use self::pace::Pace;
use self::writer::Writer;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::messages::{BACKLOG, Order, Report};

/// A round begins no chunk after this many intervals, within these bounds. Its root then saves the progress.
const ROUND_INTERVALS: u32 = 5;
const ROUND_MIN: Duration = Duration::from_secs(5);
const ROUND_MAX: Duration = Duration::from_secs(600);

/// The time for which compaction waits for the next round. After that, a compacted log may have to be uploaded again.
const COMPACTION_WAIT_MAX: Duration = Duration::from_secs(300);

pub(crate) async fn run(context: Arc<Context>, order: Order) -> Result<Report> {
    let mut sources = hold::take_sources(&context, order.cut_id)?;
    sources.retain(|source| order.partitions.contains(&source.key));
    let base = context.bucket()?.same_root(order.base).await?;
    context.leader.lock().uploaded.on_round(&base.catalog, &order.damage);

    let bases = base.contents.archives;
    // One partition's backlog must not delay the others.
    sources.sort_by_cached_key(|it| {
        it.cut.offsets.end - bases.get(&it.key).map_or(it.cut.offsets.start, |base| base.offsets.end)
    });

    let round_max = (context.settings().backup_interval * ROUND_INTERVALS).clamp(ROUND_MIN, ROUND_MAX);
    let (deadline, chores_until) = (timer::now() + round_max, timer::now() + round_max / (2 * ROUND_INTERVALS));
    let pace = Pace::new(if order.is_routine { round_max / ROUND_INTERVALS } else { Duration::ZERO }, timer::now());
    let (mut writer, mut report, mut pins) =
        (Writer::new(&context, order.base.number + 1, pace), Report::default(), Vec::new());
    for source in sources {
        let key = source.key;
        let mut copier = Copier {
            context: &context,
            order: &order,
            source: &source,
            writer: &mut writer,
            deadline,
            chores_until,
            has_lost: false,
            chunks_until: Offset::ZERO,
        };
        match copier.copy(bases.get(&key)).await {
            Ok(archive) => {
                report.with_losses.extend(copier.has_lost.then_some(key));
                report
                    .outdated
                    .extend((archive.offsets.end < source.cut.offsets.end).then(|| (key, BACKLOG.to_owned())));
                pins.extend(copier.pin_until_next_round(&archive));
                report.archives.insert(key, archive);
            }
            Err(Error::Log(cause)) => drop(report.outdated.insert(key, cause)),
            Err(error) => return Err(error),
        }
    }
    (report.packs, report.sample) = writer.finish().await?;
    context.leader.lock().is_hurried = false;

    let wait = context.parts.scope.spawn_owned(async move {
        timer::sleep(COMPACTION_WAIT_MAX).await;
        drop(pins);
    });
    context.leader.lock().compaction_wait = Some(wait);
    Ok(report)
}
