//! Lists the jobs whose progress, reason or outcome has changed, as far as their queue remembers.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use ottla_base::CollectMap as _;
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::{Job, QueueName};
use crate::{Admin, Result, queues};

/// The last known change of each partition. As a text it is `PARTITION:NUMBER,...`. A partition that it lacks is listed from its beginning.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeCursor(BTreeMap<i32, u64>);

/// Some changes.
#[derive(Debug, Clone)]
pub struct Changes {
    /// The jobs as they are now, without their records. Within a partition, the one that has changed last comes last.
    pub jobs: Vec<Job>,
    /// The place after them.
    pub cursor: ChangeCursor,
}

impl Admin {
    /// Up to `count` jobs of each partition that have changed after `cursor`; without one, only the cursor of this moment. Errors:
    /// [`queues::Error::UnknownQueue`].
    pub async fn list_changes(
        &self,
        queue: &QueueName,
        cursor: Option<&ChangeCursor>,
        count: usize,
    ) -> Result<Changes> {
        let topic = self.topic(&queue.topic).await?;
        let action = |partition| {
            let after = cursor.map(|cursor| cursor.0.get(&partition).copied().unwrap_or(0));
            (partition, QueueAction::ListChanges { after, count })
        };
        let actions = topic.partition_numbers().into_iter().map(action).collect_map();
        let replies = self.run_commands(&queue.group, &topic, actions).await?;

        let mut changes = Changes { jobs: Vec::new(), cursor: ChangeCursor::default() };
        for (partition, reply) in replies {
            let QueueReply::Changes { jobs, last } = reply else { continue };
            changes.jobs.extend(jobs.into_iter().filter_map(|status| Job::new(&topic.name, partition, status)));
            changes.cursor.0.insert(partition, last);
        }
        if changes.cursor.0.is_empty() {
            return Err(queues::Error::UnknownQueue(queue.clone()).into());
        }
        Ok(changes)
    }
}

impl fmt::Display for ChangeCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().map(|(partition, last)| format!("{partition}:{last}"))).join(","))
    }
}

impl FromStr for ChangeCursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<ChangeCursor, &'static str> {
        let mut cursor = ChangeCursor::default();
        for part in text.split(',') {
            let parsed =
                part.split_once(':').and_then(|(partition, last)| partition.parse().ok().zip(last.parse().ok()));
            let (partition, last) = parsed.ok_or("the cursor is not one that this route has returned")?;
            cursor.0.insert(partition, last);
        }
        Ok(cursor)
    }
}
