//! Reads token and password files, tolerating the byte-order marks and line endings that editors add.

use std::{
    fs::File,
    io::{self, ErrorKind, Read},
    path::Path,
};

/// The size limit of a token or password file.
const FILE_BYTES_MAX: u64 = 4096;

/// The byte-order marks of UTF-8, and of UTF-16 in both byte orders.
const UTF_8_BOM: &[u8] = "\u{feff}".as_bytes();
const UTF_16_BOMS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// Reads a file's text, without a leading byte-order mark or trailing whitespace.
///
/// # Errors
/// If the file cannot be read, is too large, or is not UTF-8.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(invalid(format!("the file is larger than {FILE_BYTES_MAX} bytes")));
    }
    decode(&bytes).map(str::to_owned)
}

fn decode(bytes: &[u8]) -> io::Result<&str> {
    if UTF_16_BOMS.iter().any(|bom| bytes.starts_with(bom)) || bytes.contains(&0) {
        return Err(invalid("the file is encoded in UTF-16; convert it to UTF-8".to_owned()));
    }
    let bytes = bytes.strip_prefix(UTF_8_BOM).unwrap_or(bytes);
    str::from_utf8(bytes).map(str::trim_end).map_err(|_| invalid("the file is not valid UTF-8".to_owned()))
}

fn invalid(message: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_and_line_endings_are_stripped() {
        for saved in ["a b", "a b\n", "a b\r\n", "\u{feff}a b\r\n"] {
            assert_eq!(decode(saved.as_bytes()).expect("text"), "a b", "{saved:?}");
        }
    }

    #[test]
    fn text_that_is_not_utf8_is_refused_and_utf16_is_named_in_error() {
        let encode = |to_bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}a b".encode_utf16().flat_map(to_bytes).collect()
        };
        for wide in [encode(u16::to_le_bytes), encode(u16::to_be_bytes)] {
            let error = decode(&wide).expect_err("not in UTF-8");
            assert!(error.to_string().contains("UTF-16"), "{error}");
            assert_eq!(decode(&wide[2..]).expect_err("no byte-order mark").to_string(), error.to_string());
        }
        assert!(decode(b"caf\xe9").is_err());
    }
}
