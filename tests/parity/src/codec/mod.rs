//! [`Codec`]: converts between trees and the bytes of Kafka's protocol, by the definitions of the messages.

mod batch;
mod request;
mod response;
#[cfg(test)]
mod tests;
mod wire;

use anyhow::Result;

use crate::protocol::{Api, Field, Kind, Protocol};
use crate::value::{Fields, Value};

/// The uuid of all zeros.
const NO_UUID: &str = "AAAAAAAAAAAAAAAAAAAAAA";

/// One version of an API.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Codec<'p> {
    protocol: &'p Protocol,
    pub(crate) api: &'p Api,
    pub(crate) version: i16,
}

impl<'p> Codec<'p> {
    pub(crate) fn new(protocol: &'p Protocol, api: &str, version: i16) -> Result<Codec<'p>> {
        Ok(Codec { protocol, api: protocol.api(api)?, version })
    }

    fn is_flexible(self) -> bool {
        self.api.flexible.contains(self.version)
    }

    /// The fields that this version has.
    fn present(self, fields: &[Field]) -> impl Iterator<Item = &Field> {
        fields.iter().filter(move |field| field.versions.contains(self.version))
    }

    /// The value of a field that nobody has set, as a response shows it.
    fn default(self, field: &Field) -> Value {
        field.default.clone().unwrap_or_else(|| match &field.kind {
            Kind::Bool => Value::Bool(false),
            Kind::Int8 | Kind::Int16 | Kind::Uint16 | Kind::Int32 | Kind::Int64 => Value::Int(0),
            Kind::Float64 => Value::Float(0.0),
            Kind::Uuid => NO_UUID.into(),
            Kind::String | Kind::Bytes => "".into(),
            Kind::Records => Value::Null,
            Kind::Array(_) => Value::List(Vec::new()),
            Kind::Struct(fields) => {
                let figures = self.present(fields).filter(|field| is_figure(field));
                Value::Struct(Fields::from_iter(figures.map(|field| (field.name.clone(), self.default(field)))))
            }
        })
    }
}

/// Returns true for a number that is shown even if it is 0: partition 0 and offset 0 are worth reading.
fn is_figure(field: &Field) -> bool {
    matches!(field.kind, Kind::Int8 | Kind::Int16 | Kind::Uint16 | Kind::Int32 | Kind::Int64 | Kind::Float64)
        && field.default.is_none()
        && !is_error_code(field)
        && field.name != "throttleTimeMs"
}

fn is_error_code(field: &Field) -> bool {
    field.name == "errorCode" || field.name.ends_with("ErrorCode")
}
