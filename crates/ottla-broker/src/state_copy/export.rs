//! The source's side. A client needs READ on the topic, and gets the groups that it may describe.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_coordinator::PartitionId;
use ottla_metadata::AclOperation;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::{QueueAction, QueueCommand};
use ottla_security::acl::{Resource, Rights};
use prost::Message as _;

use super::messages::{ExportReply, ExportedEntry, WantedState};
use super::{EXPORTS_MAX, ExportRequest, Exported, StateCopy, StateKind};
use crate::queues::run_commands;
use crate::streams;

/// The time for a call.
const TIMEOUT: Duration = Duration::from_secs(8);

/// More than the bytes of [`EXPORTS_MAX`] states.
const REQUEST_BYTES_MAX: usize = 64 * EXPORTS_MAX;

impl StateCopy {
    /// Serves an encoded [`ExportRequest`]. Errors: INVALID_REQUEST.
    pub async fn export(self: Arc<Self>, rights: Rights, body: Bytes) -> Result<Bytes, ErrorCode> {
        let request =
            Some(body).filter(|body| body.len() <= REQUEST_BYTES_MAX).and_then(|it| ExportRequest::decode(it).ok());
        let is_bounded = |it: &ExportRequest| it.states.len() <= if it.wants_entries { 1 } else { EXPORTS_MAX };
        let ExportRequest { states, wants_entries } = request.filter(is_bounded).ok_or(ErrorCode::InvalidRequest)?;

        let export = |state| timer::timeout(TIMEOUT, self.export_one(&rights, state, wants_entries));
        let results = join_all(Vec::from_iter(states.into_iter().map(export))).await;

        let failed = |code: ErrorCode| Exported { error_code: code.code().into(), ..Exported::default() };
        let states = results.into_iter().map(|it| it.unwrap_or(Err(ErrorCode::RequestTimedOut)).unwrap_or_else(failed));
        Ok(ExportReply { states: states.collect() }.encode_to_vec().into())
    }

    async fn export_one(
        &self,
        rights: &Rights,
        state: WantedState,
        wants_entries: bool,
    ) -> Result<Exported, ErrorCode> {
        let (id, kind) = state.read()?;
        let topic = self.cluster.image().topics.by_id(id.0).cloned().ok_or(ErrorCode::UnknownTopicId)?;
        rights.check(AclOperation::Read, Resource::topic(topic.name.as_str()))?;
        topic.partition(id.1).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !wants_entries {
            return Ok(Exported { version: self.store.version(kind.place(id)).await?, ..Exported::default() });
        }

        if !Box::pin(self.settle(id, kind)).await {
            return Err(ErrorCode::LeaderNotAvailable);
        }
        let (version, stored) = self.store.snapshot(kind.place(id)).await?;

        let mut entries = Vec::new();
        for (key, value) in stored.entries() {
            if kind.is_wanted(key, &|group| rights.allows(AclOperation::Describe, Resource::group(group)))? {
                entries.push(ExportedEntry { key: key.to_vec(), value: value.to_vec() });
            }
        }
        Ok(Exported { error_code: 0, version, entries })
    }

    /// Has the partition's leader load the state, which drops what an unclean election has cut from the log.
    async fn settle(&self, id: PartitionId, kind: StateKind) -> bool {
        if kind == StateKind::Stream {
            return streams::settle(&self.streams, id).await;
        }
        let command =
            QueueCommand { group_id: String::new(), topic_id: id.0, partition: id.1, action: QueueAction::Describe };
        run_commands(&self.queues, vec![command]).await.iter().all(Result::is_ok)
    }
}
