//! The build script that stops a build for another system than Linux.

use std::process::Command;

use tidy::root;

#[test]
fn a_build_for_another_system_stops_and_names_docker() {
    let script = concat!(env!("CARGO_TARGET_TMPDIR"), "/build-script");
    let compiled =
        Command::new("rustc").args(["crates/ottla-base/build.rs", "-o", script]).current_dir(root()).status();
    assert!(compiled.expect("rustc runs").success());

    let errors = |system| {
        let output = Command::new(script).env("CARGO_CFG_TARGET_OS", system).output().expect("the script runs");
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .filter_map(|line| line.strip_prefix("cargo::error="))
            .collect::<String>()
    };
    assert_eq!(errors("linux"), "");
    assert!(errors("macos").contains("docker build") && errors("windows").contains("docker build"));
}
