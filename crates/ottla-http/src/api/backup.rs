//! The routes that describe the backup.

use ottla_admin::backup::{BackupStatus, RestorePoints};

use crate::call::Call;
use crate::error::Result;

/// The most points of a response.
const POINTS_MAX: usize = 60;

pub(crate) async fn status(call: Call) -> Result<BackupStatus> {
    Ok(call.views().backup_status().await?)
}

pub(crate) async fn points(call: Call) -> Result<RestorePoints> {
    if call.views().backup_status().await?.bucket.is_none() {
        return Ok(RestorePoints::default());
    }
    Ok(call.views().list_restore_points(None, POINTS_MAX).await?)
}
