//! Schema validation of XADD. It comes before the stream's inbox, so a wait for the registry delays no other client.

use std::sync::Arc;

use ottla_base::Workers;
use ottla_net::offload_abandonable;
use ottla_replica::Partition;
use ottla_stream::{Command, Kind, Outcome};

use super::leader::Work;
use super::{errors, rights};
use crate::registry::Registry;
use crate::validation::{Allowance, Halt, SchemaCheck};

/// The check of one client's commands.
struct Progress {
    check: SchemaCheck,
    partition: Arc<Partition>,
    commands: Vec<Command>,
    /// The number of commands that have passed.
    passed: usize,
}

/// Like [`rights::admit`], for the schemas of the entries that `work` adds to `partition`.
pub(super) async fn admit(
    registry: &Arc<Registry>,
    workers: &dyn Workers,
    partition: &Arc<Partition>,
    work: &Work,
) -> Result<usize, Vec<Outcome>> {
    if !work.commands.iter().any(|command| matches!(command.kind(), Kind::Add | Kind::AddAndTrim)) {
        return Ok(work.commands.len());
    }
    let mut progress = Progress {
        check: SchemaCheck::new(registry.clone()),
        partition: partition.clone(),
        commands: work.commands.clone(),
        passed: 0,
    };
    loop {
        let checked;
        let advance = move |is_abandoned| (progress.advance(&Allowance::until(is_abandoned)), progress);
        (checked, progress) = offload_abandonable(workers, SchemaCheck::lane(partition), advance).await;
        match checked {
            Ok(()) => return Ok(progress.passed),
            Err(Halt::Unresolved | Halt::WouldBlock) => progress.check.resolve().await,
            Err(_) if progress.passed > 0 && !work.is_atomic => return Ok(progress.passed),
            Err(Halt::Rejected(failure)) => {
                return Err(rights::rejection(&work.commands, work.is_atomic, &errors::error_of(failure)));
            }
            // Each command of a long pipeline would wait for the registry again.
            Err(Halt::Unavailable(cause)) => {
                return Err(rights::rejection(&work.commands, true, &errors::registry_unavailable(&cause)));
            }
        }
    }
}

impl Progress {
    /// Checks commands until one halts. Blocks.
    fn advance(&mut self, allowance: &Allowance) -> Result<(), Halt> {
        let batch_bytes_max = self.partition.config().rules.max_message_bytes;
        while let Some(command) = self.commands.get(self.passed) {
            if let Some(batch) = command.record(batch_bytes_max) {
                self.check.check(&self.partition, batch.bytes(), Some(allowance))?;
            }
            self.passed += 1;
        }
        Ok(())
    }
}
