//! [`PartitionsFile`]: the JSON file in which Kafka's tools take partitions, and the replicas that they shall have.

use std::path::Path;

use anyhow::{Context as _, ensure};
use ottla_storage::disk::{OsDisk, read_file};
use serde::{Deserialize, Serialize};

/// The largest file that is read, in bytes.
pub(super) const FILE_LEN_MAX: u64 = 64 << 20;

/// The content of the file.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartitionsFile {
    #[serde(default = "PartitionsFile::version")]
    pub(super) version: i32,
    pub(super) partitions: Vec<ListedPartition>,
}

/// One partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ListedPartition {
    pub(super) topic: String,
    pub(super) partition: i32,
    /// The brokers, the preferred leader first. Empty where only partitions are named.
    #[serde(default)]
    pub(super) replicas: Vec<i32>,
    /// The log directory of each replica; `any` leaves it to the broker.
    #[serde(default)]
    pub(super) log_dirs: Vec<String>,
}

impl PartitionsFile {
    /// The only version of the format.
    pub(super) fn version() -> i32 {
        1
    }

    /// Reads the file. Errors: it cannot be read, is no such JSON, or names directories, which the cluster chooses itself.
    pub(super) fn read(path: &Path) -> anyhow::Result<PartitionsFile> {
        let name = path.display();
        let content = read_file(&OsDisk, path, FILE_LEN_MAX)?.with_context(|| format!("{name}: no such file"))?;
        PartitionsFile::parse(&content).with_context(|| name.to_string())
    }

    fn parse(content: &[u8]) -> anyhow::Result<PartitionsFile> {
        let file: PartitionsFile = serde_json::from_slice(content)?;
        ensure!(file.version == PartitionsFile::version(), "version {} is unknown", file.version);
        let mut directories = file.partitions.iter().flat_map(|partition| &partition.log_dirs);
        ensure!(
            directories.all(|directory| directory == "any"),
            "log_dirs are not served yet, except for \"any\": use `ottla partition relocate`"
        );
        Ok(file)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_kafkas_tools_is_read() {
        let partition = |replicas: &str| {
            let text = format!(r#"{{"version":1,"partitions":[{{"topic":"t","partition":3{replicas}}}]}}"#);
            PartitionsFile::parse(text.as_bytes()).map(|mut file| file.partitions.remove(0))
        };
        assert!(partition("").unwrap().replicas.is_empty());
        let moved = partition(r#","replicas":[3,1],"log_dirs":["any","any"]"#).unwrap();
        assert_eq!((moved.topic.as_str(), moved.partition, moved.replicas), ("t", 3, vec![3, 1]));
        assert!(partition(r#","replicas":[3],"log_dirs":["/data"]"#).is_err());
        assert!(PartitionsFile::parse(br#"{"version":2,"partitions":[]}"#).is_err());
        assert!(PartitionsFile::parse(b"t-3").is_err());
    }
}
