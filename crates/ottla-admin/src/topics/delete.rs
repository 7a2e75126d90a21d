//! Deletes topics.

use std::ops::RangeInclusive;

use ottla_protocol::messages::DeleteTopicsRequest;

use super::topic_name;
use crate::{Admin, Rejection, Result};

/// Version 6 only moves the names to another field.
const VERSIONS: RangeInclusive<i16> = 1..=5;

impl Admin {
    /// Deletes topics with all their records. Returns each name with its rejection, if any; rejected topics are not retried.
    pub async fn delete_topics(&self, topics: &[String]) -> Result<Vec<(String, Option<Rejection>)>> {
        self.retrying(|| self.send_delete_topics(topics)).await
    }

    /// Like [`Admin::delete_topics`], but retries after a transient rejection, and fails with the first permanent one.
    pub async fn delete_topics_or_fail(&self, topics: &[String]) -> Result<()> {
        self.retrying(|| async {
            let outcomes = self.send_delete_topics(topics).await?;
            outcomes.into_iter().find_map(|(_, rejection)| rejection).map_or(Ok(()), |rejection| Err(rejection.into()))
        })
        .await
    }

    async fn send_delete_topics(&self, topics: &[String]) -> Result<Vec<(String, Option<Rejection>)>> {
        let names = topics.iter().map(|topic| topic_name(topic)).collect();
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(self.timeout_ms());
        let response = self.cluster.controller().await?.call(VERSIONS, &request).await?;
        let outcomes = response.responses.iter().map(|result| {
            let topic = result.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
            (topic, Rejection::of(result.error_code, result.error_message.as_ref()))
        });
        Ok(outcomes.collect())
    }
}
