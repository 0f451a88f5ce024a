//! Tests the rendered resources, without running them.

use super::resources::{FULL, Resources, container, list, named, template, text};

#[test]
fn chart_keeps_the_immutable_fields_of_the_released_manifest() {
    let released = Resources::released();
    for options in [&[][..], &[FULL]] {
        let Some(chart) = Resources::render(options) else { return };
        let fields = [
            (
                "StatefulSet",
                "quorate",
                "selector serviceName podManagementPolicy volumeClaimTemplates revisionHistoryLimit",
            ),
            // These must also keep selecting the old pods.
            ("Service", "quorate-nodes", "selector ports clusterIP publishNotReadyAddresses"),
            ("Service", "quorate", "selector ports clusterIP"),
            ("PodDisruptionBudget", "quorate", "selector maxUnavailable"),
        ];
        for (kind, name, fields) in fields {
            for field in fields.split(' ') {
                assert_eq!(
                    chart.get(kind, name)["spec"][field],
                    released.get(kind, name)["spec"][field],
                    "{kind} {name}: {field}"
                );
            }
        }
        let nodes = chart.get("StatefulSet", "quorate");
        assert_eq!(text(&nodes["spec"]["updateStrategy"]["type"]), "OnDelete");
        assert_eq!(text(&container(nodes)["image"]), concat!("quorate:", env!("CARGO_PKG_VERSION")));
    }
    let metadata = include_str!("../../../../../../packaging/helm/quorate/Chart.yaml");
    assert!(metadata.contains(concat!("\nversion: ", env!("CARGO_PKG_VERSION"), "\n")));
}

#[test]
fn services_and_monitors_match_their_pods_and_the_alerts() {
    let Some(chart) = Resources::render(&[FULL]) else { return };
    let rules = list(&chart.get("PrometheusRule", "quorate")["spec"]["groups"][0]["rules"]);
    for (kind, name) in [("StatefulSet", "quorate")].into_iter().chain(super::CLIENTS) {
        let workload = chart.get(kind, name);
        let (spec, ports) = (&workload["spec"], &container(workload)["ports"]);
        for labels in [&spec["selector"]["matchLabels"], &spec["template"]["metadata"]["labels"]] {
            assert_eq!(text(&labels["app.kubernetes.io/name"]), name);
        }
        let monitor = &chart.get("PodMonitor", name)["spec"];
        assert_eq!(monitor["selector"], spec["selector"]);
        let endpoint = &monitor["podMetricsEndpoints"][0];
        assert!(named(ports, &endpoint["port"]).is_some(), "{name}");
        let job = format!("job=\"{}\"", text(&endpoint["relabelings"][0]["replacement"]));
        assert!(rules.iter().any(|rule| text(&rule["expr"]).contains(&job)), "{job}");
        let Some(headless) = spec["serviceName"].as_str() else { continue };
        for service in [name, headless].map(|name| &chart.get("Service", name)["spec"]) {
            assert_eq!(service["selector"], spec["selector"]["matchLabels"]);
            assert!(list(&service["ports"]).iter().all(|port| named(ports, &port["targetPort"]).is_some()));
        }
    }
}

#[test]
fn enabling_dns_needs_no_patch_of_ports() {
    let Some(chart) = Resources::render(&[FULL]) else { return };
    let service = &chart.get("Service", "quorate-nacos-dns")["spec"];
    assert_eq!(service["selector"], chart.get("Service", "quorate-nacos")["spec"]["selector"]);
    let ports =
        list(&service["ports"]).iter().map(|port| (text(&port["protocol"]), port["targetPort"].as_i64()));
    assert_eq!(Vec::from_iter(ports), [("UDP", Some(8053)), ("TCP", Some(8053))]);
}

#[test]
fn gateway_delays_its_stop_where_kubernetes_does_not_pause_an_update() {
    for (version, delay) in [("1.33.5-eks-1", "--shutdown-delay=35"), ("1.34.0", "--shutdown-delay=5")] {
        let Some(chart) = Resources::render(&[FULL, "--kube-version", version]) else { return };
        let arguments = list(&container(chart.get("StatefulSet", "quorate-nacos"))["args"]);
        assert!(arguments.iter().any(|argument| text(argument) == delay), "{version}");
    }
}

#[test]
fn invalid_values_are_refused_by_name() {
    for (values, message) in [
        ("nodes.replica=5", "replica"),
        ("nodes.replicas=2", "nodes.bootstrapReplicas"),
        ("tls.plain=never", "plain"),
        ("backup.url=s3://bucket", "exactly one of backup.url and backup.claim"),
        ("backup.url=s3://bucket,backup.claim=", "backup.credentialsSecret"),
        ("backup.keySecret=", "backup.keySecret"),
        ("gateway.config=", "gateway.config"),
    ] {
        let Some(output) = template(&[FULL, "--set", values]) else { return };
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(message), "{values}: {stderr}");
    }
}
