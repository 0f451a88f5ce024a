//! Tests of how the placement driver chooses the catalog's voters.

use super::{Fixture, has_note, is_idle, settings, texts, voters};

#[tokio::test]
async fn catalog_voter_count_scales_with_cluster_size_unless_voters_were_set_manually() {
    let mut fixture = Fixture::start(settings(5), 4).await;
    let changed = fixture.run_ok("group members set quorate/catalog --voters 1,2,4").await;
    assert!(changed.stderr.contains("group placement quorate/catalog --unpin"), "{changed:?}");
    fixture.join([5]).await;
    fixture
        .wait_for_plan("all nodes could vote", |plan| {
            is_idle(plan)
                && texts(&plan["nodes"], "health") == ["live"; 5]
                && !has_note(&plan["waits"], "cold-nodes")
        })
        .await;
    assert_eq!(voters(&fixture.json("group members list quorate/catalog").await), [1, 2, 4]);

    fixture.run_ok("group placement quorate/catalog --unpin").await;
    fixture.wait_for_voters("quorate/catalog", &[1, 2, 3, 4, 5]).await;

    let driver = fixture.json("placement plan").await["driver_node"].as_u64().expect("a node");
    fixture.run_ok(&format!("node drain {driver}")).await;
    let remaining = voters(&fixture.json("group members list quorate/catalog").await);
    assert!(remaining.len() == 3 && !remaining.contains(&driver), "{remaining:?}");
    assert_eq!(texts(&fixture.history("set-catalog-voters").await, "rule"), ["catalog-voters", "drain"]);
}
