//! [`Protocol`]: Kafka's error codes and message definitions, from `protocol.txt`, which `java/Protocol.java` generates.
//!
//! ```text
//! error NAME CODE [retriable]
//! api NAME KEY VERSIONS [flexible=VERSIONS] [forwardable]
//!  NAME TYPE VERSIONS [nullable=VERSIONS] [tag=NUMBER] [default=VALUE]
//! ```
//!
//! The fields of a structure follow it, indented by one more space. An API has the two fields `request` and `response`.

use std::iter::Peekable;
use std::str::Lines;

use anyhow::{Context as _, Result, bail};

use crate::files;
use crate::value::Value;
use crate::versions::Versions;

pub(crate) const PATH: &str = "protocol.txt";

#[derive(Debug, Default)]
pub(crate) struct Protocol {
    pub(crate) apis: Vec<Api>,
    errors: Vec<ErrorCode>,
}

#[derive(Debug)]
struct ErrorCode {
    name: String,
    code: i16,
    is_retriable: bool,
}

#[derive(Debug)]
pub(crate) struct Api {
    pub(crate) name: String,
    pub(crate) key: i16,
    /// The versions that Kafka has declared stable.
    pub(crate) versions: Versions,
    /// The versions with compact lengths and tagged fields (KIP-482).
    pub(crate) flexible: Versions,
    /// Brokers forward the request to the controller, so it may change the metadata.
    pub(crate) is_forwardable: bool,
    pub(crate) request: Field,
    pub(crate) response: Field,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) versions: Versions,
    pub(crate) nullable: Versions,
    pub(crate) tag: Option<u64>,
    /// The default, if the definition names one.
    pub(crate) default: Option<Value>,
}

#[derive(Debug)]
pub(crate) enum Kind {
    Bool,
    Int8,
    Int16,
    Uint16,
    Int32,
    Int64,
    Float64,
    Uuid,
    String,
    Bytes,
    Records,
    Array(Box<Kind>),
    Struct(Vec<Field>),
}

impl Protocol {
    pub(crate) fn read() -> Result<Protocol> {
        Protocol::parse(&files::read(PATH)?).with_context(|| format!("parse {PATH}"))
    }

    fn parse(text: &str) -> Result<Protocol> {
        let mut protocol = Protocol::default();
        let mut lines = text.lines().peekable();
        while let Some(line) = lines.next() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["#", ..] => {}
                ["error", name, code, ref rest @ ..] => protocol.errors.push(ErrorCode {
                    name: name.to_owned(),
                    code: code.parse()?,
                    is_retriable: rest.contains(&"retriable"),
                }),
                ["api", name, key, versions, ref rest @ ..] => {
                    let [request, response] =
                        fields(&mut lines, 1)?.try_into().ok().context("expected two messages")?;
                    protocol.apis.push(Api {
                        name: name.to_owned(),
                        key: key.parse()?,
                        versions: versions.parse()?,
                        flexible: attribute(rest, "flexible=").map_or(Ok(Versions::NONE), str::parse)?,
                        is_forwardable: rest.contains(&"forwardable"),
                        request,
                        response,
                    });
                }
                _ => bail!("neither an error nor an API: {line}"),
            }
        }
        Ok(protocol)
    }

    pub(crate) fn api(&self, name: &str) -> Result<&Api> {
        let api = self.apis.iter().find(|api| api.name == name);
        api.with_context(|| format!("{PATH} has no API {name}; recording adds it if Kafka has it"))
    }

    pub(crate) fn error_name(&self, code: i16) -> Option<&str> {
        self.errors.iter().find(|error| error.code == code).map(|error| error.name.as_str())
    }

    pub(crate) fn is_retriable(&self, error_name: &str) -> bool {
        self.errors.iter().any(|error| error.is_retriable && error.name == error_name)
    }
}

impl Kind {
    /// The field with this name of a structure, or of the structures in an array.
    pub(crate) fn field(&self, name: &str) -> Option<&Field> {
        match self {
            Kind::Struct(fields) => fields.iter().find(|field| field.name == name),
            Kind::Array(element) => element.field(name),
            _ => None,
        }
    }

    fn parse(name: &str, fields: Vec<Field>) -> Result<Kind> {
        if let Some(element) = name.strip_prefix("[]") {
            return Ok(Kind::Array(Box::new(Kind::parse(element, fields)?)));
        }
        Ok(match name {
            "bool" => Kind::Bool,
            "int8" => Kind::Int8,
            "int16" => Kind::Int16,
            "uint16" => Kind::Uint16,
            "int32" => Kind::Int32,
            "int64" => Kind::Int64,
            "float64" => Kind::Float64,
            "uuid" => Kind::Uuid,
            "string" => Kind::String,
            "bytes" => Kind::Bytes,
            "records" => Kind::Records,
            "struct" => Kind::Struct(fields),
            _ => bail!("unknown type {name}"),
        })
    }
}

/// Takes the next lines that are indented by `depth` or more.
fn fields(lines: &mut Peekable<Lines<'_>>, depth: usize) -> Result<Vec<Field>> {
    let mut found = Vec::new();
    while let Some(line) = lines.next_if(|line| line.starts_with(&" ".repeat(depth))) {
        let [name, kind, versions, ref rest @ ..] = line[depth..].split(' ').collect::<Vec<_>>()[..] else {
            bail!("not a field: {line}");
        };
        found.push(Field {
            name: name.to_owned(),
            kind: Kind::parse(kind, fields(lines, depth + 1)?)?,
            versions: versions.parse()?,
            nullable: attribute(rest, "nullable=").map_or(Ok(Versions::NONE), str::parse)?,
            tag: attribute(rest, "tag=").map(str::parse).transpose()?,
            default: attribute(rest, "default=").map(str::parse).transpose()?,
        });
    }
    Ok(found)
}

fn attribute<'t>(words: &[&'t str], prefix: &str) -> Option<&'t str> {
    words.iter().find_map(|word| word.strip_prefix(prefix))
}
