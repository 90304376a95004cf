//! A TCP proxy that can fall silent, as a machine does when it is switched off.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

pub struct Proxy {
    pub address: Multiaddr,
    frozen: watch::Sender<bool>,
}

impl Proxy {
    /// Forwards the first connection to a TCP address on loopback.
    pub async fn to(target: &Multiaddr) -> Self {
        let Some(Protocol::Tcp(port)) = target.iter().nth(1) else {
            panic!("{target} is not TCP")
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own = listener.local_addr().unwrap().port();
        let (frozen, mut is_frozen) = watch::channel(false);
        tokio::spawn(async move {
            let (mut near, _) = listener.accept().await.unwrap();
            let mut far = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            tokio::select! {
                biased;
                _ = is_frozen.changed() => {}
                _ = tokio::io::copy_bidirectional(&mut near, &mut far) => return,
            }
            // The sockets stay open until the proxy is dropped.
            let _ = is_frozen.changed().await;
        });
        let address = format!("/ip4/127.0.0.1/tcp/{own}").parse().unwrap();
        Self { address, frozen }
    }

    /// Forwards nothing from now on, and closes nothing.
    pub fn freeze(&self) {
        self.frozen.send_replace(true);
    }
}
