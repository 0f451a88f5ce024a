//! Writes a generated client or stub to a file.

use quorate_command::failure::Failure;
use quorate_proto::reason;
use quorate_schema::{
    Description,
    generate::{HEADER, Language, Options, generate, generate_stub},
    naming::{is_identifier, pascal_case},
};
use std::{
    ffi::OsStr,
    fs::{self, File, Permissions},
    io::{self, Read, Write},
    os::unix::fs::PermissionsExt,
    path::{self, Path, PathBuf},
};

/// The mode of a new file before the umask applies. Temporary files are private by default.
const FILE_MODE: u32 = 0o666;
/// The number of bytes at the start of a Go file that are searched for its package clause.
const GO_PREAMBLE_BYTES_MAX: usize = 64 << 10;

/// The kind of generated code.
#[derive(Clone, Copy, Debug)]
pub enum ClientKind {
    /// For a program that uses a client library.
    Client,
    /// For a typed plugin that sends messages.
    Stub,
}

/// The destination of a generated client, with options that are valid for its language.
#[derive(Clone, Debug)]
pub struct ClientFile {
    path: PathBuf,
    kind: ClientKind,
    language: Language,
    /// The name of the client's type. If `None`, it is derived from the plugin's name.
    name: Option<String>,
    package: Option<String>,
}

impl ClientFile {
    /// Derives the language, the package and the name of a Java class from `path`.
    pub fn new(path: &Path, kind: ClientKind) -> Result<Self, Failure> {
        Self::with_options(path, kind, None, None, None)
    }

    /// Like [`Self::new`], but derives only the settings that are `None`.
    pub fn with_options(
        path: &Path,
        kind: ClientKind,
        language: Option<Language>,
        name: Option<String>,
        package: Option<String>,
    ) -> Result<Self, Failure> {
        let language = language.or_else(|| path.extension()?.to_str()?.parse().ok()).ok_or_else(|| {
            Failure::usage(format!("cannot determine the language of {}", path.display()))
                .remedy("use a file name that ends with .rs, .ts, .py, .go or .java")
        })?;
        let path = path::absolute(path).map_err(|error| write_failure(path, &error))?;
        let name = name.or_else(|| (language == Language::Java).then(|| client_name(&file_name(&path))));
        if let Some(name) =
            name.as_ref().filter(|name| language == Language::Java && **name != file_name(&path))
        {
            return Err(Failure::usage(format!("the Java class {name} must be in a file named {name}.java"))
                .remedy("rename the file"));
        }
        let package = package.or_else(|| package_of(&path, language));
        let file = Self { path, kind, language, name, package };
        // Report invalid options now, before a slow build or compilation.
        file.source(&Description::default(), "example")?;
        Ok(file)
    }

    fn source(&self, description: &Description, plugin_name: &str) -> Result<String, Failure> {
        source(description, self.kind, self.language, self.name.clone(), self.package.as_deref(), plugin_name)
    }

    /// Replaces the file atomically unless it is up to date, and returns whether it changed.
    ///
    /// # Errors
    /// Fails if the file cannot be written, or has content that was not generated.
    pub fn write(&self, description: &Description, plugin_name: &str) -> Result<bool, Failure> {
        let source = self.source(description, plugin_name)?;
        let path = self.path.canonicalize().unwrap_or_else(|_| self.path.clone());
        let current = read_prefix(&path, source.len() + 1).map_err(|error| write_failure(&path, &error))?;
        if current == source.as_bytes() {
            return Ok(false);
        }
        if !current.is_empty() && !String::from_utf8_lossy(&current).contains(HEADER) {
            return Err(Failure::new(
                reason::FILE_FAILED,
                format!("refusing to overwrite {}", path.display()),
            )
            .cause("the file is not a generated client")
            .remedy("delete the file, or choose another name"));
        }
        replace(&path, &source).map_err(|error| write_failure(&path, &error))?;
        Ok(true)
    }
}

/// Generates a client, which is named after the plugin unless `name` is set.
pub fn source(
    description: &Description,
    kind: ClientKind,
    language: Language,
    name: Option<String>,
    package: Option<&str>,
    plugin_name: &str,
) -> Result<String, Failure> {
    let generate = match kind {
        ClientKind::Client => generate,
        ClientKind::Stub => generate_stub,
    };
    let named =
        |name| generate(description, language, &Options { name, package: package.map(str::to_owned) });
    match name {
        Some(name) => named(name),
        // The language may reserve the plugin's name.
        None => named(client_name(plugin_name)).or_else(|_| named(client_name(plugin_name) + "Client")),
    }
    .map_err(|problem| {
        Failure::usage(problem)
            .remedy("change --lang, --name or --package, or the path from which they are derived")
    })
}

/// Returns the last component of `path`, without its extension.
pub fn file_name(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

fn client_name(name: &str) -> String {
    if is_identifier(name) && name.starts_with(char::is_uppercase) {
        name.to_owned()
    } else {
        pascal_case(name)
    }
}

/// Returns the package that the language's conventions give to a file at `path`.
fn package_of(path: &Path, language: Language) -> Option<String> {
    let directory = path.parent()?;
    let package = match language {
        Language::Go => return go_package(directory),
        Language::Java => {
            let root = directory
                .ancestors()
                .find(|root| root.ends_with("main/java") || root.ends_with("test/java"))?;
            directory.strip_prefix(root).ok()?.to_str()?.replace('/', ".")
        }
        _ => return None,
    };
    package.split('.').all(is_identifier).then_some(package)
}

/// Returns the package of the Go files in `directory`, or else the directory's name.
fn go_package(directory: &Path) -> Option<String> {
    let files = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let packages = files.filter(|file| file.extension() == Some(OsStr::new("go"))).filter_map(|file| {
        let start = read_prefix(&file, GO_PREAMBLE_BYTES_MAX).ok()?;
        let start = String::from_utf8_lossy(&start);
        let mut lines =
            start.trim_start_matches('\u{feff}').lines().take_while(|line| *line != "//go:build ignore");
        Some(lines.find_map(|line| line.strip_prefix("package "))?.split_whitespace().next()?.to_owned())
    });
    let declared = packages.filter(|package| !package.ends_with("_test")).min();
    declared.or_else(|| Some(pascal_case(directory.file_name()?.to_str()?).to_lowercase()))
}

/// Reads at most `bytes_max` of a regular file. A missing file counts as empty.
fn read_prefix(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    if path.is_file() {
        File::open(path)?.take(bytes_max as u64).read_to_end(&mut start)?;
    } else if path.exists() {
        return Err(io::Error::other("not a regular file"));
    }
    Ok(start)
}

fn replace(path: &Path, source: &str) -> io::Result<()> {
    let directory = path.parent().unwrap_or(path);
    fs::create_dir_all(directory)?;
    let mut file =
        tempfile::Builder::new().permissions(Permissions::from_mode(FILE_MODE)).tempfile_in(directory)?;
    file.write_all(source.as_bytes())?;
    file.persist(path)?;
    Ok(())
}

fn write_failure(path: &Path, error: &io::Error) -> Failure {
    Failure::new(reason::FILE_FAILED, format!("failed to write {}: {error}", path.display()))
        .remedy("specify a file in a writable directory")
}
