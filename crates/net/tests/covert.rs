//! Covert HTTPS: access lines, sessions, and a listener behind nginx.

mod access;
mod nginx;
mod relay;
mod sessions;

use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use peerglass_net::transports::WebSocket;
use peerglass_net::transports::covert::Covert;
use peerglass_net::{Net, PublicKey, Settings, Signal, Strangers, Transport};
use tempfile::TempDir;

use self::relay::{Relay, Tap};
use crate::support::{LIMIT, contains, deliver, in_time, receive};

const SECRET: &str = "4f9c1d7e0b6a48239e5d7c3b1a0f8e62";
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The files of the operator, carol, and of her users, and the relay in front of her listener.
struct Site {
    folder: TempDir,
    url: String,
    relay: Relay,
}

impl Site {
    /// Returns a site whose relay stands in for the web server.
    async fn new() -> Self {
        let relay = Relay::start("127.0.0.1:0").await;
        Self::at(format!("ws://{}/{SECRET}", relay.address), relay)
    }

    fn at(url: String, relay: Relay) -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self { folder, url, relay }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(format!("{name}.db"))
    }

    fn covert(&self, name: &str) -> Covert {
        Covert::of(self.file(name))
    }

    fn settings(&self, name: &str) -> Settings {
        let log = self.file(name).with_extension("log");
        Settings::new(self.file(name)).named(name).log(log)
    }

    fn issue(&self, name: &str) -> String {
        self.covert("carol").issue(name, DAY).unwrap()
    }

    /// Returns carol's transport, to which the relay forwards from now on.
    async fn listener(&self) -> WebSocket {
        let listener = listen(&self.url, &self.covert("carol")).await;
        self.relay.forward_to(listener.listens());
        listener
    }

    async fn operator(&self) -> Net {
        let settings = self.settings("carol").carrier(self.listener().await);
        let settings = settings.strangers(Strangers::Welcome);
        settings.start().await.unwrap()
    }

    /// Returns a request of the peer `name`. The relay must not be forwarding.
    async fn withhold_request(&self, name: &str, line: &str) -> Tap {
        let tap = self.relay.next_tap();
        // The signal follows the failure, so no request is still in flight.
        self.first_signal(name, line).await;
        tap.await
    }

    /// Dials once with a bare transport of the peer `name`.
    async fn first_signal(&self, name: &str, line: &str) -> Signal {
        let covert = self.covert(name);
        let mut client = WebSocket::new().covert(&covert);
        let address = covert.join(line);
        client.send(&address.unwrap(), Vec::new()).unwrap();
        in_time("a dial", poll_fn(|cx| client.poll(cx))).await
    }

    async fn user(&self, name: &str) -> Net {
        let settings = self.settings(name).carriers(["websocket"]).unwrap();
        settings.start().await.unwrap()
    }
}

async fn listen(url: &str, covert: &Covert) -> WebSocket {
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = WebSocket::new().listen_covertly(any, url, covert);
    listener.await.unwrap()
}

async fn connect(net: &Net, line: &str) -> PublicKey {
    net.dial_within(line, LIMIT).await.unwrap()
}

/// Dials until the error contains `reason`, and returns it. Panics if the dial succeeds.
async fn refusal(net: &Net, line: &str, reason: &str) -> String {
    in_time(reason, async {
        loop {
            let dialled = net.dial_within(line, Duration::from_millis(200)).await;
            let error = dialled.unwrap_err().to_string();
            if error.contains(reason) {
                return error;
            }
        }
    })
    .await
}
