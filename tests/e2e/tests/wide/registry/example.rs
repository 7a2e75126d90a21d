//! The example in which `user.created` gains a field.

use std::process::Command;

use anyhow::{Context as _, Result};
use testkit::{Example, Launcher};

#[test]
fn user_created_gains_a_field() -> Result<()> {
    let worker = Example::Python.command()?;
    let broker = Launcher::default().registry()?.start()?;
    let mut program = Command::new("timeout");
    program.arg("60").arg(worker.get_program()).arg(Example::Python.sources().join("user_created.py"));
    let output = program.args([broker.bootstrap(), format!("http://{}", broker.registry_address())]).output()?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let readme = include_str!("../../../../../examples/python/README.md");
    let events = readme.split("```").find_map(|block| block.strip_prefix("text\n")).context("the README shows them")?;
    let printed = String::from_utf8(output.stdout)?;
    let rejection = printed.strip_prefix(events).with_context(|| printed.clone())?;
    assert!(rejection.starts_with("rejected: ") && rejection.contains("UserCreated.country"), "{rejection}");
    Ok(())
}
