//! Tests of namespaces that are distributed over several groups.

use quorate_nacos_clients::{Client, Deployment, http_request, ports};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Namespace IDs as clients send them. The empty ID means `public`.
const NAMESPACES: [&str; 6] = ["", "dev", "Prod_EU:1", "team-1", "team-2", "team-3"];

/// Returns the 1-based indexes of the config groups that hold a configuration.
async fn groups_in_use(client: &quorate_client::Client, count: usize) -> BTreeSet<usize> {
    let mut in_use = BTreeSet::new();
    for group_index in 1..=count {
        let (group, query) = (format!("nacos/config-{group_index}-of-{count}"), r#""namespaces""#);
        let queried = client.query(&group, query, quorate_client::Consistency::Linearizable).await;
        match queried.expect("a response").outcome {
            quorate_client::Outcome::Reply(reply) if reply.as_ref() == b"[]" => {}
            quorate_client::Outcome::Reply(_) => drop(in_use.insert(group_index)),
            other => panic!("{other:?}"),
        }
    }
    in_use
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrently_started_gateways_agree_on_group_count() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.add_gateways(&[&["--groups", "2"], &["--groups", "3"]]).await;
    // A later gateway uses the existing groups, regardless of its own `--groups` value.
    deployment.add_gateways(&[&[]]).await;
    let client = quorate_client::Client::connect(deployment.cluster.addresses()).await.expect("a client");
    let groups = client.list_groups(Some("nacos")).await.expect("a list");
    let names: BTreeSet<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    let count = names.len() / 2;
    let expected: BTreeSet<String> = ["naming", "config"]
        .iter()
        .flat_map(|kind| (1..=count).map(move |group_index| format!("nacos/{kind}-{group_index}-of-{count}")))
        .collect();
    assert!([2, 3].contains(&count) && names.iter().eq(expected.iter()), "{names:?}");

    let mut subscriber = Client::connect(deployment.port(1)).await;
    let owner = Client::connect(deployment.port(2)).await;
    for (index, namespace) in NAMESPACES.iter().enumerate() {
        let config = format!("/nacos/v1/cs/configs?dataId=a&group=g&tenant={namespace}");
        let publish = format!("{config}&content={index}");
        assert_eq!(http_request(deployment.port(0), "POST", &publish), Ok((200, "true".to_owned())));
        assert_eq!(
            http_request(deployment.port(2), "GET", &config),
            Ok((200, index.to_string())),
            "{namespace}"
        );

        let service =
            json!({ "namespace": namespace, "serviceName": "orders", "clusters": "", "subscribe": true });
        let subscribed = subscriber.request("SubscribeServiceRequest", &service).await;
        assert_eq!(subscribed["serviceInfo"]["hosts"], json!([]));
        let instance = json!({ "ip": "127.0.0.1", "port": 80 + index });
        let register = json!({ "namespace": namespace, "serviceName": "orders", "type": "registerInstance", "instance": instance });
        assert_eq!(owner.request("InstanceRequest", &register).await["resultCode"], json!(200));
        loop {
            let (name, push) = subscriber.next_push().await;
            let is_for_namespace = name == "NotifySubscriberRequest"
                && push["namespace"] == json!(if namespace.is_empty() { "public" } else { namespace });
            if is_for_namespace && ports(&push["serviceInfo"]) == [80 + index as u64] {
                break;
            }
        }
    }
    assert!(groups_in_use(&client, count).await.len() > 1, "all namespaces are in one group");
    let (_, listed) =
        http_request(deployment.port(1), "GET", "/nacos/v2/console/namespace/list").expect("a response");
    let listed: Value = serde_json::from_str(&listed).expect("JSON");
    let listed = listed["data"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|entry| entry["namespace"].as_str().expect("an ID"));
    let expected = ["public", "Prod_EU:1", "dev", "team-1", "team-2", "team-3"];
    assert_eq!(listed.collect::<Vec<_>>(), expected);

    // Closing a connection removes its instances from every group.
    drop(owner);
    for namespace in NAMESPACES {
        let request = json!({ "namespace": namespace, "serviceName": "orders" });
        let removed = quorate_cluster::wait::until(
            "the instance is removed",
            quorate_cluster::wait::WAIT_TIMEOUT,
            async || {
                let response = subscriber.request("ServiceQueryRequest", &request).await;
                let actual = ports(&response["serviceInfo"]);
                if actual.is_empty() { Ok(()) } else { Err(format!("{namespace}: {actual:?}")) }
            },
        );
        removed.await.unwrap_or_else(|error| panic!("{error}"));
    }
}
