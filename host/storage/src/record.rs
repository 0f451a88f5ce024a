//! The envelope of every stored record: a format version, a checksum and the payload.
//!
//! The checksum also covers the key, so that a record is never mistaken for that of another key.

/// The format version of the envelope and its payload.
pub(crate) const RECORD_FORMAT: u8 = 1;
/// The header: one byte for the format, four for the checksum.
pub(crate) const HEADER_BYTES: usize = 5;

/// Builds the record for `key`, whose payload is the concatenation of `parts`.
pub(crate) fn seal(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let mut record = Vec::with_capacity(HEADER_BYTES + parts.iter().map(|part| part.len()).sum::<usize>());
    record.extend_from_slice(&header(key, parts));
    for part in parts {
        record.extend_from_slice(part);
    }
    record
}

/// Returns the header that precedes `parts` in the record for `key`.
pub(crate) fn header(key: &[u8], parts: &[&[u8]]) -> [u8; HEADER_BYTES] {
    let [a, b, c, d] = checksum(RECORD_FORMAT, key, parts).to_le_bytes();
    [RECORD_FORMAT, a, b, c, d]
}

/// Validates the record for `key`, and returns its payload or a description of the problem.
pub(crate) fn unseal<'a>(key: &[u8], record: &'a [u8]) -> Result<&'a [u8], String> {
    let Some((&[format, a, b, c, d], payload)) = record.split_first_chunk::<HEADER_BYTES>() else {
        return Err(format!("a record of {} bytes is too short", record.len()));
    };
    if checksum(format, key, &[payload]) != u32::from_le_bytes([a, b, c, d]) {
        return Err("a record does not match its checksum".into());
    }
    if format != RECORD_FORMAT {
        return Err(format!(
            "a record has format {format}, and this version of Quorate reads format {RECORD_FORMAT}; run the version that wrote it"
        ));
    }
    Ok(payload)
}

fn checksum(format: u8, key: &[u8], parts: &[&[u8]]) -> u32 {
    let mut checksum = crc32c::crc32c_append(crc32c::crc32c(&[format]), key);
    for part in parts {
        checksum = crc32c::crc32c_append(checksum, part);
    }
    checksum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksummed_record_round_trips() {
        let record = seal(b"key", &[b"one", b"", b"two"]);
        assert_eq!(unseal(b"key", &record), Ok(b"onetwo".as_slice()));
        assert_eq!(unseal(b"", &seal(b"", &[])), Ok(b"".as_slice()));
    }

    #[test]
    fn record_fails_verification_when_read_under_another_key() {
        let record = seal(b"key", &[b"payload"]);
        assert!(unseal(b"kez", &record).is_err());
        assert!(unseal(b"", &record).is_err());
    }

    #[test]
    fn bit_flips_and_truncation_are_detected() {
        let record = seal(b"key", &[b"payload"]);
        for byte in 0..record.len() {
            for bit in 0..8 {
                let mut damaged = record.clone();
                damaged[byte] ^= 1 << bit;
                assert!(unseal(b"key", &damaged).is_err(), "bit {bit} of byte {byte}");
            }
            assert!(unseal(b"key", &record[..byte]).is_err(), "truncated at {byte}");
        }
    }

    #[test]
    fn newer_record_format_is_reported() {
        let payload: &[u8] = b"payload";
        let mut record = vec![RECORD_FORMAT + 1];
        record.extend_from_slice(&checksum(RECORD_FORMAT + 1, b"key", &[payload]).to_le_bytes());
        record.extend_from_slice(payload);
        let error = unseal(b"key", &record).unwrap_err();
        assert!(error.contains("format 2"), "{error}");
    }
}
