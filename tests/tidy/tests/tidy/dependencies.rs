//! Dependencies are compiled once, whichever packages a command selects.

use std::collections::BTreeSet;
use std::process::Command;

use tidy::{assert_none, metadata, root};

/// The packages that the tests of `selection` need, each with its features.
fn resolved(selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--prefix=none", "--format={p} with [{f}]"]).args(selection).current_dir(root());
    let output = tree.output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).expect("cargo writes UTF-8");
    lines.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_tests_of_one_package_need_no_other_features_than_those_of_all() {
    let of_all = resolved(&["--workspace"]);
    assert!(of_all.iter().any(|line| line.starts_with("tokio v") && line.contains("test-util")), "{of_all:?}");
    let mut found = BTreeSet::new();
    for package in metadata().packages {
        for other in resolved(&["--package", &package.name]).difference(&of_all) {
            let name = other.split(" with ").next().unwrap_or_default();
            found.extend(of_all.iter().filter(|line| line.starts_with(name)).cloned());
        }
    }
    assert_none(&Vec::from_iter(found), "every package's tests depend on tests/features, and that has these features");
}
