//! [`Inventory`]: the batches that a replica has just found intact on its disk.
//!
//! **Between nodes** it is the word `intact` followed by batch headers, `deleted` followed by an offset, or
//! `unreadable`.

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::{HEADER_LEN, Header, batches};

use crate::disk::file_len;
use crate::error::Result;
use crate::formats::file_names::LOG;
use crate::segment::segments_from;
use crate::{Access, LogReader, ReadRequest};

const INTACT: &[u8] = b"intact";
const DELETED: &[u8] = b"deleted";
const UNREADABLE: &[u8] = b"unreadable";

/// Some batches of a replica, from a requested offset on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inventory {
    /// The headers of consecutive intact batches; none at the end of the log.
    Intact(Vec<Header>),
    /// The log starts at this later offset.
    DeletedBelow(Offset),
    /// The first batch is corrupt or missing.
    Unreadable,
}

impl Inventory {
    /// The bytes for another node.
    pub fn encode(&self) -> Bytes {
        match self {
            Inventory::Intact(headers) => {
                INTACT.iter().copied().chain(headers.iter().flat_map(Header::to_bytes)).collect()
            }
            Inventory::DeletedBelow(offset) => [DELETED, &offset.0.to_be_bytes()].concat().into(),
            Inventory::Unreadable => Bytes::from_static(UNREADABLE),
        }
    }

    /// Reads the response of another node; `None` if it is malformed.
    pub fn decode(bytes: Bytes) -> Option<Inventory> {
        if bytes == UNREADABLE {
            return Some(Inventory::Unreadable);
        }
        if let Some(offset) = bytes.strip_prefix(DELETED) {
            return Some(Inventory::DeletedBelow(Offset(i64::from_be_bytes(offset.try_into().ok()?))));
        }
        let headers = bytes.strip_prefix(INTACT)?.chunks(HEADER_LEN).map(|header| Header::read(header).ok());
        headers.collect::<Option<_>>().map(Inventory::Intact)
    }

    /// The intact batches at the start of `bytes`.
    pub fn of_batches(bytes: Bytes) -> Inventory {
        let intact = batches(bytes.clone()).map_while(|batch| batch.ok().filter(|batch| batch.crc_is_valid()));
        let headers = Vec::from_iter(intact.map(|batch| *batch.header()));
        if headers.is_empty() && !bytes.is_empty() {
            return Inventory::Unreadable;
        }
        Inventory::Intact(headers)
    }
}

impl LogReader {
    /// Verifies about `bytes_max` bytes of batches from `from` on. Blocks. Errors: those of [`LogReader::read`].
    pub fn inventory(&self, from: Offset, bytes_max: usize) -> Result<Inventory> {
        let log_start = self.confirmed_log_start();
        if from < log_start {
            return Ok(Inventory::DeletedBelow(log_start));
        }
        let from = from.min(self.log_end_offset());
        let request =
            ReadRequest { from, up_to: Offset::MAX, bytes_max, at_least_one_batch: true, access: Access::Copy };
        let read = self.verifying().read(request)?;
        // A file that somebody has removed can be read for as long as it is open.
        let segments = self.shared.segments.load_full();
        let segment = &segments_from(&segments, read.base_offset)[0];
        if Some(segment.written_len()) > file_len(&*self.environment().disk, &segment.path(LOG))? {
            return Ok(Inventory::Unreadable);
        }
        Ok(Inventory::of_batches(read.bytes))
    }
}
