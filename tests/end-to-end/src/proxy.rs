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
    cut_signal: watch::Sender<()>,
    accept_task: JoinHandle<()>,
}

impl Proxy {
    /// Starts a proxy for `target`, which keeps its own port for the rest of the test.
    ///
    /// # Panics
    /// If no port is free.
    pub async fn start(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let (target, cut_signal) = (target.to_owned(), watch::Sender::new(()));
        let cut = cut_signal.subscribe();
        let accept_task = tokio::spawn(async move {
            while let Ok((mut downstream, _)) = listener.accept().await {
                let (target, mut cut) = (target.clone(), cut.clone());
                // Earlier cuts must not affect a new connection.
                cut.mark_unchanged();
                tokio::spawn(async move {
                    let Ok(mut upstream) = TcpStream::connect(target).await else { return };
                    tokio::select! {
                        _ = cut.changed() => {}
                        _ = copy_bidirectional(&mut downstream, &mut upstream) => {}
                    }
                });
            }
        });
        Self { address, cut_signal, accept_task }
    }

    /// Returns the address on which the proxy listens.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Cuts every open connection. New connections are still forwarded.
    pub fn cut(&self) {
        self.cut_signal.send_replace(());
    }

    /// Cuts every connection, and refuses new ones.
    pub fn close(self) {
        self.accept_task.abort();
        self.cut();
    }
}
