//! Chooses the partition of a record.
//!
//! Source: Kafka `BuiltInPartitioner`, `Utils.murmur2`: a key always goes to the partition that Kafka's Java producer would choose.

use super::ProducerRecord;

/// The partition that `record` names, or else that of its key; `None` if any will do.
pub(super) fn partition_of(record: &ProducerRecord, partition_count: i32) -> Option<i32> {
    record.partition.or_else(|| Some(partition_of_key(record.key.as_deref()?, partition_count)))
}

/// The partition of the records with `key`.
pub fn partition_of_key(key: &[u8], partition_count: i32) -> i32 {
    (murmur2(key) & i32::MAX) % partition_count
}

fn murmur2(bytes: &[u8]) -> i32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;
    // Arithmetic wraps as it does in Java.
    let mut hash = SEED ^ bytes.len() as u32;
    let (words, rest) = bytes.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k = (k ^ (k >> R)).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ k;
    }
    if !rest.is_empty() {
        let tail = rest.iter().rev().fold(0, |tail, byte| tail << 8 | u32::from(*byte));
        hash = (hash ^ tail).wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    (hash ^ (hash >> 15)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cases of Kafka's own `UtilsTest.testMurmur2`.
    #[test]
    fn keys_hash_as_in_kafka() {
        let check = |key: &str, hash| assert_eq!(murmur2(key.as_bytes()), hash, "{key}");
        check("21", -973_932_308);
        check("foobar", -790_332_482);
        check("a-little-bit-long-string", -985_981_536);
        check("a-little-bit-longer-string", -1_486_304_829);
        check("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971);
        check("abc", 479_470_107);
    }

    #[test]
    fn every_key_has_a_partition() {
        for n in 0..1000_u32 {
            assert!((0..7).contains(&partition_of_key(&n.to_be_bytes(), 7)));
        }
    }
}
