//! Rules that keep the crates below the command line usable from any front.

use tidy::{Source, assert_none, metadata, sources};

/// Uses of the terminal. `print!(` also finds `eprint!(`, and so on.
const TERMINAL: &[&str] = &["print!(", "println!(", "dbg!(", "stdout()", "stderr()", "stdin()"];

/// The crates that fronts are built on. Callers match on their errors.
const TYPED: &[&str] = &["ottla-client", "ottla-admin"];

/// Returns true for product code: neither a test nor an example.
fn is_product(source: &Source) -> bool {
    let path = &source.path;
    source.is_rust() && path.contains("/src/") && !path.ends_with("/tests.rs") && !path.contains("/tests/")
}

/// Returns `path:line: text` for each line of code in `source` that contains one of `patterns`.
fn uses(source: &Source, patterns: &[&str]) -> Vec<String> {
    let lines = (1..).zip(source.without_tests().lines().map(str::trim));
    let found =
        lines.filter(|(_, line)| !line.starts_with("//") && patterns.iter().any(|pattern| line.contains(pattern)));
    found.map(|(number, line)| format!("{}:{number}: {line}", source.path)).collect()
}

#[test]
fn only_the_command_line_uses_the_terminal() {
    let is_library = |source: &Source| source.path.starts_with("crates/") && !source.path.starts_with("crates/ottla/");
    let libraries = sources().into_iter().filter(|source| is_library(source) && is_product(source));
    let found: Vec<String> = libraries.flat_map(|source| uses(&source, TERMINAL)).collect();
    assert_none(&found, "crates below `ottla` return results or log; they neither print nor prompt");
}

#[test]
fn the_client_and_admin_crates_have_typed_errors_and_no_arguments() {
    let (packages, sources) = (metadata().packages, sources());
    let mut found = Vec::new();
    for name in TYPED {
        let package = packages.iter().find(|package| package.name.as_str() == *name).expect("the crate exists");
        let untyped =
            package.dependencies.iter().filter(|dependency| ["anyhow", "clap"].contains(&dependency.name.as_str()));
        found.extend(untyped.map(|dependency| format!("{name} uses {}", dependency.name)));
        let own =
            sources.iter().filter(|source| source.path.starts_with(&format!("crates/{name}/")) && is_product(source));
        found.extend(own.flat_map(|source| uses(source, &[".downcast"])));
    }
    assert_none(&found, "ottla-client and ottla-admin use neither anyhow nor clap, and downcast no error");
}

#[test]
fn code_is_found_but_comments_and_tests_are_not() {
    let text =
        "// println!(\"a\");\nfn f() {\n    eprintln!(\"b\");\n}\n#[cfg(test)]\nmod tests {\n    print!(\"c\");\n}\n";
    let source = Source { path: "x.rs".to_owned(), text: text.to_owned() };
    assert_eq!(uses(&source, TERMINAL), ["x.rs:3: eprintln!(\"b\");"]);
}
