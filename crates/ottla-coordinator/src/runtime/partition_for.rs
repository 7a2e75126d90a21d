//! [`partition_for`]: the partition that holds the records of a group or of a transactional id.

use ottla_base::PartitionIndex;

use crate::java;

/// The partition of `key` among `partitions`, which is at least 1: the absolute value of Java's string hash, modulo `partitions`.
/// Source: Kafka `GroupCoordinatorService.partitionFor`, `Utils.abs`.
pub fn partition_for(key: &str, partitions: i32) -> PartitionIndex {
    assert!(partitions > 0, "a topic has partitions");
    // `i32::MIN` has no absolute value and counts as 0.
    PartitionIndex(java::string_hash(key).checked_abs().unwrap_or(0) % partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_the_one_that_kafka_computes() {
        let check =
            |group_id, expected| assert_eq!(partition_for(group_id, 50), PartitionIndex(expected), "{group_id}");
        check("", 0);
        // "abc".hashCode() is 96354, "hello world".hashCode() 1794106052.
        check("abc", 4);
        check("hello world", 2);
        // Its hash is Integer.MIN_VALUE, which has no absolute value.
        check("polygenelubricants", 0);
        // The hash is -1808118735: its absolute value counts, not the hash with the sign bit cleared.
        check("String", 35);
    }

    #[test]
    fn hash_counts_utf_16_units() {
        // U+1F600 is d83d de00 in UTF-16: 0xd83d * 31 + 0xde00 = 1772899.
        assert_eq!(partition_for("\u{1f600}", 1_000_000_000), PartitionIndex(0xd83d * 31 + 0xde00));
    }
}
