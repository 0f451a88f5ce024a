//! The metrics at `/metrics`, with their types and labels, on which dashboards and alerts depend.

use quorate_compatibility::assert_still_offered;
use quorate_end_to_end::{Cluster, Settings, plain_http::send_request, wait};
use std::collections::BTreeSet;

/// Labels whose values depend on the cluster or the build, or are checked elsewhere.
const VARYING_LABELS: [&str; 6] = ["tenant", "group", "peer", "version", "le", "reason"];
/// Series that appear only some time after their group or quota was created.
const DELAYED_SERIES: [&str; 3] =
    ["quorate_group_commands_total{", "quorate_tenant_quota_max{", "quorate_tenant_quota_used{"];

fn facts(page: &str) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for line in page.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            facts.insert(format!("{name} is a {kind}"));
        } else if let Some((name, rest)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
            let (labels, _) = rest.rsplit_once('}').expect("a closing brace");
            for (label, value) in labels.split(',').filter_map(|pair| pair.split_once('=')) {
                facts.insert(format!("{name} has the label {label}"));
                if !VARYING_LABELS.contains(&label) {
                    facts.insert(format!("{name} has {label}={value}"));
                }
            }
        }
    }
    facts
}

#[tokio::test]
async fn metrics_keep_their_names_types_and_labels() {
    // Two nodes with certificates, because some series exist only with a peer or with TLS.
    let mut cluster = Cluster::prepare(&Settings { nodes: 2, encrypted: true, ..Settings::default() });
    for node in [1, 2] {
        cluster.node(node).reconfigure("plain = \"nobody\"", "plain = \"clients\"");
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.upload("counter").await;
    cluster.create_on("count", "counter", &[1, 2]).await;
    cluster.submit_reply("count", "add 1").await;
    for command in ["tenant create acme", "tenant quota acme --groups 5"] {
        let output = cluster.quorate(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, 0, "{output:?}");
    }

    let pages = wait::until("the group and the quota have series", || async {
        let mut pages = String::new();
        for address in cluster.addresses() {
            pages += &send_request(&address, "GET /metrics", "", b"").await.body;
        }
        match DELAYED_SERIES.iter().find(|series| !pages.contains(*series)) {
            Some(series) => Err(format!("there is no {series}...}}")),
            None => Ok(pages),
        }
    })
    .await;
    assert_still_offered("metrics", &facts(&pages));
}

#[test]
fn gateways_keep_their_documented_metrics() {
    let pages = [
        include_str!("../../../../docs/endpoints.md"),
        include_str!("../../../../docs/nacos/monitoring.md"),
        include_str!("../../../../docs/webhooks.md"),
    ];
    let rows = pages.iter().flat_map(|page| page.lines()).filter(|line| line.starts_with("| `quorate_"));
    let facts = rows.flat_map(|row| {
        let mut words = row.split('`').skip(1).step_by(2);
        let name = words.next().expect("a name");
        words.map(move |word| format!("{name} has the label or value {word}")).chain([name.to_owned()])
    });
    assert_still_offered("metrics-of-gateways", &facts.collect());
}
