//! [`AuditLog`]: writes the lines of the audit log to files or to a topic. Each stream has a task, which repeats a write until it succeeds.

mod file;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use ottla_base::{Lane, Workers};
use ottla_broker::{AuditTopic, Broker};
use ottla_net::{TaskScope, offload, timer};
use ottla_security::audit::{Audit, Stream};

use crate::context::{DRAIN_MAX, NodeContext};
use file::AuditFile;

const STREAMS: [Stream; 2] = [Stream::Changes, Stream::Refusals];

/// The bytes from which on a write takes no further line.
const WRITE_BYTES: usize = 256 << 10;

/// The pause after a write has failed.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The failures in a row that are not logged: a topic's leader may be changing.
const FAILURES_UNLOGGED: usize = 6;

/// The audit log of a node.
pub(crate) struct AuditLog {
    /// Takes the events.
    pub(crate) audit: Audit,
    writers: TaskScope,
}

enum Sink {
    File(Arc<AuditFile>, Arc<dyn Workers>),
    Topic(Box<AuditTopic>),
}

impl AuditLog {
    /// Starts the log that `settings` ask for, if any. Errors: its files cannot be opened.
    pub(crate) fn start(context: &NodeContext) -> anyhow::Result<Option<AuditLog>> {
        let NodeContext { environment, scope, .. } = context;
        let settings = &context.settings.authorization;
        if settings.audit_log_dir.is_none() && settings.audit_log_topic.is_none() {
            return Ok(None);
        }
        let audit = Audit::new(context.node_id, environment.clock.clone());
        scope.spawn(audit.clone().sum_up_each_minute());
        let log = AuditLog { audit, writers: scope.child("audit", environment.data[0].clone()) };
        if let Some(directory) = &settings.audit_log_dir {
            for stream in STREAMS {
                let file =
                    AuditFile::new(environment.disk.clone(), directory, stream, settings.audit_log_retention_bytes);
                file.append(&[]).context("open the audit log in audit.log.dir")?;
                log.write(stream, Sink::File(Arc::new(file), environment.workers.clone()));
            }
        }
        Ok(Some(log))
    }

    /// Starts to write to `audit.log.topic`, if that is set.
    pub(crate) fn start_topic(&self, broker: &Arc<Broker>) {
        for stream in STREAMS {
            if let Some(topic) = broker.audit_topic(stream) {
                self.write(stream, Sink::Topic(Box::new(topic)));
            }
        }
    }

    /// Writes the pending lines, within [`DRAIN_MAX`].
    pub(crate) async fn stop(&self) {
        self.audit.sum_up();
        if self.writers.stop(DRAIN_MAX).await > 0 {
            tracing::warn!(
                code = "audit-log-incomplete",
                "timed out flushing the audit log; its last entries may be lost"
            );
        }
    }

    fn write(&self, stream: Stream, mut sink: Sink) {
        let (audit, scope) = (self.audit.clone(), self.writers.clone());
        self.writers.spawn(async move {
            // This creates the topic before a consumer can auto-create it with other configs.
            sink.append_with_retries(&[]).await;
            loop {
                tokio::select! {
                    biased;
                    () = audit.has_lines(stream) => audit.write(stream, |lines| sink.append_all(lines)).await,
                    () = scope.stopping() => return,
                }
            }
        });
    }
}

impl Sink {
    async fn append_all(&mut self, lines: Vec<String>) {
        let mut bytes = 0;
        let fills_write = |line: &String| {
            bytes = if bytes >= WRITE_BYTES { line.len() } else { bytes + line.len() };
            bytes >= WRITE_BYTES
        };
        for lines in lines.split_inclusive(fills_write).collect::<Vec<_>>() {
            self.append_with_retries(lines).await;
        }
    }

    async fn append_with_retries(&mut self, lines: &[String]) {
        let mut failures = 0;
        while let Err(error) = self.append(lines).await {
            if failures == FAILURES_UNLOGGED {
                tracing::error!(
                    code = "audit-log-write-failed",
                    error,
                    "failed to write the audit log; buffering entries in memory and retrying"
                );
            }
            failures += 1;
            timer::sleep(RETRY_INTERVAL).await;
        }
        if failures > FAILURES_UNLOGGED {
            tracing::info!("resumed writing the audit log");
        }
    }

    async fn append(&mut self, lines: &[String]) -> Result<(), String> {
        match self {
            Sink::Topic(topic) => topic.append(lines).await,
            Sink::File(file, workers) => {
                let (file, lines) = (file.clone(), lines.to_vec());
                offload(&**workers, Lane::Background, move || file.append(&lines))
                    .await
                    .map_err(|error| error.to_string())
            }
        }
    }
}
