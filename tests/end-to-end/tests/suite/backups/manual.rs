//! Runs every command of the backup page and the disaster recovery guide, in the situations that they describe.

use super::{
    Fixture,
    s3_server::{S3Server, URL},
};
use quorate_end_to_end::{commands_of, component, wait};
use std::{collections::VecDeque, fs, process::Command};

const PRICE_QUERY: &str = "query acme/orders 'get price/tea'";

/// The commands of a page that have not been run yet.
struct Page(VecDeque<String>);

impl Page {
    fn read(path: &str) -> Self {
        let to_arguments =
            |line: &String| line.split("  #").next().unwrap_or(line).replacen("quorate ", "", 1);
        Self(commands_of(path, &[]).iter().map(to_arguments).collect())
    }

    fn set(&mut self, variable: &str, value: &str) {
        self.0.iter_mut().for_each(|line| *line = line.replace(variable, value));
    }

    /// Runs the commands that precede the next command containing `text`, and returns that command.
    #[track_caller]
    fn run_before(&mut self, fixture: &Fixture, text: &str) -> String {
        while let Some(line) = self.0.pop_front() {
            if line.contains(text) {
                return line;
            }
            fixture.ok(&line);
        }
        panic!("the page has no further command with {text:?}");
    }

    /// Runs the commands up to and including the next command containing `text`, and returns its output.
    #[track_caller]
    fn run_through(&mut self, fixture: &Fixture, text: &str) -> String {
        fixture.ok(&self.run_before(fixture, text))
    }

    fn finish(self, fixture: &Fixture) {
        for line in self.0 {
            fixture.ok(&line);
        }
    }
}

async fn start_with_orders(nodes: u64) -> Fixture {
    let fixture = Fixture::start(nodes).await;
    fixture.ok("tenant create acme");
    for version in [1, 2] {
        fixture
            .ok(&format!("plugin upload acme/orders@{version} '{}' --timeout 2m", component("kv").display()));
    }
    fixture.ok("group create acme/orders --plugin acme/orders@1 --timeout 2m");
    fixture.ok("submit acme/orders 'put price/tea 4'");
    fixture
}

/// Submits `put KEY yes`, and waits until the running backup service has archived it.
async fn put_and_archive(fixture: &Fixture, key: &str) {
    fixture.ok(&format!("submit acme/orders 'put {key} yes'"));
    wait::until("the command is archived", async || {
        let output =
            fixture.run(&format!("replay backups acme/orders --key-file backup.key --query 'get {key}'"));
        if output.stdout.trim() == "yes" { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}

#[track_caller]
fn number_after<'a>(text: &'a str, prefix: &str) -> &'a str {
    let (_, rest) = text.split_once(prefix).unwrap_or_else(|| panic!("no {prefix:?} in {text}"));
    rest.split(|character: char| !character.is_ascii_digit()).next().unwrap_or(rest)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_page_works_as_written() {
    let fixture = start_with_orders(1).await;
    fs::remove_file(fixture.key()).expect("the fixture has a key");
    let mut page = Page::read("docs/operate/backup.md");

    let to_s3 = page.run_before(&fixture, URL);
    if let Some(s3) = S3Server::start("the manual's backup to S3").await {
        fs::write(fixture.path("s3.toml"), s3.credentials()).expect("a writable file");
        assert!(fixture.ok(&to_s3).contains("acme/orders"));
    }
    let service = fixture.spawn(&page.run_before(&fixture, "backup run"));
    put_and_archive(&fixture, "later").await;
    assert_eq!(service.terminate().await.code, 0);

    assert!(page.run_through(&fixture, "list --all").contains("acme/trial~"));
    page.run_through(&fixture, "undelete");
    for copy in ["acme/orders-copy", "acme/trial"] {
        assert_eq!(fixture.ok(&format!("query {copy} 'get later'")), "yes");
    }
    page.finish(&fixture);
    assert!(!fixture.ok("group list --all").contains("acme/trial"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disaster_recovery_guide_recovers_from_each_disaster() {
    let mut old = start_with_orders(3).await;
    old.ok("token create shop --tenant acme --role read --out shop.token");
    old.ok("backup create backups --cluster --key-file backup.key");
    let mut page = Page::read("docs/operate/disaster-recovery.md");

    for (deletion, remedy) in [("", "undelete"), ("--purge", "restore")] {
        old.ok(&format!("group delete acme/orders {deletion}"));
        page.run_through(&old, remedy);
        assert_eq!(old.ok(PRICE_QUERY), "4");
    }

    let service =
        old.spawn("backup run backups --cluster --key-file backup.key --continuous --poll-interval 200ms");
    put_and_archive(&old, "before").await;
    let now = Command::new("date").args(["-u", "+%FT%T.%3NZ"]).output().expect("date runs").stdout;
    page.set("$GOOD", String::from_utf8_lossy(&now).trim());
    old.ok("submit acme/orders 'put price/tea 400'");
    put_and_archive(&old, "after").await;
    let found = page.run_through(&old, "--bisect");
    page.set("$INDEX", number_after(&found, "--index "));
    assert_eq!(page.run_through(&old, "--query"), "4");
    assert!(page.run_through(&old, "--from").contains("put after yes"));
    let replaced = page.run_through(&old, "--replace");
    assert_eq!(page.run_through(&old, "query"), "4");

    page.set("$OLD", &format!("acme/orders~{}", number_after(&replaced, "acme/orders~")));
    page.run_through(&old, "fork");
    assert_eq!(old.ok(PRICE_QUERY), "400");
    put_and_archive(&old, "last").await;
    assert_eq!(service.terminate().await.code, 0);

    old.cluster.node_mut(2).kill();
    old.cluster.node_mut(3).kill();
    assert!(page.run_through(&old, "list survivors").contains("acme/orders"));

    let new = Fixture::start(1).await;
    for name in ["backups", "backup.key", "shop.token"] {
        fs::rename(old.path(name), new.path(name)).expect("the file exists");
    }
    drop(old);
    page.finish(&new);
    new.fails(PRICE_QUERY, "TOKEN_MISSING");
    assert_eq!(new.ok("query acme/orders 'get last' --token-file shop.token"), "yes");
}
