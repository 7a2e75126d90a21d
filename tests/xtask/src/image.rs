//! `cargo xtask image`: makes the image of the `Dockerfile` from a binary that is built outside of a container. It needs Docker's engine,
//! but no base image, and Debian's packages `busybox-static` and `ca-certificates`.

use crate::command::{command, execute};
use crate::{static_binary, workspace};

/// The options of the chore.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The image's name
    #[arg(long, default_value = "ottla")]
    tag: String,
    /// The kind of build
    #[arg(long, value_enum, default_value = "release")]
    profile: Profile,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Profile {
    /// Static and optimised, as it is shipped
    Release,
    /// The binary of the tests, or the one that `OTTLA_BIN` names
    Dev,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let ottla = match options.profile {
        Profile::Release => static_binary::build()?,
        Profile::Dev => testkit::binary(),
    };
    let context = workspace::target_dir().join("image");
    // An earlier run may have left files that are no part of the image any more.
    execute(command("rm", &["-rf"]).arg(&context))?;
    execute(command("packaging/image/context.sh", &[]).arg(ottla).arg(&context))?;
    execute(command("docker", &["build", "--tag", &options.tag]).arg(&context))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn text(path: &str) -> String {
        workspace::read(&workspace::root().join(path)).unwrap().unwrap_or_else(|| panic!("{path} is there"))
    }

    #[test]
    fn the_dockerfile_and_the_workflows_have_the_projects_toolchain() {
        let toolchain = text("rust-toolchain.toml");
        let version = toolchain.split("channel = \"").nth(1).and_then(|rest| rest.split('"').next()).unwrap();
        assert!(text("Dockerfile").contains(&format!("RUSTUP_TOOLCHAIN={version}\n")), "{version}");
        for file in ["Dockerfile", ".github/workflows/ci.yml", ".github/workflows/nightly.yml"] {
            let text = text(file);
            let images: Vec<&str> = text.split(" rust:").skip(1).collect();
            assert!(!images.is_empty() && images.iter().all(|tag| tag.starts_with(&format!("{version}-"))), "{file}");
        }
    }

    /// Makes the file system with programs that stand for the real ones.
    #[test]
    fn the_image_has_kafkas_tools_and_its_folders() {
        let folder = workspace::target_dir().join("tmp").join(format!("image-{}", std::process::id()));
        let busybox = folder.join("busybox");
        workspace::write(&busybox, "#!/bin/sh\necho busybox\necho sh\n").unwrap();
        execute(&mut command("chmod", &["+x", &busybox.to_string_lossy()])).unwrap();
        let image = folder.join("image");
        ["a", "b"].iter().for_each(|name| workspace::write(&folder.join(format!("{name}.crt")), name).unwrap());
        execute(command("packaging/image/root.sh", &[]).args([&busybox, &busybox, &image, &folder])).unwrap();
        assert_eq!(workspace::read(&image.join("etc/ssl/certs/ca-certificates.crt")).unwrap().unwrap(), "a\nb\n");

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
        assert_eq!(image.join("bin/sh").read_link().unwrap(), Path::new("bash"));
        assert_eq!(image.join("tmp/kraft-combined-logs").read_link().unwrap(), Path::new("/var/lib/kafka/data"));
        assert!(image.join("var/lib/kafka/data").is_dir() && image.join("etc/kafka/docker/run").is_file());
        execute(&mut command("rm", &["-rf", &folder.to_string_lossy()])).unwrap();
    }
}
