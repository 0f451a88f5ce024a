//! Compiles RocksDB once for all profiles, as a unity build.
//!
//! The `librocksdb-sys` crate compiles 343 files separately, each of which parses the same headers and
//! instantiates the same templates. Combining them into a few large translation units takes a fifth of the
//! CPU time.

use crate::{
    cargo::{self, plain_cargo, say},
    cores::on_all_cores,
    place,
};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// The number of large translation units. Compiling one takes 2 GiB of memory.
const UNITS: u64 = 4;

/// The features of `librocksdb-sys` that [`FLAGS`] corresponds to.
const FEATURES: [&str; 4] = ["bindgen-runtime", "lz4", "lz4-sys", "static"];

/// The compiler flags that the build script of `librocksdb-sys` uses on Linux, with warnings disabled.
const FLAGS: [&str; 19] = [
    "-std=c++20",
    "-O2",
    "-fPIC",
    "-ffunction-sections",
    "-fdata-sections",
    "-w",
    "-include",
    "cstdint",
    "-DNDEBUG=1",
    "-DLZ4=1",
    "-DHAVE_ALIGNED_NEW",
    "-DHAVE_UINT128_EXTENSION",
    "-DOS_LINUX",
    "-DROCKSDB_PLATFORM_POSIX",
    "-DROCKSDB_LIB_IO_POSIX",
    "-DROCKSDB_SCHED_GETCPU_PRESENT",
    "-DROCKSDB_AUXV_GETAUXVAL_PRESENT",
    "-DROCKSDB_FALLOCATE_PRESENT",
    "-DROCKSDB_RANGESYNC_PRESENT",
];

/// The path prefixes of the files that are not compiled. Only API functions that Quorate does not call need
/// them, and the linker drops those. If Quorate starts to call one, the linker reports the missing symbols.
const LEFT_OUT: [&str; 18] = [
    "test_util/transaction_test_util.cc",
    "tools/",
    "utilities/agg_merge/",
    "utilities/backup/",
    "utilities/blob_db/",
    "utilities/cache_dump_load",
    "utilities/checkpoint/",
    "utilities/copy_engine/",
    "utilities/env_mirror.cc",
    "utilities/fault_injection_",
    "utilities/option_change_migration/",
    "utilities/persistent_cache/",
    "utilities/secondary_index/",
    "utilities/simulator_cache/",
    "utilities/sorted_run_builder/",
    "utilities/transactions/lock/",
    "utilities/transactions/pessimistic_",
    "utilities/transactions/write_",
];

/// The path of RocksDB's CRC32C source file, and the source that replaces it.
const CHECKSUMS: (&str, &str) = ("util/crc32c.cc", include_str!("crc32c.cc"));

const COMPILER: &str = "g++";
const LIBRARY: &str = "librocksdb.a";

/// Returns the directory of `librocksdb.a`, for `ROCKSDB_LIB_DIR`. Compiles the library unless it is cached.
pub(crate) fn library() -> Result<PathBuf> {
    let source = Source::find()?;
    let folder = place::cache()?.join("rocksdb").join(source.key()?);
    let library = folder.join(LIBRARY);
    if library.exists() {
        return Ok(folder);
    }
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let lock = File::create(folder.join("lock")).context("cannot create the RocksDB build lock")?;
    lock.lock().context("cannot acquire the RocksDB build lock")?;
    // The previous holder of the lock may have compiled the library.
    if !library.exists() {
        // Compile in a temporary directory, and rename a complete copy into place.
        let work = tempfile::tempdir().context("cannot create a temporary directory")?;
        let copy = folder.join("unfinished");
        fs::copy(source.compile(work.path())?, &copy)
            .and_then(|_| File::open(&copy)?.sync_all())
            .and_then(|()| fs::rename(&copy, &library))
            .with_context(|| format!("cannot write {}", library.display()))?;
    }
    Ok(folder)
}

/// The RocksDB source tree that Cargo has downloaded.
struct Source {
    /// The IDs of the RocksDB and LZ4 packages, which include their versions.
    packages: [String; 2],
    folder: PathBuf,
    lz4_headers: PathBuf,
}

impl Source {
    fn find() -> Result<Self> {
        let arguments = ["--locked", "--format-version=1", "--filter-platform=host-tuple"];
        let output = plain_cargo("metadata", &arguments)?.stderr(Stdio::inherit()).output()?;
        ensure!(output.status.success(), "cargo metadata failed with {}", output.status);
        let metadata: Value =
            serde_json::from_slice(&output.stdout).context("cargo metadata printed no JSON")?;

        let (rocksdb, folder) = package(&metadata, "librocksdb-sys")?;
        let (lz4, lz4_folder) = package(&metadata, "lz4-sys")?;
        let features = all(&metadata["resolve"]["nodes"])
            .find(|node| node["id"] == *rocksdb)
            .map_or(&Value::Null, |node| &node["features"]);
        ensure!(
            *features == Value::from(FEATURES.as_slice()),
            "RocksDB has the features {features}: adapt FEATURES and FLAGS in xtask/src/rocksdb/mod.rs"
        );
        Ok(Self { packages: [rocksdb, lz4], folder, lz4_headers: lz4_folder.join("liblz4/lib") })
    }

    /// Returns the cache key: a digest of all inputs that determine the library.
    fn key(&self) -> Result<String> {
        // `-v` prints the compiler's version, target and configuration.
        let compiler = Command::new(COMPILER).arg("-v").output().context("cannot start g++")?;
        let recipe =
            format!("{:?} {:?} {FLAGS:?} {UNITS} {LEFT_OUT:?} {CHECKSUMS:?}", self.packages, compiler.stderr);
        Ok(format!("{:x}", Sha256::digest(recipe)))
    }

    /// Compiles the library in the directory `work`, and returns its path.
    fn compile(&self, work: &Path) -> Result<PathBuf> {
        say(&format!("compiling RocksDB in {} parts (once, 3 to 7 minutes on 2 cores)", UNITS + 1));
        let units = self.write_units(work)?;
        let objects: Vec<_> = units.iter().map(|unit| unit.with_extension("o")).collect();
        on_all_cores(units, |unit| {
            self.compile_unit(&unit)?;
            say("compiled a part of RocksDB");
            Ok(())
        })?;
        let library = work.join(LIBRARY);
        cargo::run(Command::new("ar").arg("crs").arg(&library).args(objects))?;
        Ok(library)
    }

    /// Writes the translation units, which each include about the same amount of source, and returns their
    /// paths.
    fn write_units(&self, work: &Path) -> Result<Vec<PathBuf>> {
        let files = self.files()?;
        let bytes_total: u64 = files.iter().map(|(_, bytes)| bytes).sum();
        let mut bytes_before = 0;
        let mut units = BTreeMap::<u64, String>::new();
        for (file, bytes) in files {
            *units.entry(bytes_before * UNITS / bytes_total).or_default() += &format!("#include {file:?}\n");
            bytes_before += bytes;
        }
        units.insert(UNITS, CHECKSUMS.1.to_owned());
        let write = |(number, text)| {
            let path = work.join(format!("{number}.cc"));
            fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
            Ok(path)
        };
        units.into_iter().map(write).collect()
    }

    /// Returns the source files to compile, with their sizes in bytes.
    fn files(&self) -> Result<Vec<(PathBuf, u64)>> {
        let list = self.folder.join("rocksdb_lib_sources.txt");
        let list = fs::read_to_string(&list).with_context(|| format!("cannot read {}", list.display()))?;
        list.split_whitespace()
            .filter(|file| *file != CHECKSUMS.0 && !LEFT_OUT.iter().any(|begin| file.starts_with(begin)))
            // The crate ships a pregenerated copy of this file, next to the RocksDB directory.
            .map(|file| if file == "util/build_version.cc" { "../build_version.cc" } else { file })
            .map(|file| {
                let path = self.folder.join("rocksdb").join(file);
                let bytes = path.metadata().with_context(|| format!("cannot read {}", path.display()))?.len();
                Ok((path, bytes))
            })
            .collect()
    }

    fn compile_unit(&self, unit: &Path) -> Result<()> {
        let rocksdb = self.folder.join("rocksdb");
        let headers = [&rocksdb.join("include"), &rocksdb, &self.folder, &self.lz4_headers];
        let status = Command::new(COMPILER)
            .args(FLAGS)
            .args(headers.iter().flat_map(|folder| [Path::new("-I"), folder]))
            .args([Path::new("-c"), unit, Path::new("-o"), &unit.with_extension("o")])
            .status()
            .context("cannot start g++")?;
        ensure!(status.success(), "g++ failed with {status}");
        Ok(())
    }
}

/// Returns a package's ID, which includes its version, and its directory.
fn package(metadata: &Value, name: &str) -> Result<(String, PathBuf)> {
    let find = || {
        let package = all(&metadata["packages"]).find(|package| package["name"] == name)?;
        let manifest = Path::new(package["manifest_path"].as_str()?);
        Some((package["id"].as_str()?.to_owned(), manifest.parent()?.to_owned()))
    };
    find().with_context(|| format!("package {name} not found in cargo metadata"))
}

fn all(values: &Value) -> impl Iterator<Item = &Value> {
    values.as_array().into_iter().flatten()
}
