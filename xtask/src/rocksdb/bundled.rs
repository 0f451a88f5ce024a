//! Compiles the RocksDB source that `librocksdb-sys` bundles, once for all profiles, as a unity build.
//!
//! The `librocksdb-sys` crate compiles 343 files separately, each of which parses the same headers and
//! instantiates the same templates. Combining them into a few large translation units takes a fifth of the
//! CPU time.

use crate::{
    cargo::{self, plain_cargo, print_progress},
    parallel::for_each_parallel,
    paths,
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
const UNIT_COUNT: u64 = 4;

/// The features of `librocksdb-sys` that [`FLAGS`] corresponds to.
const FEATURES: [&str; 4] = ["bindgen-runtime", "lz4", "lz4-sys", "static"];

/// The compiler flags that the build script of `librocksdb-sys` uses on Linux, without warnings and without
/// speculative devirtualization.
const FLAGS: [&str; 20] = [
    "-std=c++20",
    "-O2",
    "-fPIC",
    "-ffunction-sections",
    "-fdata-sections",
    // A guess at the target of a virtual call would keep unused code, which needs the files of `EXCLUDED_PREFIXES`.
    "-fno-devirtualize-speculatively",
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
const EXCLUDED_PREFIXES: [&str; 18] = [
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
const CRC32C_OVERRIDE: (&str, &str) = ("util/crc32c.cc", include_str!("crc32c.cc"));

const COMPILER: &str = "g++";
const LIBRARY: &str = "librocksdb.a";

pub(super) fn is_compiled() -> Result<bool> {
    Ok(Source::find()?.output_directory()?.join(LIBRARY).exists())
}

/// Returns the directory of `librocksdb.a`, for `ROCKSDB_LIB_DIR`. Compiles the library unless it is cached.
pub(super) fn library() -> Result<PathBuf> {
    let source = Source::find()?;
    let directory = source.output_directory()?;
    let library = directory.join(LIBRARY);
    if library.exists() {
        return Ok(directory);
    }
    fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let lock = File::create(directory.join("lock")).context("cannot create the RocksDB build lock")?;
    lock.lock().context("cannot acquire the RocksDB build lock")?;
    // The previous holder of the lock may have compiled the library.
    if !library.exists() {
        // Compile in a temporary directory, and rename a complete copy into place.
        let work = tempfile::tempdir().context("cannot create a temporary directory")?;
        let copy = directory.join("unfinished");
        fs::copy(source.compile(work.path())?, &copy)
            .and_then(|_| File::open(&copy)?.sync_all())
            .and_then(|()| fs::rename(&copy, &library))
            .with_context(|| format!("cannot write {}", library.display()))?;
    }
    Ok(directory)
}

/// The RocksDB source tree that Cargo has downloaded.
struct Source {
    /// The IDs of the RocksDB and LZ4 packages, which include their versions.
    packages: [String; 2],
    directory: PathBuf,
    lz4_headers: PathBuf,
}

impl Source {
    fn find() -> Result<Self> {
        let arguments = ["--locked", "--format-version=1", "--filter-platform=host-tuple"];
        let output = plain_cargo("metadata", &arguments)?.stderr(Stdio::inherit()).output()?;
        ensure!(output.status.success(), "cargo metadata failed with {}", output.status);
        let metadata: Value =
            serde_json::from_slice(&output.stdout).context("cargo metadata printed no JSON")?;

        let (rocksdb, directory) = package(&metadata, "librocksdb-sys")?;
        let (lz4, lz4_directory) = package(&metadata, "lz4-sys")?;
        let features = elements(&metadata["resolve"]["nodes"])
            .find(|node| node["id"] == *rocksdb)
            .map_or(&Value::Null, |node| &node["features"]);
        ensure!(
            *features == Value::from(FEATURES.as_slice()),
            "RocksDB has the features {features}: adapt FEATURES and FLAGS in xtask/src/rocksdb/bundled.rs"
        );
        Ok(Self { packages: [rocksdb, lz4], directory, lz4_headers: lz4_directory.join("liblz4/lib") })
    }

    /// Returns the library's directory in the cache, which is named after a digest of all its inputs.
    fn output_directory(&self) -> Result<PathBuf> {
        // `-v` prints the compiler's version, target and configuration.
        let compiler = Command::new(COMPILER).arg("-v").output().context("cannot start g++")?;
        let recipe = format!(
            "{:?} {:?} {FLAGS:?} {UNIT_COUNT} {EXCLUDED_PREFIXES:?} {CRC32C_OVERRIDE:?}",
            self.packages, compiler.stderr
        );
        Ok(paths::cache()?.join("rocksdb").join(format!("{:x}", Sha256::digest(recipe))))
    }

    /// Compiles the library in the directory `work`, and returns its path.
    fn compile(&self, work: &Path) -> Result<PathBuf> {
        print_progress(&format!(
            "compiling RocksDB in {} parts (once, 3 to 7 minutes on 2 cores)",
            UNIT_COUNT + 1
        ));
        let units = self.write_units(work)?;
        let objects: Vec<_> = units.iter().map(|unit| unit.with_extension("o")).collect();
        for_each_parallel(units, |unit| {
            self.compile_unit(&unit)?;
            print_progress("compiled a part of RocksDB");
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
            *units.entry(bytes_before * UNIT_COUNT / bytes_total).or_default() +=
                &format!("#include {file:?}\n");
            bytes_before += bytes;
        }
        units.insert(UNIT_COUNT, CRC32C_OVERRIDE.1.to_owned());
        let write = |(number, text)| {
            let path = work.join(format!("{number}.cc"));
            fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
            Ok(path)
        };
        units.into_iter().map(write).collect()
    }

    /// Returns the source files to compile, with their sizes in bytes.
    fn files(&self) -> Result<Vec<(PathBuf, u64)>> {
        let list = self.directory.join("rocksdb_lib_sources.txt");
        let list = fs::read_to_string(&list).with_context(|| format!("cannot read {}", list.display()))?;
        list.split_whitespace()
            .filter(|file| {
                *file != CRC32C_OVERRIDE.0 && !EXCLUDED_PREFIXES.iter().any(|prefix| file.starts_with(prefix))
            })
            // The crate ships a pregenerated copy of this file, next to the RocksDB directory.
            .map(|file| if file == "util/build_version.cc" { "../build_version.cc" } else { file })
            .map(|file| {
                let path = self.directory.join("rocksdb").join(file);
                let bytes = path.metadata().with_context(|| format!("cannot read {}", path.display()))?.len();
                Ok((path, bytes))
            })
            .collect()
    }

    fn compile_unit(&self, unit: &Path) -> Result<()> {
        let rocksdb = self.directory.join("rocksdb");
        let headers = [&rocksdb.join("include"), &rocksdb, &self.directory, &self.lz4_headers];
        let status = Command::new(COMPILER)
            .args(FLAGS)
            .args(headers.iter().flat_map(|directory| [Path::new("-I"), directory]))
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
        let package = elements(&metadata["packages"]).find(|package| package["name"] == name)?;
        let manifest = Path::new(package["manifest_path"].as_str()?);
        Some((package["id"].as_str()?.to_owned(), manifest.parent()?.to_owned()))
    };
    find().with_context(|| format!("package {name} not found in cargo metadata"))
}

fn elements(values: &Value) -> impl Iterator<Item = &Value> {
    values.as_array().into_iter().flatten()
}
