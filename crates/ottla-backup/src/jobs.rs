//! [`Jobs`]: runs calls that may outlast a request. The caller polls, and a job ends when it stops doing so.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_admin::backup::{CallError, Reply};
use ottla_base::Uuid;
use ottla_net::{TaskScope, timer};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::{Notify, watch};

use crate::error::{Error, Result};

/// The most jobs at a time.
const JOBS_MAX: usize = 64;

/// The time for which a poll waits.
const POLL_MAX: Duration = Duration::from_millis(500);

/// The time without a poll after which a job is dropped.
const UNPOLLED_MAX: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(crate) struct Jobs(Arc<Mutex<BTreeMap<Uuid, Job>>>);

#[derive(Clone)]
struct Job {
    reply: watch::Receiver<Option<Bytes>>,
    polled: Arc<Notify>,
}

impl Jobs {
    /// Starts `work`, whose result is its last reply, and polls it once.
    pub(crate) async fn start(&self, scope: &TaskScope, work: BoxFuture<'static, Result<Bytes>>) -> Bytes {
        let (id, polled) = (Uuid::random(&**scope.entropy()), Arc::new(Notify::new()));
        let (sender, reply) = watch::channel(None);
        {
            let mut jobs = self.0.lock();
            if jobs.len() >= JOBS_MAX {
                return failed(Error::Unavailable(format!("the broker is serving {JOBS_MAX} calls about the backup")));
            }
            jobs.insert(id, Job { reply, polled: polled.clone() });
        }

        let jobs = self.0.clone();
        scope.spawn(async move {
            let delivered = async {
                sender.send_replace(Some(work.await.unwrap_or_else(failed)));
                sender.closed().await;
            };
            let abandoned = async { while timer::timeout(UNPOLLED_MAX, polled.notified()).await.is_ok() {} };
            tokio::select! {
                biased;
                () = delivered => {}
                () = abandoned => drop(jobs.lock().remove(&id)),
            }
        });
        self.poll(id).await
    }

    pub(crate) fn is_half_full(&self) -> bool {
        self.0.lock().len() >= JOBS_MAX / 2
    }

    /// Waits a moment for a job, and returns a [`Reply`].
    pub(crate) async fn poll(&self, id: Uuid) -> Bytes {
        let Some(mut job) = self.0.lock().get(&id).cloned() else {
            return failed(Error::Unavailable("the call was interrupted".to_owned()));
        };
        job.polled.notify_one();

        let reply = match timer::timeout(POLL_MAX, job.reply.wait_for(Option::is_some)).await {
            Ok(reply) => reply.ok().and_then(|reply| reply.clone()),
            Err(_) => return encode(&Reply::<()>::Pending(id)),
        };
        self.0.lock().remove(&id);
        reply.unwrap_or_else(|| failed(Error::stopping()))
    }
}

/// The reply of a call that has succeeded.
pub(crate) fn done(result: impl Serialize) -> Bytes {
    encode(&Reply::Done(Ok(result)))
}

/// The reply of a call that has failed.
pub(crate) fn failed(error: impl Into<CallError>) -> Bytes {
    encode(&Reply::<()>::Done(Err(error.into())))
}

pub(crate) fn encode(message: &impl Serialize) -> Bytes {
    serde_json::to_vec(message).expect("all keys are strings").into()
}

#[cfg(test)]
mod tests {
    use ottla_base::SeededEntropy;
    use tokio::runtime::Handle;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_job_runs_for_as_long_as_it_is_polled() {
        let (jobs, scope) =
            (Jobs::default(), TaskScope::new("test", Handle::current(), Arc::new(SeededEntropy::new(1))));
        let (mut sender, result) = oneshot::channel();
        let pending = jobs.start(&scope, Box::pin(async { result.await.unwrap() })).await;
        let Ok(Reply::<()>::Pending(id)) = serde_json::from_slice(&pending) else { panic!("{pending:?}") };
        for _ in 0..100 {
            assert_eq!(jobs.poll(id).await, pending);
        }

        timer::timeout(2 * UNPOLLED_MAX, sender.closed()).await.unwrap();
        assert_ne!(jobs.poll(id).await, pending);
    }
}
