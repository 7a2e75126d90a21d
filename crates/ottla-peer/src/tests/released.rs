//! Messages between nodes of the last release, recorded from a cluster of it. This version reads each, and writes it so that the release
//! finds all that it wrote itself.
//!
//! A line of `released_messages.txt` has the key, the direction and the body, which is JSON or else hexadecimal.

use bytes::Bytes;
use ottla_base::BrokerId;
use ottla_controller::{Answer, FeedRequest, Heartbeat, HeartbeatAnswer, QuorumRequest, QuorumResponse};
use ottla_metadata::{Request, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::HandshakeRequest;
use crate::messages::{
    Decided, GREETING, HEARTBEAT, HandshakeResponse, METADATA, QUORUM_CALL, QUORUM_REQUEST, SUBMISSION, decode_answer,
    decode_call, decode_piece, encode_answer, encode_call, encode_piece,
};

/// True if `written` has every field of `recorded`. A reader ignores the others.
fn covers(written: &Value, recorded: &Value) -> bool {
    match (written, recorded) {
        (Value::Object(written), Value::Object(recorded)) => {
            recorded.iter().all(|(name, value)| written.get(name).is_some_and(|written| covers(written, value)))
        }
        _ => written == recorded,
    }
}

fn check_json<T: Serialize + DeserializeOwned>(body: &str) {
    let message: T = serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {body}"));
    let written = serde_json::to_value(message).expect("it has a text");
    assert!(covers(&written, &body.parse().expect("JSON")), "{body}\n{written}");
}

fn check_bytes(hex: &str, rewrite: impl FnOnce(Bytes) -> Vec<u8>) {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
    let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
    assert_eq!(rewrite(bytes.clone().into()), bytes);
}

#[test]
fn messages_of_the_last_release_are_read_and_written_alike() {
    for line in include_str!("released_messages.txt").lines() {
        let [key, direction, body] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        match (key.parse().expect("a key"), direction) {
            (GREETING, "call") => check_json::<HandshakeRequest>(body),
            (GREETING, "reply") => check_json::<HandshakeResponse>(body),
            (SUBMISSION, "call") => check_json::<Request>(body),
            (SUBMISSION, "reply") => check_json::<Decided<Answer<Response>>>(body),
            (QUORUM_REQUEST, "call") => check_json::<QuorumRequest>(body),
            (QUORUM_REQUEST, "reply") => check_json::<Decided<QuorumResponse>>(body),
            (HEARTBEAT, "call") => check_json::<Heartbeat>(body),
            (HEARTBEAT, "reply") => check_json::<Option<HeartbeatAnswer>>(body),
            (METADATA, "call") => check_json::<FeedRequest>(body),
            (METADATA, "reply") => check_bytes(body, |bytes| encode_piece(decode_piece(bytes).expect(line).as_ref())),
            (QUORUM_CALL, "call") => check_bytes(body, |bytes| {
                let (target, call) = decode_call(bytes).expect(line);
                encode_call(target, &call)
            }),
            (QUORUM_CALL, "reply") => check_bytes(body, |bytes| encode_answer(&decode_answer(BrokerId(1), bytes))),
            _ => panic!("{line}"),
        }
    }
}
