//! The memory limit of this process's control group, which a container or systemd's `MemoryMax` sets. Source: cgroups(7).
#![expect(clippy::disallowed_methods, reason = "reads the kernel's files, and none of a log")]

use std::path::Path;

/// Version 1 shows no limit as a number above this.
const UNLIMITED_FROM: u64 = 1 << 60;

/// The lowest limit of the group and its ancestors, in bytes.
pub(crate) fn memory_limit() -> Option<u64> {
    memory_limit_in(|path| std::fs::read_to_string(path).ok())
}

fn memory_limit_in(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let mut limits = Vec::new();
    for line in read(Path::new("/proc/self/cgroup"))?.lines() {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (root, files): (_, &[_]) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
            "memory" => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
            _ => continue,
        };

        // A container may see its own group as the root, and still be told its path on the host.
        for ancestor in Path::new(group.trim_start_matches('/')).ancestors() {
            let directory = Path::new(root).join(ancestor);
            limits.extend(files.iter().filter_map(|file| read(&directory.join(file))?.trim().parse::<u64>().ok()));
            if controllers == "memory" {
                limits.extend(read(&directory.join("memory.stat")).and_then(|stat| inherited_limit(&stat)));
            }
        }
    }
    limits.into_iter().min().filter(|limit| *limit < UNLIMITED_FROM)
}

/// In version 1, the limit of the ancestors that a container cannot see, such as a task of Amazon ECS.
fn inherited_limit(stat: &str) -> Option<u64> {
    stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        memory_limit_in(|path| match path.strip_prefix("/sys/fs/cgroup") {
            Ok(path) => files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| format!("{text}\n")),
            Err(_) => Some(groups.to_owned()),
        })
    }

    #[test]
    fn the_lowest_limit_counts_in_both_versions() {
        assert_eq!(limit("0::/\n", &[("memory.max", "100")]), Some(100));
        assert_eq!(
            limit("0::/a/b\n", &[("a/b/memory.max", "max"), ("a/memory.max", "50"), ("memory.max", "100")]),
            Some(50)
        );
        assert_eq!(limit("4:memory:/docker/a\n1:cpu:/\n0::/\n", &[("memory/memory.limit_in_bytes", "100")]), Some(100));
        assert_eq!(limit("4:memory:/\n", &[("memory/memory.limit_in_bytes", "9223372036854771712")]), None);
    }

    #[test]
    fn version_1_tells_the_limit_of_hidden_ancestors() {
        let own = ("memory/memory.limit_in_bytes", "9223372036854771712");
        let stat = ("memory/memory.stat", "cache 7\nhierarchical_memory_limit 100\nhierarchical_memsw_limit 50");
        assert_eq!(limit("4:memory:/ecs/task/container\n", &[own, stat]), Some(100));
    }
}
