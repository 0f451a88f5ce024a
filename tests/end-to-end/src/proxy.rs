//! Provides a TCP proxy in front of a node, which can cut the connections of its clients.

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinHandle,
};

/// Forwards TCP connections to a node.
#[derive(Debug)]
pub struct Proxy {
    address: String,
    cuts: watch::Sender<()>,
    accepting: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy for `target`, which keeps its own port for the rest of the test.
    ///
    /// # Panics
    /// If no port is free.
    pub async fn to(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let (target, cuts) = (target.to_owned(), watch::Sender::new(()));
        let cut = cuts.subscribe();
        let accepting = tokio::spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let (target, mut cut) = (target.clone(), cut.clone());
                // Earlier cuts must not affect a new connection.
                cut.mark_unchanged();
                tokio::spawn(async move {
                    let Ok(mut far) = TcpStream::connect(target).await else { return };
                    tokio::select! {
                        _ = cut.changed() => {}
                        _ = copy_bidirectional(&mut near, &mut far) => {}
                    }
                });
            }
        });
        Self { address, cuts, accepting }
    }

    /// Returns the address on which the proxy listens.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Cuts every open connection. New connections are still forwarded.
    pub fn cut(&self) {
        self.cuts.send_replace(());
    }

    /// Cuts every connection, and refuses new ones.
    pub fn close(self) {
        self.accepting.abort();
        self.cut();
    }
}
