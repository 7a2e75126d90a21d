//! Conventions of the source text.

use tidy::{Source, assert_none, metadata, read, sources};

/// Files that may contain `unsafe`. Each has its reason in an `#[expect]`.
const UNSAFE: &[&str] = &[
    "crates/ottla-base/src/clock.rs",
    "crates/ottla-storage/src/disk/os",
    "crates/ottla-protocol/src/splice.rs",
    "crates/ottla-protocol/tests/protocol/counting.rs",
    "tests/bench/src/floor/cached.rs",
];

/// Files that may contain a `static`: the allocator, the task-local data of a node, the turns of batches that take much memory of the
/// process, and the files behind its addresses.
const STATICS: &[&str] = &[
    // Thread-local, and empty outside of one call.
    "crates/ottla-base/src/wakeups.rs",
    // Set once by `main`, and a fact of the process like its allocator.
    "crates/ottla-base/src/memory.rs",
    "crates/ottla/src/main.rs",
    "crates/ottla-net/src/tasks.rs",
    "crates/ottla-controller/src/raft",
    "crates/ottla-records/src/validate/mod.rs",
    "crates/ottla-storage/src/disk/os/map.rs",
    // An entry for each lock that the process holds on a real directory. It ends with the lock.
    "crates/ottla-storage/src/disk/os/mounts.rs",
    // Immutable.
    "crates/ottla-server/src/api/table.rs",
    // A thread's buffers for TLS and for decoding, which carry nothing from one call to the next.
    "crates/ottla-net/src/gather.rs",
    "crates/ottla-records/src/compression/spare.rs",
    "crates/ottla-security/src/tls/stream.rs",
];

/// Files that may name the local start. To all others the log is one, and begins at `Partition::log_start_offset`.
const LOCAL_START: &[&str] = &[
    // Storage.
    "crates/ottla-storage",
    "crates/ottla-controller/src/raft/log_store.rs",
    "crates/ottla-node/src/logs",
    "crates/ottla-broker/src/strays/listing.rs",
    // Replication. The replica also joins the two tiers.
    "crates/ottla-replica",
    "crates/ottla-peer/src/replication",
    "crates/ottla-node/src/replica_monitor/scrub.rs",
    // Eviction.
    "crates/ottla-backup",
    "crates/ottla-node/src/background/housekeeping.rs",
];

/// The maximum number of lines of a file without its tests. A longer file usually has two subjects.
const LINES_MAX: usize = 600;

/// The maximum width of a comment line, in characters. rustfmt does not wrap comments.
const COMMENT_WIDTH_MAX: usize = 140;

/// First folders of paths that exist only on somebody's machine.
const MACHINES: &[&str] = &["home", "root", "Users", "work", "workspace", "builds", "mnt"];

fn rust() -> impl Iterator<Item = Source> {
    sources().into_iter().filter(Source::is_rust)
}

fn is_under(source: &Source, folders: &[&str]) -> bool {
    folders.iter().any(|folder| source.path.starts_with(folder))
}

/// Returns `path:line: text` for every line for which `is_wrong` returns true.
fn find(sources: impl Iterator<Item = Source>, is_wrong: impl Fn(&str) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources {
        let lines = source.lines().filter(|(_, line)| is_wrong(line));
        found.extend(lines.map(|(number, line)| format!("{}:{number}: {}", source.path, line.trim())));
    }
    found
}

#[test]
fn only_storage_replication_and_eviction_name_the_local_start() {
    let others = rust().filter(|source| source.is_product() && !is_under(source, LOCAL_START));
    let found =
        find(others, |line| ["LocalStart", ".local_start(", "::local_start"].iter().any(|name| line.contains(name)));
    assert_none(&found, "records before the local start may be in the bucket: use Partition::log_start_offset");
}

#[test]
fn every_crate_begins_with_its_architecture_invariant() {
    let mut missing = Vec::new();
    for package in metadata().packages {
        let path = package.manifest_path.strip_prefix(tidy::root()).expect("a member lies in the tree");
        let lib = path.with_file_name("src").join("lib.rs");
        if path.starts_with("crates") && !read(lib.as_str()).contains("**Architecture invariant:**") {
            missing.push(lib.to_string());
        }
    }
    assert_none(&missing, "a crate's lib.rs states its architecture invariant");
}

#[test]
fn every_file_opens_with_documentation() {
    // Files that contain only tests are named after their subject, and each test names its behaviour.
    let is_tests = |source: &Source| source.path.ends_with("/tests.rs") || source.text.contains("\n#[test]\n");
    let is_silent = |source: &Source| !source.text.starts_with("//!") && !source.text.starts_with("#![");
    let silent = rust().filter(|source| is_silent(source) && !is_tests(source));
    assert_none(&silent.map(|source| source.path).collect::<Vec<_>>(), "a file opens with a line of documentation");
}

#[test]
fn files_are_not_too_long() {
    let lines = |source: &Source| source.without_tests().lines().count();
    let long = rust().filter(|source| lines(source) > LINES_MAX);
    let long: Vec<String> = long.map(|source| format!("{}: {} lines", source.path, lines(&source))).collect();
    assert_none(&long, &format!("files have at most {LINES_MAX} lines without their tests"));
}

#[test]
fn comment_lines_are_not_too_long() {
    let is_long = |line: &str| line.trim_start().starts_with("//") && line.chars().count() > COMMENT_WIDTH_MAX;
    assert_none(&find(rust(), is_long), &format!("a line of a comment has at most {COMMENT_WIDTH_MAX} characters"));
}

#[test]
fn lint_exceptions_have_a_reason() {
    let mut found = Vec::new();
    for source in rust() {
        for lint in ["#[allow(", "#![allow(", "#[expect(", "#![expect("] {
            for (at, _) in source.text.match_indices(lint) {
                let rest = &source.text[at..];
                let attribute = &rest[..rest.find(")]").unwrap_or(rest.len())];
                let line_start = source.text[..at].rfind('\n').map_or(0, |newline| newline + 1);
                // Matches in this file's own strings and in prose do not count.
                let is_code = source.text[line_start..at].chars().all(char::is_whitespace);
                if is_code && !attribute.contains("reason =") {
                    found.push(format!("{}: {attribute})]", source.path));
                }
            }
        }
    }
    assert_none(&found, "#[allow] and #[expect] say why");
}

#[test]
fn no_test_is_ignored_without_a_reason() {
    let ignored = find(rust(), |line| line.trim_start().starts_with("#[ignore") && !line.contains("ignore = \""));
    assert_none(&ignored, "#[ignore] says why");
}

#[test]
fn unsafe_code_stays_where_it_is_needed() {
    let elsewhere =
        rust().filter(|source| !is_under(source, UNSAFE) && source.path != "tests/tidy/tests/tidy/conventions.rs");
    let is_unsafe = |line: &str| {
        let code = line.split("//").next().unwrap_or_default().trim_start();
        ["unsafe {", "unsafe impl", "unsafe fn", "unsafe extern", "unsafe trait"].iter().any(|form| code.contains(form))
    };
    assert_none(&find(elsewhere, is_unsafe), "unsafe is allowed in a few files only");
}

// Without global state, many nodes can run in one process, and a crashed one leaves nothing behind.
#[test]
fn the_product_has_no_global_state() {
    let is_product = |source: &Source| source.path.starts_with("crates/") && source.path.contains("/src/");
    let product = rust().filter(|source| is_product(source) && !is_under(source, STATICS));
    let is_static = |line: &str| {
        let item = line.trim_start().trim_start_matches("pub(crate) ").trim_start_matches("pub ");
        item.starts_with("static ")
    };
    assert_none(&find(product, is_static), "no statics");
}

#[test]
fn no_comment_is_a_reminder() {
    let words = ["TO", "FIX"].map(|start| format!("{start}{}", if start == "TO" { "DO" } else { "ME" }));
    let left = find(sources().into_iter(), |line| words.iter().any(|word| line.contains(word.as_str())));
    assert_none(&left, "what is left to do is an issue, not a comment");
}

#[test]
fn no_path_exists_only_on_one_machine() {
    let is_machine = |line: &str| {
        MACHINES.iter().any(|folder| {
            let path = format!("/{folder}/");
            line.match_indices(&path)
                .any(|(at, _)| !line[..at].ends_with(|c: char| c.is_alphanumeric() || "._-~*}".contains(c)))
        })
    };
    // The image has the same paths on every machine.
    let elsewhere = sources().into_iter().filter(|source| !source.path.starts_with("packaging/image/"));
    assert_none(&find(elsewhere, is_machine), "no machine's paths");
}
