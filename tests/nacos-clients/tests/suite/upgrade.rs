//! Tests of upgrading the groups of Quorate 0.3 and 0.4, and of using the current plugins on their data.

use super::checks::Checks;
use super::lifecycle::{create_groups, upload_released_plugins};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::Deployment;
use serde_json::json;

/// More instances than the plugin indexes in one step.
const BULK_INSTANCES: u16 = 900;

const OLD_DATA: &str = r#"
submit naming {"register":{"service":{"name":"db"},"instance":{"ip":"::1","port":1,"metadata":{"z":"a"}}}} -> registered
submit naming {"register":{"service":{"name":"db"},"instance":{"ip":"::1","port":2,"metadata":{"z":"b"}}}} -> registered
submit naming {"register":{"service":{"name":"web"},"instance":{"ip":"127.0.0.1","port":3,"metadata":{"z":"b"}}}} -> registered
submit config {"publish":{"config":{"data_id":"app"}}}\na -> published
submit config {"publish":{"config":{"data_id":"app"},"gray":{"tag":"blue"}}}\nb -> published
"#;

const NEW_FEATURES: &str = r#"
submit naming {"register":{"service":{"name":"db"},"instance":{"ip":"::1","port":4}}} -> "over_limit":true
submit naming {"update-service":{"service":{"name":"db"},"settings":{},"selector":"CONSUMER.label.z=PROVIDER.label.z"}} -> done
submit naming {"update-cluster":{"service":{"name":"db"},"cluster":"DEFAULT","settings":{"checker":"none"}}} -> done
query naming {"instances":{"service":{"name":"db"},"consumer":"127.0.0.1"}} -> [{"ip":"::1","port":2,
submit config {"set-limits":{"namespace":"public","limits":{"configs":1}}} -> done
submit config {"publish":{"config":{"data_id":"more"}}}\na -> "over_limit":true
submit config {"report-pushes":{"gateway":"g:1","pushes":[{"config":{"data_id":"app"},"md5":"0cc175b9c0f1b6a831c399e269772661","client":{},"at_ms":7}]}} -> done
query config {"pushes":{"config":{"data_id":"app"}}} -> "gateway":"g:1","at_ms":7
submit config {"promote":{"config":{"data_id":"app"},"gray":{"tag":"blue"}}} -> published
query config {"gray-past":{"config":{"data_id":"app"},"limit":9}} -> "promoted":true
"#;

const AFTER_ROLLBACK: &str = r#"
query naming {"instances":{"service":{"name":"db"}}} -> [{"ip":"::1","port":1,
submit naming {"deregister":{"service":{"name":"db"},"ip":"::1","port":1}} -> done
query config {"past":{"config":{"data_id":"app"},"limit":9}} -> "count":2
"#;

/// Each line has a `quorate` subcommand, a plugin, a request, and a text that the reply contains.
fn run_script(deployment: &Deployment, script: &str) {
    for line in script.trim().lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [verb, plugin, request, "->", expected] = words[..] else { panic!("malformed line: {line}") };
        let (group, request) = (format!("nacos/{plugin}"), request.replace(r"\n", "\n"));
        let reply = deployment.run_as_admin(&[verb, &group, &request, "--raw"]);
        assert!(reply.contains(expected), "{line}: {reply}");
    }
}

/// Upgrades both groups, and waits until the existing instances count against a limit.
async fn upgrade(deployment: &Deployment, instances: u16) {
    let output = deployment.run_nacos_command(&["upgrade"]);
    assert!(output.status.success(), "{output:?}");
    let limit = json!({ "limit-instances": { "namespace": "public", "instances_max": instances } });
    run_script(deployment, &format!("submit naming {limit} -> done"));
    let counted = wait::until("the instances are counted", WAIT_TIMEOUT, async || {
        let usage = deployment.run_as_admin(&["query", "nacos/naming", r#"{"usage":{}}"#, "--raw"]);
        if usage.contains("counting") { Err(usage) } else { Ok(usage) }
    });
    let usage = counted.await.unwrap_or_else(|error| panic!("{error}"));
    assert!(usage.contains(&format!(r#""services":3,"instances":{instances},"#)), "{usage}");
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_release_0_3_gains_the_new_features_and_survives_a_rollback() {
    let mut deployment = Deployment::start_node().await;
    upload_released_plugins(&deployment, "650fa76b", 2);
    create_groups(&deployment, 2);
    run_script(&deployment, OLD_DATA);
    let bulk = (1..=BULK_INSTANCES).map(|port| {
        let instance = json!({ "ip": "::1", "port": port });
        json!({ "register": { "service": { "name": "bulk" }, "instance": instance } }).to_string()
    });
    deployment.run_as_admin(&["submit", "nacos/naming", &bulk.collect::<Vec<_>>().join("\n")]);

    upgrade(&deployment, BULK_INSTANCES + 3).await;
    run_script(&deployment, NEW_FEATURES);

    for group in ["nacos/naming", "nacos/config"] {
        deployment.run_as_admin(&["group", "rollback", group]);
    }
    run_script(&deployment, AFTER_ROLLBACK);
    upgrade(&deployment, BULK_INSTANCES + 2).await;

    deployment.add_gateways(&[&[]]).await;
    let mut checks = Checks::new(deployment.port(0));
    checks.run_script(r#"GET /v1/ns/instance/list?serviceName=db -> 200 "port":2"#);
    checks.run_script(r#"GET /v2/cs/config?dataId=app&group=DEFAULT_GROUP -> 200 "data":"b""#);
    checks.finish();
}

#[tokio::test(flavor = "multi_thread")]
async fn plugins_of_release_0_4_serve_namespace_tokens_before_and_after_their_upgrade() {
    let mut deployment = Deployment::start_node().await;
    upload_released_plugins(&deployment, "b21e07db", 3);
    create_groups(&deployment, 3);
    deployment.secure(1).await;
    let team = deployment.create_token("team", &["--tenant", "nacos", "--namespace", "public:write"]);
    let own = deployment.cluster.directory().join("gateway.token").display().to_string();
    let run = |arguments: &str| {
        let output = deployment.run_nacos_command(&Vec::from_iter(
            ["--token-file", &own].into_iter().chain(arguments.split(' ')),
        ));
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let mut checks = Checks::new(deployment.port(0));
    let script = "POST /v1/cs/configs?dataId=app&content=a -> 200 true
        GET /v1/cs/configs?dataId=app&tenant=dev -> 403 may not read
        POST /v1/ns/instance?serviceName=web&ip=::1&port=1 -> 200 ok
        DELETE /v1/ns/instance?serviceName=web&ip=::1&port=1 -> 200 ok";
    let script = script.replace(" -> ", &format!("&accessToken={team} -> "));
    checks.run_script(&script);
    checks.contains("a limit of version 3", run("limits --configs 77"), "77");
    checks.contains("a limit of version 4", run("limits --history-mib 33"), "quorate-nacos upgrade");

    checks.contains("upgrade", run("upgrade"), "upgraded nacos/naming to nacos/naming@4");
    checks.run_script(&script);
    let limits = run("limits --history-mib 33 --connections 55");
    ["33", "55", "77"].into_iter().for_each(|limit| checks.contains("all limits", &limits, limit));
    checks.finish();
}
