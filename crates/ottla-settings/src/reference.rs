//! The text of `config/reference.md`, generated from the table.

use std::fmt::Write;

use crate::layers::{Layers, View};
use crate::spec::{Allowed, Kind, Scope, Setting, Update};
use crate::table::{BROKER, GROUP, SUBSCRIPTION, Subject, TOPIC, retired};

const HEAD: &str = "# Settings

Every setting that Ottla knows. `cargo xtask docs` writes this page from the table in
`crates/ottla-settings/src/table`; edit that.

Names, types, ranges and resolution are Apache Kafka's. A node reads them, weakest first, from a properties file, from
the environment under the names of the apache/kafka image (`KAFKA_LOG_RETENTION_MS` is `log.retention.ms`; `__` stands
for an underscore, `___` for a hyphen), and from `--override name=value`. A topic's own config wins over what its broker
has. The settings of topics, groups and subscriptions can be [altered](../docs/reference/configuration.md#altering-settings) at
any time. A broker's setting is read at the start only, unless its entry says otherwise.

Where a default is not Kafka's, the entry says why; settings marked *ours* are unknown to Kafka; settings marked
*no effect* are accepted and change nothing, with a warning unless they have their default. So are a listener's own
settings (`listener.name.internal.` and a name of below) and those of plug-ins (`rsm.config.`, `rlmm.config.`).
";

const RETIRED_HEAD: &str = "
## Retired names

Settings that older versions of Kafka had. A node accepts them with a warning, and they change nothing. A topic cannot be
created with them.

";

/// The text of `config/reference.md`.
pub fn reference() -> String {
    let mut page = HEAD.to_owned();
    for subject in [TOPIC].into_iter().chain(BROKER).chain([GROUP, SUBSCRIPTION]) {
        describe_subject(&mut page, subject).expect("writing to a string cannot fail");
    }
    page.push_str(RETIRED_HEAD);
    page.extend(retired::all().map(|(name, why)| format!("- `{name}`: {why}.\n")));
    page
}

fn describe_subject(page: &mut String, subject: &Subject) -> std::fmt::Result {
    writeln!(page, "\n## {}", subject.title)?;
    for setting in subject.settings() {
        writeln!(page, "\n### `{}`\n\n{}\n", setting.name, setting.documentation.trim())?;
        writeln!(page, "- {}", facts(setting))?;
        if let Some(deviation) = setting.deviation {
            let kafka = deviation.kafka.map_or("none".to_owned(), code);
            writeln!(page, "- Kafka's default: {kafka}. Ours differs because {}.", deviation.why)?;
        }
        if !setting.synonyms.is_empty() {
            let names: Vec<String> = setting.synonyms.iter().map(|synonym| code(synonym.name)).collect();
            writeln!(page, "- Without it, the broker's {}.", names.join(", then "))?;
        }
        if let Some(whom) = alterable_for(setting) {
            writeln!(page, "- Can be altered for {whom}.")?;
        }
        if let Some(why) = setting.without_effect {
            writeln!(page, "- *No effect*: {why}.")?;
        }
    }
    Ok(())
}

/// The brokers for which a broker's setting can be altered while they run.
fn alterable_for(setting: &Setting) -> Option<&'static str> {
    match setting.update {
        _ if setting.scope != Scope::Broker => None,
        _ if setting.is_shared => {
            Some("all brokers together. A cluster begins with the value of the node that founded it")
        }
        Update::ReadOnly => None,
        Update::PerBroker if !setting.hidden => Some("one broker"),
        Update::PerBroker | Update::ClusterWide => Some("one broker or for all"),
    }
}

/// Type, unit, range and default, in one line.
fn facts(setting: &'static Setting) -> String {
    let kind = match setting.kind {
        Kind::Boolean => "boolean",
        Kind::Short => "short",
        Kind::Int => "int",
        Kind::Long => "long",
        Kind::Double => "double",
        Kind::String => "string",
        Kind::List => "list",
        Kind::Class => "class",
        Kind::Password => "password",
    };
    let unit = setting.unit().map(|unit| format!(", {unit}")).unwrap_or_default();
    let allowed = match setting.allowed {
        Allowed::Anything => String::new(),
        Allowed::Whole { min, max: i64::MAX } => format!(", at least {min}"),
        Allowed::Whole { min, max } => format!(", {min} to {max}"),
        Allowed::WholeOr { min, max, other } => format!(", {min} to {max} or {other}"),
        Allowed::Decimal { min, max } => format!(", {min} to {max}"),
        Allowed::OneOf(texts) => format!(", of {}", codes(texts)),
        Allowed::OneOfAnyCase(texts) => format!(", of {} in any case", codes(texts)),
        Allowed::NonEmpty => ", not empty".to_owned(),
        Allowed::ThrottledReplicas => ", of partition:broker, or `*`".to_owned(),
    };
    let layers = Layers::default();
    let value = View::of_broker(&layers).value(setting).expect("defaults are allowed");
    let default = match value.text() {
        None => "none".to_owned(),
        Some(text) if text.is_empty() => "empty".to_owned(),
        Some(text) => code(&text),
    };
    let ours = if setting.ours { "; *ours*" } else { "" };
    format!("{kind}{unit}{allowed}; default {default}{ours}")
}

fn codes(texts: &[&str]) -> String {
    texts.iter().copied().map(code).collect::<Vec<_>>().join(", ")
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_checked_in_reference_is_up_to_date() {
        let page = include_str!("../../../config/reference.md");
        assert!(page == super::reference(), "config/reference.md is stale: run `cargo xtask docs`");
    }
}
