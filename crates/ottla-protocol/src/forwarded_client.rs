//! [`ForwardedClient`]: the field of ApiVersions with which a broker says that the rest of its connection acts for one of its clients.
//!
//! A broker that ignored the field would serve the client with the rights of the broker. So the response confirms it.

use std::net::SocketAddr;

use bytes::Bytes;
use ottla_base::Principal;
use serde::{Deserialize, Serialize};

use crate::messages::{ApiVersionsRequest, ApiVersionsResponse};
use crate::{BrokerProof, json_field, tags};

/// A client that another broker has authenticated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardedClient {
    /// The client's principal.
    pub principal: Principal,
    /// The client's address.
    pub address: SocketAddr,
    /// The proof that the sender is a broker of the cluster.
    pub proof: BrokerProof,
}

impl ForwardedClient {
    /// Adds the field to `request`, which needs version 3 or later.
    pub fn add_to(&self, request: ApiVersionsRequest) -> ApiVersionsRequest {
        request.with_unknown_tagged_field(tags::FORWARDED_CLIENT, json_field::encode(self))
    }

    /// The client that `request` names.
    pub fn of(request: &ApiVersionsRequest) -> Option<ForwardedClient> {
        json_field::decode(&request.unknown_tagged_fields, tags::FORWARDED_CLIENT)
    }

    /// Confirms in `response` that the connection now has the rights of the client.
    pub fn confirm(response: ApiVersionsResponse) -> ApiVersionsResponse {
        response.with_unknown_tagged_field(tags::FORWARDED_CLIENT, Bytes::new())
    }

    /// Returns true if `response` has the confirmation.
    pub fn is_confirmed(response: &ApiVersionsResponse) -> bool {
        response.unknown_tagged_fields.contains_key(&tags::FORWARDED_CLIENT)
    }
}
