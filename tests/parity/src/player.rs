//! [`Player`]: plays conversations with a cluster. It knows nothing of recorded answers.

use std::collections::{BTreeMap, VecDeque};
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::LazyLock;

use anyhow::{Context as _, Result, ensure};

use crate::answers::ByVersion;
use crate::codec::Codec;
use crate::connection::{CLOSED, Connection};
use crate::nodes::Nodes;
use crate::options::Options;
use crate::pattern::Pattern;
use crate::protocol::Protocol;
use crate::retry::until;
use crate::script::{Action, Conversation, Script, Step};
use crate::tools::Tools;
use crate::value::{Fields, Value};
use crate::variables::Variables;

static REQUEST: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"^(\w+)(?: (\d+))? \{"));

#[derive(Debug)]
pub(crate) struct Player<'a> {
    protocol: &'a Protocol,
    preparations: &'a Script,
    nodes: Nodes<'a>,
    /// A folder for log directories and other files.
    disks: &'a Path,
    /// The values of the variables that all conversations have.
    common: BTreeMap<String, String>,
    pub(crate) tools: Tools,
}

/// The state of one conversation in one version.
struct Session<'a> {
    version: i16,
    variables: Variables,
    /// By node and by the address of this end.
    connections: BTreeMap<(u8, Ipv4Addr), Connection>,
    /// The requests whose responses are read later.
    waiting: VecDeque<(Connection, Codec<'a>)>,
}

impl<'a> Player<'a> {
    pub(crate) fn new(
        protocol: &'a Protocol,
        preparations: &'a Script,
        mut nodes: Nodes<'a>,
        disks: &'a Path,
    ) -> Result<Player<'a>> {
        let mut common = nodes.variables()?;
        common.insert("$disks".to_owned(), disks.display().to_string());
        Ok(Player { protocol, preparations, nodes, disks, common, tools: Tools::Kafka(None) })
    }

    /// Plays the conversation in each version, and returns the normalised answers of each step.
    pub(crate) fn play(&mut self, conversation: &Conversation, versions: &[i16]) -> Result<Vec<ByVersion>> {
        let mut answers = vec![ByVersion::new(); conversation.steps.len()];
        for &version in versions {
            let variables = Variables::new(self.common.clone(), &conversation.title, version);
            let mut session = Session { version, variables, connections: BTreeMap::new(), waiting: VecDeque::new() };
            for (step, answers) in conversation.steps.iter().zip(&mut answers) {
                let failure = || format!("{}: cannot be played in version {version}", step.place);
                answers.push((version, self.step(&mut session, step).with_context(failure)?));
            }
        }
        Ok(answers)
    }

    fn step(&mut self, session: &mut Session<'a>, step: &Step) -> Result<Value> {
        let node = step.options.node.unwrap_or(1);
        if step.action != Action::Preparation {
            return self.ask(session, step, &step.text, node);
        }
        match step.text.split_once(' ').unwrap_or((&step.text, "")) {
            ("stop", id) => self.nodes.stop(id.parse()?)?,
            (name, arguments) => self.prepare(session, name, &format!("[{arguments}]").parse()?, node)?,
        }
        Ok(Value::NOTHING)
    }

    /// Plays the steps of a preparation, all of which must succeed.
    fn prepare(&mut self, session: &mut Session<'a>, name: &str, arguments: &Value, node: u8) -> Result<()> {
        let is_named = |preparation: &&Conversation| preparation.title.split([' ', ':']).next() == Some(name);
        let preparation = self.preparations.conversations.iter().find(is_named);
        for step in &preparation.with_context(|| format!("there is no preparation {name}"))?.steps {
            let mut text = step.text.clone();
            for (number, argument) in (1..).zip(arguments.elements()) {
                text = text.replace(&format!("%{number}"), &argument.to_string());
            }
            let answer = self.ask(session, step, &text, node).with_context(|| step.place.clone())?;
            ensure!(answer != CLOSED.into() && answer.find_all("errorCode").is_empty(), "{} got {answer}", step.place);
        }
        Ok(())
    }

    /// Sends the request or runs the tool, as often as the step's options say.
    fn ask(&mut self, session: &mut Session<'a>, step: &Step, text: &str, node: u8) -> Result<Value> {
        let (text, options, protocol) = (session.variables.expand(text), &step.options, self.protocol);
        let attempt = || {
            let answer = match step.action {
                Action::Tool => self.run_tool(&text)?,
                Action::Request | Action::Preparation => self.request(session, &text, options, node)?,
            };
            Ok(session.variables.normalise(answer, options))
        };
        let is_retriable =
            |answer: &Value| answer.find_all("errorCode").iter().any(|it| protocol.is_retriable(&it.text()));
        let is_awaited = |answer: &Value| options.until.as_ref().is_none_or(|until| until.is_in(&answer.to_string()));
        until(attempt, |answer| is_awaited(answer) && !(options.retry && is_retriable(answer)))
    }

    fn run_tool(&mut self, command: &str) -> Result<Value> {
        let lines = self.tools.run(command, self.nodes.address(1)?, self.disks)?;
        self.nodes.settle()?;
        Ok(lines)
    }

    fn request(&mut self, session: &mut Session<'a>, text: &str, options: &Options, node: u8) -> Result<Value> {
        if text == "await" {
            let (mut connection, codec) = session.waiting.pop_front().context("no request waits")?;
            return connection.receive(codec);
        }
        let (codec, body) = self.encode(session, text, options)?;
        let claimed_version = options.claim.unwrap_or(codec.version);
        let from = options.from.unwrap_or(Ipv4Addr::LOCALHOST);
        let mut unopened = Connection::new(self.nodes.address(node)?, from);
        let response = if options.later {
            unopened.send(codec, claimed_version, &body)?;
            session.waiting.push_back((unopened, codec));
            Value::NOTHING
        } else {
            let connection = session.connections.entry((node, from)).or_insert(unopened);
            connection.send(codec, claimed_version, &body)?;
            if options.unanswered { Value::NOTHING } else { connection.receive(codec)? }
        };
        if codec.api.is_forwardable {
            self.nodes.settle()?;
        }
        Ok(response)
    }

    fn encode(&self, session: &Session<'a>, text: &str, options: &Options) -> Result<(Codec<'a>, Vec<u8>)> {
        let ([api, version], start) =
            REQUEST.groups(text).zip(text.find('{')).context("a request is API [VERSION] {FIELDS}")?;
        let codec =
            Codec::new(self.protocol, api, if version.is_empty() { session.version } else { version.parse()? })?;
        let mut defaults = Fields::new();
        for text in options.defaults.iter().rev() {
            let fields: Value = session.variables.expand(text).parse()?;
            defaults.extend(fields.fields().map(|(name, value)| (name.clone(), value.clone())));
        }
        Ok((codec, codec.request(&text[start..].parse()?, &defaults)?))
    }
}
