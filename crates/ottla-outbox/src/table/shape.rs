//! [`Shape`]: the meaning of a table's columns, from the options or from their names.

use std::fmt;

use super::catalog::{Column, Kind};
use super::name::{TableName, quote};
use crate::{Error, Options, Result};

// The names that are detected, the first that exists. Case and underscores do not count.
const TOPIC: &[&str] = &["topic", "event_type", DEBEZIUM_TOPIC];
const KEY: &[&str] = &["key", "event_key", "aggregateid"];
const PAYLOAD: &[&str] = &["payload"];
const PUBLISHED: &[&str] = &["published", "published_at"];
const TIME: &[&str] = &["created_at", "timestamp"];

const ADD_MARK: &str = "ADD COLUMN published boolean NOT NULL DEFAULT false";

const DEBEZIUM_TOPIC: &str = "aggregatetype";
const DEBEZIUM_PREFIX: &str = "outbox.event.";
const DEBEZIUM_EVENT_TYPE: &str = "type";

#[derive(Debug)]
pub(crate) struct Shape {
    pub(crate) name: TableName,
    pub(crate) topic_prefix: String,
    pub(crate) headers: Vec<Column>,
    pub(crate) set_aside: Option<Column>,
    /// At least one column.
    pub(super) primary_key: Vec<Column>,
    pub(super) topic: Column,
    pub(super) key: Option<Column>,
    pub(super) payload: Column,
    pub(super) order: Column,
    /// A boolean or a timestamp. `None` only if rows are deleted at once.
    pub(super) published: Option<Column>,
    pub(super) time: Option<Column>,
    /// True if a published row is deleted instead of marked.
    pub(super) deletes_at_once: bool,
}

/// Looks for columns, and collects all that is wrong, so that one change of the table mends it.
struct Detector<'a> {
    table: &'a TableName,
    columns: &'a [Column],
    problems: Vec<String>,
}

impl Shape {
    /// Errors: [`Error::Table`] with everything that the table lacks.
    pub(super) fn detect(name: TableName, columns: &[Column], options: &Options) -> Result<Shape> {
        let (named, mut detector) = (&options.columns, Detector { table: &name, columns, problems: Vec::new() });
        let deletes_at_once = options.delete_after.is_some_and(|age| age.is_zero());
        let primary_key = detector.primary_key();
        let topic = detector.required(&named.topic, TOPIC, "topic");
        let payload = detector.required(&named.payload, PAYLOAD, "payload");
        let key = detector.find(&named.key, KEY, &[]);
        let time = detector.find(&named.time, TIME, &[Kind::Timestamp]);
        let published = detector.published(&named.published, deletes_at_once);
        let order = match &named.order {
            Some(order) => detector.named(order, &[]),
            None => detector.order(&primary_key, key.is_some(), time.as_ref()),
        };
        let has_age = time.is_some() || published.as_ref().is_some_and(|it| it.kind == Kind::Timestamp);
        if options.delete_after.is_some() && !deletes_at_once && !has_age {
            let problem = "It has no timestamp for --delete-after. Name one with --time-column, pass --delete-after 0, or add one:";
            detector.alter(problem, "ADD COLUMN created_at timestamptz NOT NULL DEFAULT now()");
        }
        let set_aside = named.set_aside.as_ref().and_then(|column| detector.set_aside(column));
        let is_debezium = topic.as_ref().is_some_and(|topic| is_called(topic, DEBEZIUM_TOPIC));
        let mut headers: Vec<Column> = named.headers.iter().filter_map(|header| detector.named(header, &[])).collect();
        if is_debezium && named.headers.is_empty() {
            headers.extend(detector.find(&None, &[DEBEZIUM_EVENT_TYPE], &[]));
        }
        let mut problems = detector.problems;
        if let Some(column) = payload.as_ref().filter(|column| column.kind == Kind::LargeObjectArray) {
            problems.push(format!(
                "Column {} refers to several large objects, but a record has one value. Name another with --payload-column.",
                quote(&column.name)
            ));
        }
        let is_written = |column: &Column| [&published, &set_aside].iter().any(|it| it.as_ref() == Some(column));
        if [&topic, &key, &payload, &order].into_iter().flatten().chain(&primary_key).any(is_written) {
            problems.push("The relay would overwrite a column that it publishes or orders by.".to_owned());
        }
        let (Some(topic), Some(payload), Some(order), true) = (topic, payload, order, problems.is_empty()) else {
            if is_debezium {
                problems.push(keep_deleted_rows(&name));
            }
            let problem = format!("is not ready for a relay.\n\n{}", problems.join("\n\n"));
            return Err(Error::Table { table: name.to_string(), problem });
        };
        let default_prefix = if is_debezium { DEBEZIUM_PREFIX } else { "" };
        let topic_prefix = options.topic_prefix.as_deref().unwrap_or(default_prefix).to_owned();
        Ok(Shape {
            name,
            topic_prefix,
            headers,
            set_aside,
            primary_key,
            topic,
            key,
            payload,
            order,
            published,
            time,
            deletes_at_once,
        })
    }
}

impl Detector<'_> {
    fn primary_key(&mut self) -> Vec<Column> {
        let primary_key: Vec<Column> = self.columns.iter().filter(|column| column.is_in_primary_key).cloned().collect();
        if primary_key.is_empty() {
            let change = match self.columns.iter().any(|column| column.name == "id") {
                true => "ADD PRIMARY KEY (id)",
                false => "ADD COLUMN id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
            };
            self.alter(
                "It has no primary key, by which the relay marks rows and consumers recognise duplicates. Add one:",
                change,
            );
        }
        primary_key
    }

    fn published(&mut self, named: &Option<String>, deletes_at_once: bool) -> Option<Column> {
        let published = self.find(named, PUBLISHED, &[Kind::Boolean, Kind::Timestamp]);
        if published.is_none() && named.is_none() && !deletes_at_once {
            let problem = "It has no boolean or timestamp that marks published rows. Name one with --published-column, have them deleted \
                           with --delete-after 0, or add one:";
            self.alter(problem, ADD_MARK);
        }
        // Such as a `published_at` that is the time of the event. No row would be published, and --delete-after would delete them all.
        if let Some(column) = published.as_ref().filter(|column| !starts_unmarked(column)) {
            let problem = format!(
                "Column {} cannot mark published rows, because new rows would count as published. A timestamp must allow NULL and have \
                 no default, and a boolean no default but false. Name another column with --published-column",
                quote(&column.name)
            );
            if named.is_none() && !self.columns.iter().any(|column| is_called(column, PUBLISHED[0])) {
                self.alter(&format!("{problem}, or add one:"), ADD_MARK);
            } else {
                self.problems.push(format!("{problem}."));
            }
        }
        published
    }

    /// Only a number that the server draws during the INSERT follows the order of a key's locks. A UUID is random or from another clock,
    /// `now()` is the transaction's start, and a transaction gets its id before it waits for a lock.
    fn order(&mut self, primary_key: &[Column], has_keys: bool, time: Option<&Column>) -> Option<Column> {
        let first = primary_key.first()?;
        let Some(numbered) = primary_key.iter().chain(self.columns).find(|column| column.sequence.is_some()) else {
            if has_keys {
                let problem = "It has no column that a sequence numbers, so nothing tells the order of a key's rows. Name a column that \
                               rises with --order-column (the primary key, if order does not matter), or add one:";
                self.alter(problem, "ADD COLUMN seq bigint GENERATED ALWAYS AS IDENTITY UNIQUE");
            }
            return Some(time.filter(|_| first.kind != Kind::Integer).unwrap_or(first).clone());
        };
        if let Some(sequence) = numbered.sequence.as_ref().filter(|sequence| has_keys && sequence.is_cached) {
            self.problems.push(format!(
                "Each session draws numbers for {} ahead, so they do not tell the order of a key's rows. Change that:\n    \
                 ALTER SEQUENCE {} CACHE 1;",
                quote(&numbered.name),
                sequence.name
            ));
        }
        Some(numbered.clone())
    }

    fn set_aside(&mut self, name: &str) -> Option<Column> {
        let column = self.columns.iter().find(|column| column.name == name);
        match column {
            None => {
                self.alter("It has no column for --set-aside. Add it:", &format!("ADD COLUMN {} text", quote(name)))
            }
            Some(column) if column.kind == Kind::Text && starts_unmarked(column) => {}
            Some(_) => self
                .problems
                .push(format!("Column {} of --set-aside must be text, allow NULL and have no default.", quote(name))),
        }
        column.cloned()
    }

    fn required(&mut self, named: &Option<String>, usual: &[&str], role: &str) -> Option<Column> {
        let found = self.find(named, usual, &[]);
        if found.is_none() && named.is_none() {
            self.problems
                .push(format!("It has no column called {}. Name one with --{role}-column.", usual.join(" or ")));
        }
        found
    }

    /// The column that is `named`, or else one with a `usual` name. It is of one of `kinds`, if there are any.
    fn find(&mut self, named: &Option<String>, usual: &[&str], kinds: &[Kind]) -> Option<Column> {
        if let Some(name) = named {
            return self.named(name, kinds);
        }
        let suitable = || self.columns.iter().filter(|column| kinds.is_empty() || kinds.contains(&column.kind));
        usual.iter().find_map(|name| suitable().find(|column| is_called(column, name))).cloned()
    }

    fn named(&mut self, name: &str, kinds: &[Kind]) -> Option<Column> {
        let problem = match self.columns.iter().find(|column| column.name == name) {
            Some(column) if kinds.is_empty() || kinds.contains(&column.kind) => return Some(column.clone()),
            Some(column) => {
                let expected = if kinds.contains(&Kind::Boolean) { "a boolean or a timestamp" } else { "a timestamp" };
                format!("Column {} is {}, and must be {expected}.", quote(name), column.sql_type)
            }
            None => {
                let names: Vec<String> = self.columns.iter().map(|column| quote(&column.name)).collect();
                format!("It has no column {}. Its columns are {}.", quote(name), names.join(", "))
            }
        };
        self.problems.push(problem);
        None
    }

    fn alter(&mut self, problem: &str, change: &str) {
        self.problems.push(format!("{problem}\n    ALTER TABLE {} {change};", self.table));
    }
}

/// The advice for an application that was written for Debezium, which reads a row from the log even if it is gone at the commit.
fn keep_deleted_rows(table: &TableName) -> String {
    format!(
        "An application may delete each row in the transaction that inserts it. Keep such rows for the relay:\n    \
         CREATE OR REPLACE FUNCTION outbox_keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         EXECUTE format('INSERT INTO %s OVERRIDING SYSTEM VALUE SELECT ($1).*', TG_RELID::regclass) USING OLD; RETURN NULL; END $$;\n    \
         CREATE OR REPLACE TRIGGER keep AFTER DELETE ON {table} FOR EACH ROW WHEN (age(OLD.xmin) <= 0) EXECUTE FUNCTION outbox_keep();"
    )
}

/// Returns true if `column` is NULL or false in a new row, which makes that row one to publish.
fn starts_unmarked(column: &Column) -> bool {
    match (column.kind, column.default.as_deref()) {
        (Kind::Boolean, default) => matches!(default, None | Some("false")),
        (_, default) => column.is_nullable && default.is_none(),
    }
}

fn is_called(column: &Column, name: &str) -> bool {
    column.name.replace('_', "").eq_ignore_ascii_case(&name.replace('_', ""))
}

/// For the log, so that a wrong guess is seen at once.
impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |column: Option<&Column>| column.map_or("none".to_owned(), |column| quote(&column.name));
        write!(f, "columns: topic {}{}, ", self.topic_prefix, name(Some(&self.topic)))?;
        write!(f, "key {}, payload {}, ", name(self.key.as_ref()), name(Some(&self.payload)))?;
        write!(f, "order {}, published {}", name(Some(&self.order)), name(self.published.as_ref()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::catalog::Sequence;
    use super::*;

    /// Reads columns such as `id:serial:key`.
    fn detect(columns: &str, options: &Options) -> Result<String, String> {
        let column = |text: &str| {
            let parts: Vec<&str> = text.split(':').chain(["text"]).collect();
            let kind = match parts[1] {
                "serial" | "cached" | "int" => Kind::Integer,
                "bool" => Kind::Boolean,
                "time" => Kind::Timestamp,
                "text" => Kind::Text,
                _ => Kind::Other,
            };
            let sequence = Sequence { name: "numbers".to_owned(), is_cached: parts[1] == "cached" };
            Column {
                name: parts[0].to_owned(),
                sql_type: parts[1].to_owned(),
                kind,
                is_nullable: true,
                default: None,
                is_in_primary_key: text.ends_with(":key"),
                sequence: ["serial", "cached"].contains(&parts[1]).then_some(sequence),
            }
        };
        let shape = Shape::detect(options.table.clone(), &Vec::from_iter(columns.split(' ').map(column)), options);
        shape.map(|shape| shape.to_string().replace('"', "")).map_err(|error| error.to_string())
    }

    #[test]
    fn usual_names_are_detected_in_any_style() {
        for (columns, expected) in [
            (
                "id:serial:key event_type payload published:bool",
                "topic event_type, key none, payload payload, order id, published published",
            ),
            ("id:uuid:key event_type payload published:bool created_at:time", "order created_at"),
            (
                "Id:serial:key eventType aggregateId payload publishedAt:time",
                "key aggregateId, payload payload, order Id, published publishedAt",
            ),
            (
                "id:uuid:key aggregatetype aggregateid payload seq:serial published:bool",
                "topic outbox.event.aggregatetype, key aggregateid, payload payload, order seq",
            ),
        ] {
            let shape = detect(columns, &Options::for_test()).unwrap();
            assert!(shape.contains(expected), "{shape}");
        }
    }

    #[test]
    fn keys_need_an_order_that_the_server_draws() {
        let mut options = Options::for_test();
        for (id, remedy) in
            [("uuid", "ADD COLUMN seq"), ("int", "ADD COLUMN seq"), ("cached", "ALTER SEQUENCE numbers CACHE 1")]
        {
            let columns = format!("id:{id}:key topic key payload published:bool created_at:time");
            options.columns.order = None;
            assert!(detect(&columns, &options).unwrap_err().contains(remedy), "{id}");
            options.columns.order = Some("id".to_owned());
            assert!(detect(&columns, &options).unwrap().contains("order id"), "{id}");
        }
    }

    #[test]
    fn one_error_names_all_that_is_wrong() {
        let mut options = Options { delete_after: Some(Duration::from_secs(1)), ..Options::for_test() };
        options.columns.key = Some("Tenant".to_owned());
        options.columns.published = Some("state".to_owned());
        options.columns.set_aside = Some("error".to_owned());
        let error = detect("kind body state tenant", &options).unwrap_err();
        for part in [
            "no primary key",
            "--topic-column",
            "--payload-column",
            "no column \"Tenant\". Its columns are \"kind\", ",
            "\"state\" is text, and must be a boolean or a timestamp",
            "no timestamp for --delete-after",
            "ADD COLUMN \"error\" text",
        ] {
            assert!(error.contains(part), "{part}: {error}");
        }
    }

    #[test]
    fn a_column_that_is_published_is_never_overwritten() {
        let mut options = Options::for_test();
        options.columns.set_aside = Some("key".to_owned());
        assert!(detect("id:serial:key topic key payload published:bool", &options).unwrap_err().contains("overwrite"));
    }
}
