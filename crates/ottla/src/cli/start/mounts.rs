//! Notices a log directory whose volume is not mounted. A single node would take the empty mount point for a new disk, begin a new
//! cluster there, and issue every offset again. Source: fstab(5).
#![expect(clippy::disallowed_methods, reason = "reads the system's tables of mounts, and no file of a log")]

use std::path::{Path, PathBuf};

use anyhow::bail;
use ottla_settings::BrokerSettings;
use ottla_storage::META_PROPERTIES_FILE;

use super::identity;

/// Errors: a new log directory lies below a mount point of `/etc/fstab` at which nothing is mounted.
pub(super) fn check(settings: &BrokerSettings) -> anyhow::Result<()> {
    let read = |path| std::fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let (Ok(expected), Ok(mounted)) = (read("/etc/fstab"), read("/proc/self/mounts")) else { return Ok(()) };

    for directory in identity::directories(settings) {
        if !directory.join(META_PROPERTIES_FILE).exists()
            && let Some(mount_point) = missing_mount(&resolve(directory), &expected, &mounted)
        {
            bail!(
                "log directory {} has no data, and the volume that /etc/fstab names for {} is not mounted: mount it, or remove that line",
                directory.display(),
                mount_point.display()
            );
        }
    }
    Ok(())
}

/// The innermost mount point above `directory`, if it is only `expected`.
fn missing_mount(directory: &Path, expected: &str, mounted: &str) -> Option<PathBuf> {
    let innermost = |table| mount_points(table).filter(|point| directory.starts_with(point)).max();
    let (expected, mounted) = (innermost(expected)?, innermost(mounted)?);
    (expected > mounted).then_some(expected)
}

fn mount_points(table: &str) -> impl Iterator<Item = PathBuf> {
    let entries = table.lines().filter(|line| !line.trim_start().starts_with('#'));
    entries.filter_map(|entry| entry.split_whitespace().nth(1)).map(|point| PathBuf::from(point.replace("\\040", " ")))
}

/// `path` without symbolic links, as far as it exists. A link into a volume that is not mounted leads nowhere, and counts too.
fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve_ancestor = |ancestor: &Path| {
        let target = ancestor.canonicalize().or_else(|_| ancestor.read_link()).ok()?;
        Some(target.join(path.strip_prefix(ancestor).ok()?))
    };
    path.ancestors().find_map(resolve_ancestor).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FSTAB: &str = "# /dev/old /data/old ext4\nUUID=1 / ext4 defaults\n/swap none swap sw\n/dev/b\t/data/ xfs nofail\n/dev/c /my\\040disk xfs";

    fn missing(directory: &str, mounted: &str) -> Option<PathBuf> {
        missing_mount(Path::new(directory), FSTAB, &format!("/dev/a / ext4 rw 0 0\n{mounted}"))
    }

    #[test]
    fn a_directory_below_an_empty_mount_point_is_noticed() {
        assert_eq!(missing("/data/ottla", ""), Some("/data".into()));
        assert_eq!(missing("/data", "/dev/x /database ext4 rw"), Some("/data".into()));
        assert_eq!(missing("/my disk/ottla", ""), Some("/my disk".into()));
    }

    #[test]
    fn any_other_directory_passes() {
        assert_eq!(missing("/data/old/ottla", "/dev/b /data xfs rw"), None);
        assert_eq!(missing("/data/ottla", "/dev/x /data/ottla ext4 rw"), None);
        assert_eq!(missing("/database", ""), None);
    }

    #[test]
    fn links_are_followed_even_if_they_lead_nowhere() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/no/such/volume", folder.path().join("link")).unwrap();
        assert_eq!(resolve(&folder.path().join("link/ottla")), Path::new("/no/such/volume/ottla"));
    }
}
