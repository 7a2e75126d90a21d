//! [`Generator`]: random commands on the few streams, groups and consumers of one sequence.

use ottla_base::{Entropy as _, SeededEntropy};
use testkit::{Resp, StreamId};

use super::command::Command;
use super::differences::HOUR_MS;
use crate::queues::support::wall_ms;

const GROUPS: [&[u8]; 6] = [b"g", b"g", b"g", b"g", b"workers", b"\xff \0"];
const CONSUMERS: [&[u8]; 5] = [b"alice", b"alice", b"bob", b"bob", b"\xfe\r\n"];

/// Endings of keys: legal in a topic's name, illegal, and looking like an escape.
const KEY_ENDINGS: [&[u8]; 8] = [b"a", b"b", b"c.d_e", b":f:g", b"--3A", b"{h} i", b"\xff\0", "ü".as_bytes()];

const NAMES: [&[u8]; 14] = [
    b"a",
    b"b",
    b"c",
    b"a",
    b"_key",
    b"_h.t",
    b"_h.ottla-id",
    b"_h.ottla-format",
    b"value",
    b"value",
    b"",
    b"\"\\",
    b"\x80",
    "ß".as_bytes(),
];
const VALUES: [&[u8]; 14] = [
    b"x",
    b"y",
    b"",
    b"1",
    b"007",
    b"null",
    b"{\"a\":\"b\"}",
    b"{\"a\": 1}",
    b"\"\\/\t\x01\x7f",
    b"*2\r\n$1\r\na\r\n$1\r\nb\r\n",
    b"\0",
    b"\xc3\x28\xff",
    "🐞\u{2028}".as_bytes(),
    &[b'z'; 3_000],
];

/// Arguments that are wrong in most places. None is a short time, with which a reply would depend on the speed of the machine.
const JUNK: [&str; 24] = [
    "",
    "x",
    "-1",
    "1.5",
    "+1",
    "01",
    "1-",
    "-1-1",
    "1-2-3",
    "1-*",
    "*-1",
    "0-0",
    "9223372036854775808",
    "18446744073709551616",
    "1-18446744073709551616",
    "(",
    "(-",
    "$",
    ">",
    "*",
    "-",
    "+",
    "~",
    "COUNT",
];

/// The next thing to do.
pub(super) enum Step {
    /// Commands that are sent at once.
    Pipeline(Vec<Command>),
    /// A read of `keys` that blocks on another connection, until `waker` runs.
    Wake { keys: Vec<Vec<u8>>, group: Option<&'static [u8]>, waker: Command },
}

pub(super) struct Generator {
    entropy: SeededEntropy,
    prefix: String,
    streams: Vec<Stream>,
    /// The share of XADDs that leave the ID to the server, in percent.
    automatic_percent: u64,
    /// The index of the stream of the current command.
    current: usize,
}

struct Stream {
    key: Vec<u8>,
    /// The IDs that were added since the last DEL.
    ids: Vec<StreamId>,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Generator {
        let (entropy, prefix) = (SeededEntropy::new(seed), format!("s{seed}x"));
        let first = entropy.below(KEY_ENDINGS.len() as u64) as usize;
        let endings = KEY_ENDINGS.iter().cycle().skip(first).take(1 + entropy.below(3) as usize);
        let streams = endings.map(|it| Stream { key: [prefix.as_bytes(), it].concat(), ids: Vec::new() }).collect();
        let automatic_percent = [100, 100, 0, 0, 20, 70][entropy.below(6) as usize];
        Generator { entropy, prefix, streams, automatic_percent, current: 0 }
    }

    pub(super) fn keys(&self) -> Vec<Vec<u8>> {
        self.streams.iter().map(|stream| stream.key.clone()).collect()
    }

    /// Notes the IDs that later commands can name.
    pub(super) fn observe(&mut self, command: &Command, reply: &Resp) {
        for stream in self.streams.iter_mut().filter(|stream| command.arguments.contains(&stream.key)) {
            match command.name().as_str() {
                "XADD" => stream.ids.extend(reply.id().ok()),
                "DEL" | "UNLINK" if reply.integer().is_ok() => stream.ids.clear(),
                _ => {}
            }
        }
    }

    /// Gives most streams a group, so that few later commands fail for the lack of one.
    pub(super) fn opening(&self) -> Step {
        let create = |stream: &Stream| Command::of("XGROUP CREATE").with(&stream.key).words("g 0 MKSTREAM");
        Step::Pipeline(self.streams.iter().filter(|_| !self.one_in(4)).map(create).collect())
    }

    pub(super) fn step(&mut self) -> Step {
        self.choose_stream();
        let length = 1 + self.below(6);
        match self.below(40) {
            0..4 => Step::Pipeline((0..length).map(|_| self.any_command()).collect()),
            4..8 => {
                let queued = (1..length).map(|_| self.spoil_sometimes(self.on_one_stream()));
                let end = Command::of(if self.one_in(8) { "DISCARD" } else { "EXEC" });
                Step::Pipeline([Command::of("MULTI")].into_iter().chain(queued).chain([end]).collect())
            }
            8..11 => Step::Pipeline((0..length).map(|ahead| self.add(ahead)).collect()),
            11 if self.automatic_percent > 0 => self.wake(),
            _ => Step::Pipeline(vec![self.any_command()]),
        }
    }

    fn wake(&self) -> Step {
        let group = (!self.one_in(3)).then_some(GROUPS[0]);
        let waker = match (group, self.below(8)) {
            (Some(_), 0) => self.on_key("DEL"),
            (Some(group), 1) => self.on_key("XGROUP DESTROY").with(group),
            _ => self.on_key("XADD").words("* woken 1"),
        };
        Step::Wake { keys: self.some_streams().iter().map(|stream| stream.key.clone()).collect(), group, waker }
    }

    fn any_command(&mut self) -> Command {
        self.choose_stream();
        let keys = |name| self.some_streams().iter().fold(Command::of(name), |command, it| command.with(&it.key));
        let pattern = format!("{}{}", self.prefix, self.pick(&["*", "*", "?", "[a-c]*", "[^a]*", "*:*", "\\a"]));
        match self.below(100) {
            0 => keys(self.pick(&["DEL", "UNLINK"])),
            1 => keys("EXISTS").with(&self.stream().key),
            2 => self.on_key("TYPE"),
            3 if self.one_in(2) => Command::of("KEYS").with(pattern),
            3 => {
                let scan = Command::of("SCAN 0 COUNT 100000 MATCH").with(pattern);
                self.option(scan, 2, || format!("TYPE {}", self.pick(&["stream", "hash"])))
            }
            4..12 => self.spoil_sometimes(self.read(&self.some_streams())),
            _ => self.spoil_sometimes(self.on_one_stream()),
        }
    }

    fn on_one_stream(&self) -> Command {
        match self.below(100) {
            0..22 => self.add(0),
            22..42 => self.read(&[self.stream()]),
            42..46 => self.with_count(self.on_key("XRANGE").with(self.bound("-")).with(self.bound("+"))),
            46..49 => self.with_count(self.on_key("XREVRANGE").with(self.bound("+")).with(self.bound("-"))),
            49..51 => self.on_key("XLEN"),
            51..55 => self.with_ids(self.on_key("XDEL")),
            55..57 => self.on_key("XTRIM").words(&self.trimming()),
            57..59 => self.set_id(),
            59..66 => self.with_ids(self.on_group("XACK")),
            66..72 => self.pending(),
            72..78 => self.claim(),
            78..83 => self.auto_claim(),
            83..92 => self.manage_group(),
            92..94 => self.on_key("XINFO STREAM"),
            94..96 => self.with_count(self.on_key("XINFO STREAM").with("FULL")),
            96..98 => self.on_key("XINFO GROUPS"),
            _ => self.on_group("XINFO CONSUMERS"),
        }
    }

    /// An XADD that comes after `ahead` others whose replies are not known yet.
    fn add(&self, ahead: u64) -> Command {
        let command = self.option(self.on_key("XADD"), 10, || "NOMKSTREAM".into());
        let command = self.option(command, 10, || self.trimming());
        let id = if self.below(100) < self.automatic_percent { "*".into() } else { self.new_id(ahead) };
        let fields = 0..self.pick(&[1, 1, 2, 3]);
        fields.fold(command.with(id), |command, _| command.with(self.pick(&NAMES)).with(self.pick(&VALUES)))
    }

    /// An ID that is usually above the last one.
    fn new_id(&self, ahead: u64) -> String {
        let StreamId(ms, sequence) = self.stream().ids.last().copied().unwrap_or_default();
        let (same_ms, later_ms) = (ms.saturating_add(3 * ahead), ms.saturating_add(3 * ahead + 1 + self.below(2)));
        match self.below(200) {
            0 => format!("{}-{}", self.pick(&[u64::MAX, i64::MAX as u64]), u64::MAX - self.below(3)),
            1..5 => format!("{}-0", wall_ms() + self.pick(&[0, 5, 48 * HOUR_MS])),
            5..10 => format!("{same_ms}-{}", u64::MAX - self.below(2)),
            10..25 => self.id(),
            25..65 => format!("{same_ms}-*"),
            65..85 => format!("{later_ms}-*"),
            85..105 => later_ms.to_string(),
            105..150 => format!("{same_ms}-{}", sequence.saturating_add(1 + self.below(2))),
            _ => format!("{later_ms}-{}", self.below(4)),
        }
    }

    fn trimming(&self) -> String {
        let sign = self.pick(&["", "", "= ", "~ "]);
        let limit = if self.one_in(if sign == "~ " { 2 } else { 20 }) { Some(self.below(4)) } else { None };
        let limit = limit.map(|limit| format!(" LIMIT {limit}")).unwrap_or_default();
        match self.one_in(2) {
            true => format!("MAXLEN {sign}{}{limit}", self.below(12)),
            false => format!("MINID {sign}{}{limit}", self.id()),
        }
    }

    fn set_id(&self) -> Command {
        let id = if self.one_in(2) { self.id() } else { self.new_id(0).replace('*', "9") };
        let command = self.option(self.on_key("XSETID").with(id), 4, || format!("ENTRIESADDED {}", self.below(30)));
        self.option(command, 4, || format!("MAXDELETEDID {}", self.id()))
    }

    fn read(&self, streams: &[&Stream]) -> Command {
        let is_of_group = !self.one_in(4);
        let command = match is_of_group {
            true => Command::of("XREADGROUP GROUP").with(self.pick(&GROUPS)).with(self.pick(&CONSUMERS)),
            false => Command::of("XREAD"),
        };
        let command = self.option(self.with_count(command), 8, || format!("BLOCK {}", 1 + self.below(3)));
        let command = self.option(command, if is_of_group { 8 } else { 50 }, || "NOACK".into());
        let position = |stream: &Stream| match self.below(8) {
            0 => "0".into(),
            1 => self.id_in(stream),
            _ if is_of_group => ">".into(),
            2 | 3 => "$".into(),
            _ => self.id_in(stream),
        };
        let command = streams.iter().fold(command.with("STREAMS"), |command, stream| command.with(&stream.key));
        streams.iter().fold(command, |command, stream| command.with(position(stream)))
    }

    fn pending(&self) -> Command {
        if self.one_in(3) {
            return self.on_group("XPENDING");
        }
        let command = self.option(self.on_group("XPENDING"), 4, || format!("IDLE {}", self.idle_min()));
        let command = command.with(self.bound("-")).with(self.bound("+")).with(self.count());
        if self.one_in(3) { command.with(self.pick(&CONSUMERS)) } else { command }
    }

    fn claim(&self) -> Command {
        let mut command = self.with_ids(self.on_group("XCLAIM").with(self.pick(&CONSUMERS)).with(self.idle_min()));
        for _ in 0..self.below(4) {
            command = command.words(&match self.below(7) {
                0 => format!("IDLE {}", self.below(3) * HOUR_MS),
                1 => format!("TIME {}", wall_ms() + HOUR_MS - self.below(4) * HOUR_MS),
                2 => format!("RETRYCOUNT {}", self.pick(&[0, 1, 7, 70_000, 5_000_000_000_u64])),
                3 | 4 => "FORCE".into(),
                5 => "JUSTID".into(),
                _ => format!("LASTID {}", self.id()),
            });
        }
        command
    }

    fn auto_claim(&self) -> Command {
        let command = self.on_group("XAUTOCLAIM").with(self.pick(&CONSUMERS)).with(self.idle_min());
        self.option(self.with_count(command.with(self.bound("0"))), 3, || "JUSTID".into())
    }

    fn manage_group(&self) -> Command {
        let position = if self.one_in(2) { self.id() } else { self.pick(&["0", "$"]).into() };
        let read = |command| self.option(command, 5, || format!("ENTRIESREAD {}", self.below(12) as i64 - 1));
        match self.below(12) {
            0..5 => read(self.option(self.on_group("XGROUP CREATE").with(position), 2, || "MKSTREAM".into())),
            5..8 => read(self.on_group("XGROUP SETID").with(position)),
            8 => self.on_group("XGROUP DESTROY"),
            9 => self.on_group("XGROUP CREATECONSUMER").with(self.pick(&CONSUMERS)),
            _ => self.on_group("XGROUP DELCONSUMER").with(self.pick(&CONSUMERS)),
        }
    }

    /// Sometimes changes the case of the name, or makes an argument wrong. Keys stay, so that no sequence touches those of another.
    fn spoil_sometimes(&self, mut command: Command) -> Command {
        let arguments = &mut command.arguments;
        let is_key = |argument: &Vec<u8>| argument.starts_with(self.prefix.as_bytes());
        let after_key = arguments.iter().rposition(is_key).expect("each command has a key") + 1;
        let (place, junk) = (1 + self.below(arguments.len() as u64 - 1) as usize, self.pick(&JUNK).into());
        match self.below(50) {
            0 => arguments.truncate(place),
            1 => arguments.insert(after_key.max(place + 1), junk),
            2..5 if !is_key(&arguments[place]) => arguments[place] = junk,
            5 | 6 => arguments.iter_mut().filter(|it| !is_key(it)).for_each(|it| it.make_ascii_lowercase()),
            _ => {}
        }
        command
    }

    fn id(&self) -> String {
        self.id_in(self.stream())
    }

    /// Usually the ID of a recent entry, and otherwise a neighbour, a part of it, or an extreme.
    fn id_in(&self, stream: &Stream) -> String {
        let recent = &stream.ids[stream.ids.len().saturating_sub(self.pick(&[3, 8, 100]))..];
        let StreamId(ms, sequence) = if recent.is_empty() { StreamId(1, 1) } else { self.pick(recent) };
        match self.below(40) {
            0 => self.pick(&["0", "0-1", "18446744073709551615-18446744073709551615"]).into(),
            1..4 => ms.to_string(),
            4 | 5 => StreamId(ms, sequence.wrapping_add(1)).to_string(),
            6 | 7 => StreamId(ms, sequence.wrapping_sub(1)).to_string(),
            8 => StreamId(ms.saturating_add(1), sequence).to_string(),
            9 => StreamId(ms.saturating_sub(1), sequence).to_string(),
            _ => StreamId(ms, sequence).to_string(),
        }
    }

    /// The start or the end of a range.
    fn bound(&self, open: &str) -> String {
        match self.below(5) {
            0 => self.id(),
            1 => format!("({}", self.id()),
            _ => open.into(),
        }
    }

    /// Entries are idle for whole hours, and a few seconds. So no reply depends on those seconds.
    fn idle_min(&self) -> String {
        self.pick(&[0, 0, 0, HOUR_MS / 2, 3 * HOUR_MS / 2]).to_string()
    }

    fn count(&self) -> &'static str {
        self.pick(&["0", "1", "1", "2", "2", "3", "5", "100", "100"])
    }

    fn with_count(&self, command: Command) -> Command {
        self.option(command, 2, || format!("COUNT {}", self.count()))
    }

    fn with_ids(&self, command: Command) -> Command {
        (0..self.pick(&[1, 1, 2, 4])).fold(command, |command, _| command.with(self.id()))
    }

    fn option(&self, command: Command, one_in: u64, words: impl FnOnce() -> String) -> Command {
        if self.one_in(one_in) { command.words(&words()) } else { command }
    }

    fn on_key(&self, name: &str) -> Command {
        Command::of(name).with(&self.stream().key)
    }

    fn on_group(&self, name: &str) -> Command {
        self.on_key(name).with(self.pick(&GROUPS))
    }

    fn choose_stream(&mut self) {
        self.current = if self.one_in(2) { 0 } else { self.below(self.streams.len() as u64) as usize };
    }

    fn stream(&self) -> &Stream {
        &self.streams[self.current]
    }

    /// The current stream, and perhaps others.
    fn some_streams(&self) -> Vec<&Stream> {
        let count = 1 + self.below(self.streams.len() as u64) as usize;
        self.streams.iter().cycle().skip(self.current).take(count).collect()
    }

    fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    fn below(&self, bound: u64) -> u64 {
        self.entropy.below(bound)
    }

    fn one_in(&self, n: u64) -> bool {
        self.entropy.one_in(n)
    }
}
