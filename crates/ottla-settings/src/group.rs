//! A group's own settings, and their checks. Source: Kafka `GroupConfig.validate`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::{Error, Origin};
use crate::layers::{Layers, View, parse};
use crate::rules::Values;
use crate::share_group;
use crate::table::GROUP;
use crate::table::consumer_groups::ConsumerGroups;
use crate::table::streams_groups::StreamsGroups;
use crate::value::Value;

/// The fewest heartbeats in a session. Kafka's default bounds of both times allow no fewer, so this only helps a shortened session.
pub(crate) const HEARTBEATS_PER_SESSION: u32 = 3;

/// The times that a consumer group may have of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupTimes {
    /// `consumer.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `consumer.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `consumer.assignment.interval.ms`.
    pub assignment_interval: Duration,
}

impl ConsumerGroups {
    /// The times of a group with these configs of its own.
    pub fn times_of(&self, configs: Option<&BTreeMap<String, String>>) -> GroupTimes {
        let own = |name: &str| configs?.get(name)?.trim().parse().ok().map(Duration::from_millis);
        let session_timeout = own("consumer.session.timeout.ms").unwrap_or(self.group_consumer_session_timeout);
        let interval = own("consumer.heartbeat.interval.ms").unwrap_or(self.group_consumer_heartbeat_interval);
        GroupTimes {
            session_timeout,
            heartbeat_interval: interval.min(session_timeout / HEARTBEATS_PER_SESSION),
            assignment_interval: own("consumer.assignment.interval.ms")
                .unwrap_or(self.group_consumer_assignment_interval),
        }
    }
}

/// The settings that a streams group may have of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamsGroupSettings {
    /// `streams.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `streams.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `streams.assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// `streams.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// `streams.num.standby.replicas`.
    pub standby_replicas: usize,
}

impl StreamsGroups {
    /// The settings of a group with these configs of its own.
    pub fn of_group(&self, configs: Option<&BTreeMap<String, String>>) -> StreamsGroupSettings {
        let own = |name: &str| configs?.get(name)?.trim().parse::<u32>().ok();
        let time = |name, default| own(name).map_or(default, |millis| Duration::from_millis(millis.into()));

        let session_timeout = time("streams.session.timeout.ms", self.group_streams_session_timeout);
        let interval = time("streams.heartbeat.interval.ms", self.group_streams_heartbeat_interval);
        StreamsGroupSettings {
            session_timeout,
            heartbeat_interval: interval.min(session_timeout / HEARTBEATS_PER_SESSION),
            assignment_interval: time("streams.assignment.interval.ms", self.group_streams_assignment_interval),
            initial_rebalance_delay: time(
                "streams.initial.rebalance.delay.ms",
                self.group_streams_initial_rebalance_delay,
            ),
            standby_replicas: own("streams.num.standby.replicas")
                .map_or(self.group_streams_num_standby_replicas, |it| it as usize),
        }
    }
}

/// Checks one value, also against the bounds that the broker's settings give it: `group.share.min.session.timeout.ms` is the lower one of
/// `share.session.timeout.ms`.
pub(crate) fn check(layers: &Layers, name: &str, text: &str) -> Result<(), Error> {
    let unknown = || Error::UnknownName { name: name.to_owned(), scope: "group", hint: None, origin: Origin::Request };
    let value = parse(GROUP.find(name).ok_or_else(unknown)?, text, &Origin::Request)?;
    let (Value::Whole(number), Some((protocol, rest))) = (value, name.split_once('.')) else { return Ok(()) };
    for (end, relation, is_within) in [("min", "greater", i64::ge as fn(&i64, &i64) -> bool), ("max", "less", i64::le)]
    {
        let bound = format!("group.{protocol}.{end}.{}", rest.trim_start_matches("num."));
        let limit = layers.table.broker(&bound).and_then(|_| Values::of_broker(layers).number(&bound));
        if let Some(limit) = limit
            && !is_within(&number, &limit)
        {
            return Err(Error::Conflict(format!("{name} must be {relation} than or equal to {bound} ({limit})")));
        }
    }
    Ok(())
}

/// The contradictions between the settings of a group with these configs.
pub(crate) fn conflicts(layers: &Layers, configs: &BTreeMap<String, String>) -> Vec<String> {
    let number = |name: &str| View::of_topic(layers, configs).read::<i32>(GROUP.find(name)?).ok();
    let conflict = |protocol| {
        let (session, heartbeat) =
            (format!("{protocol}.session.timeout.ms"), format!("{protocol}.heartbeat.interval.ms"));
        (number(&session)? <= number(&heartbeat)?).then(|| format!("{session} must be greater than {heartbeat}"))
    };
    let of_times = ["consumer", "share", "streams"].into_iter().filter_map(conflict);
    of_times.chain(share_group::conflicts(layers, configs)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load;

    #[test]
    fn settings_without_effect_are_accepted_within_kafkas_bounds() {
        let layers = load(None, &[]).unwrap().layers;
        for (name, valid, invalid) in [
            ("streams.num.warmup.replicas", "20", "21"),
            ("streams.task.offset.interval.ms", "15000", "14999"),
            ("streams.acceptable.recovery.lag", "0", "-1"),
            ("streams.assignor.offload.enable", "false", "no"),
        ] {
            assert_eq!([valid, invalid].map(|text| check(&layers, name, text).is_ok()), [true, false], "{name}");
        }
    }

    #[test]
    fn the_heartbeat_interval_is_kafkas_and_fits_into_a_short_session() {
        let interval_ms = |overrides: &[String], configs: Option<&BTreeMap<String, String>>| {
            load(None, overrides).unwrap().broker.consumer_groups.times_of(configs).heartbeat_interval.as_millis()
        };
        let of_broker = ["group.consumer.heartbeat.interval.ms=500".to_owned()];
        let own = BTreeMap::from([("consumer.heartbeat.interval.ms".to_owned(), "7000".to_owned())]);
        assert_eq!(interval_ms(&[], None), 5000);
        assert_eq!(interval_ms(&["group.consumer.session.timeout.ms=3000".to_owned()], None), 1000);
        assert_eq!(interval_ms(&of_broker, None), 500);
        assert_eq!(interval_ms(&of_broker, Some(&own)), 7000);
    }
}
