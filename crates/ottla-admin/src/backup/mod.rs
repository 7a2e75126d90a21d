//! The backup in a bucket, and restores from it. Only brokers reach the bucket, so a client needs no keys.
//!
//! The status and the list need DESCRIBE on the cluster, and everything else ALTER. The timeout applies to each request, not to a call.

mod call;
mod results;

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_protocol::messages::ShareAcknowledgeRequest;
use ottla_protocol::{ApiKey, ErrorCode, tags};
use serde::de::{DeserializeOwned, IgnoredAny};

pub use self::call::{Call, CallError, Reply, Request, RestoreRequest};
pub use self::results::{
    BackupState, BackupStatus, DamagedObject, KeptPoint, RestorePlan, RestorePoint, RestorePoints, RestoreProgress,
    Verification,
};
use crate::{Admin, Error, Result};

/// The beginning of a broker's problem with evicted records that the metadata has forgotten.
pub const FORGOTTEN_RECORDS: &str = "the bucket may have older records of";

impl Admin {
    /// The state of the backup. It does not wait for the bucket.
    pub async fn backup_status(&self) -> Result<BackupStatus> {
        self.call_backup(Call::Status).await
    }

    /// The newest `limit` points up to the time `until`, whichever cluster has written them.
    pub async fn list_restore_points(&self, until: Option<Timestamp>, limit: usize) -> Result<RestorePoints> {
        self.call_backup(Call::List { until, limit }).await
    }

    /// Makes a complete point, which has all that was acknowledged with `acks=all` before this call.
    pub async fn back_up_now(&self) -> Result<RestorePoint> {
        self.call_backup(Call::Now).await
    }

    /// Reads and checks all objects of one point, or of all. The next point replaces damaged objects from the brokers' logs.
    pub async fn verify_backup(&self, point: Option<u64>) -> Result<Verification> {
        self.call_backup(Call::Verify { point }).await
    }

    /// Lets a kept point expire.
    pub async fn release_restore_point(&self, point: u64) -> Result<()> {
        self.call_backup(Call::Release { point }).await
    }

    /// Resumes the backup. With `takes_over`, also in a bucket that is not as this cluster has left it.
    pub async fn attach_backup(&self, takes_over: bool) -> Result<()> {
        self.call_backup(Call::Attach { takes_over }).await
    }

    /// The warnings for a takeover of the bucket, such as that its owner still runs. Changes nothing.
    pub async fn plan_takeover(&self) -> Result<Vec<String>> {
        self.call_backup(Call::PlanTakeover).await
    }

    /// Stops all writes and deletions in the bucket.
    pub async fn detach_backup(&self) -> Result<()> {
        self.call_backup(Call::Detach).await
    }

    /// Checks `request`, and changes nothing.
    pub async fn plan_restore(&self, request: &RestoreRequest) -> Result<RestorePlan> {
        self.call_backup(Call::PlanRestore(request.clone())).await
    }

    /// Begins a restore, unless it is running. The brokers finish it by themselves: follow it with [`Admin::backup_status`].
    pub async fn begin_restore(&self, request: &RestoreRequest) -> Result<RestorePlan> {
        self.call_backup(Call::Restore(request.clone())).await
    }

    /// Waits until the reachable brokers serve the topics of the restores that have finished.
    pub async fn wait_for_restored_topics(&self) -> Result<()> {
        self.call_backup(Call::AwaitRestore).await
    }

    /// Ends the running restore, and discards its downloads.
    pub async fn cancel_restore(&self) -> Result<()> {
        self.call_backup(Call::CancelRestore).await
    }

    async fn call_backup<T: DeserializeOwned>(&self, call: Call) -> Result<T> {
        match serde_json::from_slice(&self.run_backup_job(call).await?) {
            Ok(Reply::Done(result)) => Ok(result?),
            _ => Err(Error::InvalidResponse(ApiKey::ShareAcknowledge)),
        }
    }

    /// Returns the last reply.
    async fn run_backup_job(&self, call: Call) -> Result<Bytes> {
        self.retrying(|| async {
            let (broker, mut next) = (self.cluster.any().await?, Request::Start(&call));
            loop {
                let json = serde_json::to_vec(&next).expect("texts and numbers are JSON");
                let request =
                    ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::BACKUP_CALL, json.into());
                let mut response = broker.call(1..=2, &request).await?;
                let Some(reply) = response.unknown_tagged_fields.remove(&tags::BACKUP_CALL) else {
                    return Err(without_reply(response.error_code).into());
                };
                match serde_json::from_slice::<Reply<IgnoredAny>>(&reply) {
                    Ok(Reply::Pending(job)) => next = Request::Poll(job),
                    Ok(Reply::Done(Err(error))) => return Err(error.into()),
                    _ => return Ok(reply),
                }
            }
        })
        .await
    }
}

fn without_reply(error_code: i16) -> CallError {
    if error_code == ErrorCode::CoordinatorNotAvailable.code() {
        return CallError::Unavailable("the broker is starting or shutting down".to_owned());
    }
    CallError::Failed("this cluster has no backup: it runs Apache Kafka".to_owned())
}
