//! Creates groups in bulk.

use futures::{StreamExt, stream};
use quorate_client::{Client, CreateGroupRequest};

/// The number of concurrent creation requests.
const IN_FLIGHT: usize = 32;

/// Creates the named groups, which run `plugin` and have the default placement.
pub(crate) async fn create(client: &Client, plugin: &str, names: impl IntoIterator<Item = String>) {
    let create = |name: String| async move {
        let request = CreateGroupRequest { name, plugin: plugin.to_owned(), ..CreateGroupRequest::default() };
        client.create_group(request).await.expect("created");
    };
    stream::iter(names).map(create).buffer_unordered(IN_FLIGHT).collect::<()>().await;
}
