//! Tests that every parameter that changes the meaning of a call is either implemented or refused.

use super::{checks::Checks, http_server, importer, tools};
use quorate_nacos_clients::{Client, Deployment};
use serde_json::json;

const CONFIG_SCRIPT: &str = r#"
POST /v1/cs/configs?dataId=a&group=G&content=live&appName=shop&config_tags=x,y&type=html -> 200 true
POST /v2/cs/config?dataId=b&group=G&content=other&configTags=z&srcUser=ada&schema=s -> 200 true
GET /v1/cs/configs?dataId=a&group=G -> 200 content-security-policy: sandbox
GET /v1/cs/configs?dataId=b&group=G&show=all -> 200 "schema":"s"
GET /v2/cs/history/list?dataId=b&group=G -> 200 "srcUser":"ada"
GET /v1/cs/history/previous?dataId=a&group=G&id=1 -> 200 "content":"live"
GET /v1/cs/configs?search=blur&dataId=&group=&appName=nobody -> 200 "totalCount":0
GET /v1/cs/configs?search=blur&appName=shop -> 200 "totalCount":1
GET /v1/cs/configs?search=blur&config_tags=q,z -> 200 "totalCount":1
GET /v1/cs/configs?search=blur&types=html,json -> 200 "totalCount":1
GET /v1/cs/configs?search=blur&dataId=* -> 200 "totalCount":2
GET /v1/cs/configs?search=accurate&dataId=* -> 200 "totalCount":0
GET /v3/admin/cs/config/list?configDetail=*iv* -> 200 "totalCount":1
GET /v1/cs/configs?search=blur&pageSize=1&pageNo=2 -> 200 "dataId":"b"
GET /v1/cs/configs?search=blur&pageSize=many -> 400 'pageSize'
GET /v1/cs/configs?search=other -> 400 'search'
DELETE /v1/cs/configs?exportV2=true&dataId=a&group=G -> 501 zip
POST /v1/cs/configs?import=true -> 400 'file'
POST /v1/cs/configs?clone=true -> 501 cloning
POST /v2/cs/config?dataId=a&group=G&content=gray&grayName=x -> 501 'grayName'
DELETE /v1/cs/configs?beta=true&dataId=a&group=G -> 200 stop beta ok
DELETE /v2/cs/config?tag=x&dataId=a&group=G -> 200 true
DELETE /v1/cs/configs?delType=ids&ids=9&dataId=a&group=G -> 501 'delType'
DELETE /v1/cs/configs?dataId=c&dataId=a&group=G -> 400 twice
DELETE /v1/cs/configs?dataId=a&group=G&tenant=dev&namespaceId=public -> 400 differ
DELETE /v1/cs/configs?dataId=a&group=G&tenant=dev&namespaceId= -> 200 true
GET /v1/cs/configs?dataId=a&group=G -> 200 live
POST /v1/cs/configs?dataId=%E8%AE%A2%E5%8D%95.yaml&group=G&content=1 -> 200 true
POST /v1/cs/configs/listener?Listening-Configs=a/b%02G%02%01b%02G%02%01 -> 200 new: b%02G%01
GET /v1/cs/configs?dataId=a/b -> 404 not exist
GET /v1/console/namespaces?checkNamespaceIdExist=true&customNamespaceId=none -> 200 false
"#;

/// Gateways in tests run no health checks for `::1`.
const SERVICE_SCRIPT: &str = r#"
POST /v1/ns/instance?serviceName=bad&ip=::1&port=1&weight=abc -> 400 'weight'
POST /v1/ns/instance?serviceName=bad&ip=::1&port=1&weight=0,5 -> 400 'weight'
POST /v1/ns/instance?serviceName=bad&ip=::1&port=1&metadata=%7Bbad -> 400 'metadata'
POST /v1/ns/instance?serviceName=bad&ip=::1&port=1&enabled=ture -> 400 'enabled'
POST /v1/ns/instance?serviceName=db&ip=::1&port=1&ephemeral=false&enabled=1&metadata=a.b=c -> 200 ok
POST /v1/ns/service?serviceName=empty&groupName=shop -> 200 ok
GET /v1/ns/instance/list?serviceName=db -> 200 "valid":true,"weight"
PUT /v1/ns/instance/metadata/batch?serviceName=db&instances=%5B%5D -> 501 not supported
GET /nacos/prometheus -> 200 "targets":["[::1]:1"]
GET /nacos/prometheus/namespaceId/public/service/db -> 200 "a_b":"c"
GET /nacos/prometheus/namespaceId/public/service/empty -> 200 []
GET /v1/ns/catalog/services?serviceNameParam=nobody -> 200 "count":0
GET /v1/ns/catalog/services?serviceNameParam=m.*t&groupNameParam=ho -> 200 "count":1
GET /v1/ns/catalog/services?serviceNameParam=db$ -> 501 regular
GET /v1/ns/catalog/services?hasIpCount=true -> 200 "count":1
GET /v1/ns/catalog/services?instance=127.0.0.9 -> 200 "count":0
GET /v1/ns/catalog/services?withInstances=true -> 200 "clusterMap"
GET /v3/admin/ns/service/list?ignoreEmptyService=true -> 200 "totalCount":1
GET /v1/ns/service/list?groupName=*&pageSize=99999999999 -> 200 "count":2
GET /v1/ns/service/list?selector=%7B%22type%22:%22label%22%7D -> 501 selectors
PUT /v1/ns/service?serviceName=db&protectThreshold=half -> 400 'protectThreshold'
PUT /v1/ns/health?serviceName=db&ip=::1&port=2&healthy=false -> 404 no matched ip
PUT /v1/ns/health?serviceName=db&ip=::1&port=1&valid=false -> 200 ok
PUT /v1/ns/instance?serviceName=db&ip=::1&port=1&enabled=false -> 200 ok
GET /v3/admin/ns/instance/list?serviceName=db -> 200 "healthy":false
DELETE /v1/ns/instance?serviceName=db&ip=::1&port=1&ephemeral=true -> 400 ephemeral=false
PUT /v1/ns/instance/beat?serviceName=web&ip=::1&port=1&beat=bad -> 400 'beat'
POST /v3/client/ns/instance?serviceName=web&ip=::1&port=1&heartBeat=true -> 200 "code":21003
POST /v1/ns/instance?serviceName=web&ip=::1&port=1&metadata=preserved.heart.beat.interval=900 -> 200 ok
PUT /v1/ns/instance/beat?serviceName=web&ip=::1&port=1 -> 200 "clientBeatInterval":900
"#;

async fn check_grpc(checks: &mut Checks) {
    let client = Client::connect(checks.port).await;
    let tagged = json!({ "dataId": "b", "group": "G", "tag": "x" });
    let listened = ["a/b", "订单.yaml"].map(|name| json!({ "dataId": name, "group": "G" }));
    let register =
        |instance| json!({ "serviceName": "rpc", "type": "registerInstance", "instance": instance });
    let large = json!({ "ip": "::1", "port": 1, "metadata": { "methods": "m".repeat(8_000) } });
    let service = json!({ "serviceName": "rpc" });
    for (name, request, expected) in [
        ("ConfigQueryRequest", tagged.clone(), r#""errorCode":300"#),
        ("ConfigRemoveRequest", tagged, r#""success":true"#),
        ("ConfigQueryRequest", json!({ "dataId": "b", "group": "G" }), r#""content":"other""#),
        (
            "ConfigBatchListenRequest",
            json!({ "configListenContexts": listened }),
            r#"[{"dataId":"订单.yaml","group":"G"}]"#,
        ),
        ("InstanceRequest", register(large), r#""success":true"#),
        (
            "InstanceRequest",
            register(json!({ "ip": "::1", "port": 1, "instanceId": "own" })),
            r#""success":true"#,
        ),
        ("ServiceQueryRequest", service.clone(), r#""instanceId":"own""#),
        ("ServiceQueryRequest", service, r#""metadata":{}"#),
        (
            "BatchInstanceRequest",
            json!({ "serviceName": "rpc", "type": "deregisterInstance" }),
            r#""errorCode":400"#,
        ),
        ("ServiceListRequest", json!({ "selector": r#"{"type":"label"}"# }), r#""errorCode":501"#),
    ] {
        checks.contains(name, client.request(name, &request).await, expected);
    }
}

async fn check_large_page(deployment: &Deployment, checks: &mut Checks) {
    let client = quorate_client::Client::connect(deployment.cluster.addresses()).await.expect("a client");
    let mut commands = tokio::task::JoinSet::new();
    for number in 0..=500 {
        let config = json!({ "namespace": "many", "data_id": format!("{number:03}") });
        let (client, command) = (client.clone(), json!({ "publish": { "config": config } }));
        commands.spawn(async move {
            client.submit("nacos/config", format!("{command}\n1")).await.expect("a reply")
        });
    }
    commands.join_all().await;
    checks.run_script(r#"GET /v1/cs/configs?search=blur&tenant=many&pageSize=501 -> 200 "dataId":"500""#);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_input_is_silently_ignored() {
    let mut deployment = Deployment::start_node().await;
    deployment.add_gateways(&[&[]]).await;
    let mut checks = Checks::new(deployment.port(0));
    checks.run_script(CONFIG_SCRIPT);
    checks.run_script(SERVICE_SCRIPT);
    check_grpc(&mut checks).await;
    check_large_page(&deployment, &mut checks).await;
    tools::check_routes(&mut checks).await;
    importer::check_imports(&deployment, &mut checks);
    http_server::check_requests(&mut checks);
    http_server::check_token_redaction(&deployment, &mut checks);
    checks.finish();
    http_server::check_options_and_shutdown(&mut deployment).await;
}
