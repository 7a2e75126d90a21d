//! The clients that run by themselves. Producers behave alike in both clusters: those of the destination try from the
//! start, and so write as soon as it lets them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_base::{Entropy, ProducerEpoch, ProducerId};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{InitProducerIdRequest, StrBytes, TransactionalId};

use super::client::{BATCH_RECORDS, Client, Isolation, Outgoing, code_of};
use super::ledger::Fate;
use super::plan::{FIRST, SOUND};
use crate::client::consumer::list_offset;
use crate::client::messages;
use crate::client::transaction::{Protocol, Session, Subject};
use crate::journal::PartitionId;
use crate::options::one_of;

/// The groups that commit all the time.
const GROUPS: [&str; 2] = ["billing", "audit"];

/// The longest pause between two steps of a client, in milliseconds.
const REST_MS_MAX: u64 = 1500;

/// Kafka's maximum. Only a clock that jumps aborts a transaction that is left open.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(900);

/// Sends each batch once, until one is acknowledged after the last fault.
pub(super) async fn produce_plain(mut client: Client, partitions: Vec<PartitionId>) {
    loop {
        let was_healed = client.context.is_healed();
        let partition = one_of(&client.context.entropy, &partitions);
        let code = client.send_plain(partition).await;
        if was_healed && code == ErrorCode::None {
            return;
        }
        check_rejection(&client, partition, code);
        client.rest(if was_healed { 100 } else { 2 * REST_MS_MAX }).await;
    }
}

/// Asks for a producer id, and retries until it gets one.
pub(super) async fn new_producer_id(client: &mut Client) -> ProducerId {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    loop {
        match client.context.cluster.call(messages::INIT_PRODUCER_ID, &request, Duration::from_secs(5)).await {
            Ok(response) if response.error_code == 0 => {
                let producer_id = ProducerId(response.producer_id.0);
                client.context.monitor.check_producer_id(producer_id);
                return producer_id;
            }
            _ => client.context.cluster.back_off().await,
        }
    }
}

/// Repeats each batch until it is acknowledged. Ends once the [`FIRST`] partitions have done so after the last fault.
pub(super) async fn produce_idempotent(mut client: Client, producer_id: ProducerId, partitions: Vec<PartitionId>) {
    let mut sequences = BTreeMap::new();
    let mut pending = BTreeMap::new();
    let mut unserved = BTreeSet::from(FIRST);
    while let Some(next_unserved) = unserved.first().copied() {
        let was_healed = client.context.is_healed();
        let partition = if was_healed { next_unserved } else { one_of(&client.context.entropy, &partitions) };
        let sequence = sequences.entry(partition).or_insert(0);
        let batch = pending.remove(&partition).unwrap_or_else(|| {
            let builder = client.builder().producer(producer_id, ProducerEpoch(0), *sequence);
            client.fill(builder, partition, Fate::Plain)
        });
        let request = client.request_for(&batch);
        match client.send(&batch, messages::PRODUCE, &request).await {
            ErrorCode::None => {
                *sequence += BATCH_RECORDS;
                unserved.retain(|other| !was_healed || *other != partition);
            }
            code if check_rejection(&client, partition, code) => drop(pending.insert(partition, batch)),
            _ => return,
        }
        client.rest(if was_healed { 100 } else { REST_MS_MAX }).await;
    }
}

/// Returns true if a batch may be sent again after `code`. Any other code is a violation.
fn check_rejection(client: &Client, partition: PartitionId, code: ErrorCode) -> bool {
    let is_expected = is_transient(code) || matches!(code, ErrorCode::None | ErrorCode::PolicyViolation);
    if !is_expected {
        let name = &client.context.name;
        client.context.journal.violation(format_args!("{name}: a batch for {partition} is rejected: {code}"));
    }
    is_expected
}

fn is_transient(code: ErrorCode) -> bool {
    code.is_retriable() || code == ErrorCode::ConcurrentTransactions
}

/// True if the coordinator has ended the transaction, so that its producer needs a new epoch.
fn is_fencing(code: ErrorCode) -> bool {
    use ErrorCode::{InvalidProducerEpoch, InvalidTxnState, ProducerFenced, TransactionAbortable};
    matches!(code, InvalidProducerEpoch | InvalidTxnState | ProducerFenced | TransactionAbortable)
}

/// A transactional producer of the newer protocol, in which late requests do no harm.
pub(super) struct Transactor {
    client: Client,
    session: Session,
    /// The records of the open transaction.
    numbers: Vec<u64>,
}

impl Transactor {
    /// Creates a producer that has its id. The client's name is its transactional id.
    pub(super) async fn start(client: Client) -> Transactor {
        let session = Session::new(&client.context.name);
        let mut transactor = Transactor { client, session, numbers: Vec::new() };
        transactor.init().await;
        transactor.client.context.monitor.check_producer_id(transactor.producer_id());
        transactor
    }

    pub(super) fn producer_id(&self) -> ProducerId {
        ProducerId(self.session.producer_id)
    }

    /// Commits and aborts transactions, until it has committed one after the last fault.
    pub(super) async fn run(mut self) {
        loop {
            let was_healed = self.client.context.is_healed();
            let commits = was_healed || !self.client.context.entropy.one_in(3);
            let partitions = one_of(&self.client.context.entropy, &[&FIRST[..], &FIRST[..1], &FIRST[1..]]);
            let has_ended = self.begin(partitions).await && self.end(commits).await;
            if was_healed && has_ended {
                return;
            }
            self.client.rest(2 * REST_MS_MAX).await;
        }
    }

    /// Writes a batch to each of `partitions`. Returns false if the transaction was aborted meanwhile.
    pub(super) async fn begin(&mut self, partitions: &[PartitionId]) -> bool {
        self.numbers.clear();
        for partition in partitions {
            let epoch = ProducerEpoch(self.session.producer_epoch);
            let builder = self.client.builder().producer(self.producer_id(), epoch, 0).transactional();
            let batch = self.client.fill(builder, *partition, Fate::Uncommitted);
            self.numbers.extend(&batch.numbers);
            if !self.send(&batch).await {
                self.init().await;
                return false;
            }
            self.client.rest(400).await;
        }
        true
    }

    /// Returns true if the end was confirmed.
    pub(super) async fn end(&mut self, commits: bool) -> bool {
        if commits {
            self.client.ledger.lock().set_fate(&self.numbers, Fate::Unknown);
        }
        let (subject, request) = (self.subject(), self.session.end(commits));
        let response = loop {
            match self.client.call_coordinator(&subject, Protocol::NEWER.end, &request).await {
                Some(response) if !is_transient(code_of(response.error_code)) => break response,
                _ => self.client.context.cluster.back_off().await,
            }
        };
        let (name, code) = (&self.session.transactional_id, code_of(response.error_code));
        self.client.context.journal.trace(format_args!("{name} ends, commit={commits}: {code}"));
        if code != ErrorCode::None {
            self.init().await;
            return false;
        }
        (self.session.producer_id, self.session.producer_epoch) = (response.producer_id.0, response.producer_epoch);
        if commits {
            let mut ledger = self.client.ledger.lock();
            ledger.set_fate(&self.numbers, Fate::Committed);
            ledger.transactions += 1;
        }
        true
    }

    /// Returns true once `batch` is acknowledged, and false if it never will be.
    async fn send(&mut self, batch: &Outgoing) -> bool {
        let transactional_id = TransactionalId(StrBytes::from_string(self.session.transactional_id.clone()));
        let request = self.client.request_for(batch).with_transactional_id(Some(transactional_id));
        loop {
            match self.client.send(batch, Protocol::NEWER.produce, &request).await {
                ErrorCode::None => return true,
                code if is_fencing(code) || !check_rejection(&self.client, batch.partition, code) => return false,
                ErrorCode::PolicyViolation | ErrorCode::RequestTimedOut => self.client.rest(2 * REST_MS_MAX).await,
                _ => self.client.rest(400).await,
            }
        }
    }

    /// Gets a new epoch, which aborts the open transaction.
    async fn init(&mut self) {
        let subject = self.subject();
        let request = Session::new(&self.session.transactional_id).init(TRANSACTION_TIMEOUT);
        let response = loop {
            match self.client.call_coordinator(&subject, Protocol::INIT, &request).await {
                Some(response) if response.error_code == 0 => break response,
                _ => self.client.context.cluster.back_off().await,
            }
        };
        (self.session.producer_id, self.session.producer_epoch) = (response.producer_id.0, response.producer_epoch);
    }

    fn subject(&self) -> Subject {
        Subject::Transaction(self.session.transactional_id.clone())
    }
}

/// Commits offsets near the ends of partitions until the last fault is over.
pub(super) async fn commit_offsets(mut client: Client) {
    while !client.context.is_healed() {
        let entropy = &client.context.entropy;
        let (group, partition) = (one_of(entropy, &GROUPS), one_of(entropy, &SOUND));
        let offset = client.ledger.lock().end(partition) - entropy.below(3) as i64;
        if offset > 0 {
            client.commit(group, partition, offset).await;
        }
        client.rest(REST_MS_MAX).await;
    }
}

/// Follows `partitions` until the last fault is over. All that it sees must stay.
pub(super) async fn consume(mut client: Client, partitions: Vec<PartitionId>) {
    let mut positions = BTreeMap::new();
    while !client.context.is_healed() {
        let partition = one_of(&client.context.entropy, &partitions);
        let position = match positions.remove(&partition) {
            Some(position) => Some(position),
            None => list_offset(&mut client.context, partition, messages::EARLIEST).await,
        };
        if let Some(position) = position
            && let Some((view, _)) = client.fetch(partition, position, Isolation::Uncommitted).await
        {
            positions.insert(partition, view.end_offset().unwrap_or(position));
        }
        client.rest(REST_MS_MAX / 2).await;
    }
}
