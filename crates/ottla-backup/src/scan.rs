//! Reads the blocks of archives: first the chunks of one partition after the other, and then each pack once for all of them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_base::{Offset, Uuid, memory};
use ottla_records::batches;

use crate::bucket::Bucket;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Block, Contents, Index, Object, PartitionKey};
use crate::retry::Patience;

/// The most bytes of one request, unless a block is larger. With little memory, it shrinks to the usual size of a block.
const SPAN_BYTES_MAX: usize = 8 << 20;
const SPAN_BYTES_MIN: usize = 1 << 20;

/// The most unwanted bytes that are read to save a request.
const GAP_BYTES_MAX: u64 = 1 << 20;

/// Blocks with their checked bytes.
pub(crate) type Blocks = Vec<(Block, Bytes)>;

/// The blocks that one request reads.
#[derive(Clone)]
pub(crate) struct Span {
    object: Object,
    bytes: Range<u64>,
    /// Each with its position in the object.
    blocks: Vec<(u64, Block)>,
}

/// The part that a chunk plays in an archive.
#[derive(Clone, Copy)]
struct ChunkUse {
    /// The archive's partition. If a restored topic shares the chunk, its blocks name another one.
    partition: PartitionKey,
    /// The end of the records that count.
    end: Offset,
}

impl Span {
    /// The number of spans that fit into the buffer.
    pub(crate) fn parallel_reads(context: &Context) -> usize {
        (context.settings().backup_buffer_bytes / span_bytes()).max(1)
    }

    /// The spans with the wanted blocks of `object`.
    pub(crate) fn all_of(object: Object, index: Index, is_wanted: impl Fn(&Block) -> bool) -> Vec<Span> {
        Span::of_size(span_bytes() as u64, object, index.blocks, is_wanted)
    }

    /// Like [`Span::all_of`], with up to `bytes_max` in each.
    pub(crate) fn of_size(
        bytes_max: u64,
        object: Object,
        blocks: Vec<Block>,
        is_wanted: impl Fn(&Block) -> bool,
    ) -> Vec<Span> {
        let (mut spans, mut end) = (Vec::<Span>::new(), object.document_bytes);
        for block in blocks {
            let start = end;
            end += block.bytes;
            match spans.last_mut() {
                _ if !is_wanted(&block) => {}
                Some(span) if start - span.bytes.end <= GAP_BYTES_MAX && end - span.bytes.start <= bytes_max => {
                    span.bytes.end = end;
                    span.blocks.push((start, block));
                }
                _ => spans.push(Span { object, bytes: start..end, blocks: vec![(start, block)] }),
            }
        }
        spans
    }

    /// Its blocks, of which there is at least one.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = &Block> {
        self.blocks.iter().map(|(_, block)| block)
    }

    /// The offsets of a span in a chunk.
    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.blocks[0].1.offsets.start..self.blocks[self.blocks.len() - 1].1.offsets.end
    }

    /// Its object, and its position in that.
    pub(crate) fn place(&self) -> (Object, u64) {
        (self.object, self.bytes.start)
    }

    pub(crate) fn size(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }

    pub(crate) async fn read(self, bucket: &Bucket) -> Result<Blocks> {
        self.read_with(Patience::Brief, bucket).await
    }

    pub(crate) async fn read_with(self, patience: Patience, bucket: &Bucket) -> Result<Blocks> {
        let (key, Range { start, end }) = (self.object.key(), self.bytes);
        let bytes = if start < end { bucket.get_with(patience, &key, Some(start..end)).await? } else { Bytes::new() };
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

/// The blocks that have the `wanted` offsets of each partition, in order, but none from the objects `skipped`.
pub(crate) async fn scan(
    context: &Arc<Context>,
    contents: &Contents,
    wanted: BTreeMap<PartitionKey, Range<Offset>>,
    skipped: &[Uuid],
) -> Result<BoxStream<'static, Result<Blocks>>> {
    // A chunk comes with its use, and a pack without one.
    let (mut objects, mut tails) = (Vec::new(), BTreeMap::new());
    for (key, offsets) in &wanted {
        let Some(archive) = contents.archives.get(key).filter(|it| it.offsets.end > offsets.start) else { continue };
        let mut chunks = Vec::new();
        for page in &archive.pages {
            if overlap(&page.offsets, offsets) && !skipped.contains(&page.object.id) {
                chunks.extend(page.chunks_of(&context.bucket()?.page(page.object).await?));
            }
        }
        let chunks = chunks.iter().chain(&archive.chunks).filter(|it| overlap(&it.offsets, offsets));
        objects.extend(chunks.map(|it| (it.object, Some(ChunkUse { partition: *key, end: it.offsets.end }))));
        tails.extend(
            archive.tail.as_ref().filter(|tail| tail.from < offsets.end).map(|tail| (*key, tail.roots.clone())),
        );
    }
    let packs = contents.packs.iter().filter(|pack| tails.values().any(|roots| roots.contains(&pack.root)));
    objects.extend(packs.map(|pack| (*pack, None)));
    objects.retain(|(object, _)| !skipped.contains(&object.id));

    // A pack also has blocks of archives that were replaced since.
    let is_wanted = Arc::new(move |block: &Block, object: Object, end: Option<Offset>| {
        let is_in_tail = || tails.get(&block.partition).is_some_and(|roots| roots.contains(&object.root));
        wanted.get(&block.partition).is_some_and(|offsets| overlap(&block.offsets, offsets))
            && end.map_or_else(is_in_tail, |end| block.offsets.start < end)
    });
    let (for_indexes, for_spans, parallel) = (context.clone(), context.clone(), Span::parallel_reads(context));
    let spans_of = move |(object, chunk): (Object, Option<ChunkUse>)| {
        let (context, is_wanted) = (for_indexes.clone(), is_wanted.clone());
        for_indexes.start(async move {
            let mut index = context.bucket()?.index(object).await?;
            if let Some(chunk) = chunk {
                index.blocks.iter_mut().for_each(|block| block.partition = chunk.partition);
            }

            let end = chunk.map(|chunk| chunk.end);
            let spans = Span::all_of(object, index, |block| is_wanted(block, object, end));
            Ok(stream::iter(spans).map(move |span| Ok::<_, Error>((span, end.unwrap_or(Offset::MAX)))))
        })
    };
    let read = move |span: Result<(Span, Offset)>| {
        let context = for_spans.clone();
        for_spans.start(async move {
            let (span, end) = span?;
            Ok(span.read(context.bucket()?).await?.into_iter().map(|block| cut(block, end)).collect())
        })
    };
    Ok(stream::iter(objects).map(spans_of).buffered(parallel).try_flatten().map(read).buffered(parallel).boxed())
}

fn span_bytes() -> usize {
    memory::scaled(SPAN_BYTES_MAX).max(SPAN_BYTES_MIN)
}

pub(crate) fn overlap(one: &Range<Offset>, other: &Range<Offset>) -> bool {
    one.start < other.end && other.start < one.end
}

/// The block without its batches from `end` on.
fn cut((mut block, mut bytes): (Block, Bytes), end: Offset) -> (Block, Bytes) {
    if block.offsets.end > end {
        let kept = batches(bytes.clone()).map_while(Result::ok).take_while(|batch| batch.header().base_offset < end);
        bytes.truncate(kept.map(|batch| batch.size_in_bytes()).sum());
        (block.offsets.end, block.bytes) = (end, bytes.len() as u64);
    }
    (block, bytes)
}
