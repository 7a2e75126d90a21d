//! The registry's next id, which is beyond the ids of lost and permanently deleted schemas too. Records may still have those.

use ottla_metadata::SCHEMA_ID_MIN;
use ottla_protocol::registry::SchemaId;

use crate::configs::{Operation, Resource};
use crate::{Admin, Result};

impl Admin {
    /// `None` if the registry has reserved no id.
    pub(super) async fn next_schema_id(&self) -> Result<Option<SchemaId>> {
        let configs = self.describe_configs(&Resource::Cluster).await?;
        let id_min = configs.into_iter().find(|config| config.name == SCHEMA_ID_MIN);
        Ok(id_min.and_then(|config| config.value?.parse().ok()).map(SchemaId))
    }

    /// Keeps the registry from assigning an id below `next_id`.
    pub(super) async fn raise_next_schema_id(&self, next_id: SchemaId) -> Result<()> {
        if self.next_schema_id().await? >= Some(next_id) {
            return Ok(());
        }

        let change = (SCHEMA_ID_MIN.to_owned(), Operation::Set(next_id.0.to_string()));
        self.alter_configs(&Resource::Cluster, &[change], false).await
    }
}
