//! Tests of TLS between nodes and clients, over real connections.

use quorate_tls::{
    Authorities, Authority, Certificates, Certified, ConnectionInfo, Connector, OtherNode, Plain, Role,
    TlsError, TlsSettings, node_name,
};
use quorate_types::NodeId;
use std::{
    fs, io,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tower_service::Service;

const DAY: Duration = Duration::from_secs(24 * 3_600);

/// A CA, and a directory for its certificate and the files of the nodes.
struct Made {
    folder: TempDir,
    authority: Authority,
}

impl Made {
    fn new() -> Self {
        let (authority, Certified { certificate, .. }) = Authority::create("test").expect("the CA is created");
        let folder = TempDir::new().expect("a temporary directory");
        fs::write(folder.path().join("authorities.pem"), certificate).expect("the file is written");
        Self { folder, authority }
    }

    fn settings(&self, name: &str, plain: Plain) -> TlsSettings {
        let file = |kind: &str| self.folder.path().join(format!("{name}.{kind}"));
        TlsSettings {
            cluster: "test".to_owned(),
            certificate: file("pem"),
            key: file("key"),
            authorities: self.folder.path().join("authorities.pem"),
            plain,
            public: None,
        }
    }

    /// Issues a certificate for a node, and returns the node's settings.
    fn node(&self, node: u64, plain: Plain) -> TlsSettings {
        let settings = self.settings(&node.to_string(), plain);
        let names = vec![node_name("test", NodeId(node)), "127.0.0.1".to_owned()];
        let certified = self.authority.certify(names, DAY).expect("a certificate");
        write(&settings, &certified);
        settings
    }

    fn authorities(&self) -> Authorities {
        let pem = fs::read(self.folder.path().join("authorities.pem")).expect("the CA file exists");
        Authorities::from_pem(&pem).expect("a valid CA certificate")
    }
}

fn write(settings: &TlsSettings, certified: &Certified) {
    fs::write(&settings.certificate, &certified.certificate).expect("the file is written");
    fs::write(&settings.key, &certified.key).expect("the file is written");
}

fn load(settings: &TlsSettings, node: u64) -> Result<Arc<Certificates>, TlsError> {
    Certificates::load(settings.clone(), NodeId(node)).map(Arc::new)
}

/// Returns a connector from node `own_id` to `node`.
fn to_node(from: &TlsSettings, own: u64, node: u64) -> Connector {
    Connector::to_node(load(from, own).expect("valid TLS files"), NodeId(node))
}

/// Connects to node 1 through `connector`, and returns the server's view of the connection.
async fn call(server: &TlsSettings, connector: Connector) -> io::Result<ConnectionInfo> {
    let server = load(server, 1).expect("valid TLS files");
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let uri = format!("http://{}", listener.local_addr()?).parse().expect("an address");
    let taking = async {
        let info = ConnectionInfo::new(None);
        let mut stream = server.accept(listener.accept().await?.0, info.clone()).await?;
        let mut said = [0; 2];
        stream.read_exact(&mut said).await?;
        assert_eq!(&said, b"hi");
        Ok(info)
    };
    let calling = async {
        let mut stream = connector.clone().call(uri).await?.into_inner();
        stream.write_all(b"hi").await?;
        stream.flush().await
    };
    let (info, called) = tokio::join!(taking, calling);
    called?;
    info
}

#[tokio::test]
async fn nodes_prove_their_numbers_and_clients_nothing() {
    let made = Made::new();
    let [one, two] = [1, 2].map(|node| made.node(node, Plain::Nobody));
    let info = call(&one, to_node(&two, 2, 1)).await.expect("the handshake succeeds");
    let is_node = |cluster, node| info.is_node(cluster, NodeId(node));
    assert!(!info.is_plain() && is_node("test", 2) && !is_node("test", 3) && !is_node("other", 2));
    let info = call(&one, Connector::to_address(made.authorities())).await.expect("the client connects");
    assert!(!info.is_plain() && !info.is_node("test", NodeId(2)));
    // A different node at the address is identified by its certificate, even if plaintext fallback is
    // allowed.
    for plain in [Plain::Everybody, Plain::Nobody] {
        let two = TlsSettings { plain, ..two.clone() };
        let elsewhere = call(&one, to_node(&two, 2, 3)).await.expect_err("node 1 is not node 3");
        assert_eq!(OtherNode::of(&elsewhere), Some(OtherNode(NodeId(1))), "{elsewhere:?}");
    }
}

#[tokio::test]
async fn what_another_authority_has_certified_is_not_believed() {
    let (made, other) = (Made::new(), Made::new());
    let one = made.node(1, Plain::Nobody);
    assert!(call(&one, Connector::to_address(other.authorities())).await.is_err());
    // This node trusts the server's CA, but its own certificate comes from a CA that the server does not
    // trust.
    let stranger = other.node(2, Plain::Nobody);
    let both = made.folder.path().join("both.pem");
    let text = |made: &Made| fs::read_to_string(made.folder.path().join("authorities.pem")).expect("the file is readable");
    fs::write(&both, text(&other) + &text(&made)).expect("the file is written");
    let stranger = TlsSettings { authorities: both.clone(), ..stranger };
    assert!(call(&one, to_node(&stranger, 2, 1)).await.is_err());
    // The connection succeeds once the server also trusts both CAs, although they have the same name.
    let one = TlsSettings { authorities: both, ..one };
    let info = call(&one, to_node(&stranger, 2, 1)).await.expect("the handshake succeeds");
    assert!(info.is_node("test", NodeId(2)));
    // A connected peer is trusted only as long as its CA is.
    let certificates = load(&one, 1).expect("valid TLS files");
    assert!(certificates.believes(&info));
    assert_eq!((certificates.reload(), certificates.version()), (Ok(false), 0));
    fs::write(&one.authorities, text(&made)).expect("the file is written");
    assert_eq!((certificates.reload(), certificates.version()), (Ok(true), 1));
    assert!(!certificates.believes(&info));
    // A failed reload keeps the current certificates.
    fs::write(&one.authorities, text(&other)).expect("the file is written");
    assert!(certificates.reload().is_err() && certificates.version() == 1);
}

#[tokio::test]
async fn whoever_does_not_speak_tls_is_named_as_such() {
    let made = Made::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let uri = format!("http://{}", listener.local_addr().expect("bound")).parse().expect("an address");
    let answering = async {
        let (mut stream, _) = listener.accept().await.expect("a client");
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.expect("the response is written");
        stream
    };
    let mut connector = Connector::to_address(made.authorities());
    let (called, _stream) = tokio::join!(connector.call(uri), answering);
    let error = called.map(drop).expect_err("the server uses plain HTTP");
    assert!(error.to_string().contains("does not speak TLS"), "{error}");
}

#[test]
fn it_is_known_when_certificates_end() {
    let made = Made::new();
    let certificates = load(&made.node(1, Plain::Nobody), 1).expect("valid TLS files");
    let days = |end: SystemTime| {
        let left = end.duration_since(SystemTime::now()).expect("the expiry is in the future");
        left.as_secs().div_ceil(DAY.as_secs())
    };
    assert_eq!(
        (days(certificates.expiry()), days(certificates.lifetimes(Role::Authority)[0].not_after)),
        (1, 3650)
    );
}

#[test]
fn files_that_do_not_fit_are_refused_by_name() {
    let made = Made::new();
    let one = made.node(1, Plain::Everybody);
    load(&one, 1).expect("valid TLS files");
    let refused = |settings: &TlsSettings, node, at: &Path| {
        let error = load(settings, node).map(drop).expect_err("the files are invalid");
        assert_eq!(error.what, at.display().to_string(), "{error}");
        error.why
    };
    refused(&one, 2, &one.certificate);
    let key = made.node(3, Plain::Everybody).key;
    let why = refused(&TlsSettings { key, ..one.clone() }, 1, &one.certificate);
    assert!(why.contains("3.key belongs to another certificate"), "{why}");
    let other = Made::new().settings("none", Plain::Everybody);
    refused(&TlsSettings { authorities: other.key.clone(), ..one.clone() }, 1, &other.key);
    fs::write(&one.key, "no key").expect("the file is written");
    refused(&one, 1, &one.key);
}

#[test]
fn files_are_read_as_people_save_them() {
    let (made, other) = (Made::new(), Made::new());
    let one = made.node(1, Plain::Nobody);
    let files = [&one.certificate, &one.key, &one.authorities];
    for file in files {
        let text = fs::read_to_string(file).expect("the file is readable");
        for saved in [format!("\u{feff}{text}"), text.replace('\n', "\r\n"), text.trim_end().to_owned()] {
            fs::write(file, saved).expect("the file is written");
            load(&one, 1).unwrap_or_else(|error| panic!("{error}"));
        }
        let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(file, wide).expect("the file is written");
        let error = load(&one, 1).map(drop).expect_err("UTF-16 is refused");
        assert_eq!(error.what, file.display().to_string());
        assert!(error.why.contains("save it as UTF-8"), "{error}");
        fs::write(file, text).expect("the file is written");
    }
    // In concatenated files, the second certificate is read even after a missing newline or a byte order
    // mark.
    let [first, second] = [&other, &made]
        .map(|made| fs::read_to_string(made.folder.path().join("authorities.pem")).expect("the file is readable"));
    for joined in [format!("{}{second}", first.trim_end()), format!("{first}\u{feff}{second}")] {
        fs::write(&one.authorities, joined).expect("the file is written");
        load(&one, 1).expect("the node's CA is the second in the file");
    }
}

#[test]
fn an_authority_goes_on_by_its_key_alone() {
    let (authority, Certified { certificate, key }) = Authority::create("test").expect("the CA is created");
    let (again, anew) = Authority::with_key("test", &key).expect("the CA is restored");
    let made = Made::new();
    let settings = made.settings("1", Plain::Nobody);
    // A certificate from either instance of the CA chains to the other's CA certificate.
    for (by, known) in [(&again, &certificate), (&authority, &anew.certificate)] {
        fs::write(&settings.authorities, known).expect("the file is written");
        write(&settings, &by.certify(vec![node_name("test", NodeId(1))], DAY).expect("a certificate"));
        load(&settings, 1).expect("the certificate is trusted");
    }
}
