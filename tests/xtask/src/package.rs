//! `cargo xtask package`: makes what people install without Docker, a tarball and a Debian package, from a static binary.

use std::path::Path;

use anyhow::{Context, ensure};

use crate::command::{command, execute, output};
use crate::{static_binary, workspace};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The line of `config/server.properties` that the package changes, and the new one.
const DATA: (&str, &str) = ("# Relative to the working directory.\nlog.dirs=./data\n", "log.dirs=/var/lib/ottla\n");

/// Files of the project and their places in the package.
const FILES: &[(&str, &str)] = &[
    ("LICENSE", "usr/share/doc/ottla/copyright"),
    ("packaging/systemd/ottla.service", "usr/lib/systemd/system/ottla.service"),
    ("packaging/systemd/sysusers.conf", "usr/lib/sysusers.d/ottla.conf"),
];

/// Shells, and the places where they look for completions.
const COMPLETIONS: &[(&str, &str)] = &[
    ("bash", "usr/share/bash-completion/completions/ottla"),
    ("fish", "usr/share/fish/vendor_completions.d/ottla.fish"),
    ("zsh", "usr/share/zsh/vendor-completions/_ottla"),
];

/// Scripts that dpkg runs.
const SCRIPTS: &[&str] = &["postinst", "prerm", "postrm"];

pub(crate) fn run() -> anyhow::Result<()> {
    let ottla = static_binary::build()?;
    let folder = workspace::target_dir().join("package");
    let root = folder.join("root");
    execute(&mut command("rm", &["-rf", &folder.to_string_lossy()]))?;
    install("755", &ottla, &root.join("usr/bin/ottla"))?;
    for (shell, path) in COMPLETIONS {
        let script = output(command(&ottla.to_string_lossy(), &["completion", shell]).env_clear());
        write(&root.join(path), &(script.context("the binary writes no completions")? + "\n"))?;
    }
    lay_out(&root)?;
    let architecture = output(&mut command("dpkg", &["--print-architecture"]));
    architecture.iter().try_for_each(|architecture| write_control(&root, architecture))?;
    // The files are for every user, whatever the umask here is.
    execute(command("chmod", &["--recursive", "u=rwX,go=rX"]).arg(&root))?;

    let name = format!("ottla-{VERSION}-linux-{}", std::env::consts::ARCH);
    let tarball = folder.join(&name).with_added_extension("tar.gz");
    // Everything lies in one folder, which people unpack where they like: as bin/ottla, not as usr/bin/ottla.
    let rename = format!("--transform=s,^[.]\\(/usr\\)\\?,{name},");
    let pack = ["--create", "--gzip", "--owner=0", "--group=0", "--exclude=./DEBIAN", &rename];
    execute(command("tar", &pack).arg("--directory").arg(&root).arg("--file").arg(&tarball).arg("."))?;
    println!("made {}", tarball.display());
    match architecture {
        Some(architecture) => {
            let package = folder.join(format!("ottla_{VERSION}_{architecture}.deb"));
            execute(command("dpkg-deb", &["--root-owner-group", "--build"]).arg(&root).arg(&package))?;
            println!("made {}", package.display());
        }
        None => println!("skipped the Debian package: dpkg is not installed"),
    }
    Ok(())
}

/// Writes the files that need no build.
fn lay_out(root: &Path) -> anyhow::Result<()> {
    for (source, path) in FILES {
        install("644", &workspace::root().join(source), &root.join(path))?;
    }
    let sample = read("config/server.properties")?;
    ensure!(sample.contains(DATA.0), "config/server.properties has another log.dirs than this chore knows");
    write(&root.join("etc/ottla/server.properties"), &sample.replace(DATA.0, DATA.1))
}

/// Writes what dpkg reads.
fn write_control(root: &Path, architecture: &str) -> anyhow::Result<()> {
    let control = read("packaging/deb/control")?.replace("@VERSION@", VERSION).replace("@ARCHITECTURE@", architecture);
    write(&root.join("DEBIAN/control"), &control)?;
    write(&root.join("DEBIAN/conffiles"), &read("packaging/deb/conffiles")?)?;
    SCRIPTS.iter().try_for_each(|script| {
        install("755", &workspace::root().join("packaging/deb").join(script), &root.join("DEBIAN").join(script))
    })
}

fn install(mode: &str, source: &Path, path: &Path) -> anyhow::Result<()> {
    execute(command("install", &["-D", "-m", mode]).arg(source).arg(path))
}

fn read(path: &str) -> anyhow::Result<String> {
    workspace::read(&workspace::root().join(path))?.with_context(|| format!("{path} is missing"))
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    workspace::write(path, text).with_context(|| format!("write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lays out everything but the binary, and checks what a build would only show after minutes.
    #[test]
    fn the_package_fits_together() {
        let root = workspace::target_dir().join("tmp").join(format!("package-{}", std::process::id()));
        lay_out(&root).unwrap();
        write_control(&root, "amd64").unwrap();
        let text = |path: &str| workspace::read(&root.join(path)).unwrap().unwrap_or_else(|| panic!("{path} is there"));

        let control = text("DEBIAN/control");
        assert!(
            control.contains(&format!("Version: {VERSION}\nArchitecture: amd64\n")) && !control.contains('@'),
            "{control}"
        );
        for file in text("DEBIAN/conffiles").lines() {
            assert!(root.join(file.trim_start_matches('/')).exists(), "{file}");
        }
        let settings = text("etc/ottla/server.properties");
        let file = ottla_settings::PropertiesFile { name: "server.properties", content: settings.as_bytes() };
        let loaded = ottla_settings::load(Some(file), &[]).unwrap();
        assert_eq!(loaded.broker.storage.log_dirs, [Path::new("/var/lib/ottla")]);

        // The service's user, folder and files are those that the package brings.
        let service = text("usr/lib/systemd/system/ottla.service");
        assert!(service.contains("\nUser=ottla\nStateDirectory=ottla\n"), "{service}");
        assert!(service.contains("\nExecStart=/usr/bin/ottla start /etc/ottla/server.properties\n"), "{service}");
        assert!(service.contains("\nStateDirectoryMode=0750\nUMask=0027\n"), "other users must not read the records");
        assert!(control.contains("\nDepends: ca-certificates, "), "{control}");
        assert!(text("usr/lib/sysusers.d/ottla.conf").starts_with("u ottla - "));
        execute(&mut command("rm", &["-rf", &root.to_string_lossy()])).unwrap();
    }
}
