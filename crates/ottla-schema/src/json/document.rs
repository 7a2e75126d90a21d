//! [`Document`]: the JSON of a record, which is read in place.
//!
//! A tree of values takes up to a hundred times the size of its text. A document has eight bytes for each key and value, and
//! `node.rs` reads the text through those.

use std::borrow::Cow;

use crate::Error;
use crate::allowance::Allowance;
use crate::json_value::Census;
use crate::limits::{DEPTH_MAX, check_memory};

/// The memory for each key and value: its token, and its place in the check for equal keys or items.
const BYTES_PER_TOKEN: usize = 24;

/// Numbers of this length without an exponent fit into a double.
const SAFE_NUMBER_BYTES: usize = 300;

pub(super) struct Document<'a> {
    text: &'a str,
    /// In the order of the text.
    tokens: Vec<Token>,
    /// The number of arrays and objects around the innermost value.
    pub(super) depth: usize,
    /// Whoever reads the document spends this.
    pub(super) allowance: &'a Allowance,
}

/// A key or a value.
#[derive(Clone, Copy)]
struct Token {
    start: u32,
    /// The end of its text. For an array or object, the index of the token after its content. [`REPLACED`] for a key that
    /// comes again.
    end: u32,
}

const REPLACED: u32 = 0;

impl<'a> Document<'a> {
    /// Reads `text`, which has the syntax of JSON and less than 4 GiB. Of repeated keys, the last one counts.
    pub(super) fn read(text: &'a str, allowance: &'a Allowance) -> Result<Document<'a>, Error> {
        let count = Census::of(text).tokens;
        check_memory(count * BYTES_PER_TOKEN)?;
        allowance.spend(count)?;

        let mut document = Document { text, tokens: Vec::with_capacity(count), depth: 0, allowance };
        let (mut open, mut start) = (Vec::new(), 0);
        while let Some(byte) = text.as_bytes().get(start) {
            let mut end = start + 1;
            match byte {
                b'[' | b'{' => {
                    open.push(document.tokens.len());
                    document.depth = document.depth.max(open.len());
                    document.tokens.push(Token { start: start as u32, end: 0 });
                }
                b']' | b'}' => open.pop().into_iter().for_each(|container| document.close(container)),
                b',' | b':' | ..=b' ' => (),
                _ => {
                    end = start + scalar_len(&text[start..])?;
                    document.tokens.push(Token { start: start as u32, end: end as u32 });
                }
            }
            if document.depth > DEPTH_MAX {
                return Err(Error(format!("invalid JSON: nested deeper than {DEPTH_MAX} levels")));
            }
            start = end;
        }
        Ok(document)
    }

    /// The first byte of a token, which tells its type.
    pub(super) fn kind(&self, token: usize) -> u8 {
        self.text.as_bytes()[self.tokens[token].start as usize]
    }

    /// The text of a token that is no array or object.
    pub(super) fn scalar(&self, token: usize) -> &'a str {
        let Token { start, end } = self.tokens[token];
        &self.text[start as usize..end as usize]
    }

    /// The value of a string.
    pub(super) fn string(&self, token: usize) -> Cow<'a, str> {
        let quoted = self.scalar(token);
        match quoted.contains('\\') {
            true => serde_json::from_str::<String>(quoted).expect("its escapes were checked").into(),
            false => quoted[1..quoted.len() - 1].into(),
        }
    }

    /// The token after a value and its content.
    pub(super) fn after(&self, value: usize) -> usize {
        if matches!(self.kind(value), b'[' | b'{') { self.tokens[value].end as usize } else { value + 1 }
    }

    pub(super) fn is_replaced(&self, key: usize) -> bool {
        self.tokens[key].end == REPLACED
    }

    /// The length of a value's text, with the punctuation after it.
    pub(super) fn size_in_bytes(&self, value: usize) -> usize {
        let end = self.tokens.get(self.after(value)).map_or(self.text.len(), |next| next.start as usize);
        end - self.tokens[value].start as usize
    }

    /// A number that no token of another live document has.
    pub(super) fn address(&self, token: usize) -> usize {
        std::ptr::from_ref(&self.tokens[token]).addr()
    }

    fn close(&mut self, container: usize) {
        let end = self.tokens.len();
        self.tokens[container].end = end as u32;
        if self.kind(container) != b'{' {
            return;
        }

        let next_key = |key: &usize| Some(self.after(key + 1)).filter(|next| *next < end);
        let keys = std::iter::successors(Some(container + 1).filter(|first| *first < end), next_key);
        let mut keys = Vec::from_iter(keys.map(|key| (self.string(key), key)));
        keys.sort_unstable();
        for pair in keys.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
            self.tokens[pair[0].1].end = REPLACED;
        }
    }
}

/// The length of the string, number or literal with which `text` begins. The check of the syntax has not looked for half a
/// surrogate pair, nor for a number beyond the doubles.
fn scalar_len(text: &str) -> Result<usize, Error> {
    let (len, needs_check) = match text.starts_with('"') {
        true => {
            let len = crate::json_value::string_len(text.as_bytes());
            (len, text[..len].contains('\\'))
        }
        false => {
            let len = text.bytes().position(|byte| matches!(byte, b',' | b']' | b'}' | ..=b' ')).unwrap_or(text.len());
            let is_number = !text.starts_with(['t', 'f', 'n']);
            (len, is_number && (len > SAFE_NUMBER_BYTES || text[..len].contains(['e', 'E'])))
        }
    };
    if needs_check {
        serde_json::from_str::<serde_json::Value>(&text[..len])
            .map_err(|error| Error(format!("invalid JSON: {error}")))?;
    }
    Ok(len)
}
