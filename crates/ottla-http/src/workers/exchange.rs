//! One exchange with the leaders of a queue: verdicts, and then a take that does not wait.
//!
//! It runs in a task of its own, so that a client that hangs up loses neither its verdicts nor the attempts of the jobs that it would
//! have got.

use std::fmt::Display;
use std::sync::Arc;

use futures_util::FutureExt as _;
use hyper::StatusCode;
use ottla_base::PartitionIndex;
use ottla_client::{AcquiredRecord, Exchanged, JobClient, JobVerdict, Take};
use ottla_net::timer;
use ottla_protocol::job::AckNote;
use ottla_protocol::worker::{Delivery, Verdict, VerdictKind};
use tokio::sync::oneshot;

use crate::call::Call;
use crate::connection::STOP_GRACE;
use crate::error::{Error, Result};

/// Begins the exchange at once. The worker is listed under `name`.
pub(super) fn spawn(
    call: &Call,
    client: Arc<JobClient>,
    verdicts: Vec<JobVerdict>,
    take: Option<Take>,
    name: Option<String>,
) -> impl Future<Output = Result<Exchanged>> + use<> {
    let (sender, receiver) = oneshot::channel();
    let exchange = async move {
        let exchanged = client.exchange(&verdicts, take.as_ref(), name.as_deref()).await;

        // The jobs of a take with an id wait for its repeat.
        if let Err(Exchanged { jobs: Ok((jobs, _)), .. }) = sender.send(exchanged)
            && let Some(take) = take.filter(|take| !take.is_repeatable)
        {
            let deferrals = Vec::from_iter(jobs.iter().map(|job| deferral(job, take.number)));
            client.exchange(&deferrals, None, None).await;
        }
    };

    // It outlasts the start of a shutdown as its connection does, so that the jobs that it has got reach their worker.
    let scope = &call.console.seams.scope;
    if !scope.is_stopping() {
        let stopping = scope.stopping();
        scope.spawn(async move {
            tokio::select! {
                biased;
                () = exchange => (),
                () = stopping.then(|()| timer::sleep(STOP_GRACE)) => (),
            }
        });
    }
    async { receiver.await.map_err(|_| shutting_down()) }
}

pub(super) fn shutting_down() -> Error {
    in_doubt("the node is shutting down")
}

pub(super) fn delivery_of(job: &AcquiredRecord, take: u64) -> Delivery {
    let (partition, offset) = (PartitionIndex(job.partition), job.record.offset);
    Delivery { topic_id: job.topic_id, partition, offset, take, attempt: Some(job.delivery_count) }
}

pub(super) fn in_doubt(cause: impl Display) -> Error {
    Error::new(StatusCode::SERVICE_UNAVAILABLE, format_args!("{cause}; the request may or may not have had its effect"))
}

fn deferral(job: &AcquiredRecord, take: u64) -> JobVerdict {
    let note = AckNote::deferral();
    JobVerdict {
        topic: job.topic.clone(),
        verdict: Verdict { delivery: delivery_of(job, take), kind: VerdictKind::Release, note },
    }
}
