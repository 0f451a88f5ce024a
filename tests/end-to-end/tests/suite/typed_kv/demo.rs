//! `cargo xtask demo ranges`: one range spreads over five nodes and shrinks again, without a manual split or merge.

#![expect(clippy::print_stdout, reason = "the output is the demo")]

use super::Fixture;
use quorate_client::{
    ListRangesResponse, ShardGroupRequest, ShardingPolicy,
    kv::{Kv, Scan},
};
use quorate_end_to_end::{Settings, wait};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};
use tokio::{sync::oneshot, time::sleep};

const GROUP: &str = "test/store";
const NODES: u64 = 5;
const SPLIT_BYTES: u64 = 1 << 20;
const KEYS: usize = 3_000;
const VALUE_BYTES: usize = 1_000;
const INTERVAL: Duration = Duration::from_millis(100);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sharded_group_splits_across_five_nodes_and_merges_into_one_range_when_emptied() {
    println!("\n== Five nodes, and a kv group with one range");
    let fixture =
        Fixture::start(Settings { nodes: NODES, placement_acts: true, ..Settings::default() }).await;
    show(&fixture, "placement set --settle 0s --warm-up 0s --cooldown 0s");
    show(&fixture, &format!("group create {GROUP} --plugin test/kv@1 --ordered"));
    println!("Ranges normally split at 1 GiB and merge after an hour. The demo uses 1 MiB and a second.");
    let policy = ShardingPolicy {
        split_bytes: Some(SPLIT_BYTES),
        merge_after_ms: Some(1_000),
        ..ShardingPolicy::default()
    };
    fixture.client.shard_group(ShardGroupRequest { name: GROUP.into(), policy: Some(policy) }).await.unwrap();
    let (kv, (stop, stopped)) = (Kv::new(fixture.client.group(GROUP)), oneshot::channel());
    let counter = tokio::spawn(count(kv.clone(), stopped));

    println!(
        "\n== One client writes {KEYS} values of {VALUE_BYTES} bytes, while another draws sequence numbers"
    );
    let pairs: Vec<_> = (0..KEYS).map(|number| (key(number), format!("{number:VALUE_BYTES$}"))).collect();
    kv.put_all(&pairs).await.unwrap();
    wait_and_show_ranges(&fixture, "every node holds a range, and no range is too large", |listed| {
        let nodes: BTreeSet<_> = listed.ranges.iter().flat_map(|range| &range.nodes).collect();
        let are_small =
            listed.ranges.iter().all(|range| range.size_bytes.is_some_and(|size| size <= SPLIT_BYTES));
        nodes.len() as u64 == NODES && are_small
    })
    .await;
    let expected = pairs.into_iter().map(|(key, value)| (key.into(), value.into()));
    assert!(kv.scan(Scan::all()).await.unwrap().into_iter().eq(expected));
    println!("A scan across the ranges returns all {KEYS} values in order.");

    println!("\n== All keys are deleted");
    kv.delete_range("", "").await.unwrap();
    wait_and_show_ranges(&fixture, "one range owns all keys again", |listed| {
        listed.sharding.as_ref().is_some_and(|sharding| sharding.ranges == 1)
    })
    .await;
    assert!(kv.scan(Scan::all()).await.unwrap().is_empty());

    println!("\n== Every decision has a rule and a reason");
    show(&fixture, "placement history --count 100");
    drop(stop);
    println!("The sequence reached {} without an error, a gap or a repetition.", counter.await.unwrap());
}

fn key(number: usize) -> String {
    format!("item-{number:04}")
}

/// Allocates numbers until stopped, from a sequence whose key is in the middle of the key space, so that both
/// splits and merges move it.
async fn count(kv: Kv, mut stopped: oneshot::Receiver<()>) -> u64 {
    let mut last = 0;
    loop {
        last += 1;
        assert_eq!(kv.allocate(key(KEYS * 3 / 5), 1).await.unwrap(), last..=last);
        tokio::select! {
            _ = &mut stopped => return last,
            () = sleep(INTERVAL) => {}
        }
    }
}

async fn wait_and_show_ranges(
    fixture: &Fixture,
    description: &str,
    condition: impl Fn(&ListRangesResponse) -> bool,
) {
    let start = Instant::now();
    wait::until(description, async || {
        sleep(INTERVAL).await;
        let listed = fixture.client.list_ranges(GROUP, true).await.map_err(|error| error.to_string())?;
        if listed.reshardings.is_empty() && condition(&listed) { Ok(()) } else { Err(format!("{listed:?}")) }
    })
    .await;
    println!("{:.1} s later, {description}.", start.elapsed().as_secs_f64());
    show(fixture, &format!("group ranges {GROUP}"));
}

fn show(fixture: &Fixture, line: &str) {
    let output = fixture.run(line);
    println!("$ quorate {line}\n{}{}", output.stderr, output.stdout);
}
