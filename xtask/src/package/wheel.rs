//! Builds the wheels of the server and of the Python guest SDK.

use super::{Destination, LICENSE, PROGRAMS, SERVER_SUMMARY, VERSION, output, tree::Tree};
use crate::{clients::python, paths};
use anyhow::Result;
use std::{
    env::consts::ARCH,
    path::{Path, PathBuf},
    process::Command,
};

/// The shared libraries that every manylinux system has, besides the dynamic loader.
const MANYLINUX_LIBRARIES: [&str; 7] = [
    "libc.so.6",
    "libdl.so.2",
    "libgcc_s.so.1",
    "libm.so.6",
    "libpthread.so.0",
    "librt.so.1",
    "libstdc++.so.6",
];
/// For each `manylinux_2_N` policy of auditwheel, N and the M of the newest `GLIBCXX_3.4.M` that it allows.
const MANYLINUX_POLICIES: [(u32, u32); 5] = [(28, 24), (31, 28), (34, 29), (35, 30), (39, 33)];

/// Packages the `bin` and `share` directories of `payload`. pip installs the programs themselves as scripts, so
/// no Python process stands between them and their signals.
pub(super) fn server(payload: &Path, to: &Destination) -> Result<PathBuf> {
    let (tree, data) = (Tree::new()?, format!("quorate_server-{VERSION}.data"));
    tree.copy_directory(&payload.join("bin"), &format!("{data}/scripts"))?;
    tree.copy_directory(&payload.join("share"), &format!("{data}/data/share"))?;
    let mut readelf = Command::new("readelf");
    readelf.env("LC_ALL", "C").args(["--wide", "--dynamic", "--version-info"]);
    let needs = output(readelf.args(PROGRAMS).current_dir(payload.join("bin")))?;
    pack(
        &tree,
        "quorate-server",
        &format!("Summary: {SERVER_SUMMARY}"),
        &format!("{}_{ARCH}", platform(&needs)),
        to,
    )
}

pub(super) fn guest_sdk(to: &Destination) -> Result<PathBuf> {
    let tree = Tree::new()?;
    tree.copy_sources("guest-sdk/python/quorate", "quorate")?;
    tree.write("quorate/py.typed", "")?;
    pack(&tree, "quorate-guest", "Summary: The SDK for Quorate plugins\nRequires-Python: >=3.14", "any", to)
}

fn pack(tree: &Tree, name: &str, fields: &str, platform: &str, to: &Destination) -> Result<PathBuf> {
    let (stem, tag) = (format!("{}-{VERSION}", name.replace('-', "_")), format!("py3-none-{platform}"));
    let metadata = format!(
        "Metadata-Version: 2.4\nName: {name}\nVersion: {VERSION}\nLicense-Expression: {LICENSE}\n\
         License-File: LICENSE\n{fields}\n"
    );
    let wheel =
        format!("Wheel-Version: 1.0\nGenerator: xtask\nRoot-Is-Purelib: {}\nTag: {tag}\n", platform == "any");
    tree.write(&format!("{stem}.dist-info/METADATA"), &metadata)?;
    tree.write(&format!("{stem}.dist-info/WHEEL"), &wheel)?;
    tree.copy(&paths::checkout().join("LICENSE"), &format!("{stem}.dist-info/licenses/LICENSE"))?;
    tree.normalize_modes()?;
    let mut command = python::tool("wheel")?;
    command.env("SOURCE_DATE_EPOCH", to.timestamp.to_string());
    output(command.args(["pack", "--dest-dir"]).arg(&to.directory).arg(tree.root()))?;
    Ok(to.directory.join(format!("{stem}-{tag}.whl")))
}

/// Returns the oldest manylinux platform with the libraries and symbol versions that `readelf` listed, or else
/// `linux`, which promises nothing.
fn platform(readelf: &str) -> String {
    let after = |prefix: &'static str| readelf.split(prefix).skip(1);
    let newest = |prefix| {
        after(prefix)
            .filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u32>().ok())
            .max()
    };
    let is_portable = after("Shared library: [").all(|rest| {
        rest.starts_with("ld-linux") || MANYLINUX_LIBRARIES.iter().any(|name| rest.starts_with(name))
    });
    let policy = MANYLINUX_POLICIES.into_iter().find(|&(_, allowed)| newest("GLIBCXX_3.4.") <= Some(allowed));
    match (newest("GLIBC_2."), policy) {
        (Some(glibc), Some((policy, _))) if is_portable => format!("manylinux_2_{}", glibc.max(policy)),
        _ => "linux".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platform_covers_every_library_that_the_programs_need() {
        for (needs, expected) in [
            ("Shared library: [libc.so.6] GLIBC_2.9 GLIBC_2.34 GLIBC_2.2.5", "manylinux_2_34"),
            ("GLIBC_2.34 GLIBCXX_3.4 GLIBCXX_3.4.30 GLIBCXX_3.4.9", "manylinux_2_35"),
            ("GLIBC_2.36 GLIBCXX_3.4.30", "manylinux_2_36"),
            ("GLIBC_2.34 GLIBCXX_3.4.99", "linux"),
            ("Shared library: [librocksdb.so.9] GLIBC_2.34", "linux"),
        ] {
            assert_eq!(platform(needs), expected, "{needs}");
        }
    }
}
