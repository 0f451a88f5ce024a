//! Tests of certificates and keys issued by OpenSSL, as an operator's own CA would issue them.

use quorate_end_to_end::{Cluster, Output, Settings, report_skipped, wait};
use quorate_tls::{Certificates, PlaintextPolicy, PublicCertificate, Role, TlsSettings};
use quorate_types::NodeId;
use std::{
    fs,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

/// Shell functions. `issue FILE CA NAMES USAGES [CURVE]` writes FILE.pem and FILE.key.
const PRELUDE: &str = r#"
NODE=DNS:node-1.end-to-end.quorate,IP:127.0.0.1 BOTH=serverAuth,clientAuth
new() {
    file=$1 curve=$2; shift 2
    openssl req -x509 -config /dev/null -nodes -newkey ec -pkeyopt ec_paramgen_curve:$curve \
        -subj /CN=$file -keyout $file.key -out $file.pem "$@"
}
ca() { file=$1; shift; new $file P-256 -days 10 -addext basicConstraints=critical,CA:TRUE "$@"; }
issue() { new $1 ${5:-P-256} -days 30 -CA $2.pem -CAkey $2.key -addext subjectAltName=$3 -addext extendedKeyUsage=$4; }
"#;

/// One node that is configured for TLS and not yet started.
struct Setup(Cluster);

impl Setup {
    fn new() -> Option<Self> {
        if Command::new("openssl").arg("version").output().is_err() {
            report_skipped("certificates from OpenSSL", "openssl is not installed");
            return None;
        }
        let configuration =
            "[tls]\ncertificate = 'node.pem'\nkey = 'node.key'\nauthorities = 'root.pem'\n".to_owned();
        let setup = Self(Cluster::prepare(&Settings { nodes: 1, configuration, ..Settings::default() }));
        setup.shell("ca root; issue node root $NODE $BOTH");
        Some(setup)
    }

    fn shell(&self, script: &str) {
        let mut shell = Command::new("sh");
        let output = shell
            .args(["-ec", &format!("{PRELUDE}{script}")])
            .current_dir(self.path(""))
            .output()
            .expect("a shell");
        assert!(output.status.success(), "{script}: {output:?}");
    }

    fn path(&self, name: &str) -> String {
        self.0.node(1).config_file().with_file_name(name).display().to_string()
    }

    fn settings(&self) -> TlsSettings {
        let [certificate, key, authorities] =
            ["node.pem", "node.key", "root.pem"].map(|name| self.path(name).into());
        TlsSettings {
            cluster: "end-to-end".to_owned(),
            certificate,
            key,
            authorities,
            plain: PlaintextPolicy::Nobody,
            public: None,
        }
    }

    fn create(&self, options: &[&str]) -> Output {
        let config = self.0.node(1).config_file().display().to_string();
        let command = ["certificates", "create", "--config", &config, "--folder", &self.path("")];
        self.0.quorate(&[&command, options].concat())
    }
}

#[test]
fn node_does_not_start_if_its_certificate_lacks_client_auth_usage() {
    let Some(setup) = Setup::new() else { return };
    setup.shell("issue node root $NODE serverAuth");
    let config = setup.0.node(1).config_file().display().to_string();
    let output = setup.0.quorate(&["serve", "--stop-with-input", "--config", &config]);
    assert!(output.code != 0 && output.stderr.contains("lacks clientAuth"), "{output:?}");
}

#[test]
fn a_rejected_renewal_names_the_file_and_the_cause() {
    let Some(setup) = Setup::new() else { return };
    let certificates = Certificates::load(setup.settings(), NodeId(1)).expect("valid files");
    assert_eq!(certificates.expiry(), certificates.lifetimes(Role::Authority)[0].not_after);
    setup.shell("cp node.pem good.pem; cp node.key good.key; ca sub -CA root.pem -CAkey root.key");
    setup.shell("ca web -CA root.pem -CAkey root.key -addext extendedKeyUsage=serverAuth");
    for (script, file, cause) in [
        ("issue node root $NODE serverAuth", "node.pem", "lacks clientAuth"),
        ("issue node web $NODE $BOTH; cat web.pem >>node.pem", "node.pem", "lacks clientAuth"),
        ("issue node root $NODE clientAuth", "node.pem", "lacks serverAuth"),
        ("issue node root DNS:a.example,IP:::1 $BOTH", "node.pem", "[a.example, ::1] do not include node-1."),
        ("issue node sub $NODE $BOTH", "node.pem", "\"CN=sub\" is not a trusted CA"),
        ("cat root.pem good.pem >node.pem", "node.pem", "wrong order"),
        ("ca node", "node.pem", "CA:TRUE"),
        (
            "new node P-256 -CA root.pem -CAkey root.key -sha1 -addext subjectAltName=$NODE",
            "node.pem",
            "SHA-256",
        ),
        ("openssl x509 -in good.pem -outform DER -out node.pem", "node.pem", "convert it to PEM"),
        ("head -3 good.pem >node.pem", "node.pem", "truncated"),
        ("iconv -t UTF-16LE good.pem >node.pem", "node.pem", "UTF-16"),
        ("issue node root $NODE $BOTH P-521", "node.key", "P-256 or P-384"),
        ("openssl pkey -in good.key -aes256 -passout pass:test -out node.key", "node.key", "passphrase"),
        ("openssl ec -in good.key -aes256 -passout pass:test -out node.key", "node.key", "passphrase"),
        ("tr -d '\\n' <good.key | head -c 200 >node.key", "node.key", "line breaks"),
    ] {
        setup.shell(&format!("cp good.pem node.pem; cp good.key node.key; {script}"));
        let error = certificates.reload().expect_err(script);
        assert!(error.subject == setup.path(file) && error.reason.contains(cause), "{script}: {error}");
        assert_eq!((certificates.version(), certificates.reload_error()), (0, Some(error)));
    }
    setup.shell("issue node sub $NODE $BOTH P-384; sed 's/^/  /' sub.pem >>node.pem");
    assert_eq!((certificates.reload(), certificates.reload_error()), (Ok(true), None));
}

#[tokio::test]
async fn public_certificate_is_served_only_when_sni_matches_its_hostnames() {
    let Some(mut setup) = Setup::new() else { return };
    setup.shell("ca web; issue public web DNS:localhost clientAuth");
    let public = PublicCertificate {
        certificate: setup.path("public.pem").into(),
        key: setup.path("public.key").into(),
    };
    let refused = Certificates::load(TlsSettings { public: Some(public), ..setup.settings() }, NodeId(1));
    assert!(refused.expect_err("a client certificate").reason.contains("lacks serverAuth"));

    setup.shell("issue public web 'DNS:*.example.test,DNS:node-1.end-to-end.quorate' serverAuth");
    setup.0.node(1).reconfigure(
        "[tls]",
        "[tls]\npublic_certificate = 'public.pem'\npublic_certificate_key = 'public.key'",
    );
    setup.0.node_mut(1).start();
    setup.0.ready().await;
    let connect = format!("openssl s_client -connect {} -verify_return_error", setup.0.node(1).address());
    setup.shell(&format!("{connect} -servername db.example.test -CAfile web.pem"));
    setup.shell(&format!("{connect} -noservername -CAfile root.pem"));
    setup.shell(&format!(
        "{connect} -servername node-1.end-to-end.quorate -CAfile root.pem -cert node.pem -key node.key"
    ));

    // The CA is valid for only ten days, but has just been created, so it raises no alarm.
    let status = wait::until("the node reports its status", async || {
        let status = setup.0.quorate(&["node", "status", "--output", "json"]);
        if status.code == 0 { Ok(status.json()) } else { Err(format!("{status:?}")) }
    });
    let node = &status.await["nodes"][0];
    assert!(!node.to_string().contains("renew"), "{node}");
    let expiry = Duration::from_millis(node["certificate_ends_ms"].as_u64().expect("an expiry"));
    assert_eq!((expiry - UNIX_EPOCH.elapsed().expect("a clock")).as_secs().div_ceil(86_400), 10);
}

#[test]
fn certificate_creation_refuses_ca_that_new_certificates_would_not_chain_to() {
    let Some(setup) = Setup::new() else { return };
    setup.shell("cp root.pem authorities.pem; cp root.key authority.key");
    let output = setup.create(&[]);
    assert!(output.code == 1 && output.stderr.contains("would not chain"), "{output:?}");
    assert!(!fs::exists(setup.path("node-1.pem")).expect("readable"));
}

#[test]
fn certificate_creation_caps_validity_at_ca_expiry_and_reports_ignored_hostnames() {
    let Some(setup) = Setup::new() else { return };
    assert_eq!(setup.create(&[]).code, 0);
    setup.shell("openssl x509 -in authorities.pem -key authority.key -days 10 -out short.pem; mv short.pem authorities.pem");
    let output = setup.create(&["--renew"]);
    assert!(output.stdout.contains("expire with their CA"), "{output:?}");
    setup.shell(
        "openssl x509 -in node-1.pem -checkend 800000 && ! openssl x509 -in node-1.pem -checkend 900000",
    );
    assert!(setup.create(&["--name", "lb.example"]).stdout.contains("lacks lb.example"));
    assert_eq!(setup.create(&["--name", "lb.example:7300"]).code, 2);
    assert_eq!(setup.create(&["--renew", "--valid", "100000y"]).code, 0);
}
