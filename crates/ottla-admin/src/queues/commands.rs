//! Sends the commands of `ottla_protocol::queue` to the leaders of a topic.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{CollectMap as _, PartitionIndex, TopicId};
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
        let actions = Vec::from_iter(actions);
        let outcomes = self.repeat_commands(group, topic, &actions, self.timeout()).await;
        let named = |partition, error: Error| error.about(TopicPartition::new(&topic.name, partition));
        let partitions = actions.into_iter().map(|(partition, _)| partition);
        partitions
            .zip(outcomes)
            .map(|(partition, outcome)| match outcome.map_err(|error| named(partition, error))? {
                QueueReply::Invalid(reason) if reason.starts_with(ottla_metadata::Topic::READ_ONLY) => {
                    Err(super::Error::Mirrored(topic.name.clone()).into())
                }
                reply => Ok((partition, reply)),
            })
            .collect()
    }

    /// Like [`Admin::run_commands`], for reports: a partition whose leader is unavailable has no reply.
    pub(super) async fn try_commands(
        &self,
        group: &str,
        topic: &Topic,
        actions: Actions,
    ) -> Result<BTreeMap<i32, Option<QueueReply>>> {
        let actions = Vec::from_iter(actions);
        let replies = self.try_listed_commands(group, topic, &actions).await?;
        Ok(actions.into_iter().map(|(partition, _)| partition).zip(replies).collect_map())
    }

    /// The same for a list, in which a partition may have many actions. The replies are in its order.
    pub(super) async fn try_listed_commands(
        &self,
        group: &str,
        topic: &Topic,
        actions: &[(i32, QueueAction)],
    ) -> Result<Vec<Option<QueueReply>>> {
        let outcomes = self.repeat_commands(group, topic, actions, REPORT_WAIT.min(self.timeout())).await;
        let reply = |outcome| match outcome {
            Ok(reply) => Ok(Some(reply)),
            Err(error) if may_pass(&error) => Ok(None),
            Err(error) => Err(error),
        };
        outcomes.into_iter().map(reply).collect()
    }

    /// Returns the last outcome of each of `actions`.
    pub(super) async fn repeat_commands(
        &self,
        group: &str,
        topic: &Topic,
        actions: &[(i32, QueueAction)],
        within: Duration,
    ) -> Vec<Result<QueueReply>> {
        let command = |index: &usize| QueueCommand {
            group_id: group.to_owned(),
            topic_id: TopicId(topic.id),
            partition: PartitionIndex(actions[*index].0),
            action: actions[*index].1.clone(),
        };
        let mut retry = Retry::within(within);
        let mut outcomes: Vec<Result<QueueReply>> = actions.iter().map(|_| Err(Error::no_leader())).collect();
        loop {
            let mut pending: BTreeMap<Option<BrokerId>, Vec<usize>> = BTreeMap::new();
            for index in (0..actions.len()).filter(|index| outcomes[*index].is_err()) {
                pending.entry(self.cluster.leader(&topic.name, actions[index].0)).or_default().push(index);
            }
            let mut requests = Vec::new();
            for (leader, indexes) in &pending {
                for indexes in indexes.chunks(COMMANDS_MAX) {
                    requests.push(self.send_commands(*leader, indexes.iter().map(command).collect()));
                }
            }
            let responses = join_all(requests).await;
            for (index, outcome) in pending.into_values().flatten().zip(responses.into_iter().flatten()) {
                outcomes[index] = outcome;
            }
            if !is_worth_repeating(actions, &outcomes) || !retry.pause().await {
                return outcomes;
            }
            self.cluster.refresh(&[&topic.name]).await;
        }
    }

    /// Returns an outcome for each of `commands`. If the whole request fails, the first gets its error, and the others
    /// one that says that their leader is unavailable.
    async fn send_commands(&self, leader: Option<BrokerId>, commands: Vec<QueueCommand>) -> Vec<Result<QueueReply>> {
        let call = async {
            let response =
                self.cluster.leader_connection(leader).await?.call(VERSIONS, &queue::request_of(&commands)).await?;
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
        match call.await {
            Ok(results) => results.into_iter().map(|result| result.map_err(error_of)).collect(),
            Err(error) => [error].into_iter().chain((1..commands.len()).map(|_| Error::no_leader())).map(Err).collect(),
        }
    }
}

/// Returns true if some of `actions` have failed, and all of those can be sent again with a chance of success.
fn is_worth_repeating(actions: &[(i32, QueueAction)], outcomes: &[Result<QueueReply>]) -> bool {
    let may_repeat = |action: &QueueAction, error: &Error| {
        let is_abandoned = matches!(error, Error::Network(error) if error.is_abandoned());
        let may_run_twice = is_abandoned && matches!(action, QueueAction::Reopen(_));
        may_pass(error) && !may_run_twice
    };
    let mut all = actions.iter().zip(outcomes);
    outcomes.iter().any(Result::is_err)
        && all.all(|((_, action), outcome)| outcome.as_ref().err().is_none_or(|error| may_repeat(action, error)))
}

/// The topic is known to exist, so a leader that does not know it is only behind.
fn may_pass(error: &Error) -> bool {
    error.is_network_failure() || error.rejection().is_some_and(Rejection::is_retriable)
}
