//! Builds the binary without shared libraries, so that it runs on any Linux, and in an image that has nothing else.

use std::path::PathBuf;

use crate::command::{cargo, execute};
use crate::workspace;

/// Builds the binary of the packages for this machine's processor, and returns its path.
pub(crate) fn build() -> anyhow::Result<PathBuf> {
    // The target is named because libraries of the compiler itself, which cannot be static, would get the same flags otherwise.
    let target = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let arguments = ["build", "--profile=dist", "--locked", "--package", "ottla", "--target", &target];
    execute(cargo(&arguments).env("RUSTFLAGS", "-C target-feature=+crt-static"))?;
    Ok(workspace::target_dir().join(target).join("dist/ottla"))
}
