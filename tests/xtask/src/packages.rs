//! The toolchains and Debian packages that the wide tests need, and the installation of the packages.

use std::io::{IsTerminal, Write};

use anyhow::ensure;

use crate::command::{command, execute, output};

/// A required Debian package.
struct RequiredPackage {
    package: &'static str,
    purpose: &'static str,
    /// A command that succeeds if the package is installed.
    probe: &'static [&'static str],
}

/// The package with `promtool`, and the name of the service that its installation starts.
const PROMETHEUS: &str = "prometheus";

/// The package with PostgreSQL's server, and the name of the service that its installation starts.
const POSTGRESQL: &str = "postgresql";

/// The toolchains that must be on the PATH, because Debian's are too old: the name, the least version, and the command that prints it.
const TOOLCHAINS: &[(&str, &str, &[&str])] = &[
    ("Go", "1.27", &["go", "version"]),
    ("Java", "25", &["javac", "--version"]),
    ("Maven", "3.10", &["mvn", "--batch-mode", "--version"]),
    ("Node.js", "26", &["node", "--version"]),
    ("Python", "3.15", &["python3", "--version"]),
];

const REQUIRED: &[RequiredPackage] = &[
    RequiredPackage { package: "kcat", purpose: "a client on an older librdkafka", probe: &["kcat", "-V"] },
    RequiredPackage { package: "curl", purpose: "a client of HTTP and HTTPS", probe: &["curl", "--version"] },
    RequiredPackage { package: "jq", purpose: "runs commands of the manual", probe: &["jq", "--version"] },
    RequiredPackage {
        package: "openssl",
        purpose: "makes key stores, and speaks old TLS",
        probe: &["openssl", "version"],
    },
    // The full path matters: another Python that comes first on the path has none of Debian's packages.
    RequiredPackage {
        package: "python3-venv",
        purpose: "runs a client that needs an older Python",
        probe: &["/usr/bin/python3", "-c", "import ensurepip, venv"],
    },
    RequiredPackage {
        package: "python3-confluent-kafka",
        purpose: "a client in Python that is some years old",
        probe: &["/usr/bin/python3", "-c", "import confluent_kafka"],
    },
    RequiredPackage { package: "pkgconf", purpose: "finds LZ4 for pip", probe: &["pkgconf", "--version"] },
    RequiredPackage {
        package: "liblz4-dev",
        purpose: "saves pip a minute, since Python's lz4 has no wheel",
        probe: &["pkgconf", "--exists", "liblz4"],
    },
    RequiredPackage { package: "docker.io", purpose: "runs the image", probe: &["dockerd", "--version"] },
    RequiredPackage {
        package: "docker-compose",
        purpose: "runs the image on several nodes",
        probe: &["docker-compose", "version"],
    },
    RequiredPackage { package: "binutils", purpose: "strips the image's binary", probe: &["strip", "--version"] },
    RequiredPackage { package: "busybox-static", purpose: "is the shell of the image", probe: &["busybox", "true"] },
    RequiredPackage {
        package: "ca-certificates",
        purpose: "goes into the image",
        probe: &["test", "-s", "/etc/ssl/certs/ca-certificates.crt"],
    },
    RequiredPackage {
        package: PROMETHEUS,
        purpose: "checks the alert rules and the dashboard; its service is disabled",
        probe: &["promtool", "--version"],
    },
    RequiredPackage {
        package: POSTGRESQL,
        purpose: "has the tables of the outbox relay; its service is disabled",
        probe: &["sh", "-c", "ls /usr/lib/postgresql/*/bin/postgres"],
    },
    RequiredPackage { package: "iproute2", purpose: "makes networks that can be cut", probe: &["ip", "-V"] },
    RequiredPackage {
        package: "xfsprogs",
        purpose: "makes XFS, and shuts file systems down",
        probe: &["xfs_io", "-V"],
    },
    RequiredPackage { package: "e2fsprogs", purpose: "makes ext4", probe: &["mkfs.ext4", "-V"] },
    RequiredPackage { package: "strace", purpose: "makes syncs slow", probe: &["strace", "-V"] },
    RequiredPackage { package: "git", purpose: "applies the planted bugs", probe: &["git", "--version"] },
    RequiredPackage { package: "g++", purpose: "builds node-rdkafka for its suite", probe: &["g++", "--version"] },
    RequiredPackage {
        package: "chromium-headless-shell",
        purpose: "uses the web console",
        probe: &["chromium-headless-shell", "--version"],
    },
];

/// The missing packages, once the user has agreed to their installation. Nobody is asked with `yes`, or under `CI=true`. Errors: they may
/// not be installed, or a toolchain is missing.
pub(crate) fn confirm_missing(yes: bool) -> anyhow::Result<Vec<&'static str>> {
    check_toolchains()?;

    println!("The wide tests download once, into the target directory:");
    println!("  Apache Kafka (about 75 MB) and its client, with Maven");
    println!("  Redis, with micromamba, which must be on the PATH");
    println!("  client libraries for Python, JavaScript and Go, with pip, npm and go");
    let missing: Vec<&RequiredPackage> = REQUIRED.iter().filter(|required| !is_installed(required)).collect();
    let names: Vec<&'static str> = missing.iter().map(|required| required.package).collect();
    if missing.is_empty() {
        return Ok(names);
    }
    println!("They also need these Debian packages, which are not installed:");
    for RequiredPackage { package, purpose, .. } in missing {
        println!("  {package}: {purpose}");
    }
    let is_possible = rustix::process::geteuid().is_root() && output(&mut command("apt-get", &["--version"])).is_some();
    let is_agreed = yes || std::env::var("CI").is_ok_and(|value| value == "true");
    ensure!(
        is_possible && (is_agreed || confirm("Install them with apt-get?")?),
        "packages are missing; as root: apt-get install {}",
        names.join(" ")
    );
    Ok(names)
}

/// Installs `packages` with apt-get.
pub(crate) fn install(packages: &[&str]) -> anyhow::Result<()> {
    if packages.is_empty() {
        return Ok(());
    }
    execute(&mut command("apt-get", &["update", "--quiet"]))?;
    let install = ["install", "--yes", "--quiet", "--no-install-recommends"];
    execute(command("apt-get", &install).args(packages).env("DEBIAN_FRONTEND", "noninteractive"))?;
    for service in [PROMETHEUS, POSTGRESQL].into_iter().filter(|service| packages.contains(service)) {
        // The tests need neither service, and Prometheus would listen on all addresses. These commands work with and without systemd.
        execute(&mut command("invoke-rc.d", &[service, "stop"]))?;
        execute(&mut command("update-rc.d", &[service, "disable"]))?;
    }
    Ok(())
}

fn check_toolchains() -> anyhow::Result<()> {
    for (name, least, probe) in TOOLCHAINS {
        let found = output(&mut command(probe[0], &probe[1..])).unwrap_or_default();
        ensure!(version(&found) >= version(least), "the wide tests need {name} {least} or later on the PATH");
    }
    Ok(())
}

/// The parts of the first version number in `text`.
fn version(text: &str) -> Vec<u32> {
    let number = text.trim_start_matches(|character: char| !character.is_ascii_digit());
    number.split(['.', ' ', '\n']).map_while(|part| part.parse().ok()).collect()
}

fn is_installed(required: &RequiredPackage) -> bool {
    let (program, arguments) = required.probe.split_first().expect("a probe names a program");
    output(command(program, arguments).stdin(std::process::Stdio::null())).is_some()
}

/// Asks a question on the terminal. Without a terminal the answer is no.
fn confirm(question: &str) -> anyhow::Result<bool> {
    if !std::io::stdin().is_terminal() {
        return Ok(false);
    }
    print!("{question} [y/N] ");
    std::io::stdout().flush()?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

#[cfg(test)]
mod tests {
    use super::version;

    #[test]
    fn versions_compare_by_their_numbers() {
        assert!(version("go version go1.27.5 linux/amd64") >= version("1.27"));
        assert!(version("Apache Maven 3.9.16 (2bdd9fd)") < version("3.10"));
        assert!(version("v26.0.0\n") >= version("26"));
        assert!(version("") < version("25"));
    }
}
