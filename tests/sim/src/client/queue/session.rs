//! [`Session`]: the share session of one member with one node. It writes all that the member sees there to the history.
//!
//! A member cannot tell when a session has ended, but each response shows that it still existed when the request was sent. The history
//! therefore always has an interruption from that time on. It ends only when a later session with the same node has had two responses,
//! because until then a delayed request may still open and close an earlier one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::Outcome;
use history::queues::{Acknowledgement, Delivery, Interruption, Span};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ShareFetchResponse;

use super::messages::{self, Acquired, Appetite, Sender, Step, Verdicts};
use super::{Ledger, TOPIC, error_code, partition_id, place};
use crate::client::ClientContext;

/// The epoch of the request that opens a session.
const OPEN: i32 = 0;

/// The epoch of the request that closes a session.
const CLOSE: i32 = -1;

/// A share session, or the lack of one.
pub(super) struct Session {
    ledger: Ledger,
    sender: Sender,
    node: usize,
    /// The epoch of the next request.
    epoch: i32,
    partitions: BTreeSet<i32>,
    /// The interruptions that have no end, as indexes of the history. The last one is that of the newest session.
    interruptions: Vec<usize>,
}

/// The response to a ShareFetch.
pub(super) struct Fetched {
    pub(super) acquired: Vec<Acquired>,
    /// True if no partition has an error.
    pub(super) is_complete: bool,
    pub(super) span: Span,
}

/// A request without a response so far.
struct Pending {
    span: Span,
    /// Its acknowledgements, as indexes of the history.
    acknowledgements: Range<usize>,
}

impl Session {
    pub(super) fn new(ledger: Ledger, sender: Sender, node: usize) -> Session {
        Session { ledger, sender, node, epoch: OPEN, partitions: BTreeSet::new(), interruptions: Vec::new() }
    }

    /// True if the last request has succeeded. Only then can the next one acknowledge.
    pub(super) fn is_open(&self) -> bool {
        self.epoch != OPEN
    }

    /// The partitions that the session fetches from.
    pub(super) fn partitions(&self) -> &BTreeSet<i32> {
        &self.partitions
    }

    /// Sends one ShareFetch for `wanted`. Returns `None` if the session is lost.
    pub(super) async fn fetch(
        &mut self,
        context: &mut ClientContext,
        wanted: &BTreeSet<i32>,
        appetite: Appetite,
        verdicts: &Verdicts,
    ) -> Option<Fetched> {
        let step = Step {
            topic_id: context.cluster.topic_id(TOPIC),
            epoch: self.epoch,
            added: wanted - &self.partitions,
            forgotten: self.partitions.difference(wanted).copied().collect(),
        };
        self.partitions.clone_from(wanted);
        let request = self.sender.fetch(step, appetite, verdicts);
        let pending = self.begin(context, verdicts);
        let within = appetite.wait + self.sender.response_timeout;
        let response = context.cluster.call_node(self.node, self.sender.version, &request, within).await.ok();
        let partitions = response.iter().flat_map(|it| &it.responses).flat_map(|topic| &topic.partitions);
        let errors = partitions.map(|it| (it.partition_index, it.acknowledge_error_code)).collect();
        let span = self.end(context, pending, response.as_ref().map(|it| it.error_code), &errors)?;
        let fetched = self.take_records(context, &response?, span);
        let jobs = fetched.acquired.iter().filter(|it| it.value.is_some()).count();
        if appetite.is_limit_exact && jobs > appetite.records_max as usize {
            let Sender { member, .. } = self.sender;
            context.journal.violation(format_args!("{member} gets {jobs} records, not {}", appetite.records_max));
        }
        Some(fetched)
    }

    /// Sends one ShareAcknowledge in an open session.
    pub(super) async fn acknowledge(&mut self, context: &mut ClientContext, verdicts: &Verdicts) {
        let request = self.sender.acknowledge(context.cluster.topic_id(TOPIC), self.epoch, verdicts);
        let pending = self.begin(context, verdicts);
        let Sender { version, response_timeout, .. } = self.sender;
        let response = context.cluster.call_node(self.node, version, &request, response_timeout).await.ok();
        let partitions = response.iter().flat_map(|it| &it.responses).flat_map(|topic| &topic.partitions);
        let errors = partitions.map(|it| (it.partition_index, it.error_code)).collect();
        self.end(context, pending, response.map(|it| it.error_code), &errors);
    }

    /// Closes an open session with its last acknowledgements.
    pub(super) async fn close(mut self, context: &mut ClientContext, verdicts: &Verdicts) {
        self.epoch = CLOSE;
        self.acknowledge(context, verdicts).await;
    }

    /// Records a request before it is sent, since the worker may die before the response.
    fn begin(&mut self, context: &ClientContext, verdicts: &Verdicts) -> Pending {
        let (span, Sender { group, member, .. }) = (self.ledger.begin(), self.sender);
        if !verdicts.is_empty() {
            context.journal.trace(format_args!("{member} of {group} tells node {} {verdicts:?}", self.node + 1));
        }
        let acknowledgements = self.ledger.write(|history| {
            if self.epoch == OPEN {
                self.interruptions.push(history.interruptions.len());
                history.interruptions.push(Interruption { member: Some(member), span });
            }
            let first = history.acknowledgements.len();
            for (partition, verdicts) in verdicts {
                history.acknowledgements.extend(verdicts.iter().filter_map(|(offset, verb)| {
                    let (place, note) = (place(group, *partition, *offset), self.sender.note(*offset, *verb));
                    Some(Acknowledgement { place, member, verb: (*verb)?, span, outcome: Outcome::Info, note })
                }));
            }
            first..history.acknowledgements.len()
        });
        Pending { span, acknowledgements }
    }

    /// Records the end of a request: its `error` if it had a response, and the `errors` of each partition's acknowledgements. Returns its
    /// span if the session has accepted it.
    fn end(
        &mut self,
        context: &mut ClientContext,
        pending: Pending,
        error: Option<i16>,
        errors: &BTreeMap<i32, i16>,
    ) -> Option<Span> {
        let (span, error, member) = (self.ledger.end(pending.span), error.map(error_code), self.sender.member);
        if error != Some(ErrorCode::None) || !pending.acknowledgements.is_empty() {
            context.journal.trace(format_args!("{member} hears {error:?} {errors:?} from node {}", self.node + 1));
        }
        let outcomes: BTreeMap<_, _> =
            errors.iter().map(|(index, code)| (*index, outcome(error_code(*code)))).collect();
        self.ledger.write(|history| {
            for acknowledgement in &mut history.acknowledgements[pending.acknowledgements] {
                let of_partition = outcomes.get(&acknowledgement.place.key.0.cast_signed()).copied();
                let known = if error == Some(ErrorCode::None) { of_partition } else { error.map(outcome) };
                (acknowledgement.span, acknowledgement.outcome) = (span, known.unwrap_or(Outcome::Info));
            }
        });
        errors.iter().for_each(|(partition, code)| self.on_partition_error(context, *partition, error_code(*code)));
        if error != Some(ErrorCode::None) {
            error.into_iter().for_each(|code| self.expect(context, code));
            self.epoch = OPEN;
            let partitions = std::mem::take(&mut self.partitions);
            partitions.into_iter().for_each(|partition| context.doubt_leader(partition_id(partition)));
            return None;
        }
        self.note_alive(span);
        self.epoch += 1;
        Some(span)
    }

    /// Records that the session existed during `span`.
    fn note_alive(&mut self, span: Span) {
        let Some(newest) = self.interruptions.pop() else { return };
        self.ledger.write(|history| {
            history.interruptions[newest].span.begun_ns = span.begun_ns;
            if self.epoch > OPEN {
                self.interruptions.drain(..).for_each(|it| history.interruptions[it].span.ended_ns = span.ended_ns);
            }
        });
        self.interruptions.push(newest);
    }

    fn take_records(&self, context: &mut ClientContext, response: &ShareFetchResponse, span: Span) -> Fetched {
        let Sender { group, member, .. } = self.sender;
        let mut fetched = Fetched { acquired: Vec::new(), is_complete: true, span };
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let (partition, code) = (data.partition_index, error_code(data.error_code));
            if code != ErrorCode::None {
                context
                    .journal
                    .trace(format_args!("{member} cannot fetch {partition} from node {}: {code}", self.node + 1));
                self.on_partition_error(context, partition, code);
                fetched.is_complete = false;
            }
            match messages::acquired(data) {
                Ok(acquired) if acquired.is_empty() => {}
                Ok(acquired) => {
                    let counts: BTreeMap<_, _> = acquired.iter().map(|it| (it.offset, it.count)).collect();
                    context.journal.trace(format_args!("{member} of {group} gets {partition}: {counts:?}"));
                    fetched.acquired.extend(acquired);
                }
                Err(what) => context.journal.violation(format_args!("{member} fetches {partition}, and {what}")),
            }
        }
        let deliveries = fetched.acquired.iter().filter_map(|&Acquired { partition, offset, count, value }| {
            Some(Delivery { place: place(group, partition, offset), value: value?, count, member, span })
        });
        deliveries.clone().for_each(|delivery| self.ledger.see_job(delivery.place, delivery.value));
        self.ledger.write(|history| history.deliveries.extend(deliveries));
        fetched
    }

    fn on_partition_error(&self, context: &mut ClientContext, partition: i32, code: ErrorCode) {
        if outcome(code) == Outcome::Info {
            context.doubt_leader(partition_id(partition));
            self.expect(context, code);
        }
    }

    /// Reports an error that no fault explains.
    fn expect(&self, context: &ClientContext, code: ErrorCode) {
        if outcome(code) == Outcome::Info && !code.is_retriable() {
            context.journal.violation(format_args!("{} is answered {code}", self.sender.member));
        }
    }
}

/// The outcome of an acknowledgement that is answered with `code`.
fn outcome(code: ErrorCode) -> Outcome {
    match code {
        ErrorCode::None => Outcome::Ok,
        ErrorCode::InvalidRecordState | ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch => {
            Outcome::Fail
        }
        _ => Outcome::Info,
    }
}
