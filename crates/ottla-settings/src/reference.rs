//! The settings pages, generated from the table: `config/reference.md` and its appendix `config/ignored.md`.

use std::fmt::Write;

use crate::layers::{Layers, View};
use crate::spec::{Allowed, Kind, Scope, Setting, Update};
use crate::table::{BROKER, GROUP, MIRROR_SOURCE, SUBSCRIPTION, Subject, TOPIC, retired};

const REFERENCE_HEAD: &str = "# Settings

<!-- `cargo xtask docs` generates this page from crates/ottla-settings/src/table. -->

Every setting that takes effect. Kafka's other settings are [accepted and ignored](ignored.md). Names, types, ranges and defaults
are Apache Kafka's unless an entry says otherwise. [Configuration](../docs/reference/configuration.md) explains where to set them.

Topic, group and subscription settings can be [altered](../docs/reference/configuration.md#altering-settings) at any time. A
broker setting is read only at startup, unless it is marked as dynamic.

";

const IGNORED_HEAD: &str = "# Appendix: ignored settings

<!-- `cargo xtask docs` generates this page from crates/ottla-settings/src/table. -->

Ottla accepts these Kafka settings so that existing configurations keep working, but they have no effect. It logs a warning for
each one that is not at its default. This also applies to their per-listener forms (`listener.name.NAME.…`), and to plug-in
settings (`rsm.config.…`, `rlmm.config.…`). [Settings](reference.md) lists those that take effect.
";

const RETIRED_HEAD: &str = "
## Retired names

Settings of older Kafka versions. A node accepts them with a warning, but a topic cannot be created with them.

";

const INFALLIBLE: &str = "writing to a string cannot fail";

/// The text of `config/reference.md`: the settings that take effect.
pub fn reference() -> String {
    let mut page = REFERENCE_HEAD.to_owned();
    let subjects = || subjects().filter(|subject| effective(subject).next().is_some());
    for Subject { title, .. } in subjects() {
        writeln!(page, "- [{title}](#{})", title.to_lowercase().replace(' ', "-")).expect(INFALLIBLE);
    }
    subjects().try_for_each(|subject| write_effective(&mut page, subject)).expect(INFALLIBLE);
    page
}

/// The text of `config/ignored.md`: the settings that are accepted and have no effect.
pub fn ignored_reference() -> String {
    let mut page = IGNORED_HEAD.to_owned();
    subjects().try_for_each(|subject| write_ignored(&mut page, subject)).expect(INFALLIBLE);
    page.push_str(RETIRED_HEAD);
    page.extend(retired::all().map(|(name, why)| format!("- `{name}`: {why}.\n")));
    page
}

fn subjects() -> impl Iterator<Item = &'static Subject> {
    [TOPIC].into_iter().chain(BROKER).chain([MIRROR_SOURCE, GROUP, SUBSCRIPTION])
}

fn effective(subject: &Subject) -> impl Iterator<Item = &'static Setting> {
    subject.settings().filter(|setting| setting.without_effect.is_none())
}

fn write_effective(page: &mut String, subject: &Subject) -> std::fmt::Result {
    writeln!(page, "\n## {}", subject.title)?;
    for setting in effective(subject) {
        writeln!(page, "\n### `{}`\n\n{}\n", setting.name, setting.documentation.trim())?;
        writeln!(page, "- {}", facts(setting))?;
        if let Some(deviation) = setting.deviation {
            let kafka = deviation.kafka.map_or("none".to_owned(), code);
            writeln!(page, "- Kafka's default: {kafka}. Ottla's differs because {}.", deviation.why)?;
        }
        if !setting.synonyms.is_empty() {
            let names: Vec<String> = setting.synonyms.iter().map(|synonym| code(synonym.name)).collect();
            writeln!(page, "- Broker default: {}.", names.join(", then "))?;
        }
        if let Some(mode) = update_mode(setting) {
            writeln!(page, "- Dynamic: {mode}.")?;
        }
    }
    Ok(())
}

/// Writes a table with one row per reason, or nothing if all settings of the subject take effect.
fn write_ignored(page: &mut String, subject: &Subject) -> std::fmt::Result {
    let mut rows: Vec<(&str, Vec<&str>)> = Vec::new();
    for (name, why) in subject.settings().filter_map(|setting| Some((setting.name, setting.without_effect?))) {
        match rows.iter_mut().find(|(reason, _)| *reason == why) {
            Some((_, names)) => names.push(name),
            None => rows.push((why, vec![name])),
        }
    }
    if !rows.is_empty() {
        writeln!(page, "\n## {}\n\n| settings | ignored because |\n|---|---|", subject.title)?;
    }
    rows.iter().try_for_each(|(why, names)| writeln!(page, "| {} | {why} |", codes(names)))
}

/// The scope in which a broker setting can be altered at runtime, if it can.
fn update_mode(setting: &Setting) -> Option<&'static str> {
    match setting.update {
        _ if setting.scope != Scope::Broker => None,
        _ if setting.is_dynamic_only => Some("cluster-wide only. It cannot be set in a node's configuration"),
        _ if setting.is_shared => {
            Some("cluster-wide only. A changed line takes effect when the last broker has restarted with it")
        }
        _ if setting.is_uniform => Some("cluster-wide only"),
        Update::ReadOnly => None,
        Update::PerBroker if !setting.hidden => Some("per broker"),
        Update::PerBroker | Update::ClusterWide => Some("per broker or cluster-wide"),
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
        Allowed::OneOf(texts) => format!(", values {}", codes(texts)),
        Allowed::OneOfAnyCase(texts) => format!(", values {} (case-insensitive)", codes(texts)),
        Allowed::NonEmpty => ", not empty".to_owned(),
        Allowed::ThrottledReplicas => ", partition:broker pairs or `*`".to_owned(),
    };
    let layers = Layers::default();
    let value = View::of_broker(&layers).value(setting).expect("defaults are allowed");
    let default = match value.text() {
        None => "none".to_owned(),
        Some(text) if text.is_empty() => "empty".to_owned(),
        Some(text) => code(&text),
    };
    let ours = if setting.ours { "; *Ottla only*" } else { "" };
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
    use super::*;

    #[test]
    fn the_checked_in_pages_are_up_to_date() {
        let pages = [include_str!("../../../config/reference.md"), include_str!("../../../config/ignored.md")];
        assert!(pages == [reference(), ignored_reference()], "the pages in config/ are stale: run `cargo xtask docs`");
    }
}
