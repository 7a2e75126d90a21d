//! [`Partitioner`]: chooses the partition of a record.
//!
//! Source: Kafka `BuiltInPartitioner`, `Utils.murmur2`: a key always goes to the partition that Kafka's Java producer would choose.

/// Hashes keys, and sticks to one partition for records without a key (KIP-480).
#[derive(Debug)]
pub(super) struct Partitioner {
    /// At least 1.
    partition_count: i32,
    sticky: i32,
}

impl Partitioner {
    pub(super) fn new(partition_count: i32) -> Partitioner {
        Partitioner { partition_count, sticky: 0 }
    }

    pub(super) fn partition_count(&self) -> i32 {
        self.partition_count
    }

    pub(super) fn set_partition_count(&mut self, partition_count: i32) {
        *self = Partitioner { partition_count, sticky: self.sticky % partition_count };
    }

    pub(super) fn partition(&self, key: Option<&[u8]>) -> i32 {
        key.map_or(self.sticky, |key| (murmur2(key) & i32::MAX) % self.partition_count)
    }

    /// Moves records without a key on to the next partition.
    pub(super) fn rotate(&mut self) {
        self.sticky = (self.sticky + 1) % self.partition_count;
    }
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
            assert!((0..7).contains(&Partitioner::new(7).partition(Some(&n.to_be_bytes()))));
        }
    }

    #[test]
    fn only_records_without_a_key_rotate_over_the_partitions() {
        let mut partitioner = Partitioner::new(3);
        for sticky in [0, 1, 2, 0] {
            assert_eq!(partitioner.partition(None), sticky);
            assert_eq!(partitioner.partition(Some(b"abc")), 479_470_107 % 3);
            partitioner.rotate();
        }
    }
}
