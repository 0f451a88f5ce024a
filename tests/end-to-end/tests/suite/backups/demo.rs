//! `cargo xtask demo restore`: recovery from a lost cluster, and then from a bad command.

#![expect(clippy::print_stdout, reason = "the output is the demo")]

use super::{Fixture, s3_server::S3Server, workload::Workload};
use serde_json::Value;
use std::fs;

/// A cleanup that was meant to delete only keys under `order/`.
const BAD_COMMAND: &str = "delete-range order/ z";
const QUERIES: [&str; 4] = [
    "test/count get",
    "test/pairs 'sequence orders'",
    "test/pairs 'get price/tea'",
    "test/pairs 'scan \"\" 1000'",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destroyed_cluster_is_restored_and_a_bad_command_is_undone() {
    let s3 = S3Server::start("S3 in the restore demo, which uses a directory instead").await;

    println!(
        "\n== Three nodes under load are archived to {}",
        if s3.is_some() { "S3" } else { "a directory" }
    );
    let mut old = Fixture::start(3).await.with_groups().await;
    if let Some(s3) = &s3 {
        old.use_s3(s3);
    }
    println!("ARCHIVE stands for: {}", old.archive_arguments.join(" "));
    show(&old, "submit test/pairs 'put price/tea 4'");
    let mut workload = Workload::new();
    workload.start(&old).await;
    let run = "backup run ARCHIVE --cluster --continuous --poll-interval 1s";
    println!("$ quorate {run} &");
    let archiver = old.spawn(run);
    workload.wait_until_archived(&old).await;
    workload.advance(100).await;
    let bad = old.cluster.submit("pairs", BAD_COMMAND).await.position.expect("a position").index;
    workload.advance(100).await;
    workload.stop().await;
    workload.wait_until_archived(&old).await;
    let [orders, visits] = &workload.models;
    println!(
        "{} commands were acknowledged, and one of them was a mistake",
        orders.count() + visits.count() + 2
    );
    show(&old, "backup list ARCHIVE");
    let before = answers(&old);

    println!("\n== All processes are killed, and all three data directories are destroyed");
    archiver.kill();
    for id in 1..=3 {
        let node = old.cluster.node_mut(id);
        node.kill();
        fs::remove_dir_all(node.data_directory()).expect("the data directory exists");
        println!("$ rm -r {}", node.data_directory().display());
    }

    println!("\n== A new cluster is restored from the archive and the key");
    let mut new = Fixture::start(3).await;
    match &s3 {
        Some(s3) => new.use_s3(s3),
        None => fs::rename(old.archive(), new.archive()).expect("the archive exists"),
    }
    fs::copy(old.key(), new.key()).expect("the key is readable");
    drop(old);
    show(&new, "backup verify ARCHIVE --replay");
    show(&new, "backup restore ARCHIVE --cluster");
    for model in &workload.models {
        assert_eq!(
            show(&new, &format!("query {} '{}'", model.group, model.count_query)),
            model.count().to_string()
        );
    }
    assert_eq!(answers(&new), before);
    println!("all answers, including a scan of every key, equal those of the destroyed cluster");

    println!("\n== The price of tea is missing. Which command removed it?");
    assert_eq!(new.run("query test/pairs 'get price/tea'").code, 3);
    let bisect = "replay ARCHIVE test/pairs --bisect 'get price/tea'";
    show(&new, bisect);
    let lines = new.ok(&format!("{bisect} --output json"));
    let found: Value = serde_json::from_str(lines.lines().next().expect("a change")).expect("JSON");
    assert_eq!(found["change"]["index"], bad, "{found}");
    assert!(found["change"]["command"].to_string().contains(BAD_COMMAND), "{found}");

    println!("\n== The group is restored to just before that command");
    show(
        &new,
        &format!("backup restore ARCHIVE test/pairs --index {} --replace", found["change"]["restore_index"]),
    );
    assert_eq!(show(&new, "query test/pairs 'get price/tea'"), "4");
    assert_eq!(show(&new, "query test/pairs 'sequence orders'"), orders.count_at(bad - 1).to_string());
    show(&new, "submit test/pairs 'put price/coffee 5'");
    assert!(new.cluster.assert_replicas_converge("pairs").await > bad);
    println!("the group accepts commands again, and its three replicas agree");
}

#[track_caller]
fn show(fixture: &Fixture, line: &str) -> String {
    println!("$ quorate {line}");
    let output = fixture.run(line);
    print!("{}{}", output.stderr, output.stdout);
    assert_eq!(output.code, 0, "quorate {line}");
    output.stdout.trim().to_owned()
}

fn answers(fixture: &Fixture) -> [(i32, String); QUERIES.len()] {
    QUERIES.map(|query| fixture.run(&format!("query {query}"))).map(|output| (output.code, output.stdout))
}
