//! Uses every feature that stores something, and checks the results later, under another release.
//!
//! Add each released feature here. Whatever the new release writes for it before finalization, the previous one must read.

use super::Upgrade;
use crate::data::{Release, archive};
use quorate_end_to_end::wait;
use std::{fs, path::Path};

/// Commands that use each feature. `T` stands for the tenant, and quotes group words into one argument.
const WRITES: &[&str] = &[
    "tenant create T",
    "tenant quota T --groups 20",
    "token create writer --tenant T --role write --out T.token",
    "plugin upload T/kv@1 kv.wasm",
    "plugin upload T/kv@2 kv.wasm",
    "plugin upload T/probe@1 probe.wasm",
    "group create T/users --plugin T/kv@1 --ordered --split-at m",
    "group keep-events T/users --for 1h",
    "consumer create T/users billing",
    "submit T/users --key ada --idempotency-key first 'merge ada 1'",
    "submit T/users --key kim --once 'merge kim 2'",
    "group split T/users --at g",
    "group merge T/users --at m",
    "group snapshot T/users",
    "group create T/typed --plugin T/probe@1",
    "group set T/typed --limit fuel_per_command=400000000",
    "call T/typed add name=n amount=3 --idempotency-key first --token-file T.token",
    "call T/typed plan route=r id=later at=2100-01-01T00:00:00Z",
    "group snapshot T/typed",
    "call T/typed add name=n amount=4",
    "group create T/plain --plugin T/kv@1",
    "submit T/plain 'put key value'",
    "group upgrade T/plain T/kv@2",
    "group placement T/plain --pin",
    "group fork T/plain T/copy",
    "group delete T/copy",
    "node label 1 T=yes",
    "backup create T.archive --tenant T --no-encryption",
];

/// Repeatable commands that check the results, each with a substring of its expected output.
const READS: &[(&str, &str)] = &[
    ("submit T/users --key ada --idempotency-key first 'merge ada 1' --output json", "\"repeated\":true"),
    ("query T/users --key ada 'get ada' --output json", "\"reply\":\"1\""),
    ("query T/users --key kim 'get kim' --output json", "\"reply\":\"2\""),
    ("watch T/users --consumer billing --count 2 --for 2min", "kim"),
    ("group list --tenant T", "2 ordered ranges"),
    ("call T/typed add name=n amount=3 --idempotency-key first --token-file T.token", "3"),
    ("call T/typed add name=n amount=0", "7"),
    ("query T/plain 'get key'", "value"),
    ("group history T/plain", "T/kv@2"),
    ("group list --all --tenant T", "T/copy"),
    ("node label 1", "T=yes"),
    ("backup verify T.archive --no-encryption --replay --output json", "matched_digests"),
];

/// Like [`WRITES`], for the features of 0.4.0. The JWT's issuer and audience are those of its released data.
const WRITES_SINCE_0_4: &[&str] = &[
    "call T/typed fillOrders route=r start=0 count=5",
    "issuer create T/login --issuer https://id.example.com --audience bank --keys keys.json --groups T/typed",
    "call T/typed note text=remembered --token-file ada.jwt",
    "token create gateway --tenant T --role gateway",
    "token create team --tenant T --namespace dev:write",
    "tenant allow --from test/* --to T/*",
    "group create T/sender --plugin T/probe@1",
    "group placement T/sender --replicas 3",
    "call T/sender forward route=r id=sent group=typed kind=add amount=5",
    "group create T/held --plugin T/probe@1",
    "group outbox T/held --hold",
    "call T/held forward route=r id=held group=typed kind=add amount=6",
    "group snapshot T/held",
    "call T/held fetch route=r id=call endpoint=payments method=POST path=/ body=b",
    "backup create T.archive --tenant T --no-encryption",
];

const READS_SINCE_0_4: &[(&str, &str)] = &[
    ("call T/typed orderByCode route=r code=c3", "s3"),
    ("table scan T/typed orders --index byStatus", "c4"),
    ("call T/typed profile --token-file ada.jwt", "remembered"),
    ("token list --tenant T", "gateway"),
    ("token list --tenant T --output json", "\"dev\""),
    ("tenant grants T", "test/*"),
    ("call T/typed add name=sent amount=0", "5"),
    ("call T/sender list route=r", "applied 5"),
    ("group outbox T/held --output json", "\"held\":true"),
    ("group outbox T/held", "endpoint:payments"),
];

/// Puts the files that the commands name into the cluster's directory.
pub(super) fn prepare(upgrade: &Upgrade, probe: &Path) {
    let (directory, released) = (upgrade.cluster.directory(), archive::unpack(Release::V0_4));
    fs::copy(probe, directory.join("probe.wasm")).unwrap();
    for file in ["keys.json", "ada.jwt"] {
        fs::copy(released.path().join("one/n1").join(file), directory.join(file)).unwrap();
    }
}

async fn wait_for_reply(upgrade: &Upgrade, program: &Path, tenant: &str, sender: &str, total: u32) {
    wait::until("the message's callback has run", async || {
        let rows = run(upgrade, program, tenant, &format!("call T/{sender} list route=r"));
        if rows.contains(&format!("applied {total}")) { Ok(()) } else { Err(rows) }
    })
    .await;
}

fn run(upgrade: &Upgrade, program: &Path, tenant: &str, line: &str) -> String {
    let line = line.replace(" T", &format!(" {tenant}"));
    let parts = line.split('\'').enumerate();
    let words = parts.flat_map(
        |(index, part)| if index % 2 == 1 { vec![part] } else { part.split_whitespace().collect() },
    );
    let timeout = (!line.starts_with("backup verify")).then_some("--timeout=2min");
    upgrade.run_program(program, &words.chain(timeout).collect::<Vec<_>>())
}

/// Uses the features of `release` in a new tenant, with the command line `program`.
pub(super) async fn write(upgrade: &Upgrade, release: Release, program: &Path, tenant: &str) {
    for line in WRITES {
        run(upgrade, program, tenant, line);
    }
    if release >= Release::V0_4 {
        for line in WRITES_SINCE_0_4 {
            run(upgrade, program, tenant, line);
        }
        wait_for_reply(upgrade, program, tenant, "sender", 5).await;
        println!("tenant {tenant}: used indexes, an issuer, messages and a held outbox");
    }
    // Replicas of different releases must compute the same state.
    upgrade.assert_replicas_agree(tenant).await;
    println!(
        "tenant {tenant}: used ranges, consumers, idempotency keys, a typed plugin, tokens, a fork and a backup"
    );
}

/// Checks the results of [`write`].
pub(super) fn check(upgrade: &Upgrade, release: Release, program: &Path, tenant: &str) {
    let since_0_4 = if release >= Release::V0_4 { READS_SINCE_0_4 } else { &[] };
    for (line, expected) in READS.iter().chain(since_0_4) {
        let (output, expected) = (run(upgrade, program, tenant, line), expected.replace('T', tenant));
        assert!(output.contains(&expected), "{tenant}: `{line}` did not print {expected}: {output}");
    }
    println!("tenant {tenant}: all of its data is intact");
}

/// Checks that the message that [`write`] left in a held outbox is delivered, once.
pub(super) async fn release_outbox(upgrade: &Upgrade, program: &Path, tenant: &str) {
    run(upgrade, program, tenant, "group outbox T/held --release");
    wait_for_reply(upgrade, program, tenant, "held", 6).await;
    assert_eq!(run(upgrade, program, tenant, "call T/typed add name=held amount=0").trim(), "6");
}
