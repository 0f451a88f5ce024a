//! The store keys that `docs/reference/typed.md` specifies.

pub(crate) const ROUTES: &[u8] = b"\xfe\x01";
pub(crate) const DUE_INDEX: &[u8] = b"\xfe\x02";
pub(crate) const SLOTS: &[u8] = b"\xfe\x03";
pub(crate) const DISPATCH_TIME: &[u8] = b"\xfe\x04";
/// The default limit of the store, which also applies to the bounds of a scan.
pub(crate) const KEY_BYTES_MAX: usize = 4096;
const ROW: u8 = 1;
const CALL: u8 = 2;

/// Appends text so that byte order is kept, and no encoding is a prefix of another.
pub(crate) fn push_text(key: &mut Vec<u8>, text: &str) {
    for byte in text.bytes() {
        key.push(byte);
        if byte == 0 {
            key.push(0xff);
        }
    }
    key.extend([0, 1]);
}

pub(crate) fn take_text(key: &mut &[u8]) -> Option<String> {
    let mut text = Vec::new();
    loop {
        let byte = *key.split_off_first()?;
        if byte == 0 && *key.split_off_first()? == 1 {
            return String::from_utf8(text).ok();
        }
        text.push(byte);
    }
}

pub(crate) fn route(route: &str) -> Vec<u8> {
    let mut key = ROUTES.to_vec();
    push_text(&mut key, route);
    key
}

fn in_route(route: &str, kind: u8, name: &str) -> Vec<u8> {
    let mut key = self::route(route);
    key.push(kind);
    push_text(&mut key, name);
    key
}

pub(crate) fn table(route: &str, name: &str) -> Vec<u8> {
    in_route(route, ROW, name)
}

/// The exclusive end of the keys that extend `prefix` by whole parts, none of which starts with `FF`.
pub(crate) fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[0xff]].concat()
}

/// The smallest possible key above `key`.
pub(crate) fn successor(mut key: Vec<u8>) -> Vec<u8> {
    match key.iter().rposition(|byte| *byte != 0xff) {
        Some(last) if key.len() == KEY_BYTES_MAX => {
            key.truncate(last + 1);
            key[last] += 1;
        }
        _ => key.push(0),
    }
    key
}

/// Identifies a scheduled call.
pub(crate) struct CallId {
    pub(crate) route: String,
    pub(crate) id: String,
}

impl CallId {
    pub(crate) fn key(&self) -> Vec<u8> {
        in_route(&self.route, CALL, &self.id)
    }

    pub(crate) fn from_key(key: &[u8]) -> Option<Self> {
        let mut rest = key.strip_prefix(ROUTES)?;
        Some(Self { route: take_text(&mut rest)?, id: take_text(&mut rest.strip_prefix(&[CALL])?)? })
    }

    pub(crate) fn index_key(&self, due_ms: u64) -> Vec<u8> {
        let mut key = [DUE_INDEX, &due_ms.to_be_bytes()].concat();
        push_text(&mut key, &self.route);
        push_text(&mut key, &self.id);
        key
    }

    pub(crate) fn from_index_key(key: &[u8]) -> Option<(u64, Self)> {
        let (due_ms, mut rest) = key.strip_prefix(DUE_INDEX)?.split_first_chunk()?;
        Some((u64::from_be_bytes(*due_ms), Self { route: take_text(&mut rest)?, id: take_text(&mut rest)? }))
    }
}
