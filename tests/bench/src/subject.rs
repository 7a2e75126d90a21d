//! [`Subject`]: the servers that take turns.

use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Subject {
    Ottla,
    /// Another build of Ottla
    Baseline,
    Kafka,
    /// Redis; for queues, under BullMQ
    Redis,
    /// MirrorMaker 2, which writes to Ottla
    #[value(name = "mirrormaker")]
    MirrorMaker,
    /// The least work that any broker must do
    Floor,
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Subject::Ottla => "Ottla",
            Subject::Baseline => "baseline",
            Subject::Kafka => "Kafka",
            Subject::Redis => "Redis",
            Subject::MirrorMaker => "MirrorMaker",
            Subject::Floor => "floor",
        })
    }
}
