//! [`Handle::feed`]: the metadata, for nodes that have no controller of their own.
//!
//! Such a node names the position of its image and gets an [`Update`]: the records since then, or all of the metadata if the log does not
//! go back that far. If there is nothing new, the answer waits. An update travels in pieces. Each request says all that is needed to answer
//! it, so a node can go on with another controller at any time.
//!
//! Nodes that need the same update get slices of the same bytes. At most one update of each kind is kept, however many nodes there are.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use openraft::{EntryPayload, RaftLogReader};
use ottla_base::{Generation, Lane, Offset, Uuid, Workers};
use ottla_metadata::{DecodeError, Image, decode_records, encode_records};
use ottla_net::timer::{self, Instant};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, oneshot};

use crate::raft::job;
use crate::raft::log_store::EntryReader;
use crate::{Error, Handle};

/// The largest piece of an update, in bytes.
const PIECE_BYTES: usize = 256 << 10;
/// The longest wait for news. It is shorter than the time after which a caller without an answer looks if the node is gone.
const WAIT_MAX: Duration = Duration::from_millis(800);
/// The time for which a snapshot is kept after its last use. Nodes that start together share one.
const KEPT_FOR: Duration = Duration::from_secs(10);

/// A position in the metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPosition {
    /// The generation of the metadata log; `None` at metadata level 1.
    pub generation: Option<Generation>,
    /// An offset of that log.
    pub offset: Offset,
}

/// A change of the metadata from one position to another, as bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The offset of the image that the update changes; `None` for all of the metadata.
    pub base: Option<Offset>,
    /// The position of the image afterwards.
    pub end: FeedPosition,
    /// The length in bytes.
    pub length: u64,
    /// The CRC-32C of the bytes.
    pub crc: u32,
}

/// A node's request for newer metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedRequest {
    /// The position of the node's image; `None` if it has none.
    pub position: Option<FeedPosition>,
    /// The id of the newest term in the node's image.
    #[serde(default)]
    pub term_id: Option<Uuid>,
    /// The update of which the node has the first bytes, and their number.
    pub received: Option<(Update, u64)>,
}

/// A piece of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdatePiece {
    /// The update.
    pub update: Update,
    /// The number of bytes before the piece.
    pub begin: u64,
    /// The piece.
    pub bytes: Bytes,
}

impl FeedPosition {
    /// The position of `image`.
    pub fn of(image: &Image) -> FeedPosition {
        let generation = image.generation.as_ref().map(|record| record.generation);
        FeedPosition { generation, offset: image.metadata_offset }
    }
}

impl Update {
    /// The image after the update, whose bytes are `bytes`. `image` has the position that the update begins at.
    ///
    /// Errors: the bytes are of a newer version, or no update.
    pub fn apply(&self, image: &Image, mut bytes: &[u8]) -> Result<Image, DecodeError> {
        if self.base.is_none() {
            return Ok(Image::from_snapshot(&decode_records(bytes)?, self.end.offset));
        }
        let mut image = image.clone();
        while bytes.has_remaining() {
            let offset = Offset(bytes.try_get_i64().map_err(|_| DecodeError::Truncated)?);
            let length = bytes.try_get_u32().map_err(|_| DecodeError::Truncated)?;
            let (records, rest) = bytes.split_at_checked(length as usize).ok_or(DecodeError::Truncated)?;
            image = image.apply_entry(records, offset)?;
            bytes = rest;
        }
        Ok(image)
    }
}

/// The updates that were made last.
#[derive(Debug)]
pub(crate) struct Feed {
    log: EntryReader,
    workers: Arc<dyn Workers>,
    records: Mutex<Option<Encoded>>,
    snapshot: Mutex<Option<(Encoded, Instant)>>,
}

/// An update with its bytes.
#[derive(Clone, Debug)]
struct Encoded {
    update: Update,
    bytes: Bytes,
}

impl Encoded {
    fn new(base: Option<Offset>, end: FeedPosition, bytes: Vec<u8>) -> Encoded {
        let update = Update { base, end, length: bytes.len() as u64, crc: crc32c::crc32c(&bytes) };
        Encoded { update, bytes: bytes.into() }
    }

    fn piece(&self, begin: u64) -> UpdatePiece {
        let from = self.bytes.len().min(begin as usize);
        let to = self.bytes.len().min(from + PIECE_BYTES);
        UpdatePiece { update: self.update, begin: from as u64, bytes: self.bytes.slice(from..to) }
    }
}

impl Feed {
    pub(crate) fn new(log: EntryReader, workers: Arc<dyn Workers>) -> Feed {
        Feed { log, workers, records: Mutex::default(), snapshot: Mutex::default() }
    }

    /// The entries from `first` to `last`, as many as are read at a time. `None` if the log does not have the first.
    ///
    /// They are read in this thread, as those for other voters are: they were written a moment ago, and are in memory.
    async fn read(&self, first: Offset, last: Offset) -> Option<Vec<crate::raft::types::Entry>> {
        let read = self.log.clone().limited_get_log_entries(first.0 as u64, last.0 as u64 + 1).await;
        let entries = read
            .inspect_err(|error| {
                tracing::debug!(
                    %error,
                    "failed to read metadata log entries for another node"
                )
            })
            .ok()?;
        (entries.first()?.log_id.index() == first.0 as u64).then_some(entries)
    }

    /// The records after `base` up to `last`, or the first part of them. `None` if the log does not have them, or not after `base`.
    async fn records(&self, base: FeedPosition, last: Offset) -> Option<Encoded> {
        let mut kept = self.records.lock().await;
        let is_kept = |kept: &&Encoded| kept.update.base == Some(base.offset) && kept.update.end.offset == last;
        if let Some(kept) = kept.as_ref().filter(is_kept) {
            return Some(kept.clone());
        }
        let (mut bytes, mut end, mut next) = (Vec::new(), base, base.offset + 1);
        while bytes.is_empty() && next <= last {
            for entry in self.read(next, last).await? {
                // An entry that was decided on another image does nothing.
                if let EntryPayload::Normal(proposal) = &entry.payload
                    && proposal.decided_on == end.offset
                {
                    end.offset = next;
                    bytes.put_i64(next.0);
                    bytes.put_u32(proposal.records.len() as u32);
                    bytes.put_slice(&proposal.records);
                }
                next += 1;
            }
        }
        if bytes.is_empty() {
            return None;
        }
        Some(kept.insert(Encoded::new(Some(base.offset), end, bytes)).clone())
    }

    /// All of the metadata: a snapshot of `image`, or an earlier one that the log goes on from. The second value is true if it is new.
    async fn snapshot(&self, image: Arc<Image>) -> io::Result<(Encoded, bool)> {
        let mut kept = self.snapshot.lock().await;
        if let Some((encoded, used_at)) = &mut *kept {
            let (end, newest) = (encoded.update.end, FeedPosition::of(&image));
            let goes_on = end == newest || self.read(end.offset + 1, end.offset + 1).await.is_some();
            if end.generation == newest.generation && goes_on {
                *used_at = timer::now();
                return Ok((encoded.clone(), false));
            }
        }
        let encode = move || {
            let mut bytes = Vec::new();
            encode_records(&image.snapshot(), &mut bytes);
            Encoded::new(None, FeedPosition::of(&image), bytes)
        };
        let encoded = job::run(&self.workers, Lane::Background, encode).await?;
        let is_first = kept.replace((encoded.clone(), timer::now())).is_none();
        Ok((encoded, is_first))
    }

    /// Waits until the snapshot was not used for a while, and forgets it.
    async fn forget_snapshot(&self) {
        loop {
            timer::sleep(KEPT_FOR).await;
            let mut kept = self.snapshot.lock().await;
            if kept.as_ref().is_none_or(|(_, used_at)| used_at.elapsed() >= KEPT_FOR) {
                *kept = None;
                return;
            }
        }
    }
}

impl Handle {
    /// Answers a node's request for newer metadata with a piece of an update. `None` if there was nothing new for a while,
    /// or if the snapshot is not ready yet.
    ///
    /// Errors: `Stopped`.
    pub async fn feed(&self, request: FeedRequest) -> Result<Option<UpdatePiece>, Error> {
        let is_news = |image: &Arc<Image>| {
            let newest = FeedPosition::of(image);
            let is_newer = |known: FeedPosition| known.generation != newest.generation || known.offset < newest.offset;
            image.cluster_id.is_some() && request.position.is_none_or(is_newer)
        };
        let mut images = self.images();
        let image = match timer::timeout(WAIT_MAX, images.wait_for(is_news)).await {
            Ok(image) => image.map_err(|_| Error::Stopped)?.clone(),
            Err(_) => return Ok(None),
        };
        let encoded = match self.records_since(&request, &image).await {
            Some(records) => records,
            None => match timer::timeout(WAIT_MAX, self.snapshot_of(image)).await {
                Ok(snapshot) => snapshot?,
                // It is still being made, and the node asks again.
                Err(_) => return Ok(None),
            },
        };
        let received = request.received.filter(|(update, _)| *update == encoded.update);
        Ok(Some(encoded.piece(received.map_or(0, |(_, bytes)| bytes))))
    }

    async fn records_since(&self, request: &FeedRequest, image: &Image) -> Option<Encoded> {
        let newest = FeedPosition::of(image);
        let base = request.position.filter(|base| base.generation == newest.generation && base.offset.0 >= 0)?;
        // An update that has begun to arrive ends where it was to end.
        let begun = request.received.filter(|(update, _)| update.base == Some(base.offset));
        let last = begun.map_or(newest.offset, |(update, _)| update.end.offset.min(newest.offset));
        self.inner.feed.records(base, last).await
    }

    /// Makes the snapshot in a task, which goes on if the caller gives up: a large one takes longer than any node waits.
    async fn snapshot_of(&self, image: Arc<Image>) -> Result<Encoded, Error> {
        let (inner, (reply, made)) = (self.inner.clone(), oneshot::channel());
        self.inner.scope.spawn(async move {
            let Ok((encoded, is_first)) = inner.feed.snapshot(image).await else { return };
            let _ = reply.send(encoded);
            if is_first {
                inner.feed.forget_snapshot().await;
            }
        });
        made.await.map_err(|_| Error::Stopped)
    }
}

#[cfg(test)]
mod tests;
