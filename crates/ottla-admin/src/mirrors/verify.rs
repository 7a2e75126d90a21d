//! The comparison of a mirror's topics with the source. A broker reads both sides, in steps of a few seconds, and keeps
//! nothing between them. **The names of fields and variants are on the wire.**

use std::collections::VecDeque;
use std::fmt;

use ottla_base::{CollectMap as _, TopicId};
use ottla_protocol::ApiKey;
use serde::{Deserialize, Serialize};

use super::call::{Call, Reply};
use crate::{Admin, Error, Result};

/// The most differences that are listed for a topic.
pub const DIFFERENCES_MAX: usize = 10;

/// The most partitions in one [`VerifyCall::Compare`].
pub const VERIFY_STEPS_MAX: usize = 16;

/// The size of their states from which a call takes no further partitions.
const STATES_BYTES_MAX: usize = 2 << 20;

/// The result of [`Admin::verify_mirror`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verification {
    /// The mirror's name.
    pub name: String,
    /// The worst verdict of its topics; incomplete if it has none.
    pub verdict: Verdict,
    /// The topics, by name.
    pub topics: Vec<TopicVerification>,
}

/// The outcome of a comparison, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "lowercase")]
pub enum Verdict {
    /// The offsets that both sides have are equal.
    #[default]
    Equal,
    /// No difference was found, but a part could not be compared.
    Incomplete,
    /// Records or partition counts differ.
    Different,
}

/// The comparison of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TopicVerification {
    /// Its name.
    pub name: String,
    /// The outcome.
    pub verdict: Verdict,
    /// The number of its partitions here, without those that were added after a promotion.
    pub partition_count: usize,
    /// The number in the source, if that has the topic.
    pub source_partition_count: Option<usize>,
    /// The number of offsets that were compared.
    pub compared: u64,
    /// The number of later offsets that only the source has.
    pub not_copied: u64,
    /// The number of earlier offsets that only the source has.
    pub not_kept: u64,
    /// The number of differences.
    pub difference_count: u64,
    /// The first of them, by partition and offset.
    pub differences: Vec<Difference>,
    /// The parts that could not be compared.
    pub failures: Vec<VerifyFailure>,
}

/// An offset at which the sides differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Difference {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The way in which they differ.
    pub kind: DifferenceKind,
}

/// See [`Difference::kind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    /// Both sides have a record, with another timestamp, key, value, header or producer.
    Changed,
    /// Only the source has a record, and compaction does not explain that.
    MissingHere,
    /// Only this cluster has a record, and compaction does not explain that.
    MissingInSource,
    /// The source's log ends here, and the copy goes on.
    SourceEnds,
}

/// A topic or partition that could not be compared to its end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct VerifyFailure {
    /// The partition; `None` for all.
    pub partition: Option<i32>,
    /// The reason. It may quote the source.
    pub message: String,
}

/// A part of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerifyCall {
    /// Looks the topics up on both sides.
    Topics {
        /// The mirror.
        name: String,
        /// The topics; all if it is empty.
        topics: Vec<String>,
    },
    /// Compares partitions for a few seconds.
    Compare {
        /// The mirror.
        name: String,
        /// At most [`VERIFY_STEPS_MAX`].
        steps: Vec<VerifyStep>,
    },
}

/// The result of a [`VerifyCall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerifyReply {
    /// To [`VerifyCall::Topics`].
    Topics(Vec<TopicPair>),
    /// To [`VerifyCall::Compare`], in the order of the steps.
    Compared(Vec<StepFindings>),
}

/// A topic here and in the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicPair {
    /// Its name.
    pub name: String,
    /// Its id here, if it is mirrored.
    pub topic_id: Option<TopicId>,
    /// See [`TopicVerification::partition_count`].
    pub partition_count: usize,
    /// The number of partitions in the source, or the reason why the topic cannot be compared.
    pub source_partition_count: Result<usize, String>,
}

/// The next step in one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyStep {
    /// The topic's id here.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: i32,
    /// The [`StepFindings::state`] of the step before; `None` for the first.
    pub state: Option<String>,
}

/// The findings of one step. Those of all steps add up to a [`TopicVerification`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepFindings {
    /// See [`TopicVerification::compared`].
    pub compared: u64,
    /// See [`TopicVerification::not_copied`].
    pub not_copied: u64,
    /// See [`TopicVerification::not_kept`].
    pub not_kept: u64,
    /// The number of differences.
    pub difference_count: u64,
    /// The first of them, at most [`DIFFERENCES_MAX`].
    pub differences: Vec<Difference>,
    /// The reason why the comparison ends early.
    pub failure: Option<String>,
    /// The point at which the next step resumes, which only brokers read; `None` after the last step.
    pub state: Option<String>,
}

impl Admin {
    /// Compares the records of the mirror's `topics`, or of all if that is empty, with the source's. It covers the
    /// offsets that both sides have, up to the last mirrored one. A broker reads them all, which takes as long as a copy.
    pub async fn verify_mirror(&self, name: &str, topics: &[String]) -> Result<Verification> {
        let call = VerifyCall::Topics { name: name.to_owned(), topics: topics.to_vec() };
        let Reply::Verify(VerifyReply::Topics(pairs)) = self.call_mirror(Call::Verify(call)).await? else {
            return Err(Error::InvalidResponse(ApiKey::ShareAcknowledge));
        };
        let mut topics = pairs.iter().map(|pair| (&pair.name, TopicVerification::of(pair))).collect_map();
        let names = pairs.iter().filter_map(|pair| Some((pair.topic_id?, &pair.name))).collect_map();
        let mut pending = VecDeque::from_iter(pairs.iter().flat_map(TopicPair::first_steps));
        while !pending.is_empty() {
            let steps = take_steps(&mut pending);
            let call = VerifyCall::Compare { name: name.to_owned(), steps: steps.clone() };
            let findings = match self.call_mirror(Call::Verify(call)).await? {
                Reply::Verify(VerifyReply::Compared(findings)) if findings.len() == steps.len() => findings,
                _ => return Err(Error::InvalidResponse(ApiKey::ShareAcknowledge)),
            };
            for (step, mut findings) in steps.into_iter().zip(findings) {
                if let Some(state) = findings.state.take() {
                    pending.push_front(VerifyStep { state: Some(state), ..step });
                }
                topics.entry(names[&step.topic_id]).or_default().add(step.partition, findings);
            }
        }
        let topics = Vec::from_iter(topics.into_values());
        let verdict = topics.iter().map(|topic| topic.verdict).max().unwrap_or(Verdict::Incomplete);
        Ok(Verification { name: name.to_owned(), verdict, topics })
    }
}

/// The steps of the next call.
fn take_steps(pending: &mut VecDeque<VerifyStep>) -> Vec<VerifyStep> {
    let mut bytes = 0;
    let fits = |step: &&VerifyStep| {
        let bytes_before = bytes;
        bytes += step.state.as_ref().map_or(0, String::len);
        bytes_before < STATES_BYTES_MAX
    };
    let count = pending.iter().take(VERIFY_STEPS_MAX).take_while(fits).count();
    pending.drain(..count).collect()
}

impl TopicPair {
    /// A topic of the source that the mirror selects, and has not created for this `cause`.
    pub fn unmirrored(name: String, cause: &str) -> TopicPair {
        let source_partition_count = Err(format!("the topic is not mirrored: {cause}"));
        TopicPair { name, topic_id: None, partition_count: 0, source_partition_count }
    }

    fn first_steps(&self) -> impl Iterator<Item = VerifyStep> {
        let count = self.source_partition_count.as_ref().map_or(0, |count| self.partition_count.min(*count));
        (0..).take(count).filter_map(|partition| Some(VerifyStep { topic_id: self.topic_id?, partition, state: None }))
    }
}

impl TopicVerification {
    fn of(pair: &TopicPair) -> TopicVerification {
        let verdict = match pair.source_partition_count {
            Ok(count) if count == pair.partition_count => Verdict::Equal,
            Ok(_) => Verdict::Different,
            Err(_) => Verdict::Incomplete,
        };
        let failure = pair.source_partition_count.clone().err();
        TopicVerification {
            name: pair.name.clone(),
            verdict,
            partition_count: pair.partition_count,
            source_partition_count: pair.source_partition_count.clone().ok(),
            failures: Vec::from_iter(failure.map(|message| VerifyFailure { partition: None, message })),
            ..TopicVerification::default()
        }
    }

    fn add(&mut self, partition: i32, findings: StepFindings) {
        self.compared = self.compared.saturating_add(findings.compared);
        self.not_copied = self.not_copied.saturating_add(findings.not_copied);
        self.not_kept = self.not_kept.saturating_add(findings.not_kept);
        self.difference_count += findings.difference_count;
        self.differences.extend(findings.differences);
        self.differences.sort_unstable();
        self.differences.truncate(DIFFERENCES_MAX);
        if let Some(message) = findings.failure {
            self.failures.push(VerifyFailure { partition: Some(partition), message });
            self.failures.sort_unstable();
            self.verdict = self.verdict.max(Verdict::Incomplete);
        }
        if self.difference_count > 0 {
            self.verdict = Verdict::Different;
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            DifferenceKind::Changed => "the records differ",
            DifferenceKind::MissingHere => "the source's record is missing here",
            DifferenceKind::MissingInSource => "the record is missing in the source",
            DifferenceKind::SourceEnds => "the source's log ends before the copy does",
        };
        write!(f, "partition {}, offset {}: {kind}", self.partition, self.offset)
    }
}

impl fmt::Display for VerifyFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.partition {
            Some(partition) => write!(f, "partition {partition} was not compared to its end: {}", self.message),
            None => write!(f, "not compared: {}", self.message),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;

    fn pair(source_partition_count: Result<usize, String>) -> TopicPair {
        let topic_id = Some(TopicId(Uuid([1; 16])));
        TopicPair { name: "orders".to_owned(), topic_id, partition_count: 2, source_partition_count }
    }

    #[test]
    fn topic_is_equal_only_if_all_of_it_was_compared() {
        let outcome = |pair: TopicPair| (TopicVerification::of(&pair).verdict, pair.first_steps().count());
        assert_eq!(outcome(pair(Ok(2))), (Verdict::Equal, 2));
        assert_eq!(outcome(pair(Ok(3))), (Verdict::Different, 2));
        assert_eq!(outcome(pair(Err("denied".to_owned()))), (Verdict::Incomplete, 0));

        let mut topic = TopicVerification::of(&pair(Ok(2)));
        topic.add(1, StepFindings { compared: 5, failure: Some("offline".to_owned()), ..StepFindings::default() });
        topic.add(0, StepFindings { compared: 7, ..StepFindings::default() });
        assert_eq!((topic.verdict, topic.compared), (Verdict::Incomplete, 12));
        topic.add(0, StepFindings { difference_count: 1, ..StepFindings::default() });
        assert_eq!(topic.verdict, Verdict::Different);
    }
}
