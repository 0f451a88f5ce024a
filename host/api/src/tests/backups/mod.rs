//! Tests of the `Backups` service, called through the Rust client.

mod exports;
mod isolation;
mod logs;
mod tables;

use super::test_server::{TEST_TIMEOUT, TestServer, serve_with};
use bytes::Bytes;
use quorate_client::{Client, ClientConfig, ClientError, Export, ExportPart, Outcome};
use quorate_guests::Guest;
use quorate_proto::v1::{self, follow_response::Part};
use quorate_replica::{Command, EntryBody};
use quorate_runtime::NodeConfig;

const STORE: &str = "acme/store";
const MEMORY: &str = "acme/memory";
const VALUE_BYTES: usize = 512 * 1024;

/// A store machine that stores each command under its first byte.
fn store_plugin() -> Guest {
    Guest::store().pages(32).apply(
        "(call $put (local.get $ptr) (i32.const 1) (local.get $ptr) (local.get $len))
         (call $ok (local.get $ptr) (i32.const 1))",
    )
}

/// A memory machine whose snapshot is the text `saved`.
fn memory_plugin() -> Guest {
    let ok = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";
    let guest = Guest::memory().module(r#"(data (i32.const 600) "saved")"#);
    guest
        .save(&format!("(call $write (i32.const 600) (i32.const 5)) {ok}"))
        .load(&format!("(call $read (i32.const 5) (i32.const 640)) {ok}"))
}

/// One node with the groups [`STORE`] and [`MEMORY`]. Each snapshot compacts the whole log.
async fn start(configure: impl FnOnce(&mut NodeConfig)) -> (TestServer, Client) {
    let server = serve_with(&[], |config| {
        config.log_margin_entries = 0;
        config.check_interval = None;
        configure(config);
    })
    .await;
    let client = connect(&server);
    client.create_tenant("acme").await.expect("a tenant");
    create(&client, STORE, &store_plugin()).await;
    create(&client, MEMORY, &memory_plugin()).await;
    (server, client)
}

fn connect(server: &TestServer) -> Client {
    Client::lazy([&server.address], ClientConfig::default()).expect("an address").with_deadline(TEST_TIMEOUT)
}

async fn create(client: &Client, name: &str, guest: &Guest) -> v1::Group {
    let plugin = format!("{name}@1");
    client.upload_plugin(&plugin, guest.bytes(), |_| {}).await.expect("a plugin");
    let request = v1::CreateGroupRequest { name: name.to_owned(), plugin, ..Default::default() };
    client.create_group(request).await.expect("a group")
}

/// Submits a command, and returns its log index.
async fn submit(client: &Client, group: &str, command: impl Into<Bytes>) -> u64 {
    let submitted = client.submit(group, command).await.expect("an outcome");
    assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
    submitted.position.index
}

/// Stores `count` large values, and returns the state that an export must have.
async fn fill(client: &Client, count: u8) -> Vec<u8> {
    let mut state = Vec::new();
    for key in 0..count {
        let value = vec![key; VALUE_BYTES];
        for bytes in [&value[..1], &value] {
            state.extend(u32::try_from(bytes.len()).expect("small").to_le_bytes());
            state.extend_from_slice(bytes);
        }
        submit(client, STORE, value).await;
    }
    state
}

async fn replica(client: &Client, group: &str) -> v1::ReplicaStatus {
    client.describe_group(group).await.expect("a group").replica.expect("a replica")
}

async fn begin(client: &Client, name: &str, holder: &str) -> Result<Export, ClientError> {
    let request = v1::ExportRequest { name: name.to_owned(), local: false, holder: holder.to_owned() };
    client.export_group_at(&client.addresses()[0], request).await
}

#[derive(Default)]
struct Exported {
    description: v1::ExportDescription,
    header: Vec<u8>,
    state: Vec<u8>,
    commands: Vec<Bytes>,
    end: v1::LogPosition,
}

impl Exported {
    fn cursor(&self) -> v1::FollowCursor {
        let group = self.description.group.as_ref().expect("a group").id;
        v1::FollowCursor { group, stored: Some(self.end.clone()), wants_entries: true }
    }
}

async fn finish(mut export: Export) -> Result<Exported, ClientError> {
    let mut all = Exported { description: export.description().clone(), ..Exported::default() };
    let mut last = all.description.state.as_ref().expect("a position").index;
    loop {
        match export.next().await? {
            ExportPart::Header(bytes) => all.header.extend_from_slice(&bytes),
            ExportPart::State(bytes) => all.state.extend_from_slice(&bytes),
            ExportPart::Entries(batch) => {
                assert_eq!(batch.first, last + 1);
                last += batch.entries.len() as u64;
                all.commands.extend(commands(&batch));
            }
            ExportPart::End(end) => {
                assert_eq!(end.index, last);
                return Ok(Exported { end, ..all });
            }
        }
    }
}

async fn export(client: &Client, name: &str, holder: &str) -> Exported {
    finish(begin(client, name, holder).await.expect("the export starts")).await.expect("the export completes")
}

fn commands(batch: &v1::LogEntries) -> Vec<Bytes> {
    let commands =
        batch.entries.iter().flat_map(|entry| match EntryBody::decode(&entry.data).expect("an entry") {
            EntryBody::Commands { commands, .. } => commands,
            _ => Vec::new(),
        });
    commands
        .filter_map(|command| if let Command::Apply { bytes, .. } = command { Some(bytes) } else { None })
        .collect()
}

async fn poll(
    client: &Client,
    holder: &str,
    cursors: Vec<v1::FollowCursor>,
) -> Result<Vec<v1::FollowResponse>, ClientError> {
    let request = v1::FollowRequest { holder: holder.to_owned(), cursors };
    let mut stream = client.follow_logs_at(&client.addresses()[0], request).await?;
    let mut responses = Vec::new();
    while let Some(response) = stream.next().await? {
        responses.push(response);
    }
    Ok(responses)
}

async fn follow(client: &Client, holder: &str, cursor: v1::FollowCursor) -> Vec<Part> {
    let responses = poll(client, holder, vec![cursor]).await.expect("an answer");
    responses.into_iter().filter_map(|response| response.part).collect()
}

fn gap(gap: v1::FollowGap) -> [Part; 1] {
    [Part::Gap(gap.into())]
}
