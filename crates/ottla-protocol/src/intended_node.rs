//! [`IntendedNode`]: the fields that version 5 adds to a request of ApiVersions (KIP-1242).
//!
//! The codec ends at version 4. So these fields travel in a tagged field of the decoded request, and are moved between there and their
//! place on the wire, which is after the name and the version of the client's software.

use bytes::{Buf, BufMut, Bytes};

use crate::header::{compact_string, put_unsigned_varint, skip_tagged_fields, unsigned_varint};
use crate::messages::ApiVersionsRequest;
use crate::{ApiKey, tags};

/// The tag of the field, as an unsigned varint holds it.
const TAG: u32 = tags::INTENDED_NODE.cast_unsigned();

/// The fields of a client that names neither id: a null string, and -1.
const UNNAMED: &[u8] = &[0, 0xff, 0xff, 0xff, 0xff];

/// The node that a client means to connect to. It knows both ids, or none while it bootstraps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IntendedNode {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// The node's id.
    pub node_id: Option<i32>,
}

impl IntendedNode {
    /// The node that `request` names.
    pub fn of(request: &ApiVersionsRequest) -> IntendedNode {
        let fields = request.unknown_tagged_fields.get(&tags::INTENDED_NODE);
        fields.and_then(|fields| IntendedNode::decode(&mut fields.clone())).unwrap_or_default()
    }

    /// Has `request`, which must be sent in version 5, name this node.
    pub fn add_to(&self, request: ApiVersionsRequest) -> ApiVersionsRequest {
        request.with_unknown_tagged_field(tags::INTENDED_NODE, self.encode().into())
    }

    fn decode(bytes: &mut Bytes) -> Option<IntendedNode> {
        let cluster_id = compact_string(bytes)?.map(|id| String::from_utf8_lossy(&id).into_owned());
        Some(IntendedNode { cluster_id, node_id: Some(bytes.try_get_i32().ok()?).filter(|id| *id != -1) })
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_unsigned_varint(&mut out, self.cluster_id.as_ref().map_or(0, |id| id.len() + 1));
        out.put_slice(self.cluster_id.as_deref().unwrap_or_default().as_bytes());
        out.put_i32(self.node_id.unwrap_or(-1));
        out
    }
}

/// Returns true if requests of this API and version have the fields.
pub(crate) fn is_in(api: ApiKey, version: i16) -> bool {
    (api, version) == (ApiKey::ApiVersions, 5)
}

/// Turns a body of version 5 into one that the codec reads; `None` if it ends early.
pub(crate) fn from_wire(mut body: Bytes) -> Option<Bytes> {
    let mut out = take_software(&mut body)?;
    let fields = IntendedNode::decode(&mut body)?.encode();
    skip_tagged_fields(&mut body)?;
    if fields == UNNAMED {
        out.put_u8(0);
    } else {
        [1, TAG as usize, fields.len()].into_iter().for_each(|number| put_unsigned_varint(&mut out, number));
        out.put_slice(&fields);
    }
    Some(out.into())
}

/// Turns a body that the codec has written into one of version 5; `None` if it has other tagged fields.
pub(crate) fn to_wire(mut body: Bytes) -> Option<Vec<u8>> {
    let mut out = take_software(&mut body)?;
    let (count, tag, _size) = (unsigned_varint(&mut body)?, unsigned_varint(&mut body), unsigned_varint(&mut body));
    match (count, tag) {
        (0, _) => out.put_slice(UNNAMED),
        (1, Some(TAG)) => out.put_slice(&body),
        _ => return None,
    }
    out.put_u8(0);
    Some(out)
}

/// Takes the bytes of the first two fields.
fn take_software(body: &mut Bytes) -> Option<Vec<u8>> {
    let whole = body.clone();
    compact_string(body)?;
    compact_string(body)?;
    Some(whole[..whole.len() - body.len()].to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Request, RequestHeader};

    #[test]
    fn the_ids_have_their_place_in_kafkas_schema() {
        let header = RequestHeader { api_key: ApiKey::ApiVersions, api_version: 5, correlation_id: 1, client_id: None };
        let named = IntendedNode { cluster_id: Some("id".to_owned()), node_id: Some(7) };
        for (body, node) in [
            (&b"\x02a\x021\x03id\0\0\0\x07\0"[..], named),
            (b"\x02a\x021\0\xff\xff\xff\xff\0", IntendedNode::default()),
        ] {
            let request = ApiVersionsRequest::decode(5, body.into()).expect("it is well-formed");
            assert_eq!((request.client_software_version.as_str(), IntendedNode::of(&request)), ("1", node));
            assert!(request.encode(&header).expect("the version exists").into_bytes().ends_with(body));
        }
    }
}
