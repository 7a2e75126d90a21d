//! Sets and removes the throttle of moves, with the same settings as `kafka-reassign-partitions.sh`: a rate on each broker, and two lists
//! of replicas on each topic.
//!
//! The lists are set first and removed last, so that they tell a later command what an interrupted one has left.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use anyhow::{Context as _, ensure};
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::{DescribeConfigsRequest, StrBytes};
use ottla_protocol::{ErrorCode, ResourceType};
use ottla_settings::Operation;

use super::{Move, REQUEST_ITEMS_MAX, Survey};
use crate::cli::config::Resource;
use crate::cli::connect::Session;
use crate::cli::output::{counted, note};
use crate::cli::refusal::{Refusal, is_not_served};

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const LISTS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
const DIRECTORY_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// The list that stands for all replicas of a topic.
const ALL: &str = "*";
/// The longest value of a setting.
const LIST_BYTES_MAX: usize = i16::MAX as usize;

const DESCRIBE_VERSIONS: RangeInclusive<i16> = 1..=4;

/// Reads the value of `--throttle`.
pub(in crate::cli) fn rate(text: &str) -> anyhow::Result<u64> {
    let text = text.to_ascii_lowercase();
    let text = text.trim_end_matches("/s").trim_end_matches('b');
    let units =
        [("k", 1e3), ("m", 1e6), ("g", 1e9), ("ki", 1_024.0), ("mi", 1_048_576.0), ("gi", 1_073_741_824.0), ("", 1.0)];
    let bytes =
        units.iter().find_map(|(unit, bytes)| Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * bytes));
    let bytes = bytes.context("give bytes a second, such as 50M or 1GiB")?;
    ensure!((1e3..=1e12).contains(&bytes), "give from 1K to 1000G bytes a second");
    Ok(bytes as u64)
}

/// A rate that has been set, and the brokers that lack it because they were away.
pub(in crate::cli) struct Throttle {
    rate: u64,
    missed: BTreeSet<i32>,
}

impl Throttle {
    /// Sets the rate on the brokers that are back. With their old rate, or none, the moves would crawl or flood.
    pub(super) async fn catch_up(&mut self, session: &Session, survey: &Survey) -> anyhow::Result<()> {
        let back = self.missed.iter().copied().filter(|id| survey.is_running(*id));
        let reached = set_on_brokers(session, back, RATES, Some(self.rate)).await?;
        self.missed.retain(|id| !reached.contains(id));
        Ok(())
    }
}

/// Throttles `moves`, and the other moves of their topics, to `rate` bytes a second on each broker.
pub(in crate::cli) async fn set(
    session: &Session,
    survey: &Survey,
    moves: &[Move],
    rate: u64,
) -> anyhow::Result<Throttle> {
    let topics = copied_topics(moves);
    if topics.is_empty() {
        return Ok(Throttle { rate, missed: BTreeSet::new() });
    }
    let all = survey.moves_under_way().chain(moves.iter().cloned()).filter(|it| topics.contains(&*it.name.topic));
    let all: BTreeMap<_, _> = all.map(|it| (it.name.clone(), it)).collect();
    for moves in Vec::from_iter(all.into_values()).chunk_by(|one, other| one.name.topic == other.name.topic) {
        set_lists(session, &moves[0].name.topic, lists(moves).map(Some)).await?;
    }
    let mut throttle = Throttle { rate, missed: survey.brokers.keys().copied().collect() };
    throttle.catch_up(session, survey).await?;
    Ok(throttle)
}

fn copied_topics(moves: &[Move]) -> BTreeSet<&str> {
    moves.iter().filter(|it| it.adding().next().is_some()).map(|it| it.name.topic.as_str()).collect()
}

/// The values of [`LISTS`] for the moves of one topic. Any old replica may become the leader.
fn lists(moves: &[Move]) -> [String; 2] {
    let (mut leaders, mut followers) = (Vec::new(), Vec::new());
    for moving in moves.iter().filter(|it| it.adding().next().is_some()) {
        let replica = |broker: i32| format!("{}:{broker}", moving.name.partition);
        leaders.extend(moving.from.iter().copied().map(replica));
        followers.extend(moving.adding().map(replica));
    }
    [leaders.join(","), followers.join(",")].map(|list| if list.len() > LIST_BYTES_MAX { ALL.to_owned() } else { list })
}

/// Removes the lists of all topics in which nothing moves, and with the last of them the rates. A topic that has only `*` is throttled on
/// purpose, unless this command has `throttled` moves of it.
pub(in crate::cli) async fn remove_unneeded(session: &Session, throttled: &[Move]) -> anyhow::Result<()> {
    let survey = Survey::take(session).await?;
    let found = throttled_topics(session, &survey).await?;
    let moving: BTreeSet<String> = survey.moves_under_way().map(|it| it.name.topic).collect();
    let own = copied_topics(throttled);
    let unneeded = found.iter().filter(|(topic, lists)| {
        !moving.contains(*topic) && (own.contains(topic.as_str()) || lists.iter().any(|list| list != ALL))
    });
    let unneeded: Vec<&str> = unneeded.map(|(topic, _)| topic.as_str()).collect();
    if unneeded.is_empty() {
        return Ok(());
    }
    let others = found.len() - unneeded.len();
    if others == 0 {
        remove_rates(session, &survey).await?;
    }
    remove_lists(session, &unneeded).await?;
    note(format_args!("removed the throttle of {}", counted(unneeded.len(), "topic", "topics")));
    if others > 0 {
        note(format_args!("the brokers keep their rates for {}", counted(others, "other topic", "other topics")));
    }
    Ok(())
}

/// The topics that have throttled replicas, each with those of its [`LISTS`] that are not empty.
async fn throttled_topics(session: &Session, survey: &Survey) -> anyhow::Result<BTreeMap<String, Vec<String>>> {
    let topics: BTreeSet<&String> = survey.partitions.keys().map(|name| &name.topic).collect();
    let resources = topics.into_iter().map(|topic| {
        DescribeConfigsResource::default()
            .with_resource_type(ResourceType::Topic.code())
            .with_resource_name(StrBytes::from_string(topic.clone()))
            .with_configuration_keys(Some(LISTS.map(StrBytes::from_static_str).into()))
    });
    let mut found = BTreeMap::<String, Vec<String>>::new();
    for resources in resources.collect::<Vec<_>>().chunks(REQUEST_ITEMS_MAX) {
        let request = DescribeConfigsRequest::default().with_resources(resources.to_vec());
        let response =
            session.retrying(async || Ok(session.cluster.call_any(DESCRIBE_VERSIONS, &request).await?)).await?;
        for topic in response.results {
            unless_deleted(Refusal::check(topic.error_code, topic.error_message.as_ref()).map_err(Into::into))?;
            for list in topic.configs.iter().filter_map(|config| config.value.as_ref()).filter(|list| !list.is_empty())
            {
                found.entry(topic.resource_name.to_string()).or_default().push(list.to_string());
            }
        }
    }
    Ok(found)
}

/// Ends the throttling of `topics`.
pub(in crate::cli) async fn remove_lists(session: &Session, topics: &[&str]) -> anyhow::Result<()> {
    for topic in topics {
        set_lists(session, topic, [None, None]).await?;
    }
    Ok(())
}

async fn set_lists(session: &Session, topic: &str, lists: [Option<String>; 2]) -> anyhow::Result<()> {
    unless_deleted(change(session, &Resource::Topic(topic.to_owned()), LISTS, lists).await)
}

/// Removes the rates of all brokers. One that is away keeps its own, which do nothing without the lists.
pub(in crate::cli) async fn remove_rates(session: &Session, survey: &Survey) -> anyhow::Result<()> {
    set_on_brokers(session, survey.running(), RATES, None).await.map(drop)
}

/// Sets or removes the rate at which `brokers` move replicas between their log directories.
pub(in crate::cli) async fn set_directory_rate(
    session: &Session,
    brokers: impl Iterator<Item = i32>,
    rate: Option<u64>,
) -> anyhow::Result<()> {
    set_on_brokers(session, brokers, [DIRECTORY_RATE], rate).await.map(drop)
}

/// Returns the brokers that were reached. The others have gone away meanwhile.
async fn set_on_brokers<const N: usize>(
    session: &Session,
    brokers: impl Iterator<Item = i32>,
    names: [&str; N],
    rate: Option<u64>,
) -> anyhow::Result<Vec<i32>> {
    let mut reached = Vec::new();
    for id in brokers {
        let values = names.map(|_| rate.map(|rate| rate.to_string()));
        match change(session, &Resource::Broker(Some(id)), names, values).await {
            Ok(()) => reached.push(id),
            Err(error) if Survey::take(session).await?.is_running(id) => {
                return Err(error.context(format!("change the throttle of broker {id}")));
            }
            Err(_) => (),
        }
    }
    Ok(reached)
}

/// Sets the settings to their values, or removes them.
async fn change<const N: usize>(
    session: &Session,
    resource: &Resource,
    names: [&str; N],
    values: [Option<String>; N],
) -> anyhow::Result<()> {
    let is_removal = values.iter().all(Option::is_none);
    let operations = values.map(|value| value.map_or(Operation::Delete, Operation::Set));
    match resource.alter(session, &Vec::from_iter(names.map(str::to_owned).into_iter().zip(operations)), false).await {
        // A version that alters no settings has no throttle.
        Err(error) if is_removal && is_not_served(&error) => Ok(()),
        outcome => outcome,
    }
}

/// Ignores the error that a topic has just been deleted.
fn unless_deleted(outcome: anyhow::Result<()>) -> anyhow::Result<()> {
    match outcome {
        Err(error) if error.downcast_ref().and_then(Refusal::code) == Some(ErrorCode::UnknownTopicOrPartition) => {
            Ok(())
        }
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::partition::Name;

    #[test]
    fn a_rate_is_bytes_with_any_usual_unit() {
        let rates = ["4096", "50M", "1.5 kB/s", "1GiB"].map(|text| rate(text).unwrap());
        assert_eq!(rates, [4096, 50_000_000, 1_500, 1 << 30]);
        for wrong in ["", "M", "50", "-1", "NaN", "inf", "50Mbit"] {
            assert!(rate(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_lists_name_the_old_and_the_new_replicas_of_partitions_that_are_copied() {
        let moving = |index, to: [i32; 2]| Move {
            name: Name::new("t", index),
            from: vec![1, 2],
            to: to.into(),
            under_way: false,
        };
        assert_eq!(
            lists(&[moving(0, [2, 3]), moving(1, [2, 1]), moving(2, [3, 4])]),
            ["0:1,0:2,2:1,2:2", "0:3,2:3,2:4"]
        );
        assert_eq!(lists(&Vec::from_iter((0..5000).map(|index| moving(index, [3, 4])))), [ALL; 2]);
    }
}
