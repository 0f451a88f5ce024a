//! `cargo xtask demo bank`: transfers conserve money across splits, crashes and a point-in-time restore.

#![expect(clippy::print_stdout, reason = "the output is the demo")]

use super::{backups::archive, cluster, submit};
use crate::api::retained_events::{handle, json, run};
use fastrand::Rng;
use quorate_client::{Consistency, GroupHandle, Outcome};
use quorate_end_to_end::{BackgroundProcess, Cluster, binary, wait};
use std::{
    process::Command,
    time::{Duration, SystemTime},
};
use tokio::{sync::oneshot, time::sleep};

/// The sharded bank's accounts, and then the only account of the branch.
const ACCOUNTS: [(&str, &str); 5] =
    [("central", "ada"), ("central", "hal"), ("central", "pam"), ("central", "zoe"), ("branch", "bob")];
const BRANCH: usize = ACCOUNTS.len() - 1;
const OPENING_BALANCE: u64 = 1_000_000;
const TOTAL: u64 = OPENING_BALANCE * ACCOUNTS.len() as u64;
const AMOUNT_MAX: u64 = 100;
const TRANSFER_INTERVAL: Duration = Duration::from_millis(20);
const ARCHIVE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The bank of each account.
type Banks = [GroupHandle; ACCOUNTS.len()];

fn connect(cluster: &Cluster) -> Banks {
    ACCOUNTS.map(|(bank, _)| handle(cluster, bank))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn total_is_constant_across_splits_crashes_and_a_restore_to_the_middle() {
    println!("\n== Three nodes, two banks with {TOTAL} in total, and a continuous backup");
    let mut cluster = cluster(3).await;
    show(&cluster, "group create test/central --plugin test/bank@1 --ordered");
    show(&cluster, "group create test/branch --plugin test/bank@1");
    for (bank, account) in ACCOUNTS {
        submit(&cluster, bank, &format!("open {account} {OPENING_BALANCE}")).await;
    }
    println!("The branch's outbox is held, so that its transfers stay in flight and can be counted.");
    show(&cluster, "group outbox test/branch --hold");
    let (archive, banks) = (archive(&cluster, "archive"), connect(&cluster));
    let line = format!("backup run {archive} --tenant test --continuous --every 1d --poll-interval 200ms");
    let mut command = Command::new(binary());
    command.args(line.split(' ')).env("QUORATE_SERVER", cluster.addresses().join(","));
    let service = BackgroundProcess::spawn(&mut command, cluster.directory());
    wait_for_archive(&cluster, &archive).await;

    println!("\n== A client transfers random amounts, while ranges split and nodes are killed");
    let (stop, stopped) = oneshot::channel();
    let client = tokio::spawn(transfer(connect(&cluster), stopped));
    split_and_kill(&mut cluster, "m").await;
    let before = wait_for_transfer(&banks).await;
    // A new range can be restored only from its first base.
    wait_for_archive(&cluster, &archive).await;
    let middle = humantime::format_rfc3339_millis(SystemTime::now());
    println!("The time is {middle}. The restore will return to this moment.\n");
    wait_for_archive(&cluster, &archive).await;
    let after = wait_for_transfer(&banks).await;
    split_and_kill(&mut cluster, "t").await;
    show(&cluster, "group outbox test/branch --release");
    drop(stop);
    let (count, expected) = client.await.unwrap();
    assert_eq!(audit(&banks, None).await, (expected, 0));
    println!("Each balance matches the client's own record of its {count} transfers.");

    println!("\n== The tenant returns to the middle of the run");
    service.terminate().await;
    show(&cluster, &format!("backup restore {archive} --tenant test --before {middle} --replace"));
    show(&cluster, "group outbox test/branch");
    let banks = connect(&cluster);
    let (_, in_flight) = audit(&banks, Some(BRANCH)).await;
    assert!((before..after).contains(&in_flight), "{in_flight} is not in {before}..{after}");

    println!("\n== The restored transfers arrive");
    show(&cluster, "group outbox test/branch --release");
    audit(&banks, None).await;
}

/// Transfers from each account in turn until stopped. Returns the number of transfers, and the resulting balances.
async fn transfer(banks: Banks, mut stopped: oneshot::Receiver<()>) -> (usize, Vec<u64>) {
    let (mut random, mut count, mut balances) = (Rng::with_seed(1), 0, vec![OPENING_BALANCE; ACCOUNTS.len()]);
    loop {
        let payer = count % ACCOUNTS.len();
        let payee = (payer + random.usize(1..ACCOUNTS.len())) % ACCOUNTS.len();
        let ((_, from), (bank, to), amount) = (ACCOUNTS[payer], ACCOUNTS[payee], random.u64(1..=AMOUNT_MAX));
        let command = format!("transfer {from} {bank} {to} {amount}");
        let outcome = banks[payer].for_key(from).submit(command).await.expect("the client retries").outcome;
        assert!(matches!(outcome, Outcome::Reply(_)), "{outcome:?}");
        balances[payer] -= amount;
        balances[payee] += amount;
        count += 1;
        tokio::select! {
            _ = &mut stopped => return (count, balances),
            () = sleep(TRANSFER_INTERVAL) => {}
        }
    }
}

/// Splits the sharded bank, and kills the leader of the new range. Restarts it once transfers have continued.
async fn split_and_kill(cluster: &mut Cluster, key: &str) {
    show(cluster, &format!("group split test/central --at {key}"));
    let listed = json(cluster, &format!("group ranges test/central --key {key}"));
    let leader = listed["ranges"][0]["leader_node"].as_u64().unwrap_or(1);
    cluster.node_mut(leader).kill();
    // Between two transfers from the branch, every other account has made one.
    let banks = connect(cluster);
    wait_for_transfer(&banks).await;
    wait_for_transfer(&banks).await;
    println!("Node {leader} was killed, and the transfers continue. It now restarts.\n");
    cluster.node_mut(leader).start();
    cluster.ready().await;
}

/// Returns an account's balance and its amount in flight, and checks that no outcome was unknown.
async fn read(banks: &Banks, account: usize) -> (u64, u64) {
    let (_, name) = ACCOUNTS[account];
    let answer = banks[account].for_key(name).query(name.to_owned(), Consistency::Linearizable).await;
    let outcome = answer.expect("the client retries").outcome;
    let Outcome::Reply(reply) = &outcome else { panic!("{name}: {outcome:?}") };
    let amounts: Vec<u64> = String::from_utf8_lossy(reply).split(' ').flat_map(str::parse).collect();
    let [balance, pending, 0] = amounts[..] else { panic!("{name}: {outcome:?}") };
    (balance, pending)
}

/// Waits for the next transfer into the branch's held outbox, and returns the amount that is then in it.
async fn wait_for_transfer(banks: &Banks) -> u64 {
    let (_, before) = read(banks, BRANCH).await;
    wait::until("the transfers continue", async || {
        let (_, pending) = read(banks, BRANCH).await;
        if pending > before { Ok(pending) } else { Err(format!("{pending} is in flight")) }
    })
    .await
}

/// Waits until the archive covers the current time.
async fn wait_for_archive(cluster: &Cluster, archive: &str) {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().expect("the clock is set").as_millis();
    let line = format!("backup list {archive} --output json");
    wait::until("the archive is current", async || {
        sleep(ARCHIVE_POLL_INTERVAL).await;
        let output = cluster.quorate(&line.split(' ').collect::<Vec<_>>());
        let is_current = output.code == 0
            && output.json()["runs"][0]["archived_until_ms"].as_u64().map(u128::from) > Some(now_ms);
        if is_current { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}

/// Checks the total, and returns the balances and the amount in flight. First waits for the transfers of all accounts
/// but the `held` one, because a transfer counts at both ends between its credit and its outcome.
async fn audit(banks: &Banks, held: Option<usize>) -> (Vec<u64>, u64) {
    for account in (0..ACCOUNTS.len()).filter(|account| Some(*account) != held) {
        wait::until("the transfers complete", async || match read(banks, account).await {
            (_, 0) => Ok(()),
            (_, pending) => Err(format!("{:?} has {pending} in flight", ACCOUNTS[account])),
        })
        .await;
    }
    let (mut balances, mut in_flight) = (Vec::new(), 0);
    println!("BANK     ACCOUNT  BALANCE  IN FLIGHT");
    for (account, (bank, name)) in ACCOUNTS.into_iter().enumerate() {
        let (balance, pending) = read(banks, account).await;
        println!("{bank:9}{name:7}{balance:9}{pending:11}");
        balances.push(balance);
        in_flight += pending;
    }
    let sum: u64 = balances.iter().sum();
    println!("{sum} in balances + {in_flight} in flight = {}", sum + in_flight);
    assert_eq!(sum + in_flight, TOTAL);
    (balances, in_flight)
}

fn show(cluster: &Cluster, line: &str) {
    let output = run(cluster, line);
    println!("$ quorate {line}\n{}{}", output.stderr, output.stdout);
    assert_eq!(output.code, 0, "{output:?}");
}
