//! Builds the Debian package.

use super::{
    Build, Destination, PROGRAMS, VERSION, output, source,
    tree::{CONFIGURATION, Layout, Tree, read},
};
use crate::{availability::unavailable, cargo::succeeds, paths};
use anyhow::{Context, Result};
use std::{env, fs, path::PathBuf, process::Command};

const LAYOUT: Layout<'_> = Layout { staged_at: "usr", prefix: "/usr", zsh_functions: "vendor-completions" };
const DOCUMENTATION: &str = "usr/share/doc/quorate";

pub(super) fn has_tools() -> bool {
    succeeds(Command::new("dpkg-shlibdeps").arg("--version"))
}

/// Writes the package and returns its path.
pub(super) fn build(build: &Build, to: &Destination) -> Result<PathBuf> {
    if !has_tools() {
        return Err(unavailable("dpkg-shlibdeps (package dpkg-dev) is not installed"));
    }
    let tree = Tree::stage(build, &LAYOUT)?;
    let shell = |script: &str| output(Command::new("sh").args(["-ec", script]).current_dir(tree.root()));
    let architecture = shell("dpkg --print-architecture")?;
    let mut values = vec![
        ("@VERSION@", VERSION.to_owned()),
        ("@RELEASE@", build.release.clone()),
        ("@ARCHITECTURE@", architecture.clone()),
        ("@MAINTAINER@", maintainer()),
        ("@DATE@", shell(&format!("date --utc --rfc-email --date=@{}", to.timestamp))?),
        ("@LIBRARIES@", library_dependencies(&tree)?),
    ];

    for (file, path) in CONFIGURATION {
        tree.copy(&source(file), &format!("etc/{path}"))?;
    }
    tree.copy(&source("debian/lintian-overrides"), "usr/share/lintian/overrides/quorate")?;
    tree.copy(&source("debian/copyright"), &format!("{DOCUMENTATION}/copyright"))?;
    tree.copy(&paths::checkout().join("CHANGELOG.md"), &format!("{DOCUMENTATION}/NEWS"))?;
    tree.write(&format!("{DOCUMENTATION}/changelog"), &render_template("debian/changelog", &values)?)?;
    shell(&format!("gzip -9 --no-name usr/share/man/man1/* {DOCUMENTATION}/changelog {DOCUMENTATION}/NEWS"))?;

    values.push(("@INSTALLED_KIB@", shell("du --summarize --apparent-size -k . | cut -f1")?));
    tree.write("DEBIAN/control", &render_template("debian/control", &values)?)?;
    tree.write("DEBIAN/conffiles", &CONFIGURATION.map(|(_, path)| format!("/etc/{path}\n")).concat())?;
    tree.write("DEBIAN/md5sums", &shell("find usr -type f | LC_ALL=C sort | xargs md5sum")?)?;
    for script in ["postinst", "prerm", "postrm"] {
        tree.copy(&source(&format!("debian/{script}")), &format!("DEBIAN/{script}"))?;
        tree.make_executable(&format!("DEBIAN/{script}"))?;
    }
    tree.normalize_modes()?;

    let package = to.directory.join(format!("quorate_{VERSION}_{}.deb", architecture.trim()));
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.env("SOURCE_DATE_EPOCH", to.timestamp.to_string());
    dpkg.args(["--root-owner-group", if to.compress { "-Zgzip" } else { "-Znone" }, "--build"]);
    output(dpkg.arg(tree.root()).arg(&package))?;
    Ok(package)
}

/// Returns the package's maintainer, from the variables that Debian's own tools read.
fn maintainer() -> String {
    let name = env::var("DEBFULLNAME").unwrap_or_else(|_| "Quorate maintainers".to_owned());
    let address = env::var("DEBEMAIL").unwrap_or_else(|_| "maintainers@quorate.example".to_owned());
    format!("{name} <{address}>")
}

/// Returns the packages with the shared libraries that the programs need, in the syntax of `Depends`.
fn library_dependencies(tree: &Tree) -> Result<String> {
    // dpkg-shlibdeps only runs in a directory that looks like a source package.
    tree.write("debian/control", "")?;
    let programs = PROGRAMS.map(|program| format!("usr/bin/{program}"));
    // Tests package a development build, whose RocksDB may be a shared library in the cache.
    let unpackaged: &[&str] = if cfg!(test) { &["-l/", "--ignore-missing-info"] } else { &[] };
    let printed = output(
        Command::new("dpkg-shlibdeps").args(unpackaged).arg("-O").args(programs).current_dir(tree.root()),
    )?;
    fs::remove_dir_all(tree.root().join("debian")).context("cannot clean up after dpkg-shlibdeps")?;
    let libraries = printed.lines().find_map(|line| line.strip_prefix("shlibs:Depends="));
    libraries.map(str::to_owned).with_context(|| format!("dpkg-shlibdeps printed {printed:?}"))
}

/// Reads a template from `packaging/` and replaces its placeholders.
fn render_template(template: &str, values: &[(&str, String)]) -> Result<String> {
    let text = read(&source(template))?;
    Ok(values.iter().fold(text, |text, (placeholder, value)| text.replace(placeholder, value.trim())))
}
