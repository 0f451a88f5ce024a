//! Reads and writes Nacos' two export formats, in which each configuration is the file `GROUP/DATA_ID`. The
//! rules match those of `console/src/nacos/archive`.

mod files;
mod metadata;
#[cfg(test)]
mod tests;
mod yaml;

pub(crate) use metadata::Attributes;

use crate::fields::contains_token;
use crate::refusal::{Refusal, RefusalKind};
use metadata::Metadata;
use nacos_rules::config::{CONTENT_BYTES_MAX, ConfigName, Head};

/// The limit on an archive, packed or unpacked.
pub(crate) const ARCHIVE_BYTES_MAX: usize = 64 * 1024 * 1024;
const CONFIGS_MAX: usize = 10_000;

const NOT_UTF_8: &str = "the file is not UTF-8; save it as UTF-8, and pack it again";
const ENCRYPTED: &str = "encrypted configurations cannot be transferred in an archive";

/// The format of an archive's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Current,
    /// Stores only application names.
    Legacy,
}

impl Format {
    fn file_name(self) -> &'static str {
        match self {
            Self::Current => ".metadata.yml",
            Self::Legacy => ".meta.yml",
        }
    }
}

/// A valid configuration in an archive.
#[derive(Debug)]
pub(crate) struct Item {
    pub(crate) config: ConfigName,
    pub(crate) attributes: Attributes,
    pub(crate) content: String,
}

/// The result of reading an archive.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// Ordered by path.
    pub(crate) items: Vec<Item>,
    /// The path of each unusable file, with the reason.
    pub(crate) refused: Vec<(String, String)>,
}

/// Fails if an archive, or a selection to export, is too large.
pub(crate) fn check_limits(configs: usize, bytes: u64) -> Result<(), Refusal> {
    if configs > CONFIGS_MAX || bytes > ARCHIVE_BYTES_MAX as u64 { Err(too_large()) } else { Ok(()) }
}

fn too_large() -> Refusal {
    RefusalKind::TooLarge.with_message(format!(
        "an archive is limited to {CONFIGS_MAX} configurations and {ARCHIVE_BYTES_MAX} bytes; split it into \
         smaller sets"
    ))
}

fn path_of(config: &ConfigName) -> String {
    format!("{}/{}", config.group, config.data_id)
}

/// Reads an archive in either format, as configurations of `namespace`.
///
/// # Errors
/// If the archive as a whole is unreadable, empty or too large.
pub(crate) fn read(zip: &[u8], namespace: &str) -> Result<Contents, Refusal> {
    let mut files = files::unpack(zip)?;
    let mut metadata = Metadata::take(&mut files)?;
    check_limits(files.len(), zip.len() as u64)?;
    if files.is_empty() {
        return Err(RefusalKind::Invalid.with_message("the archive contains no configurations"));
    }
    let mut contents = Contents::default();
    for (path, bytes) in files {
        match read_item(namespace, &path, bytes, &mut metadata) {
            Ok(item) => contents.items.push(item),
            Err(reason) => contents.refused.push((path, reason)),
        }
    }
    contents.refused.extend(metadata.into_unclaimed());
    Ok(contents)
}

fn read_item(namespace: &str, path: &str, bytes: Vec<u8>, metadata: &mut Metadata) -> Result<Item, String> {
    let (false, &[group, data_id]) = (path.starts_with('/'), &path.split('/').collect::<Vec<_>>()[..]) else {
        return Err("the path does not have the form GROUP/DATA_ID".to_owned());
    };
    // A stray file beside an export's directory would otherwise turn that into a group.
    if [Format::Current, Format::Legacy].iter().any(|format| format.file_name() == data_id) {
        return Err(
            "the metadata file must be at the top of the archive; pack the directory's content".to_owned()
        );
    }
    let config = ConfigName { namespace: namespace.into(), group: group.into(), data_id: data_id.into() };
    let attributes = metadata.claim(&config)?;
    config.check()?;
    // UTF-16 without a byte order mark can be valid UTF-8.
    let content = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0')).ok_or(NOT_UTF_8)?;
    if contains_token(path) {
        Err("the name contains a token".to_owned())
    } else if data_id.starts_with("cipher-") {
        // Nacos exports these decrypted.
        Err(ENCRYPTED.to_owned())
    } else if !(1..=CONTENT_BYTES_MAX).contains(&content.len()) {
        Err(format!("the content must have 1 to {CONTENT_BYTES_MAX} bytes"))
    } else {
        Ok(Item { config, attributes, content })
    }
}

fn export_obstacle(Head { config, about, .. }: &Head, format: Format) -> Option<&'static str> {
    let app = about.app.as_deref().unwrap_or_default();
    if !about.encrypted_data_key.is_empty() {
        Some(ENCRYPTED)
    } else if [&config.group, &config.data_id].iter().any(|part| matches!(part.as_str(), "." | "..")) {
        Some("the name is not a safe file name")
    } else if format == Format::Legacy && app.contains(['=', '|', '\r', '\n']) {
        Some("the legacy format cannot store its application name")
    } else {
        None
    }
}

/// Packs configurations with their contents.
///
/// # Errors
/// If they exceed the limits, or the format cannot represent one of them.
pub(crate) fn write(configs: &[(Head, String)], format: Format) -> Result<Vec<u8>, Refusal> {
    let mut files = Vec::new();
    for (head, content) in configs {
        let path = path_of(&head.config);
        if let Some(reason) = export_obstacle(head, format) {
            return Err(RefusalKind::Invalid
                .with_message(format!("cannot export {path}: {reason}; exclude it with a filter or 'ids'")));
        }
        files.push((path, content.as_bytes()));
    }
    let metadata = metadata::write(configs.iter().map(|(head, _)| head), format)?;
    // Nacos rejects an empty metadata file.
    if !metadata.is_empty() {
        files.push((format.file_name().to_owned(), metadata.as_bytes()));
    }
    let zip = files::pack(&files).map_err(|error| {
        RefusalKind::Internal.with_message(format!("failed to pack the archive: {error}"))
    })?;
    let unpacked_bytes: usize = files.iter().map(|(_, bytes)| bytes.len()).sum();
    check_limits(configs.len(), unpacked_bytes.max(zip.len()) as u64)?;
    Ok(zip)
}
