//! `cargo xtask image`: makes the image of the `Dockerfile` from a binary that is built outside of a container. It needs Docker's engine,
//! but no base image, and Debian's package `busybox-static`.

use std::path::Path;

use anyhow::{Context, ensure};

use crate::command::{command, execute, output};
use crate::{static_binary, workspace};

const BUSYBOX: &str = "/bin/busybox";

/// The line that begins the last stage of the `Dockerfile`.
const LAST_STAGE: &str = "FROM scratch\n";

/// The options of the chore.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The image's name
    #[arg(long, default_value = "ottla")]
    tag: String,
    /// The kind of build
    #[arg(long, value_enum, default_value = "release")]
    profile: static_binary::Profile,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let is_static =
        output(&mut command("file", &["--dereference", BUSYBOX])).is_none_or(|kind| kind.contains("static"));
    ensure!(Path::new(BUSYBOX).exists() && is_static, "there is no static {BUSYBOX}: apt-get install busybox-static");
    let ottla = static_binary::build(options.profile)?;
    let folder = workspace::target_dir().join("image");
    // An earlier run may have left files that are no part of the image any more.
    execute(&mut command("rm", &["-rf", &folder.to_string_lossy()]))?;
    execute(&mut root(&ottla, BUSYBOX, &folder.join("image")))?;
    let dockerfile = workspace::read(&workspace::root().join("Dockerfile"))?.context("there is no Dockerfile")?;
    workspace::write(&folder.join("Dockerfile"), &last_stage(&dockerfile)?)?;
    execute(&mut command("docker", &["build", "--tag", &options.tag, &folder.to_string_lossy()]))
}

/// The command that makes the image's file system in `folder`.
fn root(ottla: &Path, busybox: &str, folder: &Path) -> std::process::Command {
    let mut root = command("packaging/image/root.sh", &[]);
    root.arg(ottla).arg(busybox).arg(folder);
    root
}

/// The last stage of `dockerfile`, with the file system from the folder beside it instead of from the stage that builds.
fn last_stage(dockerfile: &str) -> anyhow::Result<String> {
    let (_, stage) = dockerfile.split_once(LAST_STAGE).context("the last stage of the Dockerfile is FROM scratch")?;
    Ok(format!("{LAST_STAGE}{}", stage.replace("COPY --from=build /image /", "COPY image /")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(path: &str) -> String {
        workspace::read(&workspace::root().join(path)).unwrap().unwrap_or_else(|| panic!("{path} is there"))
    }

    #[test]
    fn both_ways_make_the_same_image() {
        let stage = last_stage(&text("Dockerfile")).unwrap();
        assert!(stage.starts_with("FROM scratch\nCOPY image /\n") && !stage.contains("--from"), "{stage}");
    }

    #[test]
    fn the_dockerfile_has_the_projects_toolchain() {
        let toolchain = text("rust-toolchain.toml");
        let version = toolchain.split("channel = \"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
        let dockerfile = text("Dockerfile");
        assert!(dockerfile.contains(&format!("FROM rust:{version}-")), "{version}");
        assert!(dockerfile.contains(&format!("RUSTUP_TOOLCHAIN={version}\n")), "{version}");
    }

    /// Makes the file system with programs that stand for the real ones.
    #[test]
    fn the_image_has_kafkas_tools_and_its_folders() {
        let folder = workspace::target_dir().join("tmp").join(format!("image-{}", std::process::id()));
        let busybox = folder.join("busybox");
        workspace::write(&busybox, "#!/bin/sh\necho busybox\necho sh\n").unwrap();
        execute(&mut command("chmod", &["+x", &busybox.to_string_lossy()])).unwrap();
        let image = folder.join("image");
        execute(&mut root(&busybox, &busybox.to_string_lossy(), &image)).unwrap();

        let served = text("crates/ottla/src/cli/kafka_tools/mod.rs");
        let tools: Vec<&str> = served.lines().filter_map(|line| line.trim().strip_prefix("(\"kafka-")).collect();
        assert!(!tools.is_empty());
        for tool in tools.iter().filter_map(|line| line.split('"').next()) {
            for name in [format!("kafka-{tool}.sh"), format!("kafka-{tool}")] {
                let link =
                    image.join("opt/kafka/bin").join(&name).read_link().unwrap_or_else(|_| panic!("{name} is missing"));
                assert_eq!(link, Path::new("/usr/bin/ottla"));
            }
        }
        assert_eq!(image.join("bin/sh").read_link().unwrap(), Path::new("busybox"));
        assert_eq!(image.join("tmp/kraft-combined-logs").read_link().unwrap(), Path::new("/var/lib/kafka/data"));
        assert!(image.join("var/lib/kafka/data").is_dir() && image.join("etc/kafka/docker/run").is_file());
        execute(&mut command("rm", &["-rf", &folder.to_string_lossy()])).unwrap();
    }
}
