//! [`SchemaIds`]: keeps `schema.registry.id.min` in the metadata above every schema id that was issued.
//!
//! `__schemas` can lose records without a trace, as when an older copy takes its place. So each id is reserved here
//! before it is appended there. If the metadata goes back too, its recovery raises the setting. Nobody may notice
//! that it has, so a known loss in `__schemas` skips ids as well.

use std::ops::Range;

use ottla_base::{Entropy, Offset, Timestamp};
use ottla_coordinator::registry::NewId;
use ottla_metadata::{Image, SCHEMA_ID_MIN, skip_schema_id};
use ottla_protocol::registry::{Error, ErrorKind};

use super::route::WAIT_MAX;
use super::unavailable;
use crate::ControllerChannel;

/// Reserves and skips schema ids. The errors are `Unavailable`, if the controller is.
pub struct SchemaIds {
    controller: ControllerChannel,
    /// The losses of `__schemas` for which this process has skipped ids.
    skipped_losses: Vec<Range<Offset>>,
}

impl SchemaIds {
    /// The ids of the cluster of `controller`.
    pub fn new(controller: &ControllerChannel) -> SchemaIds {
        SchemaIds { controller: controller.clone(), skipped_losses: Vec::new() }
    }

    /// Skips the ids that may have been issued until `now` without a reservation here.
    pub async fn skip(&self, now: Timestamp, entropy: &dyn Entropy) -> Result<(), Error> {
        self.raise(|id_min| skip_schema_id(id_min, now, entropy)).await.map(drop)
    }

    /// Skips the ids that the `losses` of `__schemas` may have had, unless that is done.
    pub(super) async fn skip_lost(
        &mut self,
        losses: Vec<Range<Offset>>,
        now: Timestamp,
        entropy: &dyn Entropy,
    ) -> Result<(), Error> {
        if losses.iter().any(|loss| !self.skipped_losses.contains(loss)) {
            self.skip(now, entropy).await?;
            self.skipped_losses = losses;
        }
        Ok(())
    }

    /// Reserves `wanted`. An assigned id is replaced by a higher one if it was reserved before.
    pub(super) async fn reserve(&self, wanted: NewId) -> Result<NewId, Error> {
        let least = match wanted {
            NewId::Imported(id) => return self.exclude_up_to(id).await.map(|()| wanted),
            NewId::Assigned(least) => least,
        };
        let id_min = self.raise(|id_min| id_min.max(least).saturating_add(1)).await?;
        if id_min == i32::MAX {
            return Err(Error::new(ErrorKind::NotPermitted, format!("No id is left: {SCHEMA_ID_MIN} is {id_min}")));
        }
        Ok(NewId::Assigned(id_min.max(least)))
    }

    /// Keeps `id` and all lower ones from being reserved.
    pub(super) async fn exclude_up_to(&self, id: i32) -> Result<(), Error> {
        self.raise(|_| id.saturating_add(1)).await.map(drop)
    }

    /// Raises the setting to `next` of its value, atomically, and returns the previous value.
    async fn raise(&self, next: impl Fn(i32) -> i32) -> Result<i32, Error> {
        let raised = |image: &Image| {
            let raised = next(image.schema_id_min());
            (raised > image.schema_id_min()).then(|| raised.to_string())
        };
        let before = self.controller.update_setting(SCHEMA_ID_MIN, WAIT_MAX, raised).await;
        before
            .map(|image| image.schema_id_min())
            .map_err(|failure| unavailable(format_args!("the controller reserved no id: {}", failure.code)))
    }
}
