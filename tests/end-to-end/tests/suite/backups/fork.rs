//! Tests of `quorate group fork`.

use super::Fixture;
use quorate_client::reason;
use std::fs;

#[tokio::test]
async fn forked_group_is_independent_of_its_source_and_forking_can_undo_a_restore() {
    let mut fixture = Fixture::start(3).await.with_groups().await;
    fixture.ok("submit test/count 'add 1'");
    fixture.ok("group snapshot test/count");
    fixture.ok("submit test/count 'add 2'");
    fs::create_dir(fixture.path("scratch")).expect("a writable directory");
    assert_eq!(fixture.json("group fork test/count test/trial --scratch scratch")["replicas"], 3);
    assert_eq!(fs::read_dir(fixture.path("scratch")).expect("a directory").count(), 0);
    fixture.ok("submit test/trial 'add 10'");
    assert_eq!(fixture.ok("query test/count get"), "3");

    assert_eq!(fixture.json("group fork test/pairs test/empty --replicas 2 --witnesses 1")["replicas"], 2);
    fixture.fails("group fork test/count test/trial", reason::NAME_TAKEN);
    fixture.fails("group fork test/count test/count --replace", reason::RESTORE_REFUSED);
    fixture.fails("group fork test/unknown test/new", reason::GROUP_NOT_FOUND);

    fixture.ok("group create test/outgrown --plugin test/counter@1 --limit snapshot_bytes_max=1");
    fixture.ok("submit test/outgrown 'add 5'");
    fixture.fails("group fork test/outgrown test/rescued", "--limit");
    fixture.ok("group fork test/outgrown test/rescued --limit snapshot_bytes_max=65536");
    assert_eq!(fixture.ok("query test/rescued get"), "5");

    fixture.ok("submit test/pairs 'put color red'");
    fixture.ok("backup create ARCHIVE test/pairs");
    fixture.ok("submit test/pairs 'put color blue'");
    let report = fixture.ok("backup restore ARCHIVE test/pairs --replace");
    assert_eq!(fixture.ok("query test/pairs 'get color'"), "red");
    let undo =
        report.split('`').find_map(|part| part.strip_prefix("quorate ")).expect("a command that undoes it");
    fixture.ok(undo);

    fixture.cluster.node_mut(1).kill();
    assert_eq!(fixture.ok("query test/pairs 'get color' --timeout 1min"), "blue");
    assert_eq!(fixture.ok("query test/trial get --timeout 1min"), "13");
}
