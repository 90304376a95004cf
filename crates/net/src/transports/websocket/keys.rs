//! [`Keys`]: the settings of the WebSocket transport.

use std::net::SocketAddr;
use std::path::Path;

use peerglass_core::internal::redact;
use serde::Deserialize;

use super::WebSocket;
use super::covert::Covert;
use crate::error::invalid;
use crate::transport::Transport;

/// The table `[websocket]` of a settings file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
pub(crate) struct Keys {
    pub(crate) listen: Option<String>,
    pub(crate) address: Option<String>,
    pub(crate) proxy: Option<String>,
    /// The public URL of a covert listener. It is a secret.
    pub(crate) covert: Option<String>,
    /// An access line. It is a secret.
    pub(crate) access: Option<String>,
    /// Whether plain addresses on contacts' cards are ignored. A covert chat sets it.
    #[serde(rename = "covert_only")]
    pub(crate) is_covert_only: bool,
}

impl Keys {
    /// Returns these keys, with those of `other` where they are not set.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            listen: self.listen.or(other.listen),
            address: self.address.or(other.address),
            proxy: self.proxy.or(other.proxy),
            covert: self.covert.or(other.covert),
            access: self.access.or(other.access),
            is_covert_only: self.is_covert_only || other.is_covert_only,
        }
    }

    /// Returns whether the peer is a covert listener, or the user of one.
    pub(crate) fn is_covert(&self) -> bool {
        self.covert.is_some() || self.access.is_some()
    }

    /// Starts the transport of the peer in `file`.
    pub(crate) async fn open(
        &self,
        file: &Path,
        max_peers: Option<usize>,
    ) -> Result<WebSocket, String> {
        self.check()?;
        let covert = Covert::of(file);
        let mut web = WebSocket::new().covert(&covert);
        web.is_covert_only = self.is_covert_only;
        // The listener accepts connections from the moment it is bound.
        web.limit_connections(max_peers.unwrap_or(usize::MAX));
        if let Some(proxy) = &self.proxy {
            web = web.through(proxy).map_err(|why| why.to_string())?;
        }
        if let Some(address) = &self.address {
            web = web.announce(address);
        }
        if let Some(listen) = &self.listen {
            let example = match self.covert {
                Some(_) => "127.0.0.1:8008",
                None => "0.0.0.0:8008",
            };
            let socket: SocketAddr = listen
                .parse()
                .map_err(|_| invalid("listen address", listen, example))?;
            web = match &self.covert {
                Some(url) => {
                    let web = web.listen_covertly(socket, url, &covert).await;
                    web.map_err(|why| why.to_string())?
                }
                None => web.listen(socket).await.map_err(|why| why.to_string())?,
            };
        }
        if let Some(line) = self.access.clone() {
            let address = peerglass_node::blocking(move || covert.join(&line)).await;
            web.start_link(&address.map_err(|why| why.to_string())?, true);
        }
        Ok(web)
    }

    fn check(&self) -> Result<(), String> {
        let is_url = |text: &str| text.starts_with("ws://") || text.starts_with("wss://");
        Err(match (&self.covert, &self.address) {
            (Some(_), Some(_)) => {
                "a covert listener announces no address: remove `websocket.address`".to_owned()
            }
            (Some(_), None) if self.listen.is_none() => {
                "`websocket.covert` needs the address that the web server forwards to: set \
                 `websocket.listen`, such as `127.0.0.1:8008`"
                    .to_owned()
            }
            (None, Some(address)) if !is_url(address) => {
                invalid("address", address, "wss://alice.example")
            }
            (None, Some(address)) if is_secret(address) => format!(
                "`websocket.address` is announced to other peers, and {:?} has a password or a \
                 secret path: remove that, or set `websocket.covert` or `websocket.proxy` instead",
                redact::address(address)
            ),
            _ => return Ok(()),
        })
    }
}

/// Returns whether an address has a secret. A long path of words, such as
/// `/peerglass-websocket-endpoint`, is taken for public.
fn is_secret(address: &str) -> bool {
    let is_word = |word: &str| {
        word.len() < redact::SHORTEST_SECRET && word.bytes().all(|it| it.is_ascii_lowercase())
    };
    let is_public = |part: &str| !part.is_empty() && part.split(['-', '_']).all(is_word);
    let parts = address
        .split('/')
        .map(|part| if is_public(part) { "x" } else { part });
    redact::has_secret(&Vec::from_iter(parts).join("/"))
}
