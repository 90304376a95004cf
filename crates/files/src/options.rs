//! [`Options`]: the options of a handle and its node. The submodules have those of operations.

pub(crate) mod get;
pub(crate) mod hash;
pub(crate) mod search;
pub(crate) mod share;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peerglass_node::{Invitation, Multiaddr, Network, Node};
use peerglass_store::MemoryStore;

use crate::error::{Code, Error, While};
use crate::limits::{Quota, RateLimits};
use crate::ports::{Ports, port_of, with_port};
use crate::report::{Message, Reporter};
use crate::settings::Settings;
use crate::settings::peers::{is_own, resolve_bootstrap, resolve_relays};
use crate::settings::values::{Connectivity, NONE, Values};
use crate::tasks::blocking;
use crate::text::hex;

/// Options for [`Files::open_with`](crate::Files::open_with). Addresses are multiaddrs, such as
/// `/ip4/127.0.0.1/tcp/0`; those of relays and bootstrap peers can also be `host:port`.
///
/// A handle that attaches to another process applies them to the temporary nodes with which it
/// fetches and searches. The network and the invitation must be those of that process.
#[derive(Clone, Debug)]
pub struct Options {
    /// The network that follows from `explicit` and `from_file`.
    pub(crate) network: Network,
    /// The values that the builder methods have set, which override those of the settings file.
    explicit: Values,
    /// The values of the settings file, if one was given.
    from_file: Option<Values>,
    listen: Vec<String>,
    /// External addresses to advertise and to put in tickets.
    announce: Vec<String>,
    /// Whether to relay for other peers.
    relaying: bool,
    invitation: Option<PathBuf>,
    mdns: Option<bool>,
    pub(crate) download_only: bool,
    /// Whether to tell the receivers of a share each other's addresses; `None` for the default.
    pub(crate) swarm: Option<bool>,
    /// Whether to serve the shares that the data directory already holds.
    earlier_shares: bool,
    pub(crate) daemon: bool,
    /// How long fetching, repairing and following wait without an answer.
    pub(crate) timeout: Duration,
    pub(crate) reporter: Reporter,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            network: Network::Lan,
            explicit: Values::default(),
            from_file: None,
            listen: Vec::new(),
            announce: Vec::new(),
            relaying: true,
            invitation: None,
            mdns: None,
            download_only: false,
            swarm: None,
            earlier_shares: false,
            daemon: false,
            timeout: Duration::from_secs(90),
            reporter: Reporter::default(),
        }
    }
}

impl Options {
    /// Returns the defaults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Uses `settings` for values that these options do not set, as the `peerglass` command does.
    /// Like the command, the node then joins [`Network::Private`] if it has a relay or UPnP and no
    /// network is chosen. Default: no settings file is read.
    #[must_use]
    pub fn settings(mut self, settings: &Settings) -> Self {
        self.from_file = Some(settings.values.clone());
        self.recompute_network()
    }

    /// Sets the network to join. Default: [`Network::Lan`].
    #[must_use]
    pub fn network(mut self, network: Network) -> Self {
        self.explicit.network = Some(network);
        self.recompute_network()
    }

    /// Sets whether the node's codes work from anywhere on the Internet. Default: no.
    ///
    /// The node then has a throwaway peer id, is found by receivers through the public IPFS DHT and
    /// its relays, which learn no CID, and requests a port mapping unless [`Options::upnp`] is off.
    /// It cannot list or publish shares, fetch a bare CID, or have a network or an invitation.
    ///
    /// A receiver needs no option: the form of such a code makes it use a temporary node of this
    /// kind, unless it has chosen [`Network::Lan`], [`Network::Private`] or an invitation.
    #[must_use]
    pub fn anywhere(mut self, enabled: bool) -> Self {
        self.explicit.anywhere = Some(enabled);
        self.recompute_network()
    }

    /// Sets whether the node tells the receivers of a share each other's addresses, so that they
    /// exchange blocks also where mDNS does not reach. Default: yes, but not with
    /// [`Options::anywhere`]. A handle that is attached to a daemon sets this for its own shares.
    #[must_use]
    pub fn swarm(mut self, enabled: bool) -> Self {
        self.swarm = Some(enabled);
        self
    }

    /// Adds an address to listen on. Default: TCP and QUIC on all interfaces, on free ports.
    #[must_use]
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen.push(address.into());
        self
    }

    /// Fixes the ports, so that a firewall can admit them: each node and each link for browsers
    /// takes a free one of the ten from `first` on, for TCP and UDP. They also replace port 0 in
    /// [`Options::listen`]. Default: 0, for any port.
    #[must_use]
    pub fn port(mut self, first: u16) -> Self {
        self.explicit.port = Some(first);
        self
    }

    /// Adds an external address, such as a forwarded port, to advertise and to put in tickets.
    #[must_use]
    pub fn announce(mut self, address: impl Into<String>) -> Self {
        self.announce.push(address.into());
        self
    }

    /// Adds a peer to join through. `none` adds none, and so only overrides the settings.
    #[must_use]
    pub fn bootstrap(mut self, address: impl Into<String>) -> Self {
        add(&mut self.explicit.bootstrap, address.into());
        self.recompute_network()
    }

    /// Adds a relay for NAT traversal. Relays and UPnP are not used on [`Network::Lan`]. `none`
    /// adds no relay, and so only overrides the settings.
    ///
    /// The key of a relay at `host:port` is pinned in the data directory on first use. Opening
    /// fails if the relay does not answer then, or has another key later
    /// ([`Settings::forget_relay`]).
    #[must_use]
    pub fn relay(mut self, address: impl Into<String>) -> Self {
        add(&mut self.explicit.relays, address.into());
        self.recompute_network()
    }

    /// Sets whether to request a port mapping by UPnP. Default: no.
    #[must_use]
    pub fn upnp(mut self, enabled: bool) -> Self {
        self.explicit.upnp = Some(enabled);
        self.recompute_network()
    }

    /// Sets whether to relay for other peers on [`Network::Private`]. Default: yes.
    #[must_use]
    pub fn relaying(mut self, enabled: bool) -> Self {
        self.relaying = enabled;
        self
    }

    /// Restricts the node to the closed group of this invitation file.
    #[must_use]
    pub fn invitation(mut self, path: impl Into<PathBuf>) -> Self {
        // The file is read again for each share, when the working directory may have changed.
        let path = path.into();
        self.invitation = Some(std::path::absolute(&path).unwrap_or(path));
        self.explicit.anywhere.get_or_insert(false);
        self.recompute_network()
    }

    /// Sets whether to discover peers by mDNS. Default: only on [`Network::Lan`].
    #[must_use]
    pub fn mdns(mut self, enabled: bool) -> Self {
        self.mdns = Some(enabled);
        self
    }

    /// Makes the node a client that serves no blocks, DHT requests or relayed connections.
    /// Sharing fails. Default: no.
    #[must_use]
    pub fn download_only(mut self, enabled: bool) -> Self {
        self.download_only = enabled;
        self
    }

    /// Sets whether to serve the shares that the data directory already holds. Default: no.
    #[must_use]
    pub fn earlier_shares(mut self, enabled: bool) -> Self {
        self.earlier_shares = enabled;
        self
    }

    /// Sets rate limits that override those of the settings.
    #[must_use]
    pub(crate) fn limits(mut self, limits: RateLimits) -> Self {
        self.explicit.limits = limits;
        self
    }

    /// Makes the node the directory's daemon: it accepts shares, downloads and `peerglass stop`
    /// from other processes, republishes, and verifies its content once a day. It resumes the kept
    /// downloads and rate limits of earlier daemons. Default: no.
    #[must_use]
    pub fn daemon(mut self, enabled: bool) -> Self {
        self.daemon = enabled;
        self
    }

    /// Sets how long fetching, repairing and following wait without an answer. Default: 90 s.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the callback for informational messages and warnings. It is called on any thread.
    #[must_use]
    pub fn on_message(mut self, callback: impl Fn(Message) + Send + Sync + 'static) -> Self {
        self.reporter = self.reporter.with_messages(callback);
        self
    }

    /// Returns the network and the peers that the options and the settings select.
    pub(crate) fn connectivity(&self) -> Connectivity {
        match &self.from_file {
            Some(from_file) => self.explicit.over(from_file),
            None if self.explicit.anywhere == Some(true) => self.explicit.over(&Values::default()),
            None => Connectivity {
                network: self.explicit.network.unwrap_or(Network::Lan),
                ..self.explicit.over(&Values::default())
            },
        }
    }

    /// Returns the rate limits that the options and the settings select.
    pub(crate) fn chosen_limits(&self) -> RateLimits {
        let from_file = self.from_file.as_ref().map(|it| it.limits);
        let own = self.explicit.limits;
        let from_file = from_file.unwrap_or_default();
        RateLimits {
            up: own.up.or(from_file.up),
            down: own.down.or(from_file.down),
        }
    }

    /// Returns the range of ports on which to listen; `None` for any port.
    pub(crate) fn ports(&self) -> Option<Ports> {
        self.connectivity().port.map(Ports)
    }

    /// Returns the nonzero ports in the listen addresses.
    pub(crate) fn named_ports(&self) -> Vec<u16> {
        let ports = self.listen.iter().filter_map(|address| port_of(address));
        ports.filter(|port| *port != 0).collect()
    }

    /// Returns whether [`Options::anywhere`] is in effect, explicitly or from the settings file.
    pub(crate) fn is_anywhere(&self) -> bool {
        self.connectivity().anywhere
    }

    /// Returns the options for redeeming a code that works anywhere, unless the user has chosen to
    /// stay off the public network. If it `is_second_node`, the new node runs beside one that has
    /// these options, and must not take its addresses.
    pub(crate) fn for_anywhere_code(&self, is_second_node: bool) -> Option<Self> {
        let from_file = self.from_file.as_ref().and_then(|it| it.network);
        let chosen = self.explicit.network.or(from_file);
        let stays_private =
            chosen.is_some_and(|it| it != Network::Ipfs) || self.invitation.is_some();
        if stays_private && !self.is_anywhere() {
            return None;
        }
        let mut options = self.clone();
        options.explicit.network = None;
        options.earlier_shares = false;
        if is_second_node {
            options.listen = self.listen.iter().map(|it| with_port(it, 0)).collect();
            options.announce.clear();
            options
                .explicit
                .bootstrap
                .take_if(|_| self.network != Network::Ipfs);
        }
        Some(options.anywhere(true))
    }

    /// Finds the multiaddrs of the relays and the bootstrap peers. Keys are pinned in `dir`.
    pub(crate) async fn resolve(
        &self,
        dir: &Path,
        reporter: &Reporter,
    ) -> Result<[Vec<Multiaddr>; 2], Error> {
        let mut peers = self.connectivity();
        let own = [&self.listen[..], &self.announce].concat();
        // The settings of a relay's machine may name that relay.
        let others = move || {
            peers.relays.retain(|relay| !is_own(relay, &own));
            Ok(peers)
        };
        let peers = blocking(others).await?;
        let relays = resolve_relays(&peers, dir, reporter).await?;
        Ok([relays, resolve_bootstrap(&peers).await?])
    }

    /// Applies the settings file's relay budget, which only a running node has.
    pub(crate) fn set_relay_budget(&self, node: &Node) {
        if let Some(Quota { bytes }) = self.from_file.as_ref().and_then(|it| it.relay_budget) {
            node.relay_budget().set_limit(bytes);
        }
    }

    /// Returns the options of a node in `dir`, without relays and bootstrap peers.
    pub(crate) fn for_node(&self, dir: &Path) -> Result<peerglass_node::Options, Error> {
        let peers = self.connectivity();
        if peers.anywhere && (self.explicit.network.is_some() || self.invitation.is_some()) {
            let why = "it selects its own peers: leave out the network and the invitation";
            return Err(Error::new(Code::Usage, "use the option `anywhere`", why));
        }
        let mut node = peerglass_node::Options::new(dir);
        node.network = self.network;
        node.listen = parse_addresses(&self.listen, "--listen")?;
        node.announce = parse_addresses(&self.announce, "--announce")?;
        node.forwarding = peers.upnp;
        // `helps` makes the node a relay for other peers.
        node.helps = self.relaying && !self.download_only;
        node.invitation = self.load_invitation()?;
        node.mdns = self.mdns.or(peers.keeps_lan.then_some(true));
        self.chosen_limits().apply(&node.rates);
        node.earlier_shares = self.earlier_shares && !self.download_only;
        if self.download_only {
            node.server = Some(false);
            node.source = Some(Arc::new(MemoryStore::default()));
        }
        Ok(node)
    }

    /// Returns the id of the closed group, as [`Status::group`](crate::Status::group) has it.
    pub(crate) fn group(&self) -> Result<Option<String>, Error> {
        Ok(self
            .load_invitation()?
            .map(|invitation| hex(&invitation.group())))
    }

    fn recompute_network(mut self) -> Self {
        self.network = self.connectivity().network;
        self
    }

    fn load_invitation(&self) -> Result<Option<Invitation>, Error> {
        let invitation = self.invitation.as_deref().map(Invitation::load).transpose();
        invitation.blaming_input(|| "join the closed group".to_owned())
    }
}

fn add(list: &mut Option<Vec<String>>, address: String) {
    let list = list.get_or_insert_default();
    list.extend((address != NONE).then_some(address));
}

fn parse_addresses(texts: &[String], flag: &str) -> Result<Vec<Multiaddr>, Error> {
    let parse = |text: &String| {
        let doing = || format!("read {flag} {text} as a multiaddr, like /ip4/192.0.2.1/tcp/4001");
        text.parse().blaming_input(doing)
    };
    texts.iter().map(parse).collect()
}
