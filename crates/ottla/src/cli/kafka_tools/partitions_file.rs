//! [`PartitionsFile`]: the JSON file in which Kafka's tools take partitions, and their target replicas.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, ensure};
use ottla_admin::TopicPartition;
use ottla_admin::text::fields::{self, Misspelt};
use ottla_settings::decode_text;
use ottla_storage::disk::{OsDisk, read_file};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::tell;

/// The fields in the JSON files of all tools.
const FIELDS: &[&str] = &["version", "partitions", "topics"];
const ENTRY_FIELDS: &[&str] = &["topic", "partition", "replicas", "log_dirs", "offset"];

/// The largest file that is read, in bytes.
const FILE_LEN_MAX: u64 = 64 << 20;

/// The directory of a replica whose broker chooses it.
pub(super) const ANY_LOG_DIR: &str = "any";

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
    /// The log directory of each replica, or [`ANY_LOG_DIR`]. Empty if that applies to all.
    #[serde(default)]
    pub(super) log_dirs: Vec<String>,
}

impl PartitionsFile {
    /// The only version of the format.
    pub(super) fn version() -> i32 {
        1
    }

    /// The file with these replicas. `directory` names the log directory of a partition on a broker.
    pub(super) fn of(
        replicas: BTreeMap<TopicPartition, Vec<i32>>,
        directory: impl Fn(&TopicPartition, i32) -> Option<String>,
    ) -> PartitionsFile {
        let listed = |(name, replicas): (TopicPartition, Vec<i32>)| {
            let log_dirs = replicas.iter().map(|id| directory(&name, *id).unwrap_or_else(|| ANY_LOG_DIR.to_owned()));
            let log_dirs = log_dirs.collect();
            ListedPartition { topic: name.topic, partition: name.partition, replicas, log_dirs }
        };
        PartitionsFile { version: PartitionsFile::version(), partitions: replicas.into_iter().map(listed).collect() }
    }

    /// Reads the file. Errors: it cannot be read, or has the wrong format.
    pub(super) fn read(path: &Path) -> anyhow::Result<PartitionsFile> {
        read_json::<PartitionsFile>(path)?.checked()
    }

    pub(super) fn to_json(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string(self)?)
    }

    fn checked(self) -> anyhow::Result<PartitionsFile> {
        ensure!(self.version == PartitionsFile::version(), "Not supported version field value {}", self.version);
        for partition @ ListedPartition { replicas, log_dirs, .. } in &self.partitions {
            ensure!(
                replicas.len() == log_dirs.len() || log_dirs.iter().all(|path| path == ANY_LOG_DIR),
                "Size of replicas list {replicas:?} is different from size of log dirs list [{}] for partition {}",
                log_dirs.join(", "),
                partition.name()
            );
        }
        Ok(self)
    }
}

impl ListedPartition {
    pub(super) fn name(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.partition)
    }
}

/// Reads a file that an option names.
pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let name = path.display();
    let content = read_file(&OsDisk, path, FILE_LEN_MAX)?.with_context(|| format!("{name}: no such file"))?;
    let text = decode_text(&content).with_context(|| format!("{name} is not a text file in UTF-8"))?;
    // Kafka's tools ignore unknown fields, so this is no error.
    if let Err(misspelt) = check_names(&serde_json::from_str(&text).unwrap_or_default(), FIELDS) {
        tell(format_args!("WARN {name}: ignoring {misspelt}"));
    }
    serde_json::from_str(&text).with_context(|| name.to_string())
}

fn check_names(json: &Value, known: &[&'static str]) -> Result<(), Misspelt> {
    let Value::Object(object) = json else { return Ok(()) };
    fields::check(&Vec::from_iter(object.keys()), known)?;
    object.values().filter_map(Value::as_array).flatten().try_for_each(|entry| check_names(entry, ENTRY_FIELDS))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> anyhow::Result<PartitionsFile> {
        serde_json::from_str::<PartitionsFile>(text)?.checked()
    }

    #[test]
    fn a_file_of_kafkas_tools_is_read() {
        let partition = |replicas: &str| {
            let text = format!(r#"{{"version":1,"partitions":[{{"topic":"t","partition":3{replicas}}}]}}"#);
            parse(&text).map(|mut file| file.partitions.remove(0))
        };
        assert!(partition("").unwrap().replicas.is_empty());
        let moved = partition(r#","replicas":[3,1],"log_dirs":["any","/data"]"#).unwrap();
        assert_eq!(
            (moved.name(), moved.replicas, &*moved.log_dirs[1]),
            (TopicPartition::new("t", 3), vec![3, 1], "/data")
        );
        assert!(partition(r#","replicas":[3,1],"log_dirs":["/data"]"#).is_err());
        assert!(parse(r#"{"version":2,"partitions":[]}"#).is_err());
        assert!(parse("t-3").is_err());
    }

    #[test]
    fn a_misspelt_field_is_named() {
        let file = serde_json::json!({ "partitions": [{ "topic": "t", "logDirs": ["/data"] }] });
        assert!(check_names(&file, FIELDS).unwrap_err().to_string().ends_with("(did you mean `log_dirs`?)"));
    }
}
