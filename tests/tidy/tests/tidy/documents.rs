//! Checks of the documents: they exist, are complete, and agree with the code where that can be tested. Generated parts have a test beside
//! their generator.

use std::collections::BTreeSet;

use tidy::{Source, assert_none, metadata, read, root, sources};

#[test]
fn the_licence_is_apache_2() {
    let licence = read("LICENSE");
    assert!(licence.contains("Apache License") && licence.contains("Version 2.0, January 2004"));
}

#[test]
fn the_readme_installs_the_tested_versions_and_continuous_integration_runs_its_tests() {
    let readme = read("README.md");
    assert!(readme.contains("\ncargo install --locked --path crates/ottla\n"));
    assert!(readme.contains("\ncargo test\n") && read(".ci/run").contains("\nstep cargo test "));
}

#[test]
fn the_index_lists_every_page() {
    let index = read("docs/README.md");
    // Decisions have their own index.
    let is_page = |path: &String| path.ends_with(".md") && path != "README.md" && !path.starts_with("adr/0");
    let pages = sources().into_iter().filter_map(|source| Some(source.path.strip_prefix("docs/")?.to_owned()));
    let missing: Vec<String> = pages.filter(is_page).filter(|path| !index.contains(&format!("({path})"))).collect();
    assert_none(&missing, "docs/README.md links to every page under docs");
}

/// The names of metrics in `text`, each between two `quote`s.
fn metrics_in(text: &str, quote: char) -> BTreeSet<&str> {
    let is_name = |text: &&str| {
        let has_prefix = text.starts_with("ottla_") || text.starts_with("process_");
        has_prefix && text.chars().all(|c| c.is_ascii_lowercase() || c == '_')
    };
    text.split(quote).filter(is_name).collect()
}

/// Dashboards and alerts are built on the names of metrics.
#[test]
fn exactly_the_metrics_that_exist_are_documented() {
    let is_code = |source: &Source| source.path.starts_with("crates/ottla-node/src/admin/metrics/");
    let code: String = sources().into_iter().filter(is_code).map(|source| source.text).collect();
    let page = read("docs/reference/metrics.md");
    assert_eq!(
        metrics_in(&page, '`'),
        metrics_in(&code, '"'),
        "docs/reference/metrics.md on the left, the code on the right"
    );
}

#[test]
fn the_map_shows_every_crate() {
    let map = read("ARCHITECTURE.md");
    let crates = metadata().packages.into_iter().map(|package| package.name.to_string());
    let missing: Vec<String> = crates
        .filter_map(|name| name.strip_prefix("ottla-").map(str::to_owned))
        .filter(|name| !map.contains(name.as_str()))
        .collect();
    assert_none(&missing, "ARCHITECTURE.md shows every crate");
}

/// `node/reconcile/publisher.rs` is short for `crates/ottla-node/src/reconcile/publisher.rs`.
#[test]
fn paths_in_the_map_and_in_decisions_exist() {
    let is_path = |text: &str| text.ends_with(".rs") && text.contains('/') && !text.contains(' ');
    let mut missing = Vec::new();
    for document in sources() {
        if document.path != "ARCHITECTURE.md" && !document.path.starts_with("docs/adr/") {
            continue;
        }
        for path in document.text.split('`').filter(|text| is_path(text)) {
            let (name, rest) = path.split_once('/').expect("it has a slash");
            let short = ["ottla-", ""].map(|prefix| root().join(format!("crates/{prefix}{name}/src")).join(rest));
            if !root().join(path).exists() && !short.iter().any(|path| path.exists()) {
                missing.push(format!("{}: {path}", document.path));
            }
        }
    }
    assert_none(&missing, "ARCHITECTURE.md and docs/adr name files that exist");
}

#[test]
fn the_helm_chart_installs_this_version() {
    let (chart, version) = (read("packaging/helm/Chart.yaml"), env!("CARGO_PKG_VERSION"));
    assert!(chart.contains(&format!("\nversion: {version}\nappVersion: \"{version}\"\n")), "{chart}");
}

#[test]
fn the_node_package_has_this_version() {
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("packaging/node/package.json").contains(&format!("\n  \"version\": \"{version}\",\n")));
}

#[test]
fn the_python_package_has_this_version() {
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("packaging/python/pyproject.toml").contains(&format!("\nversion = \"{version}\"\n")));
}

#[test]
fn the_changelog_has_a_section_for_the_next_release() {
    assert!(read("CHANGELOG.md").contains("## [Unreleased]"));
}

#[test]
fn decisions_are_numbered_listed_and_complete() {
    let index = read("docs/adr/README.md");
    let decisions: Vec<_> = sources()
        .into_iter()
        .filter(|source| source.path.starts_with("docs/adr/") && source.path != "docs/adr/README.md")
        .collect();
    let mut found = Vec::new();
    for (i, decision) in decisions.iter().enumerate() {
        let name = decision.path.trim_start_matches("docs/adr/");
        let number = format!("{:04}", i + 1);
        if !name.starts_with(&number) || !decision.text.starts_with(&format!("# {number}: ")) {
            found.push(format!("{name} is not number {number}"));
        }
        if !index.contains(&format!("({name})")) {
            found.push(format!("{name} is not listed"));
        }
        for part in ["## Context", "## Decision", "## Consequences"] {
            if !decision.text.contains(part) {
                found.push(format!("{name} has no {part:?}"));
            }
        }
    }
    assert_none(&found, "docs/adr holds numbered decisions, each with context, decision and consequences");
}

/// Registries are reached through their clients, as the machine has them set up.
#[test]
fn continuous_integration_names_no_host() {
    assert!(!read(".ci/run").contains("://"));
}

/// The README's `cargo run` names no binary, and several members of the workspace have one.
#[test]
fn a_plain_cargo_run_starts_a_node() {
    let runs: Vec<_> = tidy::metadata().packages.into_iter().filter_map(|package| package.default_run).collect();
    assert_eq!(runs, ["ottla"]);
}
