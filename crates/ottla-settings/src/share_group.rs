//! [`ShareGroupSettings`]: the settings of one share group, and the checks of their values.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use ottla_base::TopicName;

use crate::group::HEARTBEATS_PER_SESSION;
use crate::layers::{Layers, View};
use crate::pattern::Pattern;
use crate::rules::Values;
use crate::span::parse_span;
use crate::table::GROUP;
use crate::table::share_groups::ShareGroups;
use crate::value::Value;

/// The default of `share.retry.backoff.max.ms`.
const RETRY_BACKOFF_MAX: Duration = Duration::from_secs(3600);

/// The settings of one share group: from its own configs, or else from the broker's settings.
#[derive(Clone, Debug, PartialEq)]
pub struct ShareGroupSettings {
    /// `share.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `share.heartbeat.interval.ms`, at most a third of the session timeout.
    pub heartbeat_interval: Duration,
    /// `share.assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.retry.backoff.ms`.
    pub retry_backoff: Duration,
    /// `share.retry.backoff.max.ms`.
    pub retry_backoff_max: Duration,
    /// `share.retry.backoff.jitter`, from 0 to 1.
    pub retry_jitter: f64,
    /// `share.delivery.count.limit`, or 1 without `share.retry.enable`.
    pub delivery_count_limit: u16,
    /// `share.partition.max.record.locks`.
    pub record_locks_max: u32,
    /// `share.auto.offset.reset`.
    pub offset_reset: OffsetReset,
    /// False if that is only the default.
    pub has_own_offset_reset: bool,
    /// True if `share.isolation.level` is `read_committed`.
    pub is_read_committed: bool,
    /// `share.assign.all.partitions`.
    pub assigns_all_partitions: bool,
    /// `share.delivery.strict`.
    pub is_strict: bool,
    /// `share.renew.acknowledge.enable`.
    pub allows_renew: bool,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_dead_letters: bool,
    /// `share.delivery.rate.max`; never 0.
    pub delivery_rate_max: Option<u32>,
    /// `share.delivery.rate.window.ms`; never 0.
    pub delivery_rate_window_ms: u32,
    /// `share.active.records.max`; never 0.
    pub active_records_max: Option<u32>,
    /// `share.key.order.enable`.
    pub orders_by_key: bool,
    /// `share.paused.topics`.
    pub paused_topics: Vec<String>,
    /// `share.fetch.max.records`; never 0.
    pub fetch_records_max: Option<u32>,
    /// `share.topic.priorities`, highest first.
    pub topic_priorities: Vec<String>,
    /// `errors.deadletterqueue.topic.name`; never empty.
    pub dead_letter_topic: Option<String>,
}

/// The place where a share group begins to read a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record that is at most this old.
    ByDuration(Duration),
}

impl ShareGroups {
    /// The settings of a group with these configs of its own. They were checked when they were set, but perhaps by a newer version: a value
    /// that this version cannot read counts as not set.
    pub fn of_group(&self, configs: Option<&BTreeMap<String, String>>) -> ShareGroupSettings {
        let text = |name: &str| configs?.get(name).map(|text| text.trim());
        let millis = |name| parsed(text(name)).map(Duration::from_millis);
        let limit = |name| parsed::<u32>(text(name)).filter(|limit| *limit > 0);
        let flag = |name| parsed::<bool>(text(name).map(str::to_ascii_lowercase).as_deref());
        let session_timeout = millis("share.session.timeout.ms").unwrap_or(self.group_share_session_timeout);
        let interval = millis("share.heartbeat.interval.ms").unwrap_or(self.group_share_heartbeat_interval);
        let jitter = parsed(text("share.retry.backoff.jitter")).filter(|jitter: &f64| (0.0..=1.0).contains(jitter));
        let topics = |name| {
            let topics = text(name).unwrap_or_default().split(',').map(str::trim);
            topics.filter(|topic| !topic.is_empty()).map(str::to_owned).collect()
        };
        let attempts = parsed(text("share.delivery.count.limit")).unwrap_or(self.group_share_delivery_count_limit);
        let dead_letter_topic = text("errors.deadletterqueue.topic.name").filter(|name| !name.is_empty());
        ShareGroupSettings {
            session_timeout,
            heartbeat_interval: interval.min(session_timeout / HEARTBEATS_PER_SESSION),
            assignment_interval: millis("share.assignment.interval.ms").unwrap_or(self.group_share_assignment_interval),
            lock_duration: millis("share.record.lock.duration.ms").unwrap_or(self.group_share_record_lock_duration),
            retry_backoff: millis("share.retry.backoff.ms").unwrap_or_default(),
            retry_backoff_max: millis("share.retry.backoff.max.ms").unwrap_or(RETRY_BACKOFF_MAX),
            retry_jitter: jitter.unwrap_or_default(),
            delivery_count_limit: if flag("share.retry.enable").unwrap_or(true) { attempts } else { 1 },
            record_locks_max: limit("share.partition.max.record.locks")
                .unwrap_or(self.group_share_partition_max_record_locks),
            offset_reset: text("share.auto.offset.reset").and_then(OffsetReset::parse).unwrap_or(OffsetReset::Latest),
            has_own_offset_reset: text("share.auto.offset.reset").is_some(),
            is_read_committed: text("share.isolation.level") == Some("read_committed"),
            assigns_all_partitions: flag("share.assign.all.partitions").unwrap_or(false),
            is_strict: flag("share.delivery.strict").unwrap_or(false),
            allows_renew: flag("share.renew.acknowledge.enable").unwrap_or(true),
            copies_dead_letters: flag("errors.deadletterqueue.copy.record.enable").unwrap_or(true),
            delivery_rate_max: limit("share.delivery.rate.max"),
            delivery_rate_window_ms: limit("share.delivery.rate.window.ms").unwrap_or(1000),
            active_records_max: limit("share.active.records.max"),
            orders_by_key: flag("share.key.order.enable").unwrap_or(false),
            paused_topics: topics("share.paused.topics"),
            fetch_records_max: limit("share.fetch.max.records"),
            topic_priorities: topics("share.topic.priorities"),
            dead_letter_topic: dead_letter_topic.map(str::to_owned),
        }
    }
}

fn parsed<T: FromStr>(text: Option<&str>) -> Option<T> {
    text?.parse().ok()
}

impl OffsetReset {
    fn parse(text: &str) -> Option<OffsetReset> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => duration_of(text.strip_prefix("by_duration:")?).map(OffsetReset::ByDuration),
        }
    }
}

/// The length of a duration that [`is_duration`] has accepted, in whole milliseconds.
fn duration_of(text: &str) -> Option<Duration> {
    // Only one of many millennia is valid and still fails to parse.
    parse_span(text).or_else(|| is_duration(text).then_some(Duration::from_millis(i64::MAX.unsigned_abs())))
}

/// The contradictions between the share settings of a group with these configs, and between them and the broker's.
pub(crate) fn conflicts(layers: &Layers, configs: &BTreeMap<String, String>) -> Vec<String> {
    let view = View::of_topic(layers, configs);
    let backoff = || {
        let number = |name| view.read::<i64>(GROUP.find(name)?).ok();
        let (first, last) = (number("share.retry.backoff.ms")?, number("share.retry.backoff.max.ms")?);
        (first > last)
            .then(|| format!("share.retry.backoff.ms ({first}) must be at most share.retry.backoff.max.ms ({last})"))
    };
    let dead_letters = || {
        let topic: String = view.read(GROUP.find("errors.deadletterqueue.topic.name")?).ok()?;
        let prefix: String = Values::of_broker(layers).read("errors.deadletterqueue.topic.name.prefix")?;
        (!topic.is_empty() && !topic.starts_with(&prefix)).then(|| {
            format!(
                "errors.deadletterqueue.topic.name ({topic}) must begin with errors.deadletterqueue.topic.name.prefix ({prefix})"
            )
        })
    };
    backoff().into_iter().chain(dead_letters()).collect()
}

/// Checks a value of `share.auto.offset.reset`.
pub(crate) fn is_offset_reset(value: &Value) -> Result<(), String> {
    let text = value.to_string();
    if ["earliest", "latest"].contains(&text.as_str()) || text.strip_prefix("by_duration:").is_some_and(is_duration) {
        return Ok(());
    }
    Err("The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.".to_owned())
}

/// True for a duration of ISO 8601 in days and smaller units.
fn is_duration(text: &str) -> bool {
    let form = Pattern::new(r"(?i)P(\d+D)?(T(\d+H)?(\d+M)?(\d+([.,]\d{0,9})?S)?)?");
    !text.ends_with(['P', 'p', 'T', 't']) && form.expect("a valid expression").matches(text)
}

/// Checks a list of topics.
pub(crate) fn are_topic_names(value: &Value) -> Result<(), String> {
    value.to_string().split(',').filter(|name| !name.is_empty()).try_for_each(is_topic_name)
}

/// Checks a value of `errors.deadletterqueue.topic.name`.
pub(crate) fn is_dead_letter_topic(value: &Value) -> Result<(), String> {
    match value.to_string().as_str() {
        "" => Ok(()),
        name if name.starts_with("__") => Err("The name of a dead-letter topic must not begin with __".to_owned()),
        name => is_topic_name(name),
    }
}

fn is_topic_name(name: &str) -> Result<(), String> {
    TopicName::new(name).map(|_| ()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Operation, Owner, alter, load};

    /// The settings of a group after a client has set these configs.
    fn set(pairs: &[(&str, &str)]) -> Result<ShareGroupSettings, String> {
        let loaded = load(None, &[]).unwrap();
        let operations = pairs.iter().map(|(name, text)| ((*name).to_owned(), Operation::Set((*text).to_owned())));
        let alteration = alter(&loaded.layers, Owner::Group, &BTreeMap::new(), &operations.collect())
            .map_err(|error| error.to_string())?;
        assert_eq!(alteration.warnings, [""; 0]);
        let configs = alteration.changes.into_iter().map(|(name, text)| (name, text.unwrap())).collect();
        Ok(loaded.broker.share_groups.of_group(Some(&configs)))
    }

    #[test]
    fn a_group_without_configs_has_the_defaults_of_the_table() {
        let ours = GROUP.settings().filter(|setting| !setting.name.starts_with("streams."));
        let defaults: Vec<_> = ours.filter_map(|setting| Some((setting.name, setting.default?))).collect();
        assert_eq!(defaults.len(), 18);
        let expected = ShareGroupSettings { has_own_offset_reset: false, ..set(&defaults).unwrap() };
        assert_eq!(load(None, &[]).unwrap().broker.share_groups.of_group(None), expected);
    }

    #[test]
    fn every_config_of_a_group_has_its_field() {
        let configs = [
            ("share.session.timeout.ms", "50000"),
            ("share.heartbeat.interval.ms", "6000"),
            ("share.assignment.interval.ms", "0"),
            ("share.record.lock.duration.ms", " 20000 "),
            ("share.retry.backoff.ms", "2000"),
            ("share.retry.backoff.max.ms", "9000"),
            ("share.retry.backoff.jitter", "0.25"),
            ("share.delivery.count.limit", "3"),
            ("share.partition.max.record.locks", "150"),
            ("share.auto.offset.reset", "earliest"),
            ("share.isolation.level", "read_committed"),
            ("share.renew.acknowledge.enable", "FALSE"),
            ("errors.deadletterqueue.copy.record.enable", "false"),
            ("share.assign.all.partitions", "true"),
            ("share.delivery.strict", "True"),
            ("share.delivery.rate.max", "7"),
            ("share.delivery.rate.window.ms", "60000"),
            ("share.active.records.max", "4"),
            ("share.key.order.enable", "true"),
            ("share.paused.topics", "bulk"),
            ("share.fetch.max.records", "1"),
            ("share.topic.priorities", "urgent , bulk"),
            ("errors.deadletterqueue.topic.name", "dlq.mail"),
        ];
        let expected = ShareGroupSettings {
            session_timeout: Duration::from_secs(50),
            heartbeat_interval: Duration::from_secs(6),
            assignment_interval: Duration::ZERO,
            lock_duration: Duration::from_secs(20),
            retry_backoff: Duration::from_secs(2),
            retry_backoff_max: Duration::from_secs(9),
            retry_jitter: 0.25,
            delivery_count_limit: 3,
            record_locks_max: 150,
            offset_reset: OffsetReset::Earliest,
            has_own_offset_reset: true,
            is_read_committed: true,
            assigns_all_partitions: true,
            is_strict: true,
            allows_renew: false,
            copies_dead_letters: false,
            delivery_rate_max: Some(7),
            delivery_rate_window_ms: 60_000,
            active_records_max: Some(4),
            orders_by_key: true,
            paused_topics: vec!["bulk".to_owned()],
            fetch_records_max: Some(1),
            topic_priorities: vec!["urgent".to_owned(), "bulk".to_owned()],
            dead_letter_topic: Some("dlq.mail".to_owned()),
        };
        assert_eq!(set(&configs), Ok(expected));
        assert_eq!(set(&[("share.retry.enable", "false")]).unwrap().delivery_count_limit, 1);
    }

    #[test]
    fn a_start_by_duration_is_read_in_all_units() {
        let reset =
            |text: &str| set(&[("share.auto.offset.reset", &format!("by_duration:{text}"))]).unwrap().offset_reset;
        let millis = |millis| OffsetReset::ByDuration(Duration::from_millis(millis));
        assert_eq!(reset("P1DT2H3M4.5S"), millis(93_784_500));
        assert_eq!(reset("pt0,25s"), millis(250));
        assert_eq!(reset("PT7.S"), millis(7000));
        assert_eq!(reset("P99999999999999999999999D"), millis(i64::MAX.unsigned_abs()));
    }

    #[test]
    fn a_config_that_could_not_work_is_refused() {
        let refused = |name, text| set(&[(name, text)]).unwrap_err();
        let dead_letters = "errors.deadletterqueue.topic.name";
        assert_eq!(
            refused(dead_letters, "mail"),
            format!("{dead_letters} (mail) must begin with {dead_letters}.prefix (dlq.)")
        );
        assert!(refused(dead_letters, "__queue_state").ends_with("must not begin with __"));
        assert!(refused(dead_letters, "dlq.a b").starts_with("Invalid value dlq.a b"));
        assert!(refused("share.topic.priorities", "a;b").starts_with("Invalid value a;b"));
        let backoff = "share.retry.backoff.ms (7200000) must be at most share.retry.backoff.max.ms (3600000)";
        assert_eq!(refused("share.retry.backoff.ms", "7200000"), backoff);
    }

    #[test]
    fn a_node_starts_with_share_settings_that_contradict_each_other() {
        let overrides = ["group.share.session.timeout.ms=3000", "group.share.min.session.timeout.ms=90000"];
        let group = load(None, &overrides.map(str::to_owned)).unwrap().broker.share_groups.of_group(None);
        assert_eq!((group.session_timeout.as_secs(), group.heartbeat_interval.as_secs()), (3, 1));
    }
}
