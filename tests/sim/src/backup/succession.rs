//! The way in which the bucket passes to a cluster that was restored beside its running owner.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use ottla_admin::backup::{BackupState, BackupStatus};
use ottla_net::timer;

use super::site::{Site, within};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Longer than five intervals of any owner.
const OUTLASTING: Duration = Duration::from_secs(20);

/// The conduct of the owner from the beginning of the restore.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Writes,
    IsSilent,
}

impl Site {
    /// Has this cluster behave as `owner`.
    pub(super) async fn act_as(&self, owner: Owner) -> anyhow::Result<()> {
        if owner == Owner::IsSilent {
            within("detach", self.admin.detach_backup()).await??;
            timer::sleep(self.store.hangs_for() + Duration::from_secs(2)).await;
        }
        Ok(())
    }

    /// Has this restored cluster get the bucket of `source`: from an owner that writes, only by an operator's command.
    pub(super) async fn succeed(&self, source: &Site, owner: Owner) -> anyhow::Result<()> {
        if owner == Owner::Writes {
            self.await_status("notice the owner", reports_owner).await?;
            timer::sleep(OUTLASTING).await;
            source.back_up().await.context("the owner has lost its bucket")?;

            self.store.may_write.store(true, Relaxed);
            within("take the bucket over", self.admin.attach_backup(true)).await??;
        }
        self.await_status("continue the backup", |status| status.state == BackupState::Running).await?;

        let rejection = match owner {
            Owner::Writes => source.back_up().await.err(),
            Owner::IsSilent => within("attach", source.admin.attach_backup(false)).await?.err().map(Into::into),
        };
        let rejection: anyhow::Error = rejection.context("both clusters write points")?;
        ensure!(format!("{rejection:#}").contains("another cluster"), "{rejection:#}");
        Ok(())
    }

    pub(super) async fn await_status(&self, goal: &str, is_reached: fn(&BackupStatus) -> bool) -> anyhow::Result<()> {
        let poll = async {
            while !self.admin.backup_status().await.is_ok_and(|status| is_reached(&status)) {
                timer::sleep(POLL_INTERVAL).await;
            }
        };
        within(goal, poll).await
    }
}

pub(super) fn reports_owner(status: &BackupStatus) -> bool {
    status.problems.iter().any(|problem| problem.contains("another cluster has written"))
}
