//! Fills a `kv` group with a state of a given size.

use futures::{StreamExt, stream};
use quorate_client::Client;

pub(crate) const VALUE_BYTES: u64 = 256 * 1024;
/// The number of concurrent commands while the state is filled.
const PUTS_IN_FLIGHT: usize = 8;

/// Writes `bytes` bytes of values to a group that runs the `kv` plugin.
pub(crate) async fn fill(client: &Client, group: &str, bytes: u64) {
    let put = |(key, value): (usize, String)| async move {
        client.submit(group, format!("put key-{key:08} {value}")).await.expect("acknowledged");
    };
    stream::iter(values(bytes).enumerate()).map(put).buffer_unordered(PUTS_IN_FLIGHT).collect::<()>().await;
}

/// Returns the values that `fill` writes for a state of this size.
pub(crate) fn values(bytes: u64) -> impl Iterator<Item = String> {
    (0..bytes / VALUE_BYTES).map(value)
}

/// Returns pseudorandom hex digits, seeded by `key`, so that the value compresses poorly.
fn value(key: u64) -> String {
    let mut state = key.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut text = String::with_capacity(usize::try_from(VALUE_BYTES).unwrap_or(0));
    while (text.len() as u64) < VALUE_BYTES {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        text.push_str(&format!("{state:016x}"));
    }
    text
}
