//! [`Transports`]: selects the transports by name and mode, and starts them.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use peerglass_core::internal::redact;
use peerglass_node::{Multiaddr, Node, Options};
use serde::Deserialize;

use crate::error::{OpenError, SettingsError, invalid};
use crate::mode::{Mode, PLAIN};
use crate::transport::Transport;
use crate::transports::{Anywhere, Lan, Libp2p, ble, mix, tor, websocket};

/// The names of the built-in transports.
const BUILT_IN: [&str; 7] = [
    "lan",
    "libp2p",
    "websocket",
    "ble",
    "tor",
    "mix",
    "anywhere",
];

/// The settings of the transports, before they are started.
#[derive(Default)]
pub(super) struct Transports {
    /// The selected transports, in order of preference.
    pub(super) names: Vec<String>,
    /// The transports that were added in code.
    pub(super) added: Vec<Box<dyn Transport>>,
    /// The names of added transports that failed to start, each with the reason.
    pub(super) failed: Vec<(String, String)>,
    /// The transports that [`Transports::listen`] has enabled.
    pub(super) listening: BTreeSet<&'static str>,
    pub(super) mode: Option<Mode>,
    pub(super) max_peers: Option<usize>,
    pub(super) websocket: websocket::Keys,
    pub(super) libp2p: Libp2pKeys,
    pub(super) ble: ble::Keys,
    pub(super) tor: tor::Keys,
    pub(super) mix: mix::Keys,
    /// The node for `libp2p`, if it does not start its own.
    pub(super) node: Option<Node>,
}

/// The started transports.
pub(super) struct Started {
    pub(super) transports: Vec<Box<dyn Transport>>,
    /// The names of those that hybrid mode goes on without, each with the reason.
    pub(super) unavailable: Vec<(String, String)>,
}

/// The table `[libp2p]` of a file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
pub(super) struct Libp2pKeys {
    pub(super) folder: Option<PathBuf>,
    pub(super) listen: Vec<String>,
    pub(super) announce: Vec<String>,
    pub(super) bootstrap: Vec<String>,
    pub(super) relay: Vec<String>,
    pub(super) upnp: bool,
}

impl Transports {
    /// Selects the transports of these names.
    pub(super) fn name(&mut self, names: Vec<String>) -> Result<(), SettingsError> {
        let mut seen = BTreeSet::new();
        for name in &names {
            if !BUILT_IN.contains(&&**name) && !self.is_added(name) {
                let expected = "`lan`, `libp2p`, `websocket`, `ble`, `tor` or `mix`, or \
                                `anywhere` for the public DHT; other transports are added in code";
                return Err(SettingsError::value("transports", name, expected));
            }
            if !seen.insert(name) {
                return Err(SettingsError::value("transports", name, "listed only once"));
            }
        }
        self.names = names;
        Ok(())
    }

    /// Makes the transport that `address` belongs to listen there.
    pub(super) fn listen(&mut self, address: &str) -> Result<(), SettingsError> {
        let endpoint = address.strip_prefix("ws://").unwrap_or(address);
        let endpoint = endpoint.trim_end_matches('/');
        let endpoint = endpoint.replace("localhost:", "127.0.0.1:");
        if address.starts_with('/') && address.parse::<Multiaddr>().is_ok() {
            self.libp2p.listen.push(address.to_owned());
            self.listening.insert("libp2p");
        } else if endpoint.parse::<SocketAddr>().is_err() {
            let expected = "like `0.0.0.0:8008`, `ws://127.0.0.1:8008` or `/ip4/0.0.0.0/tcp/4001`";
            return Err(SettingsError::value("listen", address, expected));
        } else if self.listening.insert("websocket") {
            self.websocket.listen = Some(endpoint);
        } else {
            let expected = "the only WebSocket address; `0.0.0.0` covers all interfaces";
            return Err(SettingsError::value("listen", address, expected));
        }
        Ok(())
    }

    /// Returns whether the settings leave the choice of transports open.
    pub(super) fn is_unspecified(&self) -> bool {
        let is_implied = self.has_added() || self.websocket.is_covert();
        self.names.is_empty() && !is_implied && self.mode.is_none()
    }

    fn has_added(&self) -> bool {
        !self.added.is_empty() || !self.failed.is_empty()
    }

    /// Returns the names of the transports to use, except those that are added and not named.
    pub(super) fn selected(&self) -> Vec<String> {
        let defaults: &[&str] = match self.mode {
            _ if !self.names.is_empty() => &[],
            Some(Mode::Hybrid | Mode::Direct) => &PLAIN,
            _ if self.has_added() => &[],
            Some(Mode::Mesh) => &["ble"],
            Some(Mode::Anonymous) if self.is_configured("mix") => &["mix"],
            Some(Mode::Anonymous) => &["tor"],
            // A covert peer must not announce itself on the LAN by default.
            None if self.websocket.is_covert() => &[],
            None => &["lan"],
        };
        let mut names = self.names.clone();
        let defaults = defaults.iter().filter(|name| !self.is_added(name));
        let covert = self.websocket.is_covert().then_some(&"websocket");
        for name in defaults.chain(&self.listening).chain(covert) {
            if !names.iter().any(|other| other == name) {
                names.push((*name).to_owned());
            }
        }
        names
    }

    fn is_added(&self, name: &str) -> bool {
        let has_failed = self.failed.iter().any(|(other, _)| other == name);
        has_failed || self.added.iter().any(|added| added.about().name == name)
    }

    /// Returns whether `name` means a built-in transport. Programs had custom ones called `ble`,
    /// `tor`, `mix` or `anywhere` before those were built in, and keep them.
    fn is_built_in(&self, name: &str) -> bool {
        PLAIN.contains(&name) || BUILT_IN.contains(&name) && !self.is_added(name)
    }

    /// Starts the transports of the peer in `file`.
    pub(super) async fn open(mut self, file: &Path) -> Result<Started, OpenError> {
        let names = self.selected();
        self.check(&names)?;
        if self.mode == Some(Mode::Anonymous) {
            self.mix.require_private();
        }
        let mut transports = Vec::new();
        let mut unavailable = Vec::new();
        let is_hybrid = self.mode == Some(Mode::Hybrid);
        for name in names {
            if !self.is_built_in(&name) {
                let at = self.added.iter().position(|it| it.about().name == name);
                transports.extend(at.map(|at| self.added.remove(at)));
                continue;
            }
            match self.open_built_in(&name, file).await.map_err(redact::text) {
                Ok(transport) => transports.push(transport),
                Err(why) if is_hybrid && self.is_optional(&name) => {
                    unavailable.push((name, why));
                }
                Err(why) => return Err(OpenError::transport(&name, why)),
            }
        }
        transports.append(&mut self.added);
        unavailable.append(&mut self.failed);
        if let Some((name, why)) = unavailable.first()
            && (transports.is_empty() || !is_hybrid)
        {
            return Err(OpenError::transport(name, why));
        }
        if let Some(mode) = self.mode {
            // Whether `mix` is private depends on its settings.
            transports.iter().try_for_each(|it| mode.check(&**it))?;
        }
        if let Some(max) = self.max_peers {
            transports
                .iter_mut()
                .for_each(|it| it.limit_connections(max));
        }
        Ok(Started {
            transports,
            unavailable,
        })
    }

    /// Checks the selection before any socket is opened.
    fn check(&self, names: &[String]) -> Result<(), OpenError> {
        if self.max_peers == Some(0) {
            return Err(SettingsError::value("max_peers", "0", "at least 1").into());
        }
        if let Some(mode) = self.mode {
            let mut built_in = names.iter().filter(|name| self.is_built_in(name));
            if let Some(name) = built_in.find(|name| !mode.allows(name)) {
                return Err(mode.refuse(name));
            }
            if mode == Mode::Direct && !self.libp2p.relay.is_empty() {
                let why = "the mode `direct` allows no relay: remove `libp2p.relay`";
                return Err(OpenError::transport("libp2p", why));
            }
            self.added.iter().try_for_each(|it| mode.check(&**it))?;
        }
        let is_public = |name: &String| name == "anywhere" && self.is_built_in(name);
        if self.websocket.is_covert() && names.iter().any(is_public) {
            let why = "it would show this covert peer to the public IPFS network: remove it from \
                       `transports`";
            return Err(OpenError::transport("anywhere", why));
        }
        for name in BUILT_IN {
            if self.is_configured(name) && !names.iter().any(|other| other == name) {
                let is_allowed = self.mode.is_none_or(|mode| mode.allows(name));
                let enable = match is_allowed && !self.websocket.is_covert() {
                    true => "add its name to `transports`, or ",
                    false => "",
                };
                let why = format!(
                    "it is configured but not enabled: {enable}remove its settings and their \
                     `PEERGLASS_NET_` variables"
                );
                return Err(OpenError::transport(name, why));
            }
        }
        Ok(())
    }

    /// Returns whether hybrid mode may go on without a transport. A configured transport is
    /// required, so that a failed bind is not ignored. So is an anonymous one, so that the peer
    /// never falls back to a plain transport.
    fn is_optional(&self, name: &str) -> bool {
        !self.is_configured(name) && !Mode::Anonymous.allows(name)
    }

    /// Returns whether a transport has settings of its own.
    fn is_configured(&self, name: &str) -> bool {
        match name {
            "websocket" => self.websocket != websocket::Keys::default(),
            "libp2p" => self.libp2p != Libp2pKeys::default(),
            "ble" => self.ble != ble::Keys::default(),
            "tor" => self.tor != tor::Keys::default(),
            "mix" => self.mix != mix::Keys::default(),
            _ => false,
        }
    }

    async fn open_built_in(
        &mut self,
        name: &str,
        file: &Path,
    ) -> Result<Box<dyn Transport>, String> {
        Ok(match name {
            "lan" => Box::new(Lan::open().map_err(|why| why.to_string())?),
            "libp2p" => Box::new(match self.node.take() {
                Some(node) => Libp2p::on(node).await.map_err(|why| why.to_string())?,
                None => self.libp2p.open(file, self.max_peers).await?,
            }),
            "anywhere" => Box::new(Anywhere::open(file).await?),
            "ble" => self.ble.open(file).await?,
            "tor" => self.tor.open(file).await?,
            "mix" => self.mix.open(file).await?,
            _ => Box::new(self.websocket.open(file, self.max_peers).await?),
        })
    }
}

impl Libp2pKeys {
    /// Returns the directory of the node of the peer in `file`.
    pub(super) fn folder(&self, file: &Path) -> PathBuf {
        let folder = self.folder.clone();
        folder.unwrap_or_else(|| file.with_extension("node"))
    }

    async fn open(&self, file: &Path, max_peers: Option<usize>) -> Result<Libp2p, String> {
        let folder = self.folder(file);
        let apply = self.overrides(max_peers)?;
        let opened = Libp2p::start(|| apply(Options::new(&folder))).await;
        opened.map_err(|why| why.to_string())
    }

    /// Returns a function that applies these keys, except `folder`, to the options of a node.
    pub(super) fn overrides(
        &self,
        max_peers: Option<usize>,
    ) -> Result<impl Fn(Options) -> Options + use<>, String> {
        let read = |list: &[String]| {
            let read = |text: &String| {
                let why = invalid("multiaddr", text, "/ip4/192.0.2.1/tcp/4001");
                text.parse().map_err(|_| why)
            };
            let all = list.iter().map(read);
            all.collect::<Result<Vec<Multiaddr>, String>>()
        };
        let listen = read(&self.listen)?;
        let relays = read(&self.relay)?;
        let announce = read(&self.announce)?;
        let bootstrap = read(&self.bootstrap)?;
        let upnp = self.upnp;
        Ok(move |mut options: Options| {
            options.listen.extend_from_slice(&listen);
            options.announce.extend_from_slice(&announce);
            options.bootstrap.extend_from_slice(&bootstrap);
            options.relays.extend_from_slice(&relays);
            options.forwarding |= upnp;
            if let Some(max) = max_peers {
                options.limits.connections = max.try_into().unwrap_or(u32::MAX);
            }
            options
        })
    }
}
