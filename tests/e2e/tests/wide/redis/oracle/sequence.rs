//! [`Sequence`]: the commands of one seed, played on Ottla and on Redis.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use testkit::{Resp, RespClient};

use super::command::Command;
use super::differences::{for_redis, is_same};
use super::generator::{Generator, Step};
use crate::queues::support::wall_ms;

/// The steps of each half of a sequence.
const STEPS: usize = 25;

/// The longest line in the report of a failure.
const LINE_CHARS_MAX: usize = 2_500;

/// The connections to one server.
pub(super) struct Side {
    main: RespClient,
    blocked: RespClient,
}

/// The connections of one thread.
pub(super) struct Sides {
    pub(super) ottla: Side,
    pub(super) redis: Side,
}

pub(super) struct Sequence {
    seed: u64,
    generator: Generator,
    /// All commands so far, with Ottla's replies.
    pub(super) played: Vec<(Command, Resp)>,
}

impl Side {
    pub(super) fn connect(address: SocketAddr) -> Result<Side> {
        Ok(Side { main: RespClient::connect(address)?, blocked: RespClient::connect(address)? })
    }

    fn choose_protocol(&mut self, version: u64) -> Result<()> {
        [&mut self.main, &mut self.blocked].into_iter().try_for_each(|it| it.run(&format!("HELLO {version}")).map(drop))
    }

    /// Returns a reply for each command. Those of a transaction stand in the place of QUEUED, and their number in that of EXEC's.
    fn pipeline(&mut self, commands: &[Command]) -> Result<Vec<Resp>> {
        self.main.send_bytes(&commands.iter().flat_map(|it| RespClient::encode(&it.arguments)).collect::<Vec<_>>())?;
        let mut replies = commands.iter().map(|_| self.main.receive()).collect::<Result<Vec<_>>>()?;
        if let [_, queued @ .., Resp::Array(results)] = &mut replies[..]
            && commands[0].name() == "MULTI"
        {
            ensure!(queued.iter().all(|it| *it == Resp::Simple("QUEUED".into())), "not all are queued: {queued:?}");
            ensure!(queued.len() == results.len(), "{} commands have the results {results:?}", queued.len());
            queued.swap_with_slice(results);
        }
        Ok(replies)
    }

    /// Returns the replies to both commands. They are the same if the read comes too late to block.
    fn wake(&mut self, [waker, read]: &[Command; 2]) -> Result<Vec<Resp>> {
        self.blocked.send(&read.arguments)?;
        self.main.call([b"XLEN".as_slice(), &waker.arguments[1]])?;
        Ok(vec![self.main.call(&waker.arguments)?, self.blocked.receive()?])
    }
}

impl Sequence {
    pub(super) fn new(seed: u64) -> Sequence {
        Sequence { seed, generator: Generator::new(seed), played: Vec::new() }
    }

    pub(super) fn first_half(&mut self, sides: &mut Sides) -> Result<()> {
        self.half(sides, |sequence, sides| {
            sequence.play(sides, sequence.generator.opening())?;
            sequence.play_steps(sides)
        })
    }

    pub(super) fn second_half(&mut self, sides: &mut Sides) -> Result<()> {
        self.half(sides, |sequence, sides| {
            sequence.compare_streams(sides)?;
            sequence.play_steps(sides)?;
            let delete = sequence.generator.keys().iter().fold(Command::of("DEL"), Command::with);
            sequence.compare(sides, &[delete]).map(drop)
        })
    }

    fn half(&mut self, sides: &mut Sides, play: impl FnOnce(&mut Self, &mut Sides) -> Result<()>) -> Result<()> {
        let (seed, version, earlier) = (self.seed, 2 + self.seed % 2, self.played.len());
        sides.ottla.choose_protocol(version)?;
        sides.redis.choose_protocol(version)?;
        play(self, sides).with_context(|| {
            let line = |(command, reply): &(Command, Resp)| shorten(format!("{command}  => {reply:?}"));
            let mut lines: Vec<String> = self.played.iter().map(line).collect();
            lines.insert(earlier, if earlier > 0 { "(a node is killed and started)" } else { "" }.into());
            format!("seed {seed} in RESP{version}, alone with TEST_CASES={seed}..{}:\n{}", seed + 1, lines.join("\n"))
        })
    }

    fn play_steps(&mut self, sides: &mut Sides) -> Result<()> {
        for _ in 0..STEPS {
            let step = self.generator.step();
            self.play(sides, step)?;
        }
        self.compare_streams(sides)
    }

    /// Compares all entries, groups, consumers and pending entries.
    fn compare_streams(&mut self, sides: &mut Sides) -> Result<()> {
        let describe = |key| Command::of("XINFO STREAM").with(key).words("FULL COUNT 0");
        self.compare(sides, &self.generator.keys().iter().map(describe).collect::<Vec<_>>()).map(drop)
    }

    fn play(&mut self, sides: &mut Sides, step: Step) -> Result<()> {
        match step {
            Step::Pipeline(commands) => self.compare(sides, &commands).map(drop),
            Step::Wake { keys, group, waker } => match self.read_that_blocks(sides, &keys, group)? {
                Some(read) => {
                    let send = |side: &mut Side, both: &[Command]| side.wake(both.try_into()?);
                    self.compare_by(sides, &[waker, read], send).map(drop)
                }
                None => Ok(()),
            },
        }
    }

    /// Returns a read that finds nothing now, and would find the next entry of each stream. `None`: a stream is not fit for that.
    fn read_that_blocks(
        &mut self,
        sides: &mut Sides,
        keys: &[Vec<u8>],
        group: Option<&[u8]>,
    ) -> Result<Option<Command>> {
        let mut positions = Vec::new();
        for key in keys {
            let mut commands = vec![Command::of("XADD").with(key).words("* before 1")];
            commands.extend(group.map(|group| Command::of("XGROUP SETID").with(key).with(group).with("$")));
            let replies = self.compare(sides, &commands)?;
            let Some(last) = replies[0].id().ok().filter(|last| last.0 < u64::MAX) else { return Ok(None) };
            if matches!(replies.last(), Some(Resp::Error(_))) {
                return Ok(None);
            }
            positions.push(if group.is_some() { ">".into() } else { last.to_string() });
        }
        let read =
            group.map_or(Command::of("XREAD"), |group| Command::of("XREADGROUP GROUP").with(group).with("carol"));
        let read = keys.iter().fold(read.words("BLOCK 0 STREAMS"), Command::with);
        Ok(Some(positions.iter().fold(read, Command::with)))
    }

    fn compare(&mut self, sides: &mut Sides, commands: &[Command]) -> Result<Vec<Resp>> {
        self.compare_by(sides, commands, Side::pipeline)
    }

    /// Ottla goes first, so that Redis can be given the IDs that Ottla has chosen.
    fn compare_by(
        &mut self,
        sides: &mut Sides,
        commands: &[Command],
        send: impl Fn(&mut Side, &[Command]) -> Result<Vec<Resp>>,
    ) -> Result<Vec<Resp>> {
        let lines = || commands.iter().map(|command| shorten(command.to_string())).collect::<Vec<_>>().join("\n");
        let began_ms = wall_ms();
        let ours = send(&mut sides.ottla, commands).with_context(|| format!("Ottla fails at\n{}", lines()))?;
        let mapped = commands.iter().zip(&ours).map(|(command, reply)| for_redis(command, reply, began_ms));
        let mapped = mapped.collect::<Result<Vec<_>>>()?;
        let theirs = send(&mut sides.redis, &mapped).with_context(|| format!("Redis fails at\n{}", lines()))?;
        for ((command, ours), theirs) in commands.iter().zip(&ours).zip(&theirs) {
            ensure!(
                is_same(command, ours, theirs),
                "{}\nOttla: {}\nRedis: {}",
                shorten(command.to_string()),
                brief(ours),
                brief(theirs)
            );
            self.generator.observe(command, ours);
            self.played.push((command.clone(), ours.clone()));
        }
        Ok(ours)
    }
}

fn brief(reply: &Resp) -> String {
    without_long_values(format!("{reply:?}"))
}

fn shorten(line: String) -> String {
    without_long_values(line).chars().take(LINE_CHARS_MAX).collect()
}

fn without_long_values(line: String) -> String {
    line.replace(&"z".repeat(3_000), "z…")
}
