//! The verdict on a run: converts its events into a history for the checker, without what clients may not rely on.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Action, History, Malformed, MicroOp, Offset, Outcome, Report, Send};

use crate::invariants::PartitionContents;
use crate::journal::{Event, PartitionId, PolledRecord, RunLog, SentRecord};
use crate::options::{Promise, TopicPlan};

/// Runs the history checker on the part of `log` before `until`, the end of the drain. `held` is what the drain has read.
pub(crate) fn judge(
    log: &RunLog,
    topics: &[TopicPlan],
    until: Duration,
    held: &BTreeMap<PartitionId, PartitionContents>,
) -> Result<Report, Malformed> {
    let terms = Terms { log, topics, held, until };
    let mut history = History::new();
    for entry in log.entries.iter().take_while(|entry| entry.at <= until) {
        let time_ns = u64::try_from(entry.at.as_nanos()).expect("runs take minutes");
        let process = entry.process;
        match &entry.event {
            Event::Fault(name) => history.fault(time_ns, name.as_str())?,
            Event::Assigned { keys } => {
                let assign = Action::Assign { keys: keys.clone(), seek_to_start: true };
                history.invoke(time_ns, process, assign.clone())?;
                history.complete(time_ns, process, Outcome::Ok, assign)?;
            }
            Event::SendBegun { sent } => history.invoke(time_ns, process, send(sent, |_| None))?,
            Event::SendEnded { sent, acks, begun } => {
                let send = send(sent, |sent| terms.promised_offset(sent, *acks, *begun));
                let is_ok = send.sends().all(|send| send.offset.is_some());
                history.complete(time_ns, process, if is_ok { Outcome::Ok } else { Outcome::Info }, send)?;
            }
            Event::PollBegun => history.invoke(time_ns, process, poll(Vec::new()))?,
            Event::PollEnded { polled: None, .. } => {
                history.complete(time_ns, process, Outcome::Fail, poll(Vec::new()))?
            }
            Event::PollEnded { polled: Some(polled), .. } => {
                let records = polled.iter().filter(|polled| terms.counts(polled)).map(|polled| history::Record {
                    key: polled.key,
                    offset: Offset(polled.offset),
                    value: polled.value,
                });
                history.complete(time_ns, process, Outcome::Ok, poll(records.collect()))?;
            }
        }
    }
    Ok(history::check(&history))
}

/// The promises that clients may rely on in this run.
struct Terms<'a> {
    log: &'a RunLog,
    topics: &'a [TopicPlan],
    held: &'a BTreeMap<PartitionId, PartitionContents>,
    until: Duration,
}

impl Terms<'_> {
    /// The offset of an acknowledgement that holds until the end of the run; `None` if the record may have been lost since.
    fn promised_offset(&self, sent: &SentRecord, acks: i16, begun: Duration) -> Option<Offset> {
        let TopicPlan { promise, is_replicated, .. } = self.topics[sent.partition.topic];
        if acks != -1 && is_replicated {
            return None;
        }
        let is_dark_since = self.log.power_cuts.iter().any(|cut| (begun..=self.until).contains(cut));
        let is_kept = match promise {
            Promise::Durable | Promise::Trimmed | Promise::Compacted => acks == -1 || !is_dark_since,
            Promise::Cached => !is_dark_since && Some(sent.key) == self.log.last_key(sent.partition, self.until),
        };
        let offset = sent.offset.filter(|_| is_kept)?;
        let is_dropped = offset < self.held.get(&sent.partition).map_or(0, |held| held.log_start_offset);
        (!is_dropped).then_some(Offset(offset))
    }

    /// True if a polled record must stand at one place only. A replica that begins anew at its leader's log start does not know who wrote
    /// the records that retention had deleted by then. If it leads later, a producer's late repetition of one of them is a new record, as
    /// in Kafka.
    fn counts(&self, polled: &PolledRecord) -> bool {
        let is_replicated = self.topics[polled.partition.topic].is_replicated;
        let log_start_offset = self.held.get(&polled.partition).map_or(0, |held| held.log_start_offset);
        let is_deleted = is_replicated && polled.offset < log_start_offset;
        !is_deleted && !self.is_of_earlier_era(polled)
    }

    /// True if a record was sent before a power cut that it survived without having been promised to.
    fn is_of_earlier_era(&self, polled: &PolledRecord) -> bool {
        let writer = self.log.writers.get(&polled.value);
        writer.is_some_and(|(partition, key)| *partition == polled.partition && *key != polled.key)
    }
}

fn send(sent: &[SentRecord], offset: impl Fn(&SentRecord) -> Option<Offset>) -> Action {
    let send = |sent: &SentRecord| MicroOp::Send(Send { key: sent.key, value: sent.value, offset: offset(sent) });
    Action::Send(sent.iter().map(send).collect())
}

fn poll(records: Vec<history::Record>) -> Action {
    Action::Poll(vec![MicroOp::Poll(records)])
}
