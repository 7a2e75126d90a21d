//! [`RegistryClient`]: a client of the schema registry. It repeats one [`Step`], whose requests `calls.rs` sends to any
//! node and records in the history.

mod calls;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use history::registry::{RegistryHistory, Schema, Version};
use ottla_base::Entropy;
use ottla_net::timer;
use ottla_protocol::registry::Level;
use parking_lot::Mutex;

use super::ClientContext;
use super::transaction::draw_span;
use crate::journal::PartitionId;
use crate::options::one_of;
use crate::registry_options::RegistryPlan;

/// The topic that validates its values.
pub(crate) const TOPIC: &str = "events";

/// Its partition.
pub(crate) const PARTITION: PartitionId = PartitionId { topic: 0, partition: 0 };

/// The subject of its values.
const TOPIC_SUBJECT: &str = "events-value";

/// The subject whose level is transitive.
pub(crate) const STRICT_SUBJECT: &str = "strict";

/// The prefix of the subjects in which versions are deleted.
const PASSING: &str = "passing-";

/// The first field that no two clients draw.
const UNIQUE_FIELDS_FROM: u64 = 1_000_000;

/// Longer than the age at which a segment rolls, and than the cleaner's pause.
const ROLL_PAUSE: Duration = Duration::from_millis(1500);

/// The things that a client can do.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// Sets the level of the [`STRICT_SUBJECT`].
    SetLevel,
    /// Registers one of the few schemas that other clients register too at this time.
    Register,
    /// Registers three such schemas in one subject at once.
    Race,
    /// Deletes a recent version or its subject, and often permanently too.
    Delete,
    /// Looks up a recent version.
    LookUp,
    /// Reads a recent id.
    Read,
    /// Produces a record with a recent id, which is often that of another subject.
    Produce,
    /// Registers a new schema for the topic.
    RegisterNew,
    /// Registers a new schema, and deletes it permanently.
    DeleteHighestId,
    /// Appends to `__schemas` without taking an id, and pauses, so that its segment is compacted.
    Roll,
    /// Causes each kind of acceptance and rejection once.
    TryRules,
    /// Lists all versions, and reads every id that a client has seen.
    ReadAll,
}

/// A client of the registry. Its methods return `None` after a failure, and report those that no fault explains.
pub(crate) struct RegistryClient {
    context: ClientContext,
    plan: RegistryPlan,
    history: Arc<Mutex<RegistryHistory>>,
}

impl RegistryClient {
    pub(crate) fn new(context: ClientContext, plan: RegistryPlan, history: Arc<Mutex<RegistryHistory>>) -> Self {
        RegistryClient { context, plan, history }
    }

    /// Repeats `step` until it has succeeded after the last fault.
    pub(crate) async fn run(mut self, step: Step, pause_max: Duration) {
        while !self.context.is_healed() {
            self.attempt(step).await;
            timer::sleep(draw_span(&self.context.entropy, pause_max)).await;
        }
        self.retry(step).await;
    }

    /// Repeats `step` until it succeeds. The caller sets a deadline.
    pub(crate) async fn retry(&mut self, step: Step) {
        while self.attempt(step).await.is_none() {
            self.context.cluster.back_off().await;
        }
    }

    async fn attempt(&mut self, step: Step) -> Option<()> {
        match step {
            Step::SetLevel => self.set_level(STRICT_SUBJECT, self.plan.level).await,
            Step::Register => self.register(&self.draw_subject(), self.draw_schema()).await.map(drop),
            Step::Race => self.race().await,
            Step::Delete => self.delete_recent().await,
            Step::LookUp => self.look_up(&self.draw_recent("")?).await,
            Step::Read => self.read(self.draw_recent("")?.id).await,
            Step::Produce => {
                let version = self.draw_recent(one_of(&self.context.entropy, &[TOPIC_SUBJECT, ""]))?;
                self.produce(version.id).await
            }
            Step::RegisterNew => self.register(TOPIC_SUBJECT, self.new_schema()).await.map(drop),
            Step::DeleteHighestId => self.delete_highest_id().await,
            Step::Roll => {
                self.set_level(&format!("unused-{}", self.context.journal.new_number()), Level::None).await?;
                timer::sleep(ROLL_PAUSE).await;
                Some(())
            }
            Step::TryRules => self.try_rules().await,
            Step::ReadAll => self.read_all().await,
        }
    }

    async fn race(&mut self) -> Option<()> {
        let subject = &self.draw_subject();
        let racers = (0..3).map(|number| {
            let context = self.context.another(format!("{}-{number}", self.context.name));
            let mut racer = RegistryClient::new(context, self.plan, self.history.clone());
            async move { racer.register(subject, racer.draw_schema()).await.map(drop) }
        });
        join_all(racers).await.into_iter().collect()
    }

    async fn delete_recent(&mut self) -> Option<()> {
        let Some(version) = self.draw_recent(PASSING) else { return Some(()) };
        let number = (!self.context.entropy.one_in(4)).then_some(version.number);
        self.delete(&version.subject, number, false).await?;
        if self.context.entropy.one_in(3) {
            return Some(());
        }
        self.delete(&version.subject, number, true).await
    }

    async fn delete_highest_id(&mut self) -> Option<()> {
        let schema = self.new_schema();
        let subject = format!("{PASSING}{}", schema.0);
        self.register(&subject, schema).await?;
        self.delete(&subject, None, false).await?;
        self.delete(&subject, None, true).await
    }

    async fn try_rules(&mut self) -> Option<()> {
        let own = self.register(TOPIC_SUBJECT, self.new_schema()).await??;
        let foreign = self.register(STRICT_SUBJECT, self.new_schema()).await??;
        self.register(STRICT_SUBJECT, Schema(foreign.schema.0 + 1)).await?;
        self.look_up(&own).await?;
        self.produce(own.id).await?;
        self.produce(foreign.id).await
    }

    async fn read_all(&mut self) -> Option<()> {
        self.list().await?;
        let ids: BTreeSet<i32> = self.history.lock().versions().map(|version| version.id).collect();
        for id in ids {
            while self.read(id).await.is_none() {
                self.context.cluster.back_off().await;
            }
        }
        Some(())
    }

    fn draw_subject(&self) -> String {
        let passing = format!("{PASSING}{}", self.context.journal.elapsed().as_secs() / 5);
        one_of(&self.context.entropy, &[TOPIC_SUBJECT, STRICT_SUBJECT, &passing]).to_owned()
    }

    /// The field changes every second, so that there are always new schemas, of which half conflict with the others.
    fn draw_schema(&self) -> Schema {
        let field = self.context.journal.elapsed().as_secs() + self.context.entropy.below(2);
        Schema(field * Schema::PER_FIELD + self.context.entropy.below(Schema::PER_FIELD))
    }

    /// A schema that nobody has registered, and that is compatible with all that were.
    fn new_schema(&self) -> Schema {
        Schema((UNIQUE_FIELDS_FROM + self.context.journal.new_number()) * Schema::PER_FIELD)
    }

    /// One of the last versions that any client has seen in the subjects that begin with `prefix`.
    fn draw_recent(&self, prefix: &str) -> Option<Version> {
        let count = one_of(&self.context.entropy, &[1, 1, 2, 3, 10]);
        let history = self.history.lock();
        history.versions().rev().filter(|version| version.subject.starts_with(prefix)).take(count).last().cloned()
    }
}
