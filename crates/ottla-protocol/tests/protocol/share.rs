//! The messages of share groups: the fields that differ between their versions, and those that Ottla adds.

use bytes::Bytes;
use ottla_protocol::messages::describe_share_group_offsets_response::*;
use ottla_protocol::messages::share_fetch_response::{PartitionData, ShareFetchableTopicResponse};
use ottla_protocol::messages::*;
use ottla_protocol::share::RECORD_LIMIT;
use ottla_protocol::{ApiKey, Malformed, Request, RequestHeader, Response, tags};

fn body_of<R: Request>(request: &R, api_version: i16) -> Option<Bytes> {
    let header = RequestHeader { api_key: R::KEY, api_version, correlation_id: 1, client_id: None };
    let mut frame = request.encode(&header).ok()?.into_bytes();
    RequestHeader::decode(&mut frame).expect("it begins with one");
    Some(frame)
}

fn sent_and_read<R: Response>(response: &R, version: i16) -> R {
    R::decode(version, response.encode(version, 1).expect("exists").into_bytes()).expect("reads back").1
}

#[test]
fn the_new_fields_of_requests_have_their_place_in_kafkas_schemas() {
    let body = Bytes::from([&b"\x02g\x02m"[..], &[0; 20], b"\0\0\0\x09\x01\x01\x01\x01\0"].concat());
    let fetch = ShareFetchRequest::decode(2, body.clone()).expect("it is well-formed");
    assert_eq!((fetch.batch_size, fetch.share_acquire_mode, fetch.is_renew_ack), (9, RECORD_LIMIT, true));
    assert_eq!(body_of(&fetch, 2), Some(body));

    let body = Bytes::from_static(b"\x02g\x02m\0\0\0\x07\x01\x01\0");
    let acknowledge = ShareAcknowledgeRequest::decode(2, body.clone()).expect("it is well-formed");
    assert_eq!((acknowledge.share_session_epoch, acknowledge.is_renew_ack), (7, true));
    assert_eq!(body_of(&acknowledge, 2), Some(body));
}

#[test]
fn version_1_leaves_out_the_acquire_mode_and_cannot_renew() {
    let plain = ShareFetchRequest::default();
    assert_eq!(body_of(&plain.clone().with_share_acquire_mode(RECORD_LIMIT), 1), body_of(&plain, 1));
    assert_eq!(body_of(&plain.with_is_renew_ack(true), 1), None);
    assert_eq!(body_of(&ShareAcknowledgeRequest::default().with_is_renew_ack(true), 1), None);
}

#[test]
fn the_new_fields_of_responses_are_only_in_the_versions_that_have_them() {
    let acknowledged = ShareAcknowledgeResponse::default().with_acquisition_lock_timeout_ms(9);
    let frame = acknowledged.encode(2, 1).expect("exists").into_bytes();
    assert_eq!(frame[5..], *b"\0\0\0\0\0\0\0\0\0\0\x09\x01\x01\0");
    assert_eq!(sent_and_read(&acknowledged, 2), acknowledged);
    assert_eq!(sent_and_read(&acknowledged, 1), ShareAcknowledgeResponse::default());
    let longer = ShareAcknowledgeResponse::decode(2, [&frame[..], b"x"].concat().into());
    assert!(matches!(longer, Err(Malformed::Trailing { bytes: 1, .. })), "{longer:?}");

    let described = |lag| {
        let partition = DescribeShareGroupOffsetsResponsePartition::default().with_start_offset(5).with_lag(lag);
        let topic = DescribeShareGroupOffsetsResponseTopic::default().with_partitions(vec![partition]);
        let group = DescribeShareGroupOffsetsResponseGroup::default().with_topics(vec![topic]);
        DescribeShareGroupOffsetsResponse::default().with_groups(vec![group])
    };
    assert_eq!(sent_and_read(&described(7), 1).groups[0].topics[0].partitions[0].lag, 7);
    assert_eq!(sent_and_read(&described(7), 0), described(-1));
}

#[test]
fn calls_about_queues_survive_in_both_versions() {
    let call = Bytes::from(vec![7; 100_000]);
    let request = ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::QUEUE_CALLS, call.clone());
    let response = ShareAcknowledgeResponse::default().with_unknown_tagged_field(tags::QUEUE_CALLS, call);
    for version in ApiKey::ShareAcknowledge.codec_versions() {
        let body = body_of(&request, version).expect("exists");
        assert_eq!(ShareAcknowledgeRequest::decode(version, body).as_ref(), Ok(&request));
        assert_eq!(sent_and_read(&response, version), response);
    }
}

#[test]
fn a_share_fetch_response_sends_record_data_without_copying() {
    let records = Bytes::from(vec![7; 5000]);
    let partition = PartitionData::default().with_records(Some(records.clone()));
    let topic = ShareFetchableTopicResponse::default().with_partitions(vec![partition]);
    let response = ShareFetchResponse::default().with_responses(vec![topic]);
    assert_eq!(ApiKey::ShareFetch.codec_versions(), 1..=2);
    for version in 1..=2 {
        let encoded = response.encode(version, 1).expect("exists");
        assert!(encoded.chunks().any(|chunk| chunk.as_ptr() == records.as_ptr()));
        assert_eq!(sent_and_read(&response, version), response);
    }
}
