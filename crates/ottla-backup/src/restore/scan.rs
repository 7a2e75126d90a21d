//! Reads the blocks of archives: first the chunks of one partition after the other, and then each pack once for all of them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_base::{Offset, Uuid};

use crate::bucket::Bucket;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Block, Index, Object, PartitionKey, Root};

/// The most bytes of one request, unless a block is larger.
const SPAN_BYTES_MAX: u64 = 8 << 20;

/// The most unwanted bytes that are read to save a request.
const GAP_BYTES_MAX: u64 = 1 << 20;

/// Blocks with their checked bytes.
pub(super) type Blocks = Vec<(Block, Bytes)>;

/// The blocks that one request reads.
pub(crate) struct Span {
    object: Object,
    bytes: Range<u64>,
    /// Each with its position in the object.
    blocks: Vec<(u64, Block)>,
}

impl Span {
    /// The number of spans that fit into the buffer.
    pub(crate) fn parallel_reads(context: &Context) -> usize {
        (context.settings().backup_buffer_bytes / SPAN_BYTES_MAX as usize).max(1)
    }

    /// The spans with the wanted blocks of `object`.
    pub(crate) fn all_of(object: Object, index: Index, is_wanted: impl Fn(&Block) -> bool) -> Vec<Span> {
        let (mut spans, mut end) = (Vec::<Span>::new(), object.document_bytes);
        for block in index.blocks {
            let start = end;
            end += block.bytes;
            match spans.last_mut() {
                _ if !is_wanted(&block) => {}
                Some(span) if start - span.bytes.end <= GAP_BYTES_MAX && end - span.bytes.start <= SPAN_BYTES_MAX => {
                    span.bytes.end = end;
                    span.blocks.push((start, block));
                }
                _ => spans.push(Span { object, bytes: start..end, blocks: vec![(start, block)] }),
            }
        }
        spans
    }

    pub(crate) async fn read(self, bucket: &Bucket) -> Result<Blocks> {
        let (key, Range { start, end }) = (self.object.key(), self.bytes);
        let bytes = if start < end { bucket.get(&key, Some(start..end)).await? } else { Bytes::new() };
        if bytes.len() as u64 != end - start {
            return Err(Error::Damaged { key, fault: "is truncated" });
        }

        let checked = |(position, block): (u64, Block)| {
            let bytes = bytes.slice((position - start) as usize..).slice(..block.bytes as usize);
            if crc32c::crc32c(&bytes) == block.crc { Ok((block, bytes)) } else { Err(Error::corrupt(&key)) }
        };
        self.blocks.into_iter().map(checked).collect()
    }
}

/// The blocks of each partition from its offset in `wanted` on, in order, but none from the objects `skipped`.
pub(super) async fn scan(
    context: &Arc<Context>,
    root: &Root,
    wanted: BTreeMap<PartitionKey, Offset>,
    skipped: &[Uuid],
) -> Result<BoxStream<'static, Result<Blocks>>> {
    let (mut objects, mut tails) = (Vec::new(), BTreeMap::new());
    for (key, from) in &wanted {
        let Some(archive) = root.contents.archives.get(key).filter(|it| it.offsets.end > *from) else { continue };
        let mut chunks = Vec::new();
        for page in &archive.pages {
            if page.offsets.end > *from && !skipped.contains(&page.object.id) {
                chunks.extend(context.bucket()?.page(page.object).await?);
            }
        }
        objects.extend(
            chunks.iter().chain(&archive.chunks).filter(|it| it.offsets.end > *from).map(|it| (it.object, false)),
        );
        tails.extend(archive.tail.as_ref().map(|tail| (*key, tail.roots.clone())));
    }
    let packs = root.contents.packs.iter().filter(|pack| tails.values().any(|roots| roots.contains(&pack.root)));
    objects.extend(packs.map(|pack| (*pack, true)));
    objects.retain(|(object, _)| !skipped.contains(&object.id));

    // A pack also has blocks of archives that were replaced since.
    let is_wanted = Arc::new(move |block: &Block, pack: Option<Object>| {
        let is_in_tail = |pack: Object| tails.get(&block.partition).is_some_and(|roots| roots.contains(&pack.root));
        wanted.get(&block.partition).is_some_and(|from| block.offsets.end > *from) && pack.is_none_or(is_in_tail)
    });
    let (for_indexes, for_spans, parallel) = (context.clone(), context.clone(), Span::parallel_reads(context));
    let spans_of = move |(object, is_pack): (Object, bool)| {
        let (context, is_wanted) = (for_indexes.clone(), is_wanted.clone());
        for_indexes.start(async move {
            let index = context.bucket()?.index(object).await?;
            let spans = Span::all_of(object, index, |block| is_wanted(block, is_pack.then_some(object)));
            Ok(stream::iter(spans).map(Ok::<_, Error>))
        })
    };
    let read = move |span: Result<Span>| {
        let context = for_spans.clone();
        for_spans.start(async move { span?.read(context.bucket()?).await })
    };
    Ok(stream::iter(objects).map(spans_of).buffered(parallel).try_flatten().map(read).buffered(parallel).boxed())
}
