//! [`Variables`]: the values that differ from run to run: names, ids, addresses, the time.
//!
//! Requests name them by variables, and in answers they are replaced by the same variables.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::options::Options;
use crate::pattern::Pattern;
use crate::value::Value;

/// An id that nothing has.
const NO_SUCH_ID: &str = "NoSuchIdNoSuchIdNoSucA";
/// A time that is this near to the clock's is `$now`.
const RECENT_MS: u64 = 20 * 60 * 1000;

static VARIABLE: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"\$[a-z]\w*"));
static REPETITION: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"x\*\d{1,9}"));
static REPEATED: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed("x{50,}"));
static MEMBER_ID: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"\b\w+-[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}"));
/// The id that a consumer group allots.
static CONSUMER_ID: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"^[\w-]{21}[AQgw]$"));
static TIME: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"\b\d{13}\b"));
static NAME: LazyLock<Pattern> = LazyLock::new(|| Pattern::fixed(r"[a-z]\w*-[\da-f]{8}v\d\d"));

/// The variables of one conversation in one version.
#[derive(Debug)]
pub(crate) struct Variables {
    values: BTreeMap<String, String>,
    /// The end of this conversation's names.
    suffix: String,
}

impl Variables {
    pub(crate) fn new(mut values: BTreeMap<String, String>, title: &str, version: i16) -> Variables {
        values.insert("$noSuchId".to_owned(), NO_SUCH_ID.to_owned());
        // Some of Kafka's recorded orders follow from the hashes of names, so the names must be the same in every run.
        let hash = title.chars().fold(0_u32, |hash, c| hash.wrapping_mul(31).wrapping_add(c.into()));
        Variables { values, suffix: format!("-{hash:08x}v{version:02}") }
    }

    /// Replaces the variables in a request. One that has no value is a name that no other conversation uses.
    pub(crate) fn expand(&self, text: &str) -> String {
        let name = |variable: &str| format!("{}{}", &variable[1..], self.suffix);
        let text = VARIABLE.replace(text, |found| self.values.get(found).cloned().unwrap_or_else(|| name(found)));
        REPETITION.replace(&text, |found| "x".repeat(found[2..].parse().expect("nine digits fit")))
    }

    /// Returns the answer with variables, and as the options want it.
    pub(crate) fn normalise(&mut self, answer: Value, options: &Options) -> Value {
        self.normalise_field("lines", answer, options)
    }

    fn normalise_field(&mut self, field: &str, value: Value, options: &Options) -> Value {
        match value {
            Value::Null => Value::Null,
            _ if options.ignores(field) => "_".into(),
            Value::Struct(mut fields) => {
                let is_all_foreign = |list: &[Value]| !list.is_empty() && list.iter().all(|it| self.is_foreign(it));
                fields.retain(|_, value| !is_all_foreign(value.elements()));
                for (name, value) in &mut fields {
                    *value = self.normalise_field(name, std::mem::replace(value, Value::Null), options);
                }
                Value::Struct(fields)
            }
            Value::List(mut elements) => {
                elements.retain(|element| !self.is_foreign(element));
                let mut elements: Vec<_> =
                    elements.into_iter().map(|element| self.normalise_field(field, element, options)).collect();
                if options.is_unordered(field) {
                    elements.sort_by_cached_key(Value::to_string);
                }
                Value::List(elements)
            }
            Value::Bool(_) => value,
            scalar => {
                let text = self.normalise_text(field, &scalar.text(), options);
                if text == scalar.text() { scalar } else { Value::Text(text) }
            }
        }
    }

    /// Returns true for an entry of a list that belongs to another conversation, such as one of its topics.
    fn is_foreign(&self, entry: &Value) -> bool {
        let is_foreign = |text: &str| NAME.matches(text).any(|name| !name.ends_with(&self.suffix));
        entry.children().any(|value| matches!(value, Value::Text(text) if is_foreign(text)))
    }

    fn normalise_text(&mut self, field: &str, text: &str, options: &Options) -> String {
        let is_none = text == "-1" || text == NO_SUCH_ID || (text == "0" && field != "producerId");
        if let Some(stem) = allotted(field).filter(|_| !is_none) {
            return self.variable(stem, text);
        }
        if field == "memberId" && CONSUMER_ID.is_in(text) {
            return self.variable("$member", text);
        }
        let mut text = text.to_owned();
        // Two of the patterns are slow, and few values can match them.
        if text.contains('-') {
            text = MEMBER_ID.replace(&text, |member_id| self.variable("$member", member_id));
        }
        for (name, value) in &self.values {
            let is_port = name.starts_with("$port") || name.starts_with("$controllerPort");
            if is_port && field == "port" && text == *value {
                text.clone_from(name);
            } else if is_port && text.contains(".1:") {
                text = text.replace(&format!(".1:{value}"), &format!(".1:{name}"));
            } else if text.len() >= value.len() && value.parse::<i64>().is_err() {
                text = text.replace(value, name);
            }
        }
        text = REPEATED.replace(&text, |letters| format!("x*{}", letters.len()));
        if text.contains(&self.suffix) {
            text =
                NAME.replace(&text, |name| name.strip_suffix(&self.suffix).map_or(name.into(), |it| format!("${it}")));
        }
        text = TIME.replace(&text, |time| if is_recent(time) { "$now" } else { time }.to_owned());
        options.masks.iter().fold(text, |text, mask| mask.replace(&text, |_| "_".to_owned()))
    }

    /// The variable of an allotted id. They are numbered in the order in which the ids appear.
    fn variable(&mut self, stem: &str, id: &str) -> String {
        let mut names = (1..).map(|number| format!("{stem}{number}"));
        let name = names.find(|name| self.values.entry(name.clone()).or_insert_with(|| id.to_owned()) == id);
        name.expect("some number is free")
    }
}

/// The stem of the variables for a field with ids that a broker allots.
fn allotted(field: &str) -> Option<&'static str> {
    match field {
        "topicId" => Some("$id"),
        "producerId" => Some("$producer"),
        "sessionId" => Some("$session"),
        "clientInstanceId" => Some("$instance"),
        "subscriptionId" => Some("$subscription"),
        _ => None,
    }
}

fn is_recent(time_ms: &str) -> bool {
    time_ms.parse().is_ok_and(|time_ms: i64| time_ms.abs_diff(now_ms()) < RECENT_MS)
}

#[expect(clippy::disallowed_methods, reason = "the nodes are real processes, with the real clock")]
pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64
}
