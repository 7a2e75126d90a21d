//! The common part of CreateTopics, DeleteTopics and CreatePartitions, in which each topic has an outcome of its own. Invalid changes are
//! refused at once, the active controller decides on the others together, and the results are in the order of the request.

use std::collections::BTreeMap;

use ottla_broker::error::Failure;
use ottla_broker::wire;
use ottla_metadata::Error;

/// The change that a request asks for on one topic.
pub(crate) struct TopicChange<K, T> {
    /// The topic as the request names it.
    pub(crate) topic: K,
    /// The change for the controller to decide on, or the error if it is invalid.
    pub(crate) change: Result<T, Failure>,
}

/// Reads the changes in a request, with one result for each name. A name that occurs more than once is refused, as in Kafka.
pub(crate) fn read_by_name<'a, I, T>(
    topics: &'a [I],
    name: impl Fn(&'a I) -> &'a str,
    read: impl Fn(&'a I) -> Result<T, Failure>,
) -> Vec<TopicChange<String, T>> {
    let mut occurrences = BTreeMap::new();
    topics.iter().for_each(|topic| *occurrences.entry(name(topic)).or_insert(0) += 1);
    let change = |topic| {
        let name = name(topic);
        let change = if occurrences[name] > 1 { Err(Error::DuplicateTopic.into()) } else { read(topic) };
        TopicChange { topic: name.to_owned(), change }
    };
    wire::distinct_by(topics, |topic| name(topic)).into_iter().map(change).collect()
}

/// The valid changes, for the controller to decide on.
pub(crate) fn valid_changes<K, T: Clone>(changes: &[TopicChange<K, T>]) -> Vec<T> {
    changes.iter().filter_map(|topic| topic.change.clone().ok()).collect()
}

/// The outcome for each topic. `decided` is the controller's result for each of the [`valid_changes`], or the error if it did not decide.
pub(crate) fn outcomes<K, T, R>(
    changes: Vec<TopicChange<K, T>>,
    decided: Result<Vec<Result<R, Error>>, Failure>,
) -> impl Iterator<Item = (K, Result<(T, R), Failure>)> {
    let mut decided = decided.map(Vec::into_iter);
    let mut next = move || match &mut decided {
        Ok(results) => results.next().expect("there is a decision for each topic").map_err(Failure::from),
        Err(failure) => Err(failure.clone()),
    };
    changes.into_iter().map(move |TopicChange { topic, change }| {
        let outcome = change.and_then(|change| Ok((change, next()?)));
        (topic, outcome)
    })
}

#[cfg(test)]
mod tests {
    use ottla_protocol::ErrorCode;

    use super::*;

    fn read(names: &[&'static str]) -> Vec<TopicChange<String, String>> {
        let refused = |name: &&'static str| name.contains('/').then(Failure::unknown_topic);
        read_by_name(names, |name| name, |name| refused(name).map_or(Ok((*name).to_owned()), Err))
    }

    fn codes<R>(outcomes: impl Iterator<Item = (String, Result<(String, R), Failure>)>) -> Vec<(String, ErrorCode)> {
        outcomes.map(|(name, outcome)| (name, outcome.err().map_or(ErrorCode::None, |failure| failure.code))).collect()
    }

    #[test]
    fn each_name_has_one_outcome_in_the_order_of_the_request() {
        let changes = read(&["b", "a", "b", "c/d", "e"]);
        assert_eq!(valid_changes(&changes), ["a", "e"]);
        let decided = Ok(vec![Ok(()), Err(Error::TooLarge)]);
        let expected = [
            ("b", ErrorCode::InvalidRequest),
            ("a", ErrorCode::None),
            ("c/d", ErrorCode::UnknownTopicOrPartition),
            ("e", ErrorCode::PolicyViolation),
        ];
        assert_eq!(codes(outcomes(changes, decided)), expected.map(|(name, code)| (name.to_owned(), code)));
    }

    #[test]
    fn a_failed_decision_is_the_outcome_of_the_valid_changes_only() {
        let outcomes = outcomes::<_, _, ()>(read(&["a", "b/c"]), Err(ErrorCode::RequestTimedOut.into()));
        let codes: Vec<_> = codes(outcomes).into_iter().map(|(_, code)| code).collect();
        assert_eq!(codes, [ErrorCode::RequestTimedOut, ErrorCode::UnknownTopicOrPartition]);
    }
}
