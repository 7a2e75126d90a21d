//! Builds the binary without shared libraries, so that it runs on any Linux, and in an image that has nothing else.

use std::path::PathBuf;

use crate::command::{cargo, execute};
use crate::workspace;

/// The kind of build.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Profile {
    /// Optimised, as it is shipped
    Release,
    /// Not optimised, and built in a fraction of the time
    Dev,
}

/// Builds the binary for this machine's processor, and returns its path.
pub(crate) fn build(profile: Profile) -> anyhow::Result<PathBuf> {
    let (profile, folder) = match profile {
        Profile::Release => ("release", "release"),
        Profile::Dev => ("dev", "debug"),
    };
    // The target is named because libraries of the compiler itself, which cannot be static, would get the same flags otherwise.
    let target = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let arguments = ["build", "--profile", profile, "--locked", "--package", "ottla", "--target", &target];
    execute(
        cargo(&arguments).env("RUSTFLAGS", "-C target-feature=+crt-static").env("CARGO_PROFILE_DEV_DEBUG", "false"),
    )?;
    Ok(workspace::target_dir().join(target).join(folder).join("ottla"))
}
