//! [`Ways`]: transports selected by name, as settings files and the environment specify them.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use peerglass_node::Options;
use serde::Deserialize;

use super::{OpenError, SettingsError};
use crate::carrier::Carrier;
use crate::carriers::{Lan, Libp2p, WebSocket};
use crate::redact::redact;

/// All names that there are.
const NAMES: [&str; 3] = ["lan", "libp2p", "websocket"];

/// What is said of carriers, and not yet opened.
#[derive(Clone, Debug, Default)]
pub(super) struct Ways {
    /// Which, in this order.
    pub(super) names: Vec<String>,
    pub(super) websocket: WebSocketKeys,
    pub(super) libp2p: Libp2pKeys,
}

/// The table `[websocket]` of a file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub(super) struct WebSocketKeys {
    pub(super) listen: Option<String>,
    pub(super) address: Option<String>,
    pub(super) proxy: Option<String>,
}

/// The table `[libp2p]` of a file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Libp2pKeys {
    pub(super) folder: Option<PathBuf>,
    pub(super) listen: Vec<String>,
    pub(super) announce: Vec<String>,
    pub(super) bootstrap: Vec<String>,
    pub(super) relay: Vec<String>,
    pub(super) upnp: bool,
}

fn wrong(name: &str, value: &str, expected: &'static str) -> SettingsError {
    SettingsError::Value {
        name: name.to_owned(),
        value: value.to_owned(),
        expected,
    }
}

/// Describes an invalid address, which may be a proxy's under the wrong key.
fn invalid(what: &str, address: &str, example: &str) -> String {
    format!(
        "invalid {what} {:?}: use the form `{example}`",
        redact(address)
    )
}

impl Ways {
    /// Takes over which carriers there are, if they exist.
    pub(super) fn name(&mut self, names: Vec<String>) -> Result<(), SettingsError> {
        let mut seen = BTreeSet::new();
        for name in &names {
            if !NAMES.contains(&&**name) {
                let expected = "`lan`, `libp2p` or `websocket`; other transports are added in code";
                return Err(wrong("carriers", name, expected));
            }
            if !seen.insert(name) {
                return Err(wrong("carriers", name, "listed only once"));
            }
        }
        self.names = names;
        Ok(())
    }

    /// Opens all carriers, for a peer in this file.
    pub(super) async fn open(self, file: &Path) -> Result<Vec<Box<dyn Carrier>>, OpenError> {
        let has = |name: &str| self.names.iter().any(|other| other == name);
        let failed = |name: &str, why: &str| OpenError::Carrier {
            name: name.to_owned(),
            why: why.to_owned(),
        };
        for (name, is_set_up) in [
            ("websocket", self.websocket != WebSocketKeys::default()),
            ("libp2p", self.libp2p != Libp2pKeys::default()),
        ] {
            if is_set_up && !has(name) {
                let why = "it is configured but not enabled: add its name to `carriers`";
                return Err(failed(name, why));
            }
        }
        let mut carriers: Vec<Box<dyn Carrier>> = Vec::new();
        for name in &self.names {
            let failed = |why: String| failed(name, &why);
            carriers.push(match &**name {
                "lan" => Box::new(Lan::open().map_err(|why| failed(why.to_string()))?),
                "libp2p" => Box::new(self.libp2p.open(file).await.map_err(failed)?),
                _ => Box::new(self.websocket.open().await.map_err(failed)?),
            });
        }
        Ok(carriers)
    }
}

impl WebSocketKeys {
    async fn open(&self) -> Result<WebSocket, String> {
        let mut web = WebSocket::new();
        if let Some(proxy) = &self.proxy {
            web = web.through(proxy).map_err(|why| why.to_string())?;
        }
        if let Some(address) = &self.address {
            if !address.starts_with("ws://") && !address.starts_with("wss://") {
                return Err(invalid("address", address, "wss://alice.example"));
            }
            web = web.announce(address);
        }
        if let Some(listen) = &self.listen {
            let place: SocketAddr = listen
                .parse()
                .map_err(|_| invalid("listen address", listen, "0.0.0.0:8008"))?;
            web = web.listen(place).await.map_err(|why| why.to_string())?;
        }
        Ok(web)
    }
}

impl Libp2pKeys {
    async fn open(&self, file: &Path) -> Result<Libp2p, String> {
        let folder = self.folder.clone();
        let folder = folder.unwrap_or_else(|| file.with_extension("node"));
        let read = |list: &[String]| {
            let read = |text: &String| {
                let why = invalid("multiaddr", text, "/ip4/192.0.2.1/tcp/4001");
                text.parse().map_err(|_| why)
            };
            list.iter().map(read).collect::<Result<Vec<_>, String>>()
        };
        let (listen, relays) = (read(&self.listen)?, read(&self.relay)?);
        let (announce, bootstrap) = (read(&self.announce)?, read(&self.bootstrap)?);
        let options = || Options {
            listen: listen.clone(),
            announce: announce.clone(),
            bootstrap: bootstrap.clone(),
            relays: relays.clone(),
            forwarding: self.upnp,
            ..Options::new(&folder)
        };
        let opened = Libp2p::start(options).await;
        opened.map_err(|why| why.to_string())
    }
}
