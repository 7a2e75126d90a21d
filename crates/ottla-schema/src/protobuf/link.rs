//! [`Linker`]: resolves the names in a file against its references and the built-in files.
//!
//! protox's compiler is not used, since it follows imports by recursion, and nothing here can open a file.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{DescriptorPool, FileDescriptor, Syntax};

use super::guard::{Totals, at_most};
use super::source::{self, Import, ImportKind, Source};
use crate::Error;

/// The name of the schema's own file in the pool. No import can have it.
const ROOT: &str = "/";

/// The name in a returned descriptor. A schema has no file name, and clients put their own.
const RETURNED_NAME: &str = "default";

/// The most imports of all files together, counting those that `import public` passes on.
const VISIBLE_MAX: usize = 100_000;

pub(super) struct Linker<'a> {
    references: BTreeMap<&'a str, &'a str>,
    /// The imported files.
    pool: DescriptorPool,
    /// For each of them, the files that it passes on with `import public`, also indirectly.
    exports: BTreeMap<String, BTreeSet<String>>,
    proto3_files: BTreeSet<String>,
    visible: usize,
    totals: Totals,
}

/// The schema's own file.
pub(super) struct File {
    /// Its list of imports is the linker's, not the one that was written.
    pub(super) descriptor: FileDescriptor,
    pub(super) imports: Vec<Import>,
    /// See [`Source::declares_entries`].
    pub(super) declares_entries: bool,
    /// The names of the pool's files that are proto3. The pool takes some of them for proto2.
    pub(super) proto3_files: BTreeSet<String>,
}

/// A file whose imports before `next` are in the pool.
struct Pending {
    name: String,
    source: Source,
    next: usize,
}

impl<'a> Linker<'a> {
    pub(super) fn new(references: &'a [(String, String)]) -> Linker<'a> {
        Linker {
            references: references.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect(),
            pool: DescriptorPool::new(),
            exports: BTreeMap::new(),
            proto3_files: BTreeSet::new(),
            visible: 0,
            totals: Totals::default(),
        }
    }

    /// Links `text` as the schema's own file. Another call reuses the imports.
    pub(super) fn link(&mut self, text: &str) -> Result<File, Error> {
        let source = Source::parse(text)?;
        for (index, import) in source.imports.iter().enumerate() {
            self.load(&import.name).map_err(|error| source.explain_import(index, &error.0))?;
        }
        self.totals.clone().add(&source.totals)?;
        let encoded = self.encode(ROOT, &source)?;
        let mut pool = self.pool.clone();
        pool.decode_file_descriptor_proto(encoded.as_slice()).map_err(|error| source.explain(&error))?;
        let descriptor = pool.get_file_by_name(ROOT).expect("the file was just added");
        Ok(File {
            descriptor,
            imports: source.imports,
            declares_entries: source.declares_entries,
            proto3_files: self.proto3_files.clone(),
        })
    }

    /// Adds the file `name` to the pool, after all that it imports.
    fn load(&mut self, name: &str) -> Result<(), Error> {
        let mut stack = Vec::new();
        self.open(name, &mut stack)?;
        while let Some(mut pending) = stack.pop() {
            match pending.source.imports.get(pending.next).cloned() {
                Some(import) => {
                    pending.next += 1;
                    stack.push(pending);
                    self.open(&import.name, &mut stack)?;
                }
                None => self.add(&pending).map_err(|error| within(&pending.name, &error))?,
            }
        }
        Ok(())
    }

    /// Pushes the file `name`, unless it is in the pool. A reference wins over a built-in file.
    fn open(&mut self, name: &str, stack: &mut Vec<Pending>) -> Result<(), Error> {
        if self.exports.contains_key(name) {
            return Ok(());
        }
        if stack.iter().any(|pending| pending.name == name) {
            return Err(Error(format!("the imports are circular: '{name}' imports itself")));
        }
        let source = match self.references.get(name) {
            Some(text) => Source::parse(text).map_err(|error| within(name, &error))?,
            None => Source::built_in(name)?,
        };
        self.totals.add(&source.totals)?;
        stack.push(Pending { name: name.to_owned(), source, next: 0 });
        Ok(())
    }

    fn add(&mut self, Pending { name, source, .. }: &Pending) -> Result<(), Error> {
        let encoded = self.encode(name, source)?;
        self.pool.decode_file_descriptor_proto(encoded.as_slice()).map_err(|error| source.explain(&error))?;
        let public = source.imports.iter().filter(|import| import.kind == ImportKind::Public);
        self.exports.insert(name.clone(), self.with_exports(public));
        Ok(())
    }

    /// Encodes a file with a plain import of each file that it sees. prost-reflect misses files at the end of a chain
    /// of public imports, and takes exponential time on a lattice of them.
    fn encode(&mut self, name: &str, source: &Source) -> Result<Vec<u8>, Error> {
        if source.is_proto3 {
            self.proto3_files.insert(name.to_owned());
        }

        let visible = self.with_exports(source.imports.iter());
        self.visible += visible.len();
        at_most("the schema", self.visible, VISIBLE_MAX, "imports in all of its files")?;
        let imports: Vec<Import> = visible.into_iter().map(|name| Import { name, kind: ImportKind::Plain }).collect();
        Ok(source::join(name, &imports, &source.body))
    }

    fn with_exports<'i>(&self, imports: impl Iterator<Item = &'i Import>) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for import in imports {
            // The exports of a file that is already there came with it.
            if names.insert(import.name.clone()) {
                names.extend(self.exports.get(&import.name).into_iter().flatten().cloned());
            }
        }
        names
    }
}

impl File {
    pub(super) fn is_proto3(&self) -> bool {
        self.proto3_files.contains(ROOT)
    }

    /// Its FileDescriptorProto.
    pub(super) fn encode(&self) -> Result<Vec<u8>, Error> {
        let mut body = source::body_of(&self.descriptor.encode_to_vec())?;
        if self.is_proto3() && self.descriptor.syntax() != Syntax::Proto3 {
            body.extend(source::syntax_field("proto3"));
        }
        Ok(source::join(RETURNED_NAME, &self.imports, &body))
    }
}

fn within(name: &str, error: &Error) -> Error {
    Error(format!("in '{name}': {error}"))
}
