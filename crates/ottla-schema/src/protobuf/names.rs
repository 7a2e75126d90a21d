//! [`Names`]: the way to write the name of a type or an option so that it resolves to the same declaration.

use std::collections::BTreeSet;

use prost_reflect::{DescriptorPool, FileDescriptor};

/// Words that mean something else where a type may stand.
const KEYWORDS: &str = "bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message \
    oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64";

pub(super) struct Names<'a> {
    pool: &'a DescriptorPool,
    package: &'a str,
    /// The packages of all files, and their parents.
    packages: BTreeSet<&'a str>,
}

impl<'a> Names<'a> {
    pub(super) fn new(file: &'a FileDescriptor) -> Names<'a> {
        let pool = file.parent_pool();
        let packages = pool.file_descriptor_protos().flat_map(|file| scopes(file.package())).collect();
        Names { pool, package: file.package_name(), packages }
    }

    /// A type, as written in `scope`: without the enclosing messages and the file's own package, if that is unambiguous.
    pub(super) fn of_type(&self, scope: &str, full_name: &str) -> String {
        let full_name = full_name.trim_start_matches('.');
        let shortest = scopes(scope).take_while(|home| home.len() >= self.package.len()).find_map(|home| {
            full_name.strip_prefix(home)?.strip_prefix('.').filter(|local| self.reaches(scope, home, local))
        });
        shortest.map_or_else(|| self.in_full(scope, full_name), str::to_owned)
    }

    /// A full name, as written in `scope`: with a leading dot only if it needs one.
    pub(super) fn in_full(&self, scope: &str, full_name: &str) -> String {
        if self.reaches(scope, "", full_name) { full_name.to_owned() } else { format!(".{full_name}") }
    }

    /// Returns true if the search for `name` goes outwards from `scope` to `home` without finding something else.
    fn reaches(&self, scope: &str, home: &str, name: &str) -> bool {
        let first = name.split('.').next().unwrap_or_default();
        let mut inner = scopes(scope).take_while(|inner| inner.len() > home.len());
        !KEYWORDS.split(' ').any(|keyword| keyword == first) && !inner.any(|inner| self.exists(&qualify(inner, first)))
    }

    fn exists(&self, full_name: &str) -> bool {
        self.packages.contains(full_name)
            || self.pool.get_message_by_name(full_name).is_some()
            || self.pool.get_enum_by_name(full_name).is_some()
            || self.pool.get_extension_by_name(full_name).is_some()
            || self.pool.get_service_by_name(full_name).is_some()
    }
}

pub(super) fn qualify(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// The JSON name of a field that sets none.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut camel = words.next().unwrap_or_default().to_owned();
    for (first, rest) in words.filter_map(|word| word.split_at_checked(1)) {
        camel.push_str(&first.to_ascii_uppercase());
        camel.push_str(rest);
    }
    camel
}

/// The name of the type that a map field declares.
pub(super) fn entry_name(field_name: &str) -> String {
    camel_case(&format!("_{field_name}")) + "Entry"
}

/// `a.b.c`, `a.b` and `a`.
fn scopes(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| Some(name.rsplit_once('.')?.0))
}
