//! Packages the binaries under test and inspects the results. `--verify` covers installation, which needs root.

use super::*;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;

fn build() -> Build {
    let binary =
        PathBuf::from(env::var_os("QUORATE_BINARY").expect("`cargo xtask test` sets QUORATE_BINARY"));
    Build { compress: false, ..Build::new(binary.parent().unwrap()).unwrap() }
}

/// Checks the files that both formats contain. `top` is the directory in which they were unpacked, and
/// `prefix` their installation prefix.
fn assert_complete(build: &Build, top: &Path, prefix: &str) {
    for program in PROGRAMS {
        let version = output(Command::new(top.join("bin").join(program)).arg("--version")).unwrap();
        assert_eq!(version.trim(), format!("{program} {}", build.release));
        let unit = tree::read(&top.join(format!("lib/systemd/system/{program}.service"))).unwrap();
        assert!(unit.contains(&format!("\nExecStart={prefix}/bin/{program} ")), "{unit}");
        let script = top.join("share/bash-completion/completions").join(program);
        output(Command::new("bash").args(["-ec", &format!(". \"$0\"; complete -p {program}")]).arg(script))
            .unwrap();
        assert!(top.join(format!("share/fish/vendor_completions.d/{program}.fish")).exists());
    }
    let unit = tree::read(&top.join("lib/systemd/system/quorate-backup.service")).unwrap();
    assert!(unit.contains(&format!("\nExecStart={prefix}/bin/quorate backup run ")), "{unit}");
    let unit = tree::read(&top.join("lib/systemd/system/quorate-gateway.service")).unwrap();
    assert!(unit.contains(&format!("\nExecStart={prefix}/bin/quorate gateway ")), "{unit}");
    assert!(top.join("lib/sysusers.d/quorate.conf").exists());
}

#[test]
fn tarball_unpacks_to_usr_local() {
    let (build, out) = (build(), TempDir::new().unwrap());
    let tarball = tarball::build(&build, out.path()).unwrap();
    output(Command::new("tar").args(["--strip-components=1", "-xf"]).arg(tarball).current_dir(&out)).unwrap();
    assert_complete(&build, out.path(), "/usr/local");
    assert!(out.path().join("share/zsh/site-functions/_quorate").exists());
    assert!(out.path().join("share/quorate/etc/quorate/node.toml").exists());
    let page = tree::read(&out.path().join("share/man/man1/quorate-group-members-add.1")).unwrap();
    assert!(page.contains("learner") && page.contains(&build.release), "{page}");
}

#[test]
fn debian_package_declares_version_libraries_and_configuration() {
    if !debian::has_tools() {
        return quorate_skip::report_skipped("the Debian package", "dpkg-dev is not installed");
    }
    let (build, out) = (build(), TempDir::new().unwrap());
    let (package, root) = (debian::build(&build, out.path()).unwrap(), out.path().join("root"));
    output(Command::new("dpkg-deb").arg("--raw-extract").arg(package).arg(&root)).unwrap();
    assert_complete(&build, &root.join("usr"), "/usr");
    assert!(root.join("usr/share/man/man1/quorate-nacos-import.1.gz").exists());
    let control = tree::read(&root.join("DEBIAN/control")).unwrap();
    assert!(control.contains(&format!("\nVersion: {}\n", env!("CARGO_PKG_VERSION"))), "{control}");
    assert!(control.contains("libc6 (>= "), "{control}");
    let conffiles = tree::read(&root.join("DEBIAN/conffiles")).unwrap();
    assert!(conffiles.lines().any(|file| file == "/etc/quorate/node.toml"), "{conffiles}");
}

#[test]
fn missing_or_mismatched_binaries_are_refused() {
    let directory = TempDir::new().unwrap();
    let error = || format!("{:#}", Build::new(directory.path()).err().expect("an error"));
    assert!(error().contains("cannot run"), "{}", error());
    for (program, version) in PROGRAMS.into_iter().zip(["0.3.0", "0.2.0"]) {
        // Written by a child process: a file that this process has open for writing may fail to execute.
        let (path, script) = (directory.path().join(program), format!("#!/bin/sh\necho {program} {version}"));
        output(Command::new("sh").args(["-c", "echo \"$1\" > \"$0\""]).arg(&path).arg(script)).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    assert!(error().contains("quorate is 0.3.0 but quorate-nacos is 0.2.0"), "{}", error());
}
