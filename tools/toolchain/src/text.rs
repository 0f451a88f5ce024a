//! Reads hand-written text files, such as manifests.

use crate::error::BuildError;
use std::fs;
use std::io;
use std::path::Path;

/// Reads a UTF-8 file. Some editors save another encoding, so the error includes a remedy, unlike that of the
/// standard library.
pub(crate) fn read(path: &Path) -> Result<String, BuildError> {
    // Refuse NUL characters, because UTF-16 without a byte-order mark can be valid UTF-8.
    let without_nul =
        |text: String| if text.contains('\0') { Err(io::ErrorKind::InvalidData.into()) } else { Ok(text) };
    fs::read_to_string(path).and_then(without_nul).map_err(|error| {
        let source = match error.kind() {
            io::ErrorKind::InvalidData => {
                io::Error::new(error.kind(), "the file is not valid UTF-8; save it as UTF-8")
            }
            _ => error,
        };
        BuildError::Io { operation: "read", path: path.to_path_buf(), source }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_file_is_refused_with_a_remedy() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("quorate.toml");
        let utf16: Vec<u8> = "\u{feff}[plugin]\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(&path, &utf16[2..]).unwrap();
        assert!(read(&path).unwrap_err().to_string().contains("not valid UTF-8"));
        fs::write(&path, utf16).unwrap();
        let error = read(&path).unwrap_err().to_string();
        assert!(error.ends_with("quorate.toml: the file is not valid UTF-8; save it as UTF-8"), "{error}");
        fs::write(&path, "[plugin]\n").unwrap();
        assert_eq!(read(&path).unwrap(), "[plugin]\n");
    }
}
