//! [`SchemaCheck`]: judges the batches of one request.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::Lane;
use ottla_net::timer;
use ottla_net::timer::Instant;
use ottla_protocol::ErrorCode;
use ottla_records::{Batch, RecordRef, ValidationError, scan_records};
use ottla_replica::{Partition, PayloadCheck, SchemaValidation};
use ottla_schema::Allowance;
use ottla_schema::wire::Part;

use super::subject::{Payloads, Shortcut, Subject};
use crate::error::Failure;
use crate::registry::{Registry, Unavailable};

/// The most bytes to which a batch is decompressed without a worker.
const LIGHT_BYTES_MAX: usize = 1 << 20;

/// The most records of a batch that an error lists.
const RECORD_ERRORS_MAX: usize = 64;

/// The time after which a request asks the registry about no further ids. Each call has a deadline of its own.
const RESOLVING_MAX: Duration = Duration::from_secs(5);

/// The check of one request's batches. It keeps what the registry has said, so a batch that halts makes progress.
pub struct SchemaCheck {
    registry: Arc<Registry>,
    /// The subjects of the last batch's topic.
    subjects: Vec<Subject>,
    /// Set by the first call to the registry.
    deadline: Option<Instant>,
    /// Once this is set, the request does not wait for the registry again.
    unavailable: Option<Unavailable>,
}

/// The reason why a batch may not be appended, or not yet.
#[derive(Debug, derive_more::From)]
pub enum Halt {
    /// The check takes long, and must be repeated on a worker.
    WouldBlock,
    /// The check must be repeated after [`SchemaCheck::resolve`].
    Unresolved,
    /// The registry cannot tell. The client should retry.
    Unavailable(Unavailable),
    /// The client gets this error.
    #[from]
    Rejected(Failure),
}

impl From<ValidationError> for Halt {
    fn from(error: ValidationError) -> Halt {
        Halt::Rejected(error.into())
    }
}

impl SchemaCheck {
    /// A check that knows no schema yet.
    pub fn new(registry: Arc<Registry>) -> SchemaCheck {
        SchemaCheck { registry, subjects: Vec::new(), deadline: None, unavailable: None }
    }

    /// The lane in which the batches for `partition` are checked if that takes long. Payloads must not hold up other topics.
    pub fn lane(partition: &Partition) -> Lane {
        if partition.config().schema_validation.payloads == PayloadCheck::None {
            Lane::Append
        } else {
            Lane::Validation
        }
    }

    /// Checks a batch for `partition`. It never waits, and takes long only with an `allowance`.
    pub fn check(&mut self, partition: &Partition, records: Bytes, allowance: Option<&Allowance>) -> Result<(), Halt> {
        let may_block = allowance.is_some();
        let config = partition.config();
        let batch = Batch::parse(records).map_err(ValidationError::from)?;
        if batch.size_in_bytes() > config.rules.max_message_bytes {
            return Err(ValidationError::TooLarge {
                size: batch.size_in_bytes(),
                limit: config.rules.max_message_bytes,
            }
            .into());
        }
        if config.schema_validation.payloads != PayloadCheck::None && !may_block {
            return Err(Halt::WouldBlock);
        }
        self.turn_to(partition.topic_partition().topic.as_str(), config.schema_validation);
        let bytes_max = config.rules.decoded_bytes_max.min(if may_block { usize::MAX } else { LIGHT_BYTES_MAX });
        let payloads = allowance.map(|allowance| (config.schema_validation.payloads, allowance));
        let failure = match self.scan(&batch, bytes_max, payloads.filter(|(check, _)| *check != PayloadCheck::None)) {
            Ok(errors) if errors.is_empty() && !self.is_unresolved() => return Ok(()),
            Ok(errors) if errors.is_empty() => match &self.unavailable {
                Some(unavailable) => return Err(Halt::Unavailable(unavailable.clone())),
                None => return Err(Halt::Unresolved),
            },
            Ok(errors) => invalid_records(errors),
            Err(ValidationError::DecodedTooLarge { .. }) if !may_block => return Err(Halt::WouldBlock),
            Err(error) => error.into(),
        };
        // Producers retry a batch that was damaged on its way.
        let (stored, computed) = (batch.header().crc, batch.computed_crc());
        Err(if stored == computed { failure.into() } else { ValidationError::Crc { stored, computed }.into() })
    }

    /// Asks the registry about the ids for which the last check was [`Halt::Unresolved`].
    pub async fn resolve(&mut self) {
        let deadline = *self.deadline.get_or_insert_with(|| timer::now() + RESOLVING_MAX);
        for subject in &mut self.subjects {
            if let Err(unavailable) = subject.resolve(&self.registry, deadline).await {
                self.unavailable = Some(unavailable);
                return;
            }
        }
    }

    /// Treats the registry as unavailable from now on, in place of [`SchemaCheck::resolve`].
    pub fn abandon(&mut self, cause: Unavailable) {
        self.unavailable = Some(cause);
    }

    fn is_unresolved(&self) -> bool {
        self.subjects.iter().any(Subject::is_unresolved)
    }

    /// Prepares the subjects for a batch of `topic`.
    fn turn_to(&mut self, topic: &str, validation: SchemaValidation) {
        let parts = [validation.checks_keys.then_some(Part::Key), validation.checks_values.then_some(Part::Value)];
        let wanted = parts.into_iter().flatten().map(|part| (topic, part));
        if self.subjects.iter().map(Subject::topic_and_part).eq(wanted.clone()) {
            self.subjects.iter_mut().for_each(Subject::forget_unresolved);
        } else {
            self.subjects = wanted.map(|(topic, part)| Subject::new(topic, part)).collect();
        }
    }

    /// Returns the index and the error of the first records that are known to be invalid.
    fn scan(
        &mut self,
        batch: &Batch,
        decoded_bytes_max: usize,
        payloads: Payloads<'_>,
    ) -> Result<Vec<(i32, String)>, ValidationError> {
        let mut errors = Vec::new();
        let [mut keys, mut values] = self.shortcuts(payloads);
        scan_records(batch, decoded_bytes_max, |record| {
            if !(values.covers(&record, Part::Value) && keys.covers(&record, Part::Key)) {
                [keys, values] = self.check_record(record, payloads, &mut errors);
            }
        })?;
        Ok(errors)
    }

    /// Adds the record's error to `errors`, and returns the shortcuts for the next records.
    #[inline(never)]
    fn check_record(
        &mut self,
        record: RecordRef<'_>,
        payloads: Payloads<'_>,
        errors: &mut Vec<(i32, String)>,
    ) -> [Shortcut; 2] {
        if errors.len() < RECORD_ERRORS_MAX
            && let Err(error) = self.subjects.iter_mut().try_for_each(|it| it.check(&self.registry, &record, payloads))
        {
            errors.push((record.index, error));
        }
        self.shortcuts(payloads)
    }

    /// The shortcuts for keys and for values.
    fn shortcuts(&self, payloads: Payloads<'_>) -> [Shortcut; 2] {
        [Part::Key, Part::Value].map(|part| match self.subjects.iter().find(|it| it.topic_and_part().1 == part) {
            None => Shortcut::All,
            Some(_) if payloads.is_some() => Shortcut::None,
            Some(subject) => subject.shortcut(),
        })
    }
}

/// The message repeats the first error, because many clients show nothing else.
fn invalid_records(record_errors: Vec<(i32, String)>) -> Failure {
    let message =
        record_errors.first().map(|(index, error)| format!("record {index} failed schema validation: {error}"));
    Failure { code: ErrorCode::InvalidRecord, message, record_errors }
}
