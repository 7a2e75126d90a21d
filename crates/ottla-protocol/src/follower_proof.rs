//! The field by which a leader recognises that a Fetch is a replica's: an HMAC that only the cluster's nodes can make. A client cannot pose
//! as a follower and move the high watermark past the records that the follower has.
//!
//! It is in the request's `ReplicaState`, and covers the fields there. Kafka has no such field: it authorizes brokers by their principal.

use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;

use crate::messages::fetch_request::ReplicaState;
use crate::tags;

/// Keeps this HMAC apart from any other with the same secret.
const PURPOSE: &[u8] = b"ottla: fetch of a follower";

/// The same proof with the ids that it covers, for other requests that only brokers may send.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerProof {
    broker_id: i32,
    broker_epoch: i64,
    hmac: [u8; 32],
}

impl BrokerProof {
    /// The proof of the broker `broker_id` in the epoch `broker_epoch`.
    pub fn new(secret: &[u8; 32], broker_id: i32, broker_epoch: i64) -> BrokerProof {
        BrokerProof { broker_id, broker_epoch, hmac: follower_proof(secret, broker_id, broker_epoch) }
    }

    /// Returns true if the proof was made with `secret`.
    pub fn is_valid(&self, secret: &[u8; 32]) -> bool {
        is_follower_proof(secret, self.broker_id, self.broker_epoch, &self.hmac)
    }
}

/// Adds the proof to `replica`, which has the follower's id and epoch.
pub fn prove_follower(secret: &[u8; 32], replica: ReplicaState) -> ReplicaState {
    let proof = follower_proof(secret, replica.replica_id.0, replica.replica_epoch);
    replica.with_unknown_tagged_field(tags::FOLLOWER_PROOF, Bytes::copy_from_slice(&proof))
}

/// True if `replica` has the proof that was made with `secret` for its id and epoch.
pub fn is_proven_follower(secret: &[u8; 32], replica: &ReplicaState) -> bool {
    let proof = replica.unknown_tagged_fields.get(&tags::FOLLOWER_PROOF);
    proof.is_some_and(|proof| is_follower_proof(secret, replica.replica_id.0, replica.replica_epoch, proof))
}

/// The proof itself, for the follower `broker_id` in the epoch `broker_epoch`.
pub fn follower_proof(secret: &[u8; 32], broker_id: i32, broker_epoch: i64) -> [u8; 32] {
    hmac(secret, broker_id, broker_epoch).finalize().into_bytes().into()
}

/// True if `proof` is that of [`follower_proof`].
pub fn is_follower_proof(secret: &[u8; 32], broker_id: i32, broker_epoch: i64, proof: &[u8]) -> bool {
    hmac(secret, broker_id, broker_epoch).verify_slice(proof).is_ok()
}

fn hmac(secret: &[u8; 32], broker_id: i32, broker_epoch: i64) -> Hmac<Sha256> {
    let mut hmac = Hmac::new_from_slice(secret).expect("a key may have any length");
    hmac.update(PURPOSE);
    hmac.update(&broker_id.to_be_bytes());
    hmac.update(&broker_epoch.to_be_bytes());
    hmac
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_holds_for_one_follower_epoch_and_secret() {
        let replica = |id: i32, epoch| ReplicaState::default().with_replica_id(id.into()).with_replica_epoch(epoch);
        let proven = prove_follower(&[1; 32], replica(5, 77));
        assert!(is_proven_follower(&[1; 32], &proven));
        assert!(!is_proven_follower(&[2; 32], &proven));
        let proof = proven.unknown_tagged_fields[&tags::FOLLOWER_PROOF].clone();
        for other in [replica(6, 77), replica(5, 78)] {
            assert!(!is_proven_follower(&[1; 32], &other), "it has no proof");
            assert!(!is_proven_follower(
                &[1; 32],
                &other.with_unknown_tagged_field(tags::FOLLOWER_PROOF, proof.clone())
            ));
        }
        let cut = replica(5, 77).with_unknown_tagged_field(tags::FOLLOWER_PROOF, proof.slice(..31));
        assert!(!is_proven_follower(&[1; 32], &cut));
    }
}
