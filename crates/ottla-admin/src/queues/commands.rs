//! Sends the commands of `ottla_protocol::queue` to the leaders of a topic.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{PartitionIndex, TopicId};
use ottla_client::Retry;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::queue::{self, COMMANDS_MAX, QueueAction, QueueCommand, QueueReply};
use ottla_protocol::{ApiKey, ErrorCode};

use crate::topics::Topic;
use crate::{Admin, Error, Rejection, Result, TopicPartition};

const VERSIONS: RangeInclusive<i16> = 1..=2;

/// The time for which a report waits for a leader, which may be new, or still loading its queues.
const REPORT_WAIT: Duration = Duration::from_secs(2);

/// An action for each of some partitions.
pub(super) type Actions = BTreeMap<i32, QueueAction>;

impl Admin {
    /// Runs `actions` on the queues of `group` in `topic`, whose metadata was just fetched. Errors: the first of any partition; the others
    /// may have been carried out.
    pub(super) async fn run_commands(
        &self,
        group: &str,
        topic: &Topic,
        actions: Actions,
    ) -> Result<BTreeMap<i32, QueueReply>> {
        let outcomes = self.repeat_commands(group, topic, actions, self.timeout()).await.into_iter();
        let named = |partition, error: Error| error.about(TopicPartition::new(&topic.name, partition));
        outcomes
            .map(|(partition, outcome)| Ok((partition, outcome.map_err(|error| named(partition, error))?)))
            .collect()
    }

    /// Like [`Admin::run_commands`], for reports: a partition whose leader is unavailable has no reply.
    pub(super) async fn try_commands(
        &self,
        group: &str,
        topic: &Topic,
        actions: Actions,
    ) -> Result<BTreeMap<i32, Option<QueueReply>>> {
        let outcomes = self.repeat_commands(group, topic, actions, REPORT_WAIT.min(self.timeout())).await.into_iter();
        let reply = |(partition, outcome)| match outcome {
            Ok(reply) => Ok((partition, Some(reply))),
            Err(error) if may_pass(&error) => Ok((partition, None)),
            Err(error) => Err(error),
        };
        outcomes.map(reply).collect()
    }

    async fn repeat_commands(
        &self,
        group: &str,
        topic: &Topic,
        mut pending: Actions,
        within: Duration,
    ) -> BTreeMap<i32, Result<QueueReply>> {
        let mut retry = Retry::within(within);
        let mut outcomes: BTreeMap<i32, Result<QueueReply>> = BTreeMap::new();
        loop {
            let mut requests = Vec::new();
            for (leader, partitions) in self.cluster.by_leader(&topic.name, pending.keys().copied()) {
                for partitions in partitions.chunks(COMMANDS_MAX) {
                    let command = |partition: &i32| QueueCommand {
                        group_id: group.to_owned(),
                        topic_id: TopicId(topic.id),
                        partition: PartitionIndex(*partition),
                        action: pending[partition].clone(),
                    };
                    requests.push(self.send_commands(leader, partitions.iter().map(command).collect()));
                }
            }
            outcomes.extend(join_all(requests).await.into_iter().flatten());
            pending.retain(|partition, _| outcomes.get(partition).is_some_and(Result::is_err));
            let is_hopeless = outcomes.values().any(|outcome| outcome.as_ref().is_err_and(|error| !may_pass(error)));
            let may_run_twice = pending.iter().any(|(partition, action)| {
                matches!(action, QueueAction::Reopen(_))
                    && matches!(&outcomes[partition], Err(Error::Network(error)) if error.is_abandoned())
            });
            if pending.is_empty() || is_hopeless || may_run_twice || !retry.pause().await {
                return outcomes;
            }
            self.cluster.refresh(&[&topic.name]).await;
        }
    }

    /// If the whole request fails, the first partition gets its error, and the others one that says that their leader is unavailable.
    async fn send_commands(
        &self,
        leader: Option<BrokerId>,
        commands: Vec<QueueCommand>,
    ) -> Vec<(i32, Result<QueueReply>)> {
        let call = async {
            let response = self.connect_to_leader(leader).await?.call(VERSIONS, &queue::request_of(&commands)).await?;
            // Kafka takes the request for one that lacks a group.
            let Some(results) = queue::results_of(&response) else {
                let rejection = Rejection::of(response.error_code, response.error_message.as_ref());
                let is_misread = |it: &Rejection| it.code() == Some(ErrorCode::InvalidRequest);
                return Err(rejection.filter(|it| !is_misread(it)).map_or(Error::NotOttla, Error::from));
            };
            (results.len() == commands.len()).then_some(results).ok_or(Error::InvalidResponse(ApiKey::ShareAcknowledge))
        };
        let error_of =
            |code| Rejection::of(code, None).map_or(Error::InvalidResponse(ApiKey::ShareAcknowledge), Error::from);
        let outcomes: Vec<Result<QueueReply>> = match call.await {
            Ok(results) => results.into_iter().map(|result| result.map_err(error_of)).collect(),
            Err(error) => [error].into_iter().chain((1..commands.len()).map(|_| Error::no_leader())).map(Err).collect(),
        };
        commands.iter().map(|command| command.partition.0).zip(outcomes).collect()
    }
}

/// The topic is known to exist, so a leader that does not know it is only behind.
fn may_pass(error: &Error) -> bool {
    error.is_network_failure() || error.rejection().is_some_and(Rejection::is_retriable)
}
