//! Cancels a job, and ends its delay.

use ottla_admin::queues::{self, Job, JobId, JobState};

use crate::call::Call;
use crate::error::Result;

/// A change to a job that no worker holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JobChange {
    Cancel,
    Remove,
    Promote,
}

impl JobChange {
    /// Returns the job after the change, or as it is in a dry run, with about `bytes_max` of its record.
    pub(crate) async fn run(
        self,
        call: &Call,
        group: &str,
        id: &JobId,
        bytes_max: usize,
        dry_run: bool,
    ) -> Result<Job> {
        let job = match self {
            _ if dry_run => call.views().describe_job(group, id).await?,
            JobChange::Cancel => call.changes().cancel_job(group, id).await?,
            JobChange::Remove => call.changes().remove_job(group, id).await?,
            JobChange::Promote => call.changes().promote_job(group, id).await?,
        };
        if dry_run {
            self.check(&job).map_err(ottla_admin::Error::from)?;
        }
        // A record that cannot be read must not make a stored change look as if it had failed.
        let with_record =
            call.session().records.with_record(group, job.clone(), bytes_max, &call.console.read_limits).await;
        Ok(with_record.unwrap_or(job))
    }

    /// Returns true if this changes a job in `state`.
    pub(crate) fn affects(self, state: JobState) -> bool {
        matches!(state, JobState::Delayed | JobState::Retrying)
            || (self != JobChange::Promote && state == JobState::Waiting)
            || (self == JobChange::Remove
                && matches!(state, JobState::Completed | JobState::Dying | JobState::Dead | JobState::Finished))
    }

    /// A change may be repeated, so the state that it leads to does not prevent it.
    fn check(self, job: &Job) -> Result<(), queues::Error> {
        let id = job.id.clone();
        match (self, job.state) {
            (_, state) if self.affects(state) => Ok(()),
            (JobChange::Cancel | JobChange::Remove, JobState::Cancelled) | (JobChange::Promote, JobState::Waiting) => {
                Ok(())
            }
            (JobChange::Cancel | JobChange::Remove, state) => Err(queues::Error::NotCancellable { id, state }),
            (JobChange::Promote, state) => Err(queues::Error::NotPromotable { id, state }),
        }
    }
}
