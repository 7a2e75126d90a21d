//! [`Writer`]: builds the objects of one round on one broker, and uploads them while the next are read.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_base::{Offset, Timestamp, Uuid};
use ottla_net::timer;

use super::pace::Pace;
use super::source::{Batches, Source};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Archive, Extent, Index, Object, Page, document};
use crate::state::Fingerprint;

const BLOCK_BYTES_MAX: u64 = 1 << 20;
const UPLOADS_MAX: usize = 16;

/// The chunks of a partition at which they move from the root to a page, and the most in a page.
const ROOT_CHUNKS_MAX: usize = 8;
const PAGE_CHUNKS_MAX: usize = 1024;

pub(super) struct Writer {
    context: Arc<Context>,
    /// The number of the root that the objects are for.
    pub(super) root: u64,
    pub(super) object_bytes: u64,
    buffer_bytes: u64,
    pace: Pace,
    pack: Draft,
    packs: Vec<Object>,
    /// The uploads under way, with their sizes.
    uploads: VecDeque<(u64, BoxFuture<'static, Result<()>>)>,
    last: Option<Object>,
}

/// A chunk or a pack that is being filled.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) index: Index,
    parts: Vec<Bytes>,
    pub(super) bytes: u64,
}

impl Draft {
    pub(super) fn add_to_chunk(&mut self, mut batches: Batches) {
        self.index.epochs.append(&mut batches.epochs);
        self.index.epochs.dedup_by_key(|(epoch, _)| *epoch);
        self.add(batches);
    }

    /// The offsets of a chunk; `None` while it is empty.
    pub(super) fn offsets(&self) -> Option<Range<Offset>> {
        Some(self.index.blocks.first()?.offsets.start..self.index.blocks.last()?.offsets.end)
    }

    fn add(&mut self, batches: Batches) {
        self.bytes += batches.block.bytes;
        self.index.blocks.push(batches.block);
        self.parts.extend(batches.parts);
    }
}

impl Writer {
    pub(super) fn new(context: &Arc<Context>, root: u64, pace: Pace) -> Writer {
        let settings = context.settings();
        let (object_bytes, buffer_bytes) = (settings.backup_object_bytes as u64, settings.backup_buffer_bytes as u64);
        let (pack, packs, uploads) = Default::default();
        Writer { context: context.clone(), root, object_bytes, buffer_bytes, pace, pack, packs, uploads, last: None }
    }

    pub(super) fn block_bytes(&self) -> usize {
        (self.object_bytes / 4).min(BLOCK_BYTES_MAX) as usize
    }

    /// Reads a block from the start of `offsets`, when the pace allows it and the buffer can take it beside `held_bytes`.
    pub(super) async fn read(&mut self, source: &Source, offsets: Range<Offset>, held_bytes: u64) -> Result<Batches> {
        self.make_space(held_bytes).await?;
        let is_hurried = self.context.leader.lock().is_hurried;
        if !is_hurried && timer::now() < self.pace.next_read_at() {
            timer::sleep_until(self.pace.next_read_at()).await;
        }
        let batches = source.read(&self.context, offsets, self.block_bytes()).await?;
        self.pace.on_read(batches.block.bytes);
        Ok(batches)
    }

    /// Waits for uploads until the buffer can take another block, beside the `held_bytes` of the caller.
    async fn make_space(&mut self, held_bytes: u64) -> Result<()> {
        loop {
            let bytes = held_bytes + self.pack.bytes + self.uploads.iter().map(|(size, _)| size).sum::<u64>();
            let is_full = bytes >= self.buffer_bytes || self.uploads.len() >= UPLOADS_MAX;
            let Some((_, oldest)) = self.uploads.pop_front_if(|_| is_full) else { return Ok(()) };
            oldest.await?;
        }
    }

    pub(super) async fn pack(&mut self, batches: Batches) -> Result<()> {
        if self.pack.bytes + batches.block.bytes > self.object_bytes {
            self.write_pack().await?;
        }
        self.pack.add(batches);
        Ok(())
    }

    pub(super) async fn write_chunk(&mut self, chunk: Draft, offsets: Range<Offset>) -> Result<Extent> {
        let max_timestamp = chunk.index.blocks.iter().map(|block| block.max_timestamp).fold(Timestamp::NONE, Ord::max);
        Ok(Extent { bytes: chunk.bytes, object: self.write(chunk).await?, offsets, max_timestamp })
    }

    /// Moves the chunks of `archive` to its last page, if there are many. That keeps roots small.
    pub(super) async fn paginate(&mut self, archive: &mut Archive) -> Result<()> {
        if archive.chunks.len() < ROOT_CHUNKS_MAX {
            return Ok(());
        }
        let mut chunks = Vec::new();
        if let Some(last) = archive.pages.last() {
            match self.context.bucket()?.page(last.object).await {
                Ok(earlier) if earlier.len() < PAGE_CHUNKS_MAX => {
                    chunks = last.chunks_of(&earlier);
                    chunks.retain(|chunk| chunk.offsets.end > archive.offsets.start);
                    archive.pages.pop();
                }
                // The sweep finds a damaged one.
                Ok(_) | Err(Error::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        chunks.append(&mut archive.chunks);

        for chunks in chunks.chunks(PAGE_CHUNKS_MAX) {
            let page = Page { id: self.context.new_id(), chunks: chunks.to_vec() };
            archive.pages.push(Extent {
                object: self.upload(page.id, document::encode(&page), Vec::new(), None).await?,
                offsets: chunks[0].offsets.start..chunks[chunks.len() - 1].offsets.end,
                bytes: chunks.iter().map(|chunk| chunk.bytes).sum(),
                max_timestamp: chunks.iter().map(|chunk| chunk.max_timestamp).fold(Timestamp::NONE, Ord::max),
            });
        }
        Ok(())
    }

    /// Waits until all objects are in the bucket. Returns the packs in their order, and any one object.
    pub(super) async fn finish(mut self) -> Result<(Vec<Object>, Option<Object>)> {
        self.write_pack().await?;
        for (_, upload) in self.uploads {
            upload.await?;
        }
        Ok((self.packs, self.last))
    }

    async fn write_pack(&mut self) -> Result<()> {
        let pack = std::mem::take(&mut self.pack);
        if !pack.index.blocks.is_empty() {
            let object = self.write(pack).await?;
            self.packs.push(object);
        }
        Ok(())
    }

    async fn write(&mut self, Draft { mut index, parts, .. }: Draft) -> Result<Object> {
        let fingerprint = Fingerprint::of(&index, self.root);
        let uploaded = self.context.leader.lock().uploaded.get(fingerprint);
        if let Some(object) = uploaded {
            self.last = Some(object);
            return Ok(object);
        }

        index.id = self.context.new_id();
        self.upload(index.id, document::encode(&index), parts, Some(fingerprint)).await
    }

    /// With a `fingerprint`, the object outlasts a failure of the round.
    async fn upload(
        &mut self,
        id: Uuid,
        document: Bytes,
        mut parts: Vec<Bytes>,
        fingerprint: Option<Fingerprint>,
    ) -> Result<Object> {
        let batch_bytes = parts.iter().map(|part| part.len() as u64).sum();
        let object = Object { root: self.root, id, document_bytes: document.len() as u64, batch_bytes };
        parts.insert(0, document);

        let context = self.context.clone();
        let upload = self.context.start(async move {
            context.bucket()?.put(&object.key(), parts).await?;
            if let Some(fingerprint) = fingerprint {
                context.leader.lock().uploaded.insert(fingerprint, object);
            }
            Ok(())
        });
        self.uploads.push_back((object.size(), Box::pin(upload)));
        self.last = Some(object);
        self.make_space(0).await?;
        Ok(object)
    }
}
