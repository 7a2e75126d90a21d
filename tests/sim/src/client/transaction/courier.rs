//! [`Courier`]: sends the requests of a producer. Now and then it also sends one late and on another connection, as a proxy or a slow
//! network does, and sometimes only so.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::{Action, Outcome, Process, RequestKind};
use ottla_base::Entropy;
use ottla_net::{Client, TaskScope, timer};
use ottla_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest,
    TxnOffsetCommitRequest,
};
use ottla_protocol::{ErrorCode, Request};

use super::Ledger;
use crate::client::ClientContext;
use crate::journal::Journal;
use crate::transaction_options::ApplicationPlan;

/// Time limit for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A request of a transactional producer.
pub(super) trait ProducerRequest: Request {
    /// True if the courier delays and repeats requests of this type.
    const MAY_BE_LATE: bool = true;

    /// The error codes in a response: one for each partition, or one for all.
    fn codes(response: &Self::Response) -> Vec<i16>;

    /// The kind of the request in the history, if it can stray into another transaction.
    fn kind(&self) -> Option<RequestKind> {
        None
    }

    /// The first error in a response. Other partitions' requests are not attempted because of it.
    fn error(response: &Self::Response) -> ErrorCode {
        let mut codes = Self::codes(response).into_iter().map(error_code);
        codes
            .find(|code| !matches!(code, ErrorCode::None | ErrorCode::OperationNotAttempted))
            .unwrap_or(ErrorCode::None)
    }
}

/// The sender of one producer's requests.
pub(super) struct Courier {
    plan: ApplicationPlan,
    scope: TaskScope,
    delivery: Delivery,
    /// True if a request may have taken effect since [`Courier::take_doubt`].
    has_doubt: AtomicBool,
}

/// The part of a courier that a late request takes along.
#[derive(Clone)]
struct Delivery {
    name: Arc<str>,
    journal: Journal,
    ledger: Ledger,
    /// The process of the current transaction and the event of its start. It is `None` in the newer protocol, so that the history has no
    /// excuse for it.
    transaction: Option<(Process, u64)>,
}

impl Courier {
    pub(super) fn new(context: &ClientContext, ledger: Ledger, scope: TaskScope, plan: ApplicationPlan) -> Courier {
        let (name, journal) = (context.name.as_str().into(), context.journal.clone());
        let delivery = Delivery { name, journal, ledger, transaction: None };
        Courier { plan, scope, delivery, has_doubt: AtomicBool::new(false) }
    }

    /// Attributes further requests to the transaction that `process` has begun with `event`.
    pub(super) fn begin(&mut self, process: Process, event: u64) {
        self.delivery.transaction = (!self.plan.protocol.is_newer()).then_some((process, event));
    }

    /// Returns false if every request since the last call was definitely refused.
    pub(super) fn take_doubt(&self) -> bool {
        self.has_doubt.swap(false, Ordering::Relaxed)
    }

    /// Sends a request once through `client`, which is connected to `node`. Returns `None` if no response arrives.
    pub(super) async fn send<R: ProducerRequest>(
        &self,
        context: &ClientContext,
        (node, client): (usize, &Client),
        version: i16,
        request: &R,
    ) -> Option<R::Response> {
        if R::MAY_BE_LATE && !context.is_healed() && context.entropy.one_in(self.plan.late_one_in) {
            self.send_late(context, node, version, request.clone());
            if context.entropy.one_in(4) {
                return None;
            }
        }
        let response = self.delivery.send(client, version, request, "").await;
        if outcome::<R>(response.as_ref()) != Outcome::Fail {
            self.has_doubt.store(true, Ordering::Relaxed);
        }
        response
    }

    fn send_late<R: ProducerRequest>(&self, context: &ClientContext, node: usize, version: i16, request: R) {
        self.has_doubt.store(true, Ordering::Relaxed);
        let delay = super::draw_span(&context.entropy, self.plan.delay_max);
        let (delivery, mut connection) = (self.delivery.clone(), context.cluster.nodes()[node].another());
        self.scope.spawn(async move {
            timer::sleep(delay).await;
            if let Some(client) = connection.client().await {
                delivery.send(&client, version, &request, "late ").await;
            }
        });
    }
}

impl Delivery {
    async fn send<R: ProducerRequest>(
        &self,
        client: &Client,
        version: i16,
        request: &R,
        how: &str,
    ) -> Option<R::Response> {
        let operation = self.transaction.zip(request.kind()).map(|((producer, transaction), kind)| {
            let (process, action) = (self.journal.new_process(), Action::Request { producer, transaction, kind });
            self.ledger.invoke(process, action.clone());
            (process, action)
        });
        let begun = self.journal.elapsed();
        let response = client.call(version, request, RESPONSE_TIMEOUT).await.ok();
        let codes = response.as_ref().map(|response| Vec::from_iter(R::codes(response).into_iter().map(error_code)));
        self.journal.trace(format_args!("{}: {how}{:?} of {begun:?}: {codes:?}", self.name, R::KEY));
        if let Some((process, action)) = operation {
            self.ledger.complete(process, outcome::<R>(response.as_ref()), action);
        }
        response
    }
}

/// `Fail` if the request was definitely refused, `Info` if it may still take effect, and otherwise `Ok`.
fn outcome<R: ProducerRequest>(response: Option<&R::Response>) -> Outcome {
    use ErrorCode::{
        ConcurrentTransactions, InvalidProducerEpoch, InvalidTxnState, ProducerFenced, TransactionAbortable,
    };
    match response.map(R::error) {
        None => Outcome::Info,
        Some(
            ConcurrentTransactions | InvalidProducerEpoch | InvalidTxnState | ProducerFenced | TransactionAbortable,
        ) => Outcome::Fail,
        Some(_) => Outcome::Ok,
    }
}

pub(super) fn error_code(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)
}

impl ProducerRequest for InitProducerIdRequest {
    const MAY_BE_LATE: bool = false;

    fn codes(response: &Self::Response) -> Vec<i16> {
        vec![response.error_code]
    }
}

impl ProducerRequest for AddPartitionsToTxnRequest {
    fn codes(response: &Self::Response) -> Vec<i16> {
        let partitions = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
        partitions.map(|partition| partition.partition_error_code).collect()
    }
}

impl ProducerRequest for ProduceRequest {
    fn codes(response: &Self::Response) -> Vec<i16> {
        response.responses.iter().flat_map(|topic| &topic.partition_responses).map(|it| it.error_code).collect()
    }
}

impl ProducerRequest for AddOffsetsToTxnRequest {
    const MAY_BE_LATE: bool = false;

    fn codes(response: &Self::Response) -> Vec<i16> {
        vec![response.error_code]
    }
}

impl ProducerRequest for TxnOffsetCommitRequest {
    fn codes(response: &Self::Response) -> Vec<i16> {
        response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code).collect()
    }

    fn kind(&self) -> Option<RequestKind> {
        Some(RequestKind::Offsets)
    }
}

impl ProducerRequest for EndTxnRequest {
    fn codes(response: &Self::Response) -> Vec<i16> {
        vec![response.error_code]
    }

    fn kind(&self) -> Option<RequestKind> {
        Some(if self.committed { RequestKind::Commit } else { RequestKind::Abort })
    }
}
