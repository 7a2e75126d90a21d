//! The patches of `cargo xtask planted`, which itself runs only nightly.

use std::process::Command;

use testkit::build::workspace_dir;

#[test]
fn every_patch_applies_to_the_tree() {
    let folder = workspace_dir().join("tests/sim/planted");
    let patches: Vec<_> = folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!patches.is_empty());
    for patch in patches {
        let checked = Command::new("git").args(["apply", "--check"]).arg(&patch).current_dir(workspace_dir()).status();
        assert!(checked.unwrap().success(), "{} does not fit the tree any more", patch.display());
    }
}
