//! A state as large as one likes.

use futures::{StreamExt, stream};
use quorate_client::Client;

/// The size of a value.
pub(crate) const VALUE_BYTES: u64 = 256 * 1024;
/// Commands that are under way while the state is made.
const PUTS_IN_FLIGHT: usize = 8;

/// Has a group that runs the plugin `kv` hold so many bytes.
pub(crate) async fn make(client: &Client, group: &str, bytes: u64) {
    let put = |(key, value): (usize, String)| async move {
        client.submit(group, format!("put key-{key:08} {value}")).await.expect("acknowledged");
    };
    stream::iter(values(bytes).enumerate()).map(put).buffer_unordered(PUTS_IN_FLIGHT).collect::<()>().await;
}

/// The values that such a state has.
pub(crate) fn values(bytes: u64) -> impl Iterator<Item = String> {
    (0..bytes / VALUE_BYTES).map(value)
}

/// Bytes that do not compress, as letters.
fn value(key: u64) -> String {
    let mut number = key.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut text = String::with_capacity(usize::try_from(VALUE_BYTES).unwrap_or(0));
    while (text.len() as u64) < VALUE_BYTES {
        number ^= number << 13;
        number ^= number >> 7;
        number ^= number << 17;
        text.push_str(&format!("{number:016x}"));
    }
    text
}
