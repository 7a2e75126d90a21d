//! Delivers verdicts to the leaders of their partitions, and follows those through a failover.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{BrokerId, ShareFetchResponse, StrBytes, Uuid};
use ottla_protocol::worker::{Verdict, WorkerCall, WorkerReply};
use parking_lot::Mutex;

use super::super::session::Fetch;
use super::leaders::{Leaders, Routes, lock_duration};
use super::{FAILOVER_TIMEOUT, JobVerdict};
use crate::{Error, Rejection, Retry};

/// Some verdicts, and the latest outcome of each.
pub(super) struct Outcomes<'a> {
    verdicts: &'a [JobVerdict],
    latest: Mutex<Vec<Result<Duration, Rejection>>>,
}

impl<'a> Outcomes<'a> {
    pub(super) fn new(verdicts: &'a [JobVerdict]) -> Outcomes<'a> {
        Outcomes { verdicts, latest: Mutex::new(vec![Err(ErrorCode::RequestTimedOut.into()); verdicts.len()]) }
    }

    pub(super) fn finish(self) -> Vec<Result<Duration, Rejection>> {
        self.latest.into_inner()
    }

    /// The indexes of the verdicts that are to be sent, by their leaders.
    pub(super) fn open_by_leader(&self, routes: &Routes) -> BTreeMap<Option<BrokerId>, Vec<usize>> {
        let mut open = BTreeMap::<_, Vec<_>>::new();
        for index in self.open() {
            let delivery = self.verdicts[index].verdict.delivery;
            let partition = (Uuid::from_bytes(delivery.topic_id.0.0), delivery.partition.0);
            open.entry(routes.leader_of(partition)).or_default().push(index);
        }
        open
    }

    pub(super) fn verdicts_at(&self, indexes: &[usize]) -> Vec<Verdict> {
        indexes.iter().map(|index| self.verdicts[*index].verdict.clone()).collect()
    }

    pub(super) fn on_response(&self, indexes: &[usize], response: &ShareFetchResponse, reply: &WorkerReply) {
        let mut latest = self.latest.lock();
        for (index, (code, message)) in indexes.iter().zip(&reply.outcomes) {
            let checked = Rejection::check(*code, message.clone().map(StrBytes::from_string).as_ref());
            latest[*index] = checked.map(|()| lock_duration(response));
        }
    }

    fn on_failure(&self, indexes: &[usize], error: &Error) {
        let rejection = error.rejection().cloned().unwrap_or(ErrorCode::NetworkException.into());
        let mut latest = self.latest.lock();
        indexes.iter().for_each(|index| latest[*index] = Err(rejection.clone()));
    }

    fn open(&self) -> Vec<usize> {
        let latest = self.latest.lock();
        (0..latest.len()).filter(|index| latest[*index].as_ref().is_err_and(Rejection::is_retriable)).collect()
    }

    /// Settles the open verdicts for which `is_deleted` holds.
    fn settle_deleted(&self, is_deleted: impl Fn(&JobVerdict) -> bool) {
        let message = StrBytes::from_static_str("the job's topic has been deleted");
        let deleted =
            Rejection::of(ErrorCode::InvalidRecordState.code(), Some(&message)).expect("the code is an error");
        let indexes = Vec::from_iter(self.open().into_iter().filter(|index| is_deleted(&self.verdicts[*index])));
        self.on_failure(&indexes, &deleted.into());
    }
}

impl Leaders {
    /// Sends the open verdicts of `outcomes`, but for those of the leader `except`, until they are settled or a failover's time is over.
    pub(super) async fn deliver(&self, outcomes: &Outcomes<'_>, name: Option<&str>, except: Option<BrokerId>) {
        let mut retry = Retry::within(FAILOVER_TIMEOUT);
        let mut is_first = true;
        while !outcomes.open().is_empty() {
            match self.routes().await {
                Ok(routes) => {
                    // Older routes may only lack a new topic.
                    let is_known = |it: &JobVerdict| {
                        routes.names.contains_key(&Uuid::from_bytes(it.verdict.delivery.topic_id.0.0))
                    };
                    outcomes.settle_deleted(|it| !is_first && !is_known(it));

                    let others = || {
                        outcomes.open_by_leader(&routes).into_iter().filter(|(it, _)| except.is_none() || *it != except)
                    };
                    join_all(
                        others().filter_map(|(leader, indexes)| Some(self.send(leader?, indexes, outcomes, name))),
                    )
                    .await;
                    if others().next().is_none() {
                        return;
                    }
                }
                Err(Error::Topic { topic, source }) if source.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                    // A broker that has just started may not know a new topic yet.
                    outcomes.settle_deleted(|it| !is_first && it.topic == topic);
                }
                Err(error) => outcomes.on_failure(&outcomes.open(), &error),
            }

            self.mark_stale();
            is_first = false;
            if outcomes.open().is_empty() || !retry.pause().await {
                return;
            }
        }
    }

    async fn send(&self, leader: BrokerId, indexes: Vec<usize>, outcomes: &Outcomes<'_>, name: Option<&str>) {
        let call = WorkerCall {
            verdicts: outcomes.verdicts_at(&indexes),
            worker: name.map(str::to_owned),
            ..WorkerCall::default()
        };
        match self.call(leader, &call, Fetch::default()).await {
            Ok((response, reply)) => outcomes.on_response(&indexes, &response, &reply),
            Err(error) => outcomes.on_failure(&indexes, &error),
        }
    }
}
