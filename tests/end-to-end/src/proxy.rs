//! What stands between a node and all who call it, and can cut their connections.

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinHandle,
};

/// Passes connections on to a node.
#[derive(Debug)]
pub struct Proxy {
    address: String,
    cuts: watch::Sender<()>,
    accepting: JoinHandle<()>,
}

impl Proxy {
    /// Has a port of its own for as long as the test runs.
    ///
    /// # Panics
    /// When there is none.
    pub async fn to(target: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let (target, cuts) = (target.to_owned(), watch::Sender::new(()));
        let cut = cuts.subscribe();
        let accepting = tokio::spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let (target, mut cut) = (target.clone(), cut.clone());
                // Of those before it knows nothing.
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

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Cuts every connection that is open; later ones go through.
    pub fn cut(&self) {
        self.cuts.send_replace(());
    }

    /// Cuts every connection, and refuses new ones.
    pub fn close(self) {
        self.accepting.abort();
        self.cut();
    }
}
