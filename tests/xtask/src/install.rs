//! `cargo xtask install`: installs the packages and clients of the wide tests. `test` and `soak` do so too, but `.ci/run` begins with it
//! while it builds.

use crate::{clients, packages};

/// Nobody is asked with `yes`.
pub(crate) fn run(yes: bool) -> anyhow::Result<()> {
    packages::install(&packages::confirm_missing(yes)?)?;
    clients::install()
}
