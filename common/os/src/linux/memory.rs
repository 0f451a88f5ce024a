//! Reads the limits on this process's memory.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The files that limit a cgroup's memory: two of cgroup v2, one of v1.
const MEMORY_LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];

/// Returns `vm.max_map_count`, the limit on the memory maps of one process.
#[must_use]
pub fn memory_maps_max() -> Option<u64> {
    fs::read_to_string("/proc/sys/vm/max_map_count").ok()?.trim().parse().ok()
}

/// Returns the least of the physical memory and the limits of this process's cgroup and its ancestors.
#[must_use]
pub fn memory_bytes() -> Option<u64> {
    memory_bytes_below(Path::new("/"))
}

/// `root` is `/` except in tests.
fn memory_bytes_below(root: &Path) -> Option<u64> {
    let read = |path: &str| fs::read_to_string(root.join(path)).unwrap_or_default();
    let (meminfo, cgroups) = (read("proc/meminfo"), read("proc/self/cgroup"));
    let physical = meminfo.lines().find_map(|line| {
        let kibibytes = line.strip_prefix("MemTotal:")?.strip_suffix("kB")?;
        kibibytes.trim().parse::<u64>().ok()?.checked_mul(1024)
    });
    let mounts = read("proc/self/mountinfo");
    let directories = mounts.lines().filter_map(|mount| cgroup_directories(root, mount, &cgroups)).flatten();
    let files = directories.flat_map(|directory| MEMORY_LIMIT_FILES.map(|file| directory.join(file)));
    // "max", which means no limit, is not a number.
    let limits = files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok());
    limits.chain(physical).min()
}

/// Returns the directories of this process's cgroup and of its visible ancestors, if this line of `mountinfo`
/// mounts a hierarchy that can limit memory.
fn cgroup_directories(root: &Path, mount: &str, cgroups: &str) -> Option<Vec<PathBuf>> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let (fields, file_system) = mount.split_once(" - ")?;
    let is_v2 = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => true,
        ["cgroup", _, options] if has_memory(options) => false,
        _ => return None,
    };
    let mut fields = fields.split(' ').skip(3);
    let (mounted, mount_point) = (fields.next()?, fields.next()?);
    let own = cgroups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        (if is_v2 { controllers.is_empty() } else { has_memory(controllers) }).then_some(path)
    })?;
    // A container without a cgroup namespace sees the host's path, but has only its own cgroup mounted.
    let below = Path::new(own).strip_prefix(mounted).ok()?;
    let mount_point = root.join(mount_point.trim_start_matches('/'));
    Some(below.ancestors().map(|cgroup| mount_point.join(cgroup)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;
    const V2: &str = "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1: &str = "37 36 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
                      40 36 0:36 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory";

    /// The memory of a machine with 16 GiB and these files below `/sys/fs/cgroup`.
    fn memory(mounts: &str, cgroups: &str, limits: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().expect("a directory");
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, format!("{text}\n")).expect("written");
        };
        write("proc/meminfo", "MemTotal:       16777216 kB\nMemFree:         1024 kB");
        write("proc/self/mountinfo", mounts);
        write("proc/self/cgroup", cgroups);
        for (path, limit) in limits {
            write(&format!("sys/fs/cgroup/{path}"), limit);
        }
        memory_bytes_below(root.path())
    }

    #[test]
    fn lowest_memory_limit_in_cgroup_v2_hierarchy_applies() {
        let limits = [("a/b/memory.max", "max"), ("a/memory.max", "2147483648"), ("other/memory.max", "1")];
        assert_eq!(memory(V2, "0::/a/b", &limits), Some(2 * GIB));
        let limits = [("a/b/memory.high", "1073741824"), ("a/memory.max", "2147483648")];
        assert_eq!(memory(V2, "0::/a/b", &limits), Some(GIB));
        assert_eq!(memory(V2, "0::/", &[("memory.max", "1073741824")]), Some(GIB), "a cgroup namespace");
    }

    #[test]
    fn lowest_memory_limit_in_cgroup_v1_hierarchy_applies() {
        let limits = [
            ("memory/a/b/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/a/memory.limit_in_bytes", "2147483648"),
            ("memory/c/memory.limit_in_bytes", "1"),
        ];
        assert_eq!(memory(V1, "5:cpu:/c\n4:memory:/a/b\n0::/", &limits), Some(2 * GIB));
        let container = "40 36 0:36 /docker/1f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory";
        let limits = [("memory/memory.limit_in_bytes", "1073741824")];
        assert_eq!(memory(container, "4:memory:/docker/1f", &limits), Some(GIB));
    }

    #[test]
    fn physical_memory_size_is_used_unless_cgroup_limit_is_lower() {
        for limit in ["max", "", "nonsense", "34359738368"] {
            assert_eq!(memory(V2, "0::/a", &[("a/memory.max", limit)]), Some(16 * GIB), "{limit}");
        }
        assert_eq!(memory("", "", &[]), Some(16 * GIB));
        assert_eq!(memory_bytes_below(tempfile::tempdir().expect("a directory").path()), None);
    }
}
