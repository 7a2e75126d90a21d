//! Round trips of every call and reply, and bytes that are none.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderError, TransferLeaderRequest, VoteResponse,
};
use openraft::vote::RaftLeaderId;
use ottla_base::{DirectoryId, Offset, Uuid};
use proptest::prelude::*;

use crate::quorum::peers::{Request, Response};
use crate::raft::messages::{AppendReply, Candidacy};
use crate::raft::snapshot_transfer::{Chunk, ChunkReply, SnapshotHead};
use crate::raft::types::{Entry, LeaderId, LogId, Membership, Proposal, SnapshotMeta, StoredMembership, Vote, Voter};
use crate::raft::wire::{decode_request, decode_response, encode_request, encode_response};

fn leader_id() -> impl Strategy<Value = LeaderId> {
    any::<(u64, u64)>().prop_map(|(term, node_id)| LeaderId::new(term, node_id))
}

fn vote() -> impl Strategy<Value = Vote> {
    (leader_id(), any::<bool>()).prop_map(|(leader_id, committed)| Vote { leader_id, committed })
}

fn log_id() -> impl Strategy<Value = LogId> {
    (leader_id(), any::<u64>()).prop_map(|(leader_id, index)| LogId::new(leader_id, index))
}

fn last() -> impl Strategy<Value = Option<LogId>> {
    prop::option::of(log_id())
}

fn bytes() -> impl Strategy<Value = Bytes> {
    prop::collection::vec(any::<u8>(), 0..32).prop_map(Bytes::from)
}

fn membership() -> impl Strategy<Value = Membership> {
    prop::collection::btree_map(any::<u64>(), any::<[u8; 16]>(), 1..4).prop_map(|nodes| {
        let voters: BTreeSet<u64> = nodes.keys().copied().collect();
        let voter = |(id, dir)| (id, Voter { directory_id: DirectoryId(Uuid(dir)) });
        let nodes: BTreeMap<_, _> = nodes.into_iter().map(voter).collect();
        Membership::new(vec![voters], nodes).expect("each voter has its node")
    })
}

fn entry() -> impl Strategy<Value = Entry> {
    let proposal = (any::<i64>(), bytes())
        .prop_map(|(offset, records)| EntryPayload::Normal(Proposal { decided_on: Offset(offset), records }));
    let payload = prop_oneof![Just(EntryPayload::Blank), proposal, membership().prop_map(EntryPayload::Membership)];
    (log_id(), payload).prop_map(|(log_id, payload)| Entry { log_id, payload })
}

fn chunk() -> impl Strategy<Value = Chunk> {
    let meta = (last(), last(), membership()).prop_map(|(last_log_id, log_id, membership)| SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(log_id, membership),
    });
    let head = (vote(), meta, any::<u64>(), any::<u32>()).prop_map(|(vote, meta, length, crc)| SnapshotHead {
        vote,
        meta,
        length,
        crc,
    });
    (head, any::<u64>(), bytes()).prop_map(|(head, position, bytes)| Chunk { head, position, bytes })
}

fn request() -> impl Strategy<Value = Request> {
    let append = (vote(), last(), prop::collection::vec(entry(), 0..4), last()).prop_map(
        |(vote, prev_log_id, entries, leader_commit)| {
            Request::AppendEntries(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
        },
    );
    let vote_request = || {
        (vote(), last(), any::<bool>()).prop_map(|(vote, last_log_id, is_transfer)| Candidacy {
            vote,
            last_log_id,
            is_transfer,
        })
    };
    let transfer = (vote(), any::<u64>(), last())
        .prop_map(|(from, to, last)| Request::TransferLeader(TransferLeaderRequest::new(from, to, last)));
    prop_oneof![
        append,
        vote_request().prop_map(Request::Vote),
        vote_request().prop_map(Request::PreVote),
        chunk().prop_map(Request::SnapshotChunk),
        transfer
    ]
}

fn response() -> impl Strategy<Value = Response> {
    let append =
        prop_oneof![Just(AppendReply::Success), Just(AppendReply::Conflict), vote().prop_map(AppendReply::HigherVote),];
    let vote_response = (vote(), any::<bool>(), last()).prop_map(|(vote, vote_granted, last_log_id)| VoteResponse {
        vote,
        vote_granted,
        last_log_id,
    });
    let chunk = prop_oneof![
        any::<u64>().prop_map(|bytes| ChunkReply::Received { bytes }),
        vote().prop_map(|vote| ChunkReply::Installed(SnapshotResponse::new(vote))),
    ];
    let transfer = prop_oneof![
        Just(Ok(())),
        (vote(), vote()).prop_map(|(expected, actual)| Err(TransferLeaderError::VoteChanged { expected, actual })),
        (last(), last()).prop_map(|(expected, actual)| Err(TransferLeaderError::LogNotFlushed { expected, actual })),
    ];
    prop_oneof![
        append.prop_map(Response::AppendEntries),
        vote_response.prop_map(Response::Vote),
        chunk.prop_map(Response::SnapshotChunk),
        transfer.prop_map(Response::TransferLeader),
    ]
}

proptest! {
    #[test]
    fn calls_round_trip_and_a_part_of_one_is_refused_or_shorter(request in request()) {
        let bytes = Bytes::from(encode_request(&request));
        let decoded = decode_request(&bytes).expect("encoded a moment ago");
        prop_assert_eq!(format!("{decoded:?}"), format!("{request:?}"));
        for end in 0..bytes.len() {
            // Entries and the bytes of a snapshot reach to the end of the message, whose length the frame has.
            if let Ok(part) = decode_request(&bytes.slice(..end)) {
                let is_open = matches!(part, Request::AppendEntries(_) | Request::SnapshotChunk(_));
                prop_assert!(is_open && encode_request(&part) == bytes[..end]);
            }
        }
    }

    #[test]
    fn replies_round_trip_and_a_part_of_one_is_refused(response in response()) {
        let mut bytes = encode_response(&response);
        let decoded = decode_response(&bytes).expect("encoded a moment ago");
        prop_assert_eq!(format!("{decoded:?}"), format!("{response:?}"));
        for end in 0..bytes.len() {
            prop_assert!(decode_response(&bytes[..end]).is_err());
        }
        bytes.push(0);
        prop_assert!(decode_response(&bytes).is_err());
    }

    #[test]
    fn a_damaged_message_never_panics(request in request(), response in response(), at: prop::sample::Index, with: u8) {
        for mut bytes in [encode_request(&request), encode_response(&response)] {
            let at = at.index(bytes.len());
            bytes[at] ^= with;
            let _ = decode_response(&bytes);
            let _ = decode_request(&bytes.into());
        }
    }
}

#[test]
fn a_message_of_a_newer_version_is_refused_with_a_clear_error() {
    let error = decode_request(&Bytes::from_static(&[1, 0])).expect_err("newer");
    assert!(error.to_string().contains("newer version"), "{error}");
}
