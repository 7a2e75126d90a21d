//! Encoding of the calls between voters and of their replies. **This shapes bytes between nodes.** No type of openraft is serialised
//! directly.
//!
//! Integers are big-endian; votes, log ids, memberships and entries are those of `encoding.rs`. Version 0 of both:
//!
//! ```text
//! version u8 | kind u8 | payload
//! calls
//!   kind 0, append entries:   vote, log id before the entries?, committed log id?, entries until the end: index u64, length u32, entry
//!   kind 1, vote:             vote, last log id?, leadership transfer u8
//!   kind 2, pre-vote:         as vote; the flag asks for a takeover (`quorum/takeover.rs`)
//!   kind 3, snapshot chunk:   vote, last log id?, log id of the membership?, membership, length u64, crc u32, position u64, bytes
//!   kind 4, transfer leader:  vote, node id u64, last log id?
//! replies
//!   kind 0, append entries:   outcome u8: 0 success, 2 conflict, 3 higher vote (vote)
//!   kind 1, vote or pre-vote: vote, granted u8, last log id?
//!   kind 2, snapshot chunk:   outcome u8: 0 received (bytes u64), 1 installed (vote)
//!   kind 3, transfer leader:  outcome u8: 0 accepted, 1 vote changed (vote, vote), 2 log not flushed (log id?, log id?)
//! ```
//!
//! A `?` stands for a value that may be missing: a byte that is 0 or 1, and the value after a 1.

use bytes::{Buf, BufMut, Bytes};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, VoteResponse,
};

use super::encoding::{
    Malformed, decode_entry, encode_entry, get_log_id, get_membership, get_option, get_vote, put_log_id,
    put_membership, put_option, put_vote,
};
use super::messages::{AppendReply, Candidacy};
use super::snapshot_transfer::{Chunk, ChunkReply, SnapshotHead};
use super::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig};
use crate::quorum::peers::{Request, Response};

const VERSION: u8 = 0;

/// Encodes a call.
pub(crate) fn encode_request(request: &Request) -> Vec<u8> {
    let mut out = vec![VERSION];
    match request {
        Request::AppendEntries(request) => {
            out.put_u8(0);
            put_append_entries(request, &mut out);
        }
        Request::Vote(request) => {
            out.put_u8(1);
            put_candidacy(request, &mut out);
        }
        Request::PreVote(request) => {
            out.put_u8(2);
            put_candidacy(request, &mut out);
        }
        Request::SnapshotChunk(chunk) => {
            out.put_u8(3);
            put_chunk(chunk, &mut out);
        }
        Request::TransferLeader(request) => {
            out.put_u8(4);
            put_vote(request.from_leader(), &mut out);
            out.put_u64(*request.to_node_id());
            put_last(request.last_log_id(), &mut out);
        }
    }
    out
}

/// Decodes a call. The records of its entries, and the bytes of a snapshot, stay slices of `frame`.
pub(crate) fn decode_request(frame: &Bytes) -> Result<Request, Malformed> {
    let bytes = &mut &frame[..];
    let request = match get_kind(bytes)? {
        0 => Request::AppendEntries(get_append_entries(frame, bytes)?),
        1 => Request::Vote(get_candidacy(bytes)?),
        2 => Request::PreVote(get_candidacy(bytes)?),
        3 => Request::SnapshotChunk(get_chunk(frame, bytes)?),
        4 => {
            let (from, to) = (get_vote(bytes)?, bytes.try_get_u64()?);
            Request::TransferLeader(TransferLeaderRequest::new(from, to, get_last(bytes)?))
        }
        kind => return Err(Malformed::Kind { kind }),
    };
    ended(bytes, request)
}

/// Encodes a reply.
pub(crate) fn encode_response(response: &Response) -> Vec<u8> {
    let mut out = vec![VERSION];
    match response {
        Response::AppendEntries(response) => {
            out.put_u8(0);
            match response {
                AppendReply::Success => out.put_u8(0),
                AppendReply::Conflict => out.put_u8(2),
                AppendReply::HigherVote(vote) => {
                    out.put_u8(3);
                    put_vote(vote, &mut out);
                }
            }
        }
        Response::Vote(response) => {
            out.put_u8(1);
            put_vote(&response.vote, &mut out);
            out.put_u8(response.vote_granted.into());
            put_last(response.last_log_id.as_ref(), &mut out);
        }
        Response::SnapshotChunk(ChunkReply::Received { bytes }) => {
            out.put_slice(&[2, 0]);
            out.put_u64(*bytes);
        }
        Response::SnapshotChunk(ChunkReply::Installed(response)) => {
            out.put_slice(&[2, 1]);
            put_vote(&response.vote, &mut out);
        }
        Response::TransferLeader(response) => {
            out.put_u8(3);
            match response {
                Ok(()) => out.put_u8(0),
                Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                    out.put_u8(1);
                    put_vote(expected, &mut out);
                    put_vote(actual, &mut out);
                }
                Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                    out.put_u8(2);
                    put_last(expected.as_ref(), &mut out);
                    put_last(actual.as_ref(), &mut out);
                }
            }
        }
    }
    out
}

/// Decodes a reply.
pub(crate) fn decode_response(mut frame: &[u8]) -> Result<Response, Malformed> {
    let bytes = &mut frame;
    let kind = get_kind(bytes)?;
    let response = match kind {
        0 => Response::AppendEntries(match bytes.try_get_u8()? {
            0 => AppendReply::Success,
            2 => AppendReply::Conflict,
            3 => AppendReply::HigherVote(get_vote(bytes)?),
            kind => return Err(Malformed::Kind { kind }),
        }),
        1 => {
            let (vote, vote_granted) = (get_vote(bytes)?, bytes.try_get_u8()? != 0);
            Response::Vote(VoteResponse { vote, vote_granted, last_log_id: get_last(bytes)? })
        }
        2 => Response::SnapshotChunk(match bytes.try_get_u8()? {
            0 => ChunkReply::Received { bytes: bytes.try_get_u64()? },
            1 => ChunkReply::Installed(SnapshotResponse::new(get_vote(bytes)?)),
            kind => return Err(Malformed::Kind { kind }),
        }),
        3 => Response::TransferLeader(match bytes.try_get_u8()? {
            0 => Ok(()),
            1 => Err(TransferLeaderError::VoteChanged { expected: get_vote(bytes)?, actual: get_vote(bytes)? }),
            2 => Err(TransferLeaderError::LogNotFlushed { expected: get_last(bytes)?, actual: get_last(bytes)? }),
            kind => return Err(Malformed::Kind { kind }),
        }),
        kind => return Err(Malformed::Kind { kind }),
    };
    ended(bytes, response)
}

fn get_kind(bytes: &mut &[u8]) -> Result<u8, Malformed> {
    match bytes.try_get_u8()? {
        VERSION => Ok(bytes.try_get_u8()?),
        version => Err(Malformed::Version { version }),
    }
}

/// Returns `value` if nothing is left after it.
fn ended<T>(bytes: &[u8], value: T) -> Result<T, Malformed> {
    if bytes.is_empty() { Ok(value) } else { Err(Malformed::Trailing { bytes: bytes.len() }) }
}

fn put_last(log_id: Option<&LogId>, out: &mut Vec<u8>) {
    put_option(log_id, out, put_log_id);
}

fn get_last(bytes: &mut &[u8]) -> Result<Option<LogId>, Malformed> {
    get_option(bytes, get_log_id)
}

fn put_append_entries(request: &AppendEntriesRequest<TypeConfig>, out: &mut Vec<u8>) {
    put_vote(&request.vote, out);
    put_last(request.prev_log_id.as_ref(), out);
    put_last(request.leader_commit.as_ref(), out);
    for entry in &request.entries {
        out.put_u64(entry.log_id.index());
        let length_at = out.len();
        out.put_u32(0);
        encode_entry(entry, out);
        let length = u32::try_from(out.len() - length_at - 4).expect("an entry is smaller than a segment");
        out[length_at..length_at + 4].copy_from_slice(&length.to_be_bytes());
    }
}

fn get_append_entries(frame: &Bytes, bytes: &mut &[u8]) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    let (vote, prev_log_id, leader_commit) = (get_vote(bytes)?, get_last(bytes)?, get_last(bytes)?);
    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let (index, length) = (bytes.try_get_u64()?, bytes.try_get_u32()?);
        let entry = bytes.split_off(..length as usize).ok_or(Malformed::Truncated)?;
        entries.push(decode_entry(index, &frame.slice_ref(entry))?);
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

fn put_candidacy(request: &Candidacy, out: &mut Vec<u8>) {
    put_vote(&request.vote, out);
    put_last(request.last_log_id.as_ref(), out);
    out.put_u8(request.is_transfer.into());
}

fn get_candidacy(bytes: &mut &[u8]) -> Result<Candidacy, Malformed> {
    Ok(Candidacy { vote: get_vote(bytes)?, last_log_id: get_last(bytes)?, is_transfer: bytes.try_get_u8()? != 0 })
}

fn put_chunk(chunk: &Chunk, out: &mut Vec<u8>) {
    let SnapshotHead { vote, meta, length, crc } = &chunk.head;
    put_vote(vote, out);
    put_last(meta.last_log_id.as_ref(), out);
    put_last(meta.last_membership.log_id().as_ref(), out);
    put_membership(meta.last_membership.membership(), out);
    out.put_u64(*length);
    out.put_u32(*crc);
    out.put_u64(chunk.position);
    out.put_slice(&chunk.bytes);
}

fn get_chunk(frame: &Bytes, bytes: &mut &[u8]) -> Result<Chunk, Malformed> {
    let (vote, last_log_id, membership_log_id) = (get_vote(bytes)?, get_last(bytes)?, get_last(bytes)?);
    let last_membership = StoredMembership::new(membership_log_id, get_membership(bytes)?);
    let meta = SnapshotMeta { last_log_id, last_membership };
    let head = SnapshotHead { vote, meta, length: bytes.try_get_u64()?, crc: bytes.try_get_u32()? };
    let position = bytes.try_get_u64()?;
    let chunk = frame.slice_ref(std::mem::take(bytes));
    Ok(Chunk { head, position, bytes: chunk })
}
