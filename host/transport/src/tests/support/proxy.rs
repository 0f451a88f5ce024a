//! A TCP proxy for injecting connection failures.

use std::sync::{Arc, Mutex};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};
use tokio_util::sync::CancellationToken;

/// Forwards connections between two nodes, and can cut them all to simulate a network failure.
#[derive(Clone)]
pub(in crate::tests) struct Proxy {
    address: String,
    connections: Arc<Mutex<CancellationToken>>,
}

impl Proxy {
    pub(in crate::tests) async fn start(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let connections = Arc::new(Mutex::new(CancellationToken::new()));
        let (target, current) = (target.to_owned(), connections.clone());
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let cut = current.lock().expect("not poisoned").clone();
                let target = target.clone();
                tokio::spawn(async move {
                    let Ok(mut server) = TcpStream::connect(target).await else { return };
                    tokio::select! {
                        () = cut.cancelled() => {}
                        _ = copy_bidirectional(&mut client, &mut server) => {}
                    }
                });
            }
        });
        Self { address, connections }
    }

    pub(in crate::tests) fn address(&self) -> &str {
        &self.address
    }

    /// Cuts all current connections. New connections still succeed.
    pub(in crate::tests) fn cut(&self) {
        std::mem::take(&mut *self.connections.lock().expect("not poisoned")).cancel();
    }
}
