//! [`Topics`]: names the topic of a row, checks that the relay may write it, and looks it up.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{CollectMap as _, TopicName};
use ottla_client::{ClusterClient, Error, Rejection, Retry};
use ottla_protocol::messages::MetadataResponse;
use ottla_protocol::{ApiKey, ErrorCode};

/// The most topics that are remembered as missing.
const MISSING_MAX: usize = 10_000;

/// The most characters of an invalid name that a message shows.
const SHOWN_MAX: usize = 80;

/// For each topic its number of partitions, or the reason that it cannot be written.
pub(crate) type PartitionCounts = BTreeMap<String, Result<i32, String>>;

pub(crate) struct Topics<'a> {
    cluster: &'a ClusterClient,
    prefix: String,
    allowed: &'a [String],
    /// Topics that were waited for in vain. Their further rows do not hold up the others again.
    missing: BTreeSet<String>,
}

impl<'a> Topics<'a> {
    pub(crate) fn new(cluster: &'a ClusterClient, prefix: &str, allowed: &'a [String]) -> Topics<'a> {
        Topics { cluster, prefix: prefix.to_owned(), allowed, missing: BTreeSet::new() }
    }

    /// The topic for the value of a row's topic column. Errors: the reason that the row has none.
    pub(crate) fn name(&self, value: Option<&[u8]>) -> Result<String, String> {
        let value = value.ok_or("its topic is NULL")?;
        check(format!("{}{}", self.prefix, String::from_utf8_lossy(value)), self.allowed)
    }

    /// Looks up `names`, which the broker may create. A missing topic is waited for up to the client's timeout. Nothing is cached, so new
    /// partitions and leaders are known at once.
    pub(crate) async fn look_up(&mut self, mut names: BTreeSet<&str>) -> Result<PartitionCounts, Error> {
        let (mut counts, mut retry) = (PartitionCounts::new(), Retry::within(self.cluster.timeout()));
        while !names.is_empty() {
            let asked = Vec::from_iter(names.iter().copied());
            let unresolved = match self.cluster.metadata(ottla_client::Topics::NamedOrCreated(&asked)).await {
                Ok(response) => self.resolve(&asked, &response, &mut counts)?,
                Err(error) if error.is_retriable() => vec![error.into()],
                Err(error) => return Err(error.into()),
            };
            names.retain(|name| !counts.contains_key(*name));
            if !names.is_empty() && !retry.pause().await {
                if let Some(error) =
                    unresolved.into_iter().find(|it| it.code() != Some(ErrorCode::UnknownTopicOrPartition))
                {
                    return Err(error);
                }
                if self.missing.len() > MISSING_MAX {
                    self.missing.clear();
                }
                self.missing.extend(names.iter().map(|name| (*name).to_owned()));
                counts.extend(names.iter().map(|name| ((*name).to_owned(), Err(is_missing(name)))));
                break;
            }
        }
        Ok(counts)
    }

    /// Adds the topics to `counts` that `response` decides on. Returns the errors of the others.
    fn resolve(
        &mut self,
        asked: &[&str],
        response: &MetadataResponse,
        counts: &mut PartitionCounts,
    ) -> Result<Vec<Error>, Error> {
        let found: BTreeMap<&str, _> =
            response.topics.iter().filter_map(|it| Some((it.name.as_ref()?.as_str(), it))).collect_map();
        let mut unresolved = Vec::new();
        for &name in asked {
            let topic = found.get(name).ok_or(Error::IncompleteResponse { api: ApiKey::Metadata })?;
            let no_partitions = topic.partitions.is_empty().then(|| Rejection::from(ErrorCode::LeaderNotAvailable));
            let count = match Rejection::of(topic.error_code, None).or(no_partitions) {
                None => {
                    self.missing.remove(name);
                    Ok(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
                }
                Some(it) if it.code() == Some(ErrorCode::UnknownTopicOrPartition) && self.missing.contains(name) => {
                    Err(is_missing(name))
                }
                Some(source) if source.is_retriable() || source.code() == Some(ErrorCode::InvalidReplicationFactor) => {
                    unresolved.push(Error::Topic { topic: name.to_owned(), source });
                    continue;
                }
                Some(rejection) => Err(format!("topic {name}: {rejection}")),
            };
            counts.insert(name.to_owned(), count);
        }
        Ok(unresolved)
    }
}

fn is_missing(topic: &str) -> String {
    format!("topic {topic} does not exist: create it with `ottla topic create {topic}`")
}

fn check(topic: String, allowed: &[String]) -> Result<String, String> {
    if let Err(defect) = TopicName::new(&topic) {
        return Err(format!("topic {:?}: {defect}", topic.chars().take(SHOWN_MAX).collect::<String>()));
    }
    if allowed.is_empty() && topic.starts_with("__") {
        return Err(format!("topic {topic} has the name of an internal topic, which needs --topics"));
    }
    if !allowed.is_empty() && !allowed.iter().any(|pattern| matches(pattern, &topic)) {
        return Err(format!("topic {topic} is not among --topics"));
    }
    Ok(topic)
}

/// Returns true if `pattern`, in which `*` stands for any text, matches all of `name`.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(inner) = name.strip_prefix(first).and_then(|name| name.strip_suffix(last)) else { return false };
    middle.split('*').try_fold(inner, |inner, part| Some(inner.split_once(part)?.1)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        for (pattern, name) in
            [("a", "a"), ("*", "a"), ("user.*", "user."), ("*.done", "a.done"), ("a*b*c*d", "a.b.c.d")]
        {
            assert!(matches(pattern, name), "{pattern} {name}");
        }
        for (pattern, name) in
            [("a", "ab"), ("user.*", "users"), ("*.done", "a.done2"), ("ab*ba", "aba"), ("a*c*b*", "abc")]
        {
            assert!(!matches(pattern, name), "{pattern} {name}");
        }
    }

    #[test]
    fn invalid_internal_and_unlisted_topics_are_defects() {
        let check = |topic: &str, allowed: &[&str]| {
            check(topic.into(), &Vec::from_iter(allowed.iter().map(|it| it.to_string())))
        };
        assert_eq!(check("user.created", &[]).unwrap(), "user.created");
        assert!(check("user created", &[]).unwrap_err().contains("only ASCII letters"));
        assert!(check(&"x".repeat(100_000), &[]).unwrap_err().len() < 200);
        assert!(check("__consumer_offsets", &[]).unwrap_err().contains("internal"));
        assert!(check("__ours", &["__ours"]).is_ok());
        assert_eq!(check("orders", &["user.*"]).unwrap_err(), "topic orders is not among --topics");
    }
}
