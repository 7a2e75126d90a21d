//! [`Options`]: the table, the meaning of its columns, and the relay's behaviour.

use std::time::Duration;

use crate::TableName;

/// The options of a [`Relay`](crate::Relay).
#[derive(Debug, Clone)]
pub struct Options {
    /// The outbox.
    pub table: TableName,
    /// The columns that are not to be detected.
    pub columns: ColumnNames,
    /// The text before each topic name. The default is Debezium's for Debezium's table, and otherwise empty.
    pub topic_prefix: Option<String>,
    /// The topics that may be written, where `*` stands for any text. If empty, all but internal ones.
    pub topics: Vec<String>,
    /// True if a NULL payload is a tombstone, and not an empty value.
    pub has_tombstones: bool,
    /// True if row security is meant to hide rows from the relay.
    pub visible_rows_only: bool,
    /// The age at which published rows are deleted. With zero they are deleted instead of marked.
    pub delete_after: Option<Duration>,
    /// The group id and transactional id that the relays of the table share. The default is derived from the table and its server.
    pub name: Option<String>,
    /// The pause between two reads that leave no rows behind.
    pub poll_interval: Duration,
    /// The time after which a relay that has died or hangs is replaced.
    pub session_timeout: Duration,
}

/// The names of columns, exactly as in the table.
#[derive(Debug, Clone, Default)]
pub struct ColumnNames {
    /// The record's topic.
    pub topic: Option<String>,
    /// The record's key.
    pub key: Option<String>,
    /// The record's value.
    pub payload: Option<String>,
    /// A boolean or a timestamp that the relay sets.
    pub published: Option<String>,
    /// Rises with each row of a key.
    pub order: Option<String>,
    /// The time at which the row was written.
    pub time: Option<String>,
    /// Each becomes a header with its name.
    pub headers: Vec<String>,
    /// Takes the reason that a row cannot be published. Without it, such a row stops the relay.
    pub set_aside: Option<String>,
}

#[cfg(test)]
impl Options {
    /// The defaults, for the table `outbox`.
    pub(crate) fn for_test() -> Options {
        Options {
            table: "outbox".parse().unwrap(),
            columns: ColumnNames::default(),
            topic_prefix: None,
            topics: Vec::new(),
            has_tombstones: false,
            visible_rows_only: false,
            delete_after: None,
            name: None,
            poll_interval: Duration::from_millis(100),
            session_timeout: Duration::from_secs(10),
        }
    }
}
