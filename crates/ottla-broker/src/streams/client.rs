//! [`StreamClient`]: runs the commands of one Redis connection, with its rights and quotas, wherever their streams are
//! led.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select_all, try_join_all};
use ottla_base::{TopicId, memory};
use ottla_metadata::{AclOperation, QuotaKind};
use ottla_net::{Backoff, ConnectionInfo, timer};
use ottla_security::acl::{Resource, Rights};
use ottla_security::audit::Change;
use ottla_stream::{Command, EntryId, Error, Kind, Outcome, Protocol};
use parking_lot::Mutex;

use super::deletions::Deletions;
use super::keys::{self, Key};
use super::leader::{Done, Fault, Work};
use super::{Streams, errors, rights, route};
use crate::audit::Attempts;
use crate::quotas::percent_seconds;

/// The time for which a command waits for an election.
const ELECTION_MAX: Duration = Duration::from_secs(10);

/// The longest time after which a blocked read runs again.
const WATCH_MAX: Duration = Duration::from_secs(30);

/// The time for which a read of `$` that has timed out still waits for the sync of other clients' entries.
const LAST_READ_MAX: Duration = Duration::from_millis(50);

/// The most streams that one read takes entries from at the same time, and the bytes from which it leaves the others to
/// the next read.
const STREAMS_AT_A_TIME: usize = 8;
const READ_BYTES_MAX: usize = 32 << 20;

/// The most topics that one request to the controller deletes.
const DELETIONS_MAX: usize = 1000;

/// Commands may or may not have taken effect. Redis has no reply for that, so the connection must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownOutcome;

/// One Redis connection's access to streams.
pub struct StreamClient {
    streams: Arc<Streams>,
    connection: ConnectionInfo,
    client_id: String,
    deletions: Deletions,
    /// The watches of the last blocked read that have not fired, by their arguments. A client's next read is usually
    /// the same, and a watch that is dropped costs the connection to its leader. The lock is never taken: it only makes
    /// the client `Sync`.
    watches: Mutex<BTreeMap<Vec<Bytes>, BoxFuture<'static, ()>>>,
}

impl StreamClient {
    /// The client of `connection`, whose session names its principal and is muted by quotas.
    pub fn new(streams: Arc<Streams>, connection: ConnectionInfo) -> StreamClient {
        StreamClient {
            streams,
            connection,
            client_id: String::new(),
            deletions: Deletions::default(),
            watches: Mutex::default(),
        }
    }

    /// Sets the name by which quotas find the client.
    pub fn set_client_id(&mut self, name: &str) {
        name.clone_into(&mut self.client_id);
    }

    /// Runs `commands`, which are all for one key, and returns when their effects are durable. Unless they are atomic,
    /// it may run only the first ones.
    pub async fn run(
        &self,
        commands: &[Command],
        protocol: Protocol,
        is_atomic: bool,
    ) -> Result<Vec<Outcome>, UnknownOutcome> {
        let Some(first) = commands.first() else { return Ok(Vec::new()) };
        let result = match Key::parse(first.key()) {
            Ok(key) => self.run_on(&key, commands, protocol, is_atomic).await,
            Err(error) => Err(Fault::Rejected(error)),
        };
        let done = match result {
            Ok(done) => done,
            Err(Fault::Unknown) => return Err(UnknownOutcome),
            Err(Fault::Rejected(error)) => Done::at_once(rights::rejection(commands, is_atomic, &error)),
            // Each command of a long pipeline would wait for the election again.
            Err(Fault::Unavailable) => Done::at_once(rights::rejection(commands, true, &errors::unavailable())),
        };
        self.charge_for(commands, &done);
        Ok(done.outcomes)
    }

    /// Runs the parts of an XREAD or XREADGROUP, and returns the outcome of each. If all are empty, it waits for
    /// entries for `block`, or for ever if that is zero.
    pub async fn read(
        &mut self,
        reads: &[Command],
        protocol: Protocol,
        block: Option<Duration>,
    ) -> Result<Vec<Outcome>, UnknownOutcome> {
        let began_at = timer::now();
        let ends_at = block.filter(|block| !block.is_zero()).and_then(|block| began_at.checked_add(block));
        // A read that fails for one stream must take no entries from the others.
        let probes: Vec<_> = reads.iter().filter(|_| reads.len() > 1).filter_map(Command::probe).collect();
        if let Some(failed) = self.run_each(&probes, protocol).await?.into_iter().find(is_error) {
            return Ok(vec![failed; reads.len()]);
        }
        let mut outcomes = self.run_each(reads, protocol).await?;
        let grace = reads.iter().any(Command::awaits_new_entries).then(|| began_at.elapsed() + LAST_READ_MAX);
        let Some(mut reads) = block.and_then(|_| continuations(reads, &outcomes)) else { return Ok(outcomes) };
        loop {
            let wait = ends_at.map_or(Duration::MAX, |ends_at| ends_at.saturating_duration_since(timer::now()));
            if wait.is_zero() || !self.watch(&reads, wait.min(WATCH_MAX)).await && wait <= WATCH_MAX {
                let Some(grace) = grace else { return Ok(outcomes) };
                // Redis delivers an XADD that has arrived in time, and the client's next `$` may be behind it.
                return timer::timeout(grace, self.run_each(&reads, protocol)).await.unwrap_or(Ok(outcomes));
            }
            outcomes = self.run_each(&reads, protocol).await?;
            match continuations(&reads, &outcomes) {
                Some(next) => reads = next,
                None => return Ok(outcomes),
            }
        }
    }

    /// Returns true if the stream exists.
    pub fn exists(&self, key: &[u8]) -> Result<bool, Error> {
        let key = Key::parse(key)?;
        rights::check_topic(&self.rights(), AclOperation::Describe, &key.topic)?;
        Ok(key.find(&self.streams.cluster.image())?.is_some())
    }

    /// The keys of all streams that the client may describe, sorted.
    pub fn keys(&self) -> Vec<Bytes> {
        let image = self.streams.cluster.image();
        let rights = self.rights();
        let topics =
            image.topics.iter().filter(|it| rights.allows(AclOperation::Describe, Resource::topic(it.name.as_str())));
        let mut keys: Vec<_> = topics.flat_map(|topic| keys::keys_of(topic)).collect();
        keys.sort_unstable();
        keys
    }

    /// Deletes the stream's topic. Returns false if there is none.
    pub async fn delete(&self, key: &[u8]) -> Result<bool, Error> {
        let key = Key::parse(key)?;
        rights::check_topic_or_cluster(&self.rights(), AclOperation::Delete, &key.topic)?;
        key.catch_up(&self.streams).await;
        let Some(topic_id) = key.whole_topic(&self.streams.cluster.image())? else { return Ok(false) };
        self.charge(QuotaKind::ControllerMutationRate, || 1.0);
        Ok(self.delete_topics(&[topic_id]).await? > 0)
    }

    /// Deletes the topics with `redis.stream=true` that the client may describe, or none if it may not delete them all.
    pub async fn flush(&self) -> Result<(), Error> {
        let image = self.streams.cluster.image();
        let rights = self.rights();
        let mut topics = Vec::new();
        for topic in image.topics.iter().filter(|topic| keys::is_marked(topic)) {
            if rights.allows(AclOperation::Describe, Resource::topic(topic.name.as_str())) {
                rights::check_topic_or_cluster(&rights, AclOperation::Delete, topic.name.as_str())?;
                topics.push(topic.topic_id);
            }
        }
        self.charge(QuotaKind::ControllerMutationRate, || topics.len() as f64);
        for topics in topics.chunks(DELETIONS_MAX) {
            self.delete_topics(topics).await?;
        }
        Ok(())
    }

    async fn delete_topics(&self, topics: &[TopicId]) -> Result<usize, Error> {
        let mut attempts = Attempts::new(&self.streams.authorization, &self.connection);
        let image = self.streams.cluster.image();
        for topic in topics.iter().filter_map(|id| image.topics.by_id(*id)) {
            attempts.add(topic.topic_id, Change::TopicDeleted { topic: topic.name.to_string() });
        }

        let deleted = keys::delete(&self.streams, topics).await?;
        attempts.settle(topics.iter().map(|id| (*id, 0)).collect()).await;
        Ok(deleted)
    }

    /// Runs the `commands` that the client may run, and tries again while the stream has no leader.
    async fn run_on(
        &self,
        key: &Key,
        commands: &[Command],
        protocol: Protocol,
        is_atomic: bool,
    ) -> Result<Done, Fault> {
        let rights = self.rights();
        let check = |command: &Command| rights::check(&rights, &key.topic, command);
        let commands = match rights::admit(commands, is_atomic, check) {
            Ok(count) => &commands[..count],
            Err(outcomes) => return Ok(Done::at_once(outcomes)),
        };
        let attempts = self.deletions.begin(&self.streams.authorization, &self.connection, &key.topic, commands);
        let mut backoff = None;
        let mut before = Vec::new();
        loop {
            let attempt = self.attempt(key, commands, protocol, is_atomic, &mut before).await;
            let may_repeat = match &attempt {
                Err(Fault::Unavailable) => true,
                Err(Fault::Unknown) => commands.iter().all(Command::may_repeat),
                Ok(_) | Err(Fault::Rejected(_)) => false,
            };
            if !may_repeat {
                if let (Some(attempts), Ok(done)) = (attempts, &attempt) {
                    Box::pin(Deletions::end(attempts, &done.outcomes)).await;
                }
                return attempt;
            }
            let backoff = backoff.get_or_insert_with(Backoff::default);
            if backoff.elapsed() >= ELECTION_MAX {
                return Err(Fault::Unavailable);
            }
            let changed = self.streams.cluster.published().reaches(self.streams.cluster.image().metadata_offset + 1);
            tokio::select! {
                biased;
                () = backoff.wait() => (),
                () = changed => (),
            }
        }
    }

    /// `before` keeps the outcomes of the commands ahead of the one that has created the stream, because the next
    /// attempt finds it there.
    async fn attempt(
        &self,
        key: &Key,
        commands: &[Command],
        protocol: Protocol,
        is_atomic: bool,
        before: &mut Vec<Outcome>,
    ) -> Result<Done, Fault> {
        let find = || key.find(&self.streams.cluster.image()).map_err(Fault::Rejected);
        let mut found = find()?;
        // The controller itself tells a command that creates the stream whether it exists.
        if found.is_none() && !commands[0].creates_stream() {
            key.catch_up(&self.streams).await;
            found = find()?;
        }
        let id = match found {
            Some(id) => id,
            None => {
                let ahead = commands.iter().take_while(|command| !command.creates_stream());
                *before = ahead.map(|command| command.without_stream(protocol)).collect();
                let Some(creator) = commands.get(before.len()).filter(|_| is_atomic || before.is_empty()) else {
                    return Ok(Done::at_once(std::mem::take(before)));
                };
                Box::pin(self.create(key, creator)).await.map_err(Fault::Rejected)?;
                find()?.ok_or(Fault::Unavailable)?
            }
        };
        let work = Work { commands: commands[before.len()..].to_vec(), protocol, is_atomic };
        let mut done = match route::run(&self.streams, id, work).await {
            // Whatever they did is gone with the stream, so they may as well come after its deletion.
            Err(Fault::Unknown)
                if commands.iter().all(|command| command.group().is_some())
                    && keys::is_deleted(&self.streams, id.0).await =>
            {
                return Err(Fault::Unavailable);
            }
            done => done?,
        };
        done.outcomes.splice(..0, before.drain(..));
        Ok(done)
    }

    async fn create(&self, key: &Key, creator: &Command) -> Result<(), Error> {
        if creator.kind() != Kind::Consume && !self.streams.config.at_startup().topics.auto_create_topics_enable {
            return Err(Error::new(
                "ERR the stream does not exist, and auto.create.topics.enable is false; XGROUP CREATE with MKSTREAM creates it",
            ));
        }
        rights::check_topic_or_cluster(&self.rights(), AclOperation::Create, &key.topic)?;
        self.charge(QuotaKind::ControllerMutationRate, || 1.0);
        key.create(&self.streams).await
    }

    /// Runs `commands`, which are for different streams, a few at a time. Once their replies are large, the others
    /// count as empty.
    async fn run_each(&self, commands: &[Command], protocol: Protocol) -> Result<Vec<Outcome>, UnknownOutcome> {
        if commands.len() <= 1 {
            return self.run(commands, protocol, false).await;
        }
        let mut outcomes = Vec::with_capacity(commands.len());
        // `$` must stand for the same moment in all streams, and has little to read.
        let at_a_time =
            if commands.iter().all(Command::awaits_new_entries) { commands.len() } else { STREAMS_AT_A_TIME };
        for some in commands.chunks(at_a_time) {
            let runs = some.iter().map(|command| self.run(slice::from_ref(command), protocol, false));
            outcomes.extend(try_join_all(runs).await?.into_iter().flatten());
            if outcomes.iter().map(reply_bytes).sum::<usize>() >= memory::scaled(READ_BYTES_MAX) {
                break;
            }
        }
        outcomes.resize(commands.len(), Outcome::Empty(EntryId::MIN));
        // Entries that have become pending must reach their consumer, although another stream has just failed.
        if commands[0].group().is_some() && outcomes.iter().any(|it| reply_bytes(it) > 0 && !is_error(it)) {
            outcomes.iter_mut().filter(|it| is_error(it)).for_each(|failed| *failed = Outcome::Empty(EntryId::MIN));
        }
        Ok(outcomes)
    }

    /// Waits up to `wait` until one of `reads` should run again. Returns false if the time is up.
    async fn watch(&mut self, reads: &[Command], wait: Duration) -> bool {
        let watches = self.watches.get_mut();
        let mut earlier = std::mem::take(watches);
        for read in reads {
            let new = || route::watch(self.streams.clone(), read.clone(), wait).boxed();
            let kept = earlier.remove(read.args());
            watches.entry(read.args().to_vec()).or_insert_with(|| kept.unwrap_or_else(new));
        }
        let fired = timer::timeout(wait, select_all(watches.values_mut())).await.ok().map(|((), index, _)| index);
        fired.and_then(|index| watches.keys().nth(index).cloned()).and_then(|args| watches.remove(&args)).is_some()
    }

    fn rights(&self) -> Rights {
        self.streams.authorization.rights_of_redis(&self.connection)
    }

    fn charge_for(&self, commands: &[Command], Done { outcomes, took }: &Done) {
        let ran = || commands.iter().zip(outcomes);
        self.charge(QuotaKind::ProducerByteRate, || {
            let adds = ran().filter(|(command, _)| matches!(command.kind(), Kind::Add | Kind::AddAndTrim));
            adds.flat_map(|(command, _)| command.args()).map(Bytes::len).sum::<usize>() as f64
        });
        self.charge(QuotaKind::ConsumerByteRate, || {
            let reads = ran().filter(|(command, _)| matches!(command.kind(), Kind::Read | Kind::Consume));
            reads.map(|(_, outcome)| reply_bytes(outcome)).sum::<usize>() as f64
        });
        self.charge(QuotaKind::RequestPercentage, || percent_seconds(*took));
    }

    /// Charges `amount`, if the client has a quota of this kind, and mutes a client in debt.
    fn charge(&self, kind: QuotaKind, amount: impl FnOnce() -> f64) {
        let session = &self.connection.session;
        let Some(account) = self.streams.quotas.account_of(kind, session, &self.client_id) else { return };
        let amount = amount();
        if amount > 0.0 {
            account.charge(amount, timer::now());
            account.throttle(session, timer::now());
        }
    }
}

/// The reads that go on from `outcomes`; `None` if one has entries or an error.
fn continuations(reads: &[Command], outcomes: &[Outcome]) -> Option<Vec<Command>> {
    let after = |(read, outcome): (&Command, &Outcome)| match outcome {
        Outcome::Empty(last_id) => Some(read.after(*last_id)),
        Outcome::Reply(_) => None,
    };
    reads.iter().zip(outcomes).map(after).collect()
}

fn reply_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Reply(reply) => reply.len(),
        Outcome::Empty(_) => 0,
    }
}

fn is_error(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Reply(reply) if reply.starts_with(b"-"))
}
