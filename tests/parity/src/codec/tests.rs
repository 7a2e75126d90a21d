use super::*;

fn request(api: &str, version: i16, text: &str) -> Result<Vec<u8>> {
    let defaults = Fields::from([("groupId".to_owned(), "g".into())]);
    Codec::new(&Protocol::read()?, api, version)?.request(&text.parse()?, &defaults)
}

/// Returns the response or the error as text. `rest` follows the correlation id.
fn response(api: &str, version: i16, rest: &[u8]) -> String {
    let protocol = Protocol::read().unwrap();
    let decoded = Codec::new(&protocol, api, version).unwrap().response(&[&[0, 0, 0, 7], rest].concat(), 7);
    decoded.map_or_else(|error| format!("{error:#}"), |response| response.to_string())
}

fn encoded_batch(text: &str) -> Vec<u8> {
    batch::encode(&text.parse().unwrap()).unwrap()
}

#[test]
fn a_request_has_the_fields_and_the_lengths_of_its_version() {
    let text = "{generationId: 2, groupInstanceId: i}";
    assert_eq!(request("Heartbeat", 0, text).unwrap(), b"\0\x01g\0\0\0\x02\0\0");
    assert_eq!(request("Heartbeat", 4, text).unwrap(), b"\x02g\0\0\0\x02\x01\x02i\0");
}

#[test]
fn a_tagged_field_is_sent_unless_it_has_its_default() {
    let plain = request("Fetch", 12, "{clusterId: null}").unwrap();
    let tagged = request("Fetch", 12, "{clusterId: c}").unwrap();
    assert_eq!(tagged, [plain.strip_suffix(&[0]).unwrap(), b"\x01\0\x02\x02c"].concat());
}

#[test]
fn a_request_that_its_definition_does_not_allow_is_refused() {
    for text in ["{group: g}", "{groupId: null}", "{groupId: [g]}", "{generationId: 2147483648}"] {
        assert!(request("Heartbeat", 4, text).is_err(), "{text}");
    }
}

#[test]
fn a_response_shows_figures_named_errors_and_unknown_tags_but_no_defaults() {
    assert_eq!(response("Heartbeat", 1, &[0; 6]), "{}");
    assert_eq!(response("Heartbeat", 0, &[0, 27]), "{errorCode: REBALANCE_IN_PROGRESS}");
    assert_eq!(response("Heartbeat", 4, &[0, 0, 0, 0, 0, 0, 0, 1, 9, 1, 0]), "{unknownTags: [9]}");
    assert_eq!(response("FindCoordinator", 0, &[0; 12]), "{nodeId: 0, port: 0}");
}

#[test]
fn a_malformed_response_is_refused() {
    assert_eq!(response("Heartbeat", 0, &[0; 3]), "1 bytes are left over");
    assert_eq!(response("SaslHandshake", 0, &[0, 0, 255, 255, 255, 255]), "response: mechanisms: must not be null");
    assert_eq!(response("Produce", 9, &[0, 1, 0, 0, 0, 0, 1, 0, 1, 1]), "response: this version has no nodeEndpoints");
    assert_eq!(response("Heartbeat", 4, &[0, 0, 0, 0, 0, 0, 0, 2, 9, 0, 8, 0]), "response: tag 8 is out of order");
}

#[test]
fn a_batch_is_read_back_and_one_that_is_cut_off_is_passed_over() {
    let bytes = encoded_batch("[{values: [a, null], keys: [null, k], timestamps: [9, 5]}, {values: [b], length: 65}]");
    let expected = "[{leaderEpoch: -1, offsets: [0, 1], timestamps: [9, 5], keys: [null, k], values: [a, null]}]";
    assert_eq!(batch::decode(&bytes).unwrap().to_string(), expected);
}

#[test]
fn a_spoiled_batch_is_refused() {
    for spoiled in ["crc: 1", "count: 0", "count: 2", "magic: 1", "attributes: 1", "attributes: 32"] {
        assert!(batch::decode(&encoded_batch(&format!("{{values: [a], {spoiled}}}"))).is_err(), "{spoiled}");
    }
}
