//! The routes that describe mirrors.

use ottla_admin::mirrors::{MirrorDescription, MirrorSummary};

use super::views::List;
use crate::call::Call;
use crate::error::Result;

pub(crate) async fn list(call: Call) -> Result<List<MirrorSummary>> {
    Ok(call.views().list_mirrors().await?.into())
}

pub(crate) async fn mirror(call: Call) -> Result<MirrorDescription> {
    Ok(call.views().describe_mirror(call.param("name")).await?)
}
