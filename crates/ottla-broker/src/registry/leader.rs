//! [`Leader`]: serves requests from the shard that this broker hosts.
//!
//! A response waits until the high watermark has passed the changes that it depends on. A leader that was replaced
//! without knowing it has an old state, so most responses also wait until a later record is replicated (decision 0011).
//! The exception is a schema that is found by its id, its version number or its text: that stays true until it is
//! deleted.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Instant, Lane, Now, Offset, PartitionIndex, Timestamp, Workers};
use ottla_coordinator::registry::{Findings, Purpose, RegistryShard, SchemaEntry, Step, Submission, Usage};
use ottla_coordinator::{DeletedPartition, LoadError, LoadReport};
use ottla_metadata::REGISTRY_TOPIC;
use ottla_net::offload;
use ottla_protocol::ErrorCode;
use ottla_protocol::registry::{Call, Error, ErrorKind, Reply, Stored, VersionSelector};
use tokio::sync::{Mutex, Semaphore};

use super::analysis::Analysis;
use super::ids::SchemaIds;
use super::messages::{Request, Response};
use super::unavailable;
use crate::coordinators::{Coordinator, Hosted, Leadership, ReplicaWriter};
use crate::{BrokerParts, ClusterView, Coordinators};

/// The bytes that a load reads at a time.
const READ_BYTES_MAX: usize = 4 << 20;

/// The size of the schemas in one response at which the rest is left for the next.
const SCHEMAS_BYTES_MAX: usize = 2 << 20;

/// The most steps of one submission. It has three, unless its subject or its references change meanwhile.
const STEPS_MAX: usize = 10;

/// The longest time that the metrics wait for the shard's lock, which a disk that hangs can hold.
const INSPECTION_WAIT_MAX: Duration = Duration::from_millis(1);

/// The loaded shard of `__schemas`.
pub(crate) struct SchemaStore(RegistryShard<ReplicaWriter>);

pub(super) struct Leader {
    cluster: ClusterView,
    coordinators: Arc<Coordinators>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
    /// The permit to parse. One at a time bounds the CPU and the memory, and producers that start together find their
    /// schema parsed by the first of them.
    parser: Arc<Semaphore>,
    /// Locked from the reservation of an id until its schema is appended. Look-ups and checks do not wait for that.
    ids: Mutex<SchemaIds>,
}

/// The result of an operation, with the shard's offsets after it.
struct Outcome<T> {
    result: Result<T, Error>,
    is_change: bool,
    changed_offset: Offset,
    end_offset: Offset,
}

/// The outcome of a submission, or else its findings if it lacks only an id.
type Analyzed = Result<Outcome<Reply>, Findings>;

/// The freshness that a successful response needs. An error always needs `Current`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Freshness {
    Any,
    Current,
}

impl Leader {
    pub(super) fn new(parts: &BrokerParts) -> Leader {
        Leader {
            cluster: parts.cluster.clone(),
            coordinators: parts.coordinators.clone(),
            clock: parts.clock.clone(),
            workers: parts.workers.clone(),
            parser: Arc::new(Semaphore::new(1)),
            ids: Mutex::new(SchemaIds::new(&parts.controller)),
        }
    }

    /// Returns true if this broker hosts the shard.
    pub(super) fn is_here(&self) -> bool {
        self.coordinators.schemas.of_partition(PartitionIndex(0)).is_ok()
    }

    pub(super) fn usage(&self) -> Option<Usage> {
        self.coordinators.schemas.of_partition(PartitionIndex(0)).ok()?.inspect(INSPECTION_WAIT_MAX, |it| it.0.usage())
    }

    /// Raises `schema.registry.id.min` above the ids of the shard, if this broker hosts it.
    pub(super) async fn protect_ids(&self) -> Result<(), Error> {
        let Ok(hosted) = self.coordinators.schemas.of_partition(PartitionIndex(0)) else { return Ok(()) };
        // This does not wait for the shard, because an acknowledgement ends the evidence.
        self.skip_lost_ids(&hosted, &mut *self.ids.lock().await).await?;
        hosted.loaded().await;
        let max_id = hosted.inspect(INSPECTION_WAIT_MAX, |it| it.0.max_id());
        let max_id = max_id.ok_or_else(|| not_leader(ErrorCode::CoordinatorLoadInProgress))?;
        self.ids.lock().await.exclude_up_to(max_id).await
    }

    async fn skip_lost_ids(&self, hosted: &Hosted<SchemaStore>, ids: &mut SchemaIds) -> Result<(), Error> {
        ids.skip_lost(hosted.leadership().partition.losses(), self.clock.wall(), &**self.coordinators.entropy()).await
    }

    /// Has no deadline: the caller sets one.
    pub(super) async fn serve(&self, request: Request) -> Result<Response, Error> {
        let hosted = self.coordinators.schemas.of_key(&self.cluster, "").map_err(not_leader)?;
        hosted.loaded().await;
        match request {
            Request::Call(call) => Box::pin(self.serve_call(&hosted, *call)).await,
            Request::Schema { key, subject } => {
                let outcome = operate(&hosted, |shard, _| shard.schema(key, subject.as_deref()))?;
                let (schema, subjects) = self.acknowledged(&hosted, outcome, Freshness::Any).await?;
                Ok(Response::Schema { resolved: schema.resolved(), subjects })
            }
            Request::Scan(scan) => {
                let outcome = operate(&hosted, |shard, _| shard.scan(&scan))?;
                self.acknowledged(&hosted, outcome, Freshness::Current).await.map(Response::Scan)
            }
            Request::Schemas(ids) => {
                let outcome = operate(&hosted, |shard, _| Ok(shard.schemas(&ids)))?;
                self.acknowledged(&hosted, outcome, Freshness::Current).await.map(copy_some).map(Response::Schemas)
            }
        }
    }

    async fn serve_call(&self, hosted: &Arc<Hosted<SchemaStore>>, call: Call) -> Result<Response, Error> {
        let freshness = match call {
            Call::LookUp { .. } | Call::GetVersion { version: VersionSelector::Number(1..), .. } => Freshness::Any,
            _ => Freshness::Current,
        };
        let outcome = match call {
            Call::Register { candidate, imported } => {
                self.submit(hosted, Submission::new(candidate, Purpose::Register(imported))?).await?
            }
            Call::LookUp { candidate, deleted } => {
                self.submit(hosted, Submission::new(candidate, Purpose::LookUp(deleted))?).await?
            }
            Call::Check { candidate, against } => {
                self.submit(hosted, Submission::new(candidate, Purpose::Check(against))?).await?
            }
            call => operate(hosted, |shard, now| shard.execute(&call, now))?,
        };
        let is_change = outcome.is_change;
        Ok(Response::Call { reply: self.acknowledged(hosted, outcome, freshness).await?, is_change })
    }

    async fn submit(&self, hosted: &Arc<Hosted<SchemaStore>>, submission: Submission) -> Result<Outcome<Reply>, Error> {
        if let Ok(outcome) = step(hosted, &submission, &Findings::default())? {
            return Ok(outcome);
        }
        let id_min = self.cluster.image().schema_id_min();
        hosted.operate(|SchemaStore(shard), _| shard.on_id_min(id_min)).map_err(not_leader)?;
        let submission = Arc::new(submission);
        match self.analyze(hosted, &submission).await? {
            Ok(outcome) => Ok(outcome),
            Err(findings) => self.register_new(hosted, &submission, findings).await,
        }
    }

    /// Completes a submission that needs a new id. Others may have registered the schema, or changed its subject, while
    /// it waited for its turn.
    async fn register_new(
        &self,
        hosted: &Arc<Hosted<SchemaStore>>,
        submission: &Arc<Submission>,
        mut findings: Findings,
    ) -> Result<Outcome<Reply>, Error> {
        let mut ids = self.ids.lock().await;
        self.skip_lost_ids(hosted, &mut ids).await?;
        for _ in 0..STEPS_MAX {
            match step(hosted, submission, &findings)? {
                Ok(outcome) => return Ok(outcome),
                Err(Step::Reserve(wanted)) => {
                    let id = ids.reserve(wanted).await?;
                    hosted.operate(|SchemaStore(shard), _| shard.on_reserved(id)).map_err(not_leader)?;
                }
                Err(_) => match self.analyze(hosted, submission).await? {
                    Ok(outcome) => return Ok(outcome),
                    Err(newer) => findings = newer,
                },
            }
        }
        Err(kept_changing())
    }

    /// Runs [`analyze`] on a worker.
    async fn analyze(
        &self,
        hosted: &Arc<Hosted<SchemaStore>>,
        submission: &Arc<Submission>,
    ) -> Result<Analyzed, Error> {
        let permit = self.parser.clone().acquire_owned().await;
        let submission = submission.clone();
        let hosted = hosted.clone();
        let clock = self.clock.clone();
        // The job holds the permit, because it goes on if this future is dropped.
        offload(&*self.workers, Lane::Parsing, move || (analyze(&hosted, &submission, &*clock), permit).0).await
    }

    /// Waits until clients may see the result.
    async fn acknowledged<T>(
        &self,
        hosted: &Hosted<SchemaStore>,
        Outcome { result, is_change, changed_offset, end_offset }: Outcome<T>,
        freshness: Freshness,
    ) -> Result<T, Error> {
        let leadership = hosted.leadership();
        let may_be_stale = match &result {
            Err(Error { kind: ErrorKind::Unavailable, .. }) => return result,
            Err(_) => true,
            Ok(_) => freshness == Freshness::Current && !is_change,
        };
        if may_be_stale && self.has_other_replicas() {
            // All requests that arrive while one no-op record is replicated wait here, and then share the next.
            leadership.reaches(end_offset).await.map_err(not_leader)?;
            operate(hosted, |shard, now| shard.confirm_leadership(end_offset, now))?.result?;
            leadership.reaches(end_offset + 1).await.map_err(not_leader)?;
        } else {
            leadership.reaches(changed_offset).await.map_err(not_leader)?;
        }
        result
    }

    /// Without them, no other broker can have become the leader.
    fn has_other_replicas(&self) -> bool {
        let image = self.cluster.image();
        let partition = image.registry_topic().and_then(|topic| topic.partition(PartitionIndex(0)));
        partition.is_none_or(|partition| partition.replicas.len() > 1)
    }
}

/// Parses and checks a submission. It blocks, but holds the shard's lock only between the steps.
fn analyze(hosted: &Hosted<SchemaStore>, submission: &Submission, clock: &dyn Clock) -> Result<Analyzed, Error> {
    let mut analysis = Analysis::new(&submission.candidate().definition, clock);
    for _ in 0..STEPS_MAX {
        match step(hosted, submission, analysis.findings())? {
            Ok(outcome) => return Ok(Ok(outcome)),
            Err(Step::Reserve(_)) => return Ok(Err(analysis.into_findings())),
            Err(step) => analysis.run(step)?,
        }
    }
    Err(kept_changing())
}

fn kept_changing() -> Error {
    unavailable("the subject kept changing during the check")
}

/// The outcome of the submission, or else the work that it needs first.
fn step(
    hosted: &Hosted<SchemaStore>,
    submission: &Submission,
    findings: &Findings,
) -> Result<Result<Outcome<Reply>, Step>, Error> {
    let Outcome { result, is_change, changed_offset, end_offset } =
        operate(hosted, |shard, now| shard.submit(submission, findings, now))?;
    let result = match result {
        Ok(Step::Done(reply)) => Ok(reply),
        Ok(work) => return Ok(Err(work)),
        Err(error) => Err(error),
    };
    Ok(Ok(Outcome { result, is_change, changed_offset, end_offset }))
}

fn operate<T>(
    hosted: &Hosted<SchemaStore>,
    operation: impl FnOnce(&mut RegistryShard<ReplicaWriter>, Timestamp) -> Result<T, Error>,
) -> Result<Outcome<T>, Error> {
    let outcome = hosted.operate(|SchemaStore(shard), now| {
        let before = shard.changed_offset();
        let result = operation(shard, now.wall);
        let changed_offset = shard.changed_offset();
        Outcome { result, is_change: changed_offset > before, changed_offset, end_offset: shard.end_offset() }
    });
    outcome.map_err(not_leader)
}

/// Copies the first of `schemas`, and more while they fit in a response.
fn copy_some(schemas: Vec<Option<Arc<SchemaEntry>>>) -> Vec<Option<Stored>> {
    let mut bytes = 0;
    let fitting = schemas.into_iter().take_while(|schema| {
        let fits = bytes < SCHEMAS_BYTES_MAX;
        bytes += schema.as_ref().map_or(0, |schema| schema.size_in_bytes);
        fits
    });
    fitting.map(|schema| Some(schema?.stored.clone())).collect()
}

fn not_leader(_: ErrorCode) -> Error {
    unavailable("the leader of __schemas is changing, or has not loaded it")
}

impl Coordinator for SchemaStore {
    const TOPIC: &'static str = REGISTRY_TOPIC;

    type Shared = ();

    fn load((): &(), leadership: &Leadership, clock: &Arc<dyn Clock>) -> Result<(SchemaStore, LoadReport), LoadError> {
        let writer = ReplicaWriter::new(leadership.partition.clone(), clock.clone(), READ_BYTES_MAX);
        let (shard, report) = RegistryShard::load(writer, leadership.leader_epoch)?;
        Ok((SchemaStore(shard), report))
    }

    /// The shard has no deadlines.
    fn next_deadline(&self) -> Instant {
        Instant(Duration::MAX)
    }

    fn on_time(&mut self, _: Now) {}

    /// Subjects outlast their topics.
    fn forget_partitions(&mut self, _: &[DeletedPartition], _: Now) {}

    fn resign(self) {}
}
