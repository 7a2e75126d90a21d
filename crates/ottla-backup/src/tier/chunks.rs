//! [`Chunks`]: the way from a partition to its blocks, through the [cache](crate::state::cache). Each step may miss.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_base::{LeaderEpoch, Offset, TopicPartition};
use ottla_net::timer;

use super::short_reads::ShortReads;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Abort, Archive, Contents, Extent, Index, PartitionKey, Root};
use crate::scan::{Blocks, Span};
use crate::state::cache::{Key, Miss, Need};

/// The most bytes of one download, unless a block is larger.
pub(super) const SPAN_BYTES_MAX: u64 = 4 << 20;

/// The memory of a page or an index for each byte of its compressed document, roughly, and for the entry itself.
const DOCUMENT_GROWTH: u64 = 4;
const ENTRY_BYTES: u64 = 1024;

/// The chunks of one partition.
pub(super) struct Chunks<'a> {
    pub(super) context: &'a Arc<Context>,
    pub(super) name: &'a TopicPartition,
    pub(super) archive: &'a Archive,
}

/// The index of a chunk, with its blocks in the spans in which they are downloaded.
pub(super) struct Layout {
    pub(super) spans: Vec<Span>,
    pub(super) epochs: Vec<(LeaderEpoch, Offset)>,
    aborts: Vec<Abort>,
    last_stable_offset: Option<Offset>,
    pub(super) short_reads: ShortReads,
}

/// The archives that this broker's replicas need: those of the confirmed root, or in a drill those of its point.
pub(super) fn archives(context: &Arc<Context>) -> Result<Arc<Contents>, Miss> {
    let number =
        own_root_number(context).ok_or_else(|| Error::Rejected("the cluster has no restore point".to_owned()))?;
    cached(context, (Key::Root(number), 0), Need::Now, |context| {
        Box::pin(async move {
            let mut archives = own_root(&context, number).await?.contents.archives;
            let image = context.image();
            let is_wanted =
                |key: &PartitionKey| image.topics.by_id(key.0).is_some_and(|topic| topic.has_remote_storage());
            archives.retain(|key, archive| archive.tier.is_some() || is_wanted(key));
            Ok(Contents { archives, ..Contents::default() })
        })
    })
}

/// Like [`archives`], but waits for their download for `patience`. Roots may follow one another as quickly as a caller comes back.
pub(super) async fn await_archives(context: &Arc<Context>, patience: Duration) -> Result<Arc<Contents>, Miss> {
    let deadline = timer::now() + patience;
    loop {
        let progress = context.tiers.cache.progress();
        match archives(context) {
            Err(Miss::Downloading) if timer::now() < deadline => {}
            result => return result,
        }
        let _ = timer::timeout(deadline.saturating_duration_since(timer::now()), progress).await;
    }
}

/// The value of `entry` in the cache. If it is not there, `download` begins.
fn cached<T: Send + Sync + 'static>(
    context: &Arc<Context>,
    entry: (Key, u64),
    need: Need,
    download: impl FnOnce(Arc<Context>) -> BoxFuture<'static, Result<T>>,
) -> Result<Arc<T>, Miss> {
    let limit = context.tiering().cache_bytes as u64;
    context.tiers.cache.get(&context.parts.scope, limit, entry, need, || download(context.clone()))
}

fn own_root_number(context: &Context) -> Option<u64> {
    let confirmed = context.image().backup.confirmed.map(|root| root.number);
    confirmed.or(context.parts.config.live().get().storage.recovered_point)
}

/// Errors: also `Conflict` if the bucket has another root under the confirmed number.
async fn own_root(context: &Context, number: u64) -> Result<Root> {
    match context.image().backup.confirmed.filter(|root| root.number == number) {
        Some(confirmed) => context.bucket()?.same_root(confirmed).await,
        None => context.bucket()?.root(number).await.map_err(|error| match error {
            Error::Damaged { fault: "is missing", .. } => Error::Rejected(format!(
                "point {number}, from which this copy was restored, has expired in its original: start the copy on empty log \
                 directories, and restore it again"
            )),
            other => other,
        }),
    }
}

impl Chunks<'_> {
    /// The chunks of `page`, one of the archive's.
    pub(super) fn of_page(&self, page: &Extent, need: Need) -> Result<Vec<Extent>, Miss> {
        Ok(page.chunks_of(&self.listed(page, need)?))
    }

    /// The chunk that has `offset`, or else the next one.
    pub(super) fn at(&self, offset: Offset, need: Need) -> Result<Option<Extent>, Miss> {
        let Some(page) = first_ending_above(&self.archive.pages, offset) else {
            return Ok(first_ending_above(&self.archive.chunks, offset).cloned());
        };
        let listed = self.listed(page, need)?;
        let chunk = first_ending_above(&listed, offset).ok_or_else(|| Error::corrupt(&page.object.key()))?;
        Ok(page.chunks_of(std::slice::from_ref(chunk)).pop())
    }

    pub(super) fn layout(&self, chunk: &Extent, need: Need) -> Result<Arc<Layout>, Miss> {
        let object = chunk.object;
        self.get((Key::Index(object), document_memory(chunk)), chunk.offsets.clone(), need, |context| async move {
            let Index { blocks, epochs, aborts, last_stable_offset, .. } = context.bucket()?.index(object).await?;
            Ok(Layout {
                spans: Span::of_size(SPAN_BYTES_MAX, object, blocks, |_| true),
                epochs,
                aborts,
                last_stable_offset,
                short_reads: ShortReads::default(),
            })
        })
    }

    pub(super) fn blocks(&self, span: &Span, need: Need) -> Result<Arc<Blocks>, Miss> {
        self.get((key_of(span), span.size() + ENTRY_BYTES), span.offsets(), need, |context| {
            let span = span.clone();
            async move { span.read(context.bucket()?).await }
        })
    }

    /// The aborted transactions that overlap `offsets`, which begin in `chunk`. Those that were open at its upload are in later chunks.
    pub(super) fn aborts(&self, mut chunk: Extent, offsets: &Range<Offset>) -> Result<Vec<Abort>, Miss> {
        let overlaps = |abort: &&Abort| abort.first_offset < offsets.end && abort.marker_offset >= offsets.start;
        let mut aborts =
            Vec::from_iter(self.archive.tier.iter().flat_map(|tier| &tier.aborts).filter(overlaps).copied());
        loop {
            let layout = self.layout(&chunk, Need::Now)?;
            aborts.extend(layout.aborts.iter().filter(overlaps));
            if layout.last_stable_offset >= Some(offsets.end) {
                break;
            }
            // The end of a former archive has left its aborts in the tier.
            let Some(next) = self.at(chunk.offsets.end, Need::Now)? else { break };
            chunk = next;
        }

        aborts.sort_by_key(|abort| (abort.marker_offset, abort.first_offset));
        aborts.dedup_by_key(|abort| abort.marker_offset);
        Ok(aborts)
    }

    fn listed(&self, page: &Extent, need: Need) -> Result<Arc<Vec<Extent>>, Miss> {
        let object = page.object;
        self.get((Key::Page(object), document_memory(page)), page.offsets.clone(), need, |context| async move {
            context.bucket()?.page(object).await
        })
    }

    /// Like [`cached`], for an entry that is about `offsets`. The error of a damaged object names them.
    fn get<T: Send + Sync + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        entry: (Key, u64),
        offsets: Range<Offset>,
        need: Need,
        download: impl FnOnce(Arc<Context>) -> F,
    ) -> Result<Arc<T>, Miss> {
        cached(self.context, entry, need, |context| {
            let (name, download) = (self.name.clone(), download(context.clone()));
            Box::pin(async move {
                let error = match download.await {
                    Err(error @ Error::Damaged { .. }) => error,
                    result => return result,
                };

                // A bucket that is not mounted lacks every object, and nobody should delete records for that.
                if let Some(number) = own_root_number(&context) {
                    own_root(&context, number).await?;
                }
                let (first, end) = (offsets.start, offsets.end);
                Err(Error::Lost(format!(
                    "{error}, and has offsets {first} to {} of {name}: put it back, or delete all records before offset {end}",
                    end + -1
                )))
            })
        })
    }
}

pub(super) fn key_of(span: &Span) -> Key {
    let (object, position) = span.place();
    Key::Span(object, position)
}

fn document_memory(extent: &Extent) -> u64 {
    extent.object.document_bytes * DOCUMENT_GROWTH + ENTRY_BYTES
}

fn first_ending_above(extents: &[Extent], offset: Offset) -> Option<&Extent> {
    extents.get(extents.partition_point(|extent| extent.offsets.end <= offset))
}
