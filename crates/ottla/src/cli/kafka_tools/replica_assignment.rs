//! Parses the value of `kafka-topics.sh --replica-assignment`.

use anyhow::{Context as _, ensure};
use ottla_admin::text::list;

use super::duplicates;

/// Parses `1:2,2:3` into the replicas of each partition from 0 on. The error messages are those of Kafka's tool.
pub(super) fn parse(text: &str) -> anyhow::Result<Vec<Vec<i32>>> {
    let mut partitions: Vec<Vec<i32>> = Vec::new();
    for (index, brokers) in text.split_terminator(',').enumerate() {
        let id = |id: &str| id.trim().parse().ok().with_context(|| format!("For input string: \"{}\"", id.trim()));
        let ids: Vec<i32> = brokers.split(':').map(id).collect::<anyhow::Result<_>>()?;
        let twice = duplicates(&ids);
        ensure!(twice.is_empty(), "Partition replica lists may not contain duplicate entries: {}", list(&twice));
        let is_alike = partitions.first().is_none_or(|first| first.len() == ids.len());
        ensure!(is_alike, "Partition {index} has different replication factor: {ids:?}");
        partitions.push(ids);
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colons_separate_replicas_and_commas_partitions() {
        assert_eq!(parse("1 : 2, 3:1,").unwrap(), [[1, 2], [3, 1]]);
        for wrong in ["1:1", "1:2,3", "1,,2", "a", "1;2"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
