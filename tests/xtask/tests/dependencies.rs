//! Dependencies are compiled once, whichever packages a command selects.

use std::collections::BTreeSet;
use std::process::Command;

use tidy::{assert_none, metadata, root};

/// The packages that the tests of `selection` need along `edges`, each with its features.
fn resolved(selection: &[&str], edges: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--prefix=none", "--format={p} with [{f}]", "--edges", edges]);
    let output = tree.args(selection).current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).expect("cargo writes UTF-8");
    lines.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// The dependencies of which the tests of some package lack a feature.
fn with_varying_features(edges: &str) -> BTreeSet<String> {
    let of_all = resolved(&["--workspace"], edges);
    assert!(of_all.iter().any(|line| line.starts_with("tokio v") && line.contains("test-util")), "{of_all:?}");

    let mut found = BTreeSet::new();
    for package in metadata().packages {
        for other in resolved(&["--package", &package.name], edges).difference(&of_all) {
            let name = other.split(" with ").next().unwrap_or_default();
            found.extend(of_all.iter().filter(|line| line.starts_with(name)).cloned());
        }
    }
    found
}

#[test]
fn the_tests_of_one_package_need_no_other_features_than_those_of_all() {
    // Build scripts and macros get their own copy of a crate, whose fewer features can hide a difference.
    let found = ["normal,dev,build", "normal,dev,no-proc-macro"].into_iter().flat_map(with_varying_features);
    let found = Vec::from_iter(BTreeSet::from_iter(found));
    assert_none(&found, "every package's tests depend on tests/features, and that has these features");
}
