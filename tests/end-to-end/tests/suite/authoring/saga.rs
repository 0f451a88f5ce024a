//! Follows `docs/sagas.md` on a copy of `examples/shop`, with its gateway and payment service.

use quorate_end_to_end::{
    BackgroundProcess, DevLoop, commands_of, quorate, quorate_in, skip_if_unbuildable, wait,
};
use serde_json::Value;
use std::{fs, path::Path, process::Command};

const STUB: &str = "orders/stock.ts";

/// Runs a line of the guide. If it shows a result, repeats it until the saga gets there.
async fn follow(line: &str, server: &str) {
    let (command, shown) = line.split_once("  #").unwrap_or((line, ""));
    let arguments: Vec<_> = command.split_whitespace().skip(1).chain(["--output=json"]).collect();
    let reply = || quorate(server, &arguments, "").json()["reply"].take();
    if shown.is_empty() {
        assert_eq!(reply(), Value::Null, "{line}");
        return;
    }
    let expected: Value = shown.parse().expect("the guide shows JSON");
    wait::until(line, async || {
        let actual = reply();
        if actual == expected { Ok(()) } else { Err(actual.to_string()) }
    })
    .await;
}

/// Backs up an order one step before its payment, lets it finish, and restores it, so that it finishes again.
async fn finish_an_order_twice(directory: &Path, server: &str) -> String {
    const PAID: &str = r#"quorate call shop/orders get order=d --timeout=2min  # {"status": "paid"}"#;
    let run = |line: &str| {
        let arguments: Vec<_> = line.split(' ').chain(["--output=json", "--timeout=2min"]).collect();
        quorate_in(directory, server, &arguments, "").json()
    };
    run("group keep-events shop/orders --for 1h");
    run("consumer create shop/orders mail");
    run("group outbox shop/orders --hold");
    run("call shop/orders place order=d item=tea quantity=1 card=visa");
    run("backup create archive --tenant shop --no-encryption");
    run("group outbox shop/orders --release");
    follow(PAID, server).await;

    let report = run("backup restore archive --tenant shop --no-encryption --replace");
    assert_eq!(run("call shop/orders get order=d")["reply"]["status"], "reserving");
    run("group outbox shop/orders --release");
    follow(PAID, server).await;
    report["groups"][0]["warnings"].to_string()
}

#[tokio::test]
async fn orders_are_paid_refused_or_compensated_as_the_guide_shows_and_a_restore_charges_none_twice() {
    if skip_if_unbuildable("js") {
        return;
    }
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/shop");
    let root = tempfile::tempdir().expect("a directory");
    let directory = root.path();
    let read = |directory: &Path, name: &str| fs::read_to_string(directory.join(name)).expect(name);
    let mut copy = Command::new("cp");
    copy.current_dir(&example).args(["-RL", "orders", "stock", "quorate-app.toml"]).arg(directory);
    assert!(copy.status().expect("cp runs").success());
    // The final comparison then also shows that the loop writes the stub.
    fs::write(directory.join(STUB), read(&example, STUB) + "// outdated\n").expect("written");

    let payments =
        BackgroundProcess::spawn(Command::new("node").arg(example.join("payments.js")).arg("0"), directory);
    let url = wait::until("the payment service listens", async || {
        let log = payments.log();
        let url = log.lines().find_map(|line| line.strip_prefix("listening on ")).map(str::to_owned);
        url.ok_or(log)
    })
    .await;
    let gateway = read(&example, "gateway.toml").replace("http://127.0.0.1:8000", &url);
    assert!(gateway.contains(&url), "{gateway}");
    fs::write(directory.join("gateway.toml"), gateway).expect("written");

    let mut dev = DevLoop::start(directory, &[], &[]).await;
    dev.expect_outcome("deployed").await;
    dev.expect_outcome("deployed").await;
    dev.expect_gateway("gateway").await;
    assert_eq!(read(directory, STUB), read(&example, STUB), "run `quorate dev` to update the stub");

    for line in commands_of("docs/sagas.md", &["quorate dev"]) {
        follow(&line, &dev.client.addresses()[0]).await;
    }
    let backups = tempfile::tempdir().expect("a directory");
    let warnings = finish_an_order_twice(backups.path(), &dev.client.addresses()[0]).await;
    let log = payments.log();
    let charges: Vec<_> = log.lines().filter(|line| line.starts_with("charged")).collect();
    assert_eq!(charges, ["charged 600 for order a", "charged 300 for order d"]);
    assert!(
        warnings.contains("HTTP calls; those made after") && warnings.contains("events with new IDs"),
        "{warnings}"
    );
    dev.interrupt().await;
}
