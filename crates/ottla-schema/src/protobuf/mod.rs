//! Protobuf, as `.proto` text or as the base64 of a FileDescriptorProto.
//!
//! ```text
//!   either form --source--> descriptor --guard, link--> pool --+-- print     the texts
//!                                                              +-- identity
//!                                                              +-- types     compatibility, validate, decode, encode
//! ```
//!
//! protox parses the text, and prost-reflect resolves names and options. Both trust their input more than a server can,
//! so `guard.rs` checks it first. Comments are not kept. `selection.rs` finds the message of a record's JSON.

mod builtin;
mod compatibility;
mod decimal;
mod decode;
mod encode;
mod encoding;
mod guard;
mod identity;
mod link;
mod literal;
mod names;
mod print;
mod selection;
mod source;
#[cfg(test)]
mod tests;
mod types;
mod validate;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use self::link::{File, Linker};
use self::print::Order;
pub(crate) use self::source::bytes_to_parse;
use self::types::Types;
use crate::json_value::Json;
use crate::{Error, Incompatibility, View};

/// A file with the types that it imports. The pool is not kept, since it is several times larger than all of this.
#[derive(Debug)]
pub(crate) struct Schema {
    text: String,
    normalized_text: String,
    identity: String,
    descriptor: Vec<u8>,
    types: Types,
}

/// The paths that the file `text` imports, except those that are built in.
pub fn protobuf_imports(text: &str) -> Result<Vec<String>, Error> {
    let names = source::Source::parse(text)?.imports.into_iter().map(|import| import.name);
    Ok(names.filter(|name| source::Source::built_in(name).is_err()).collect())
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[(String, String)]) -> Result<Schema, Error> {
        let mut linker = Linker::new(imports);
        let file = linker.link(text)?;
        let printed = print::print(&file, Order::Declared)?;
        let identity = identity::identity(&file)?;
        if printed == text {
            return Schema::new(&file, printed, identity);
        }
        drop(file);

        // The printed text is stored, so it has to mean the same. A descriptor can say things that text cannot.
        let unprintable = |cause: &str| Error(format!("the schema cannot be written as .proto text: {cause}"));
        let file = linker.link(&printed).map_err(|error| unprintable(&error.0))?;
        if identity::identity(&file)? != identity {
            return Err(unprintable("it has a group, a oneof or an option that protoc would not produce"));
        }
        Schema::new(&file, printed, identity)
    }

    fn new(file: &File, text: String, identity: String) -> Result<Schema, Error> {
        let normalized_text = print::print(file, Order::Sorted)?;
        Ok(Schema { text, normalized_text, identity, descriptor: file.encode()?, types: Types::of(file) })
    }

    pub(crate) fn text(&self) -> String {
        self.text.clone()
    }

    pub(crate) fn normalized_text(&self) -> String {
        self.normalized_text.clone()
    }

    pub(crate) fn identity(&self) -> String {
        self.identity.clone()
    }

    pub(crate) fn serialized(&self) -> String {
        STANDARD.encode(&self.descriptor)
    }

    pub(crate) fn check_reads(&self, writer: &Schema) -> Vec<Incompatibility> {
        compatibility::check(&self.types, &writer.types)
    }

    pub(crate) fn decode_as(&self, indexes: &[usize], payload: &[u8], view: View) -> Result<String, Error> {
        let message = self.types.at(indexes)?;
        decode::decode(&self.types, message, payload, view).map_err(|fault| fault.into_error(&message.name))
    }

    #[cfg(test)]
    fn decode(&self, indexes: &[usize], payload: &[u8]) -> Result<String, Error> {
        self.decode_as(indexes, payload, View::Lossless)
    }

    pub(crate) fn validate(&self, indexes: &[usize], payload: &[u8]) -> Result<(), Error> {
        let message = self.types.at(indexes)?;
        validate::validate(&self.types, message, payload, 0).map_err(|fault| fault.into_error(&message.name))
    }

    pub(crate) fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>, Error> {
        let mut json = Json::parse_record_to_value(json)?;
        let (indexes, message) = selection::select(&self.types, &mut json, message)?;
        let payload = encode::encode(&self.types, message, &json).map_err(|fault| fault.into_error(&message.name))?;
        self.validate(&indexes, &payload)?;
        let mut bytes = Vec::new();
        crate::wire::put_indexes(&indexes, &mut bytes);
        bytes.extend(payload);
        Ok(bytes)
    }
}
