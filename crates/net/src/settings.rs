//! [`Settings`]: a peer's configuration, from code, a file and the environment.

mod group;
mod identity;
mod keys;
mod limits;
mod syntax;
#[cfg(test)]
mod tests;
mod transports;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use peerglass_core::internal::redact;
use peerglass_mail::endpoint::{Endpoint, Request};
use peerglass_mail::internal::dialling;
use peerglass_mail::{Card, Config, Strangers};
use peerglass_node::{Node, Options};
use peerglass_record::{Off, Tee};
use tokio::sync::{mpsc, watch};

use self::keys::Tables;
use self::transports::{Started, Transports};
use crate::address_table::{ME, Table};
use crate::connect::Problems;
use crate::dispatcher::Dispatcher;
use crate::driver::{BoxedRecorder, Driver, Parts, deferral};
use crate::error::{OpenError, SettingsError};
use crate::host::Host;
use crate::log::Log;
use crate::mode::Mode;
use crate::net::{Net, Stopped};
use crate::transport::Transport;
use crate::transports::covert::Covert;
use crate::transports::{Anywhere, TorOptions};

/// The timeout for a listener to learn its addresses. libp2p waits up to ten seconds for a relay.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(15);
/// The transports of a chat whose settings select none.
const CHAT_DEFAULTS: [&str; 2] = ["libp2p", "websocket"];
/// The default of [`Settings::max_keys`] in a chat, which recognises repeated messages itself.
const CHAT_KEYS: usize = 10_000;

/// A builder that configures and starts a peer.
///
/// ```no_run
/// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_net::{Settings, Strangers};
///
/// let net = Settings::new("alice.db").named("alice").strangers(Strangers::Welcome).start().await?;
/// # Ok(()) }
/// ```
pub struct Settings {
    file: PathBuf,
    name: Option<String>,
    /// The secret key of a new peer, instead of a random one, and the secret of its chat
    /// invitation.
    identity: Option<([u8; 32], [u8; 16])>,
    /// The file with the group's invitation.
    group: Option<PathBuf>,
    transports: Transports,
    max_keys: Option<usize>,
    /// The settings of gateways, credits and retries.
    tables: Tables,
    forget_visitors: Option<Duration>,
    config: Config,
    recorder: BoxedRecorder,
    log: Option<PathBuf>,
    flush_interval: Duration,
}

impl Settings {
    /// Creates the settings for a peer that stores its identity and messages in `file`. The file is
    /// created at startup if it does not exist.
    #[must_use]
    pub fn new(file: impl Into<PathBuf>) -> Self {
        Self {
            file: file.into(),
            name: None,
            identity: None,
            group: None,
            transports: Transports::default(),
            max_keys: None,
            tables: Tables::default(),
            forget_visitors: None,
            config: Config::default(),
            recorder: Box::new(Off),
            log: None,
            flush_interval: Duration::ZERO,
        }
    }

    /// Sets the name that other peers see.
    #[must_use]
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Selects transports by name, in the given order. The names are `lan`, `libp2p`, `websocket`,
    /// `ble`, `tor`, `mix`, `anywhere`, and those that were [added](Self::transport) earlier.
    ///
    /// # Errors
    ///
    /// Fails if a name is unknown.
    pub fn transports(
        mut self,
        names: impl IntoIterator<Item: Into<String>>,
    ) -> Result<Self, SettingsError> {
        let names = names.into_iter().map(Into::into);
        self.transports.name(names.collect())?;
        Ok(self)
    }

    /// Adds a custom transport, after those selected by [name](Self::transports). If none is
    /// selected or added, the peer uses the LAN.
    #[must_use]
    pub fn transport(mut self, transport: impl Transport + 'static) -> Self {
        self.transports.added.push(Box::new(transport));
        self
    }

    /// The older name of [`transports`](Self::transports).
    ///
    /// # Errors
    ///
    /// Fails if a name is unknown.
    pub fn carriers(
        self,
        names: impl IntoIterator<Item: Into<String>>,
    ) -> Result<Self, SettingsError> {
        self.transports(names)
    }

    /// The older name of [`transport`](Self::transport).
    #[must_use]
    pub fn carrier(self, transport: impl Transport + 'static) -> Self {
        self.transport(transport)
    }

    /// Notes that a custom transport failed to start. That is an error, except in hybrid mode.
    #[must_use]
    pub(crate) fn failed_transport(mut self, name: String, why: String) -> Self {
        self.transports.failed.push((name, why));
        self
    }

    /// Selects the kinds of transport. Each mode has default transports, which
    /// [`Settings::carriers`] replaces.
    #[must_use]
    pub fn mode(mut self, mode: Mode) -> Self {
        self.transports.mode = Some(mode);
        self
    }

    /// Sets how the transport `tor` reaches the tor daemon. [`Mode::Anonymous`] or
    /// [`Settings::carriers`] enables that transport.
    #[must_use]
    pub fn tor(mut self, options: TorOptions) -> Self {
        self.transports.tor = options.or(self.transports.tor);
        self
    }

    /// Limits the open connections of each transport, and adds unknown peers automatically only
    /// while there are fewer than `max` contacts, not counting those added in this way that have
    /// left.
    #[must_use]
    pub fn max_peers(mut self, max: usize) -> Self {
        self.transports.max_peers = Some(max);
        self
    }

    /// Remembers the idempotency keys of only the last `max` finished messages, and their receivers
    /// retain none. A send with an older key is then not deduplicated. By default, each key takes
    /// memory at both ends for weeks.
    #[must_use]
    pub fn max_keys(mut self, max: usize) -> Self {
        self.max_keys = Some(max);
        self
    }

    /// Removes a contact that [`Strangers::Welcome`] has added once it has been offline for this
    /// long, unless a message or request to or from it is pending.
    #[must_use]
    pub fn forget_visitors(mut self, after: Duration) -> Self {
        self.forget_visitors = Some(after);
        self
    }

    /// Listens at an address and enables its transport: `websocket` for `0.0.0.0:8008` or
    /// `ws://127.0.0.1:8008`, and `libp2p` for a multiaddr. Port 0 selects a free port. The card
    /// has the address when [`Settings::start`] returns.
    ///
    /// # Errors
    ///
    /// Fails if the address is invalid, or is the second for `websocket`.
    pub fn listen(mut self, address: &str) -> Result<Self, SettingsError> {
        self.transports.listen(address)?;
        Ok(self)
    }

    /// Uses the first working transport in the configured order, instead of the one with the best
    /// measurements.
    #[must_use]
    pub fn in_order(mut self) -> Self {
        self.config.is_ordered = true;
        self
    }

    /// Sets the policy for messages from unknown peers.
    #[must_use]
    pub fn strangers(mut self, strangers: Strangers) -> Self {
        self.config.strangers = strangers;
        self
    }

    /// Joins the group of an invitation, the file that `peerglass invite` writes. The peer then
    /// talks only to others with that invitation, and adds them all as contacts.
    ///
    /// Members find each other on a LAN, or once one has [dialled](Net::dial) any other. Those that
    /// can be reached forward for the rest. [`Settings::strangers`] has no effect.
    #[must_use]
    pub fn group(mut self, invitation: impl Into<PathBuf>) -> Self {
        self.group = Some(invitation.into());
        self
    }

    /// Sets a recorder for all of the peer's activity, including which transport it selects and
    /// why.
    #[must_use]
    pub fn recorder(mut self, recorder: BoxedRecorder) -> Self {
        self.recorder = recorder;
        self
    }

    /// Appends a line of JSON to `file` for each action and decision of the peer. Lines about one
    /// message have the same `id` at the sender and the receiver.
    #[must_use]
    pub fn log(mut self, file: impl Into<PathBuf>) -> Self {
        self.log = Some(file.into());
        self
    }

    /// Writes messages to disk up to `interval` later, instead of before they are sent,
    /// acknowledged or handed over. The default, zero, flushes each. [`Net::close`] flushes.
    ///
    /// A crash of the process or a power loss can then lose the messages of the last interval, even
    /// those reported as delivered, or deliver them again without marking them as redelivered.
    /// Keys, contacts, credits and the ids of requests are still flushed before they are used.
    #[must_use]
    pub fn flush_interval(mut self, interval: Duration) -> Self {
        self.flush_interval = interval;
        self
    }

    /// Returns the protocol's parameters, for those that have no builder method. `carriers` and
    /// `places` are overwritten when the peer starts.
    pub fn config(&mut self) -> &mut Config {
        &mut self.config
    }

    /// Starts the peer from the state in its file, or with a new identity.
    ///
    /// If the call is cancelled while it reads a long backlog, the file stays in use until that is
    /// read.
    ///
    /// # Errors
    ///
    /// Fails if the settings are invalid, the file cannot be used, or a transport cannot start.
    pub async fn start(self) -> Result<Net, OpenError> {
        limits::check(&self.config)?;
        if let Some(warning) = self.warning() {
            tracing::warn!(target: crate::log::TARGET, "{warning}");
        }
        let is_anonymous = self.is_anonymous();
        let group = self.load_group()?;
        let Self {
            file,
            name,
            identity,
            group: _,
            transports,
            max_keys,
            tables,
            forget_visitors,
            mut config,
            mut recorder,
            log,
            flush_interval,
        } = self;
        if let Some(name) = name.as_deref().filter(|name| redact::has_secret(name)) {
            let expected = "free of secrets, because other peers see it";
            return Err(SettingsError::value("name", name, expected).into());
        }
        if let Some(path) = log {
            let log = Log::open(&path).map_err(|source| OpenError::File { path, source })?;
            recorder = Box::new(Tee(recorder, log));
        }
        let max_peers = transports.max_peers;
        let mut listening = transports.listening.clone();
        // A covert listener never has an address to wait for.
        listening.retain(|name| *name != "websocket" || transports.websocket.covert.is_none());
        // An identity of the wrong kind is refused before any transport can reveal it.
        let existing = match file.exists() {
            true => Some(identity::open(&file, is_anonymous, group.is_some()).await?),
            false => None,
        };
        let Started {
            transports,
            unavailable,
        } = transports.open(&file).await?;
        config.carriers = transports
            .iter()
            .map(|transport| transport.about())
            .collect();
        let names = config
            .carriers
            .iter()
            .map(|transport| transport.name.clone());
        let names: Vec<String> = names.collect();
        let (problems, watched) = watch::channel(first_problems(&names, &unavailable));
        let mut requests = transport_requests(max_peers, unavailable);
        let forget = forget_visitors.map(dialling::Request::ForgetVisitors);
        requests.extend(forget.map(Request::Dialling));
        requests.extend(max_keys.map(|max| Request::Dialling(dialling::Request::MaxKeys(max))));
        requests.extend(tables.requests(&names)?);
        let table = Table::new(names);
        config.places = Arc::new(table.clone());

        let (disk, saved) = match existing {
            Some(existing) => existing,
            None => identity::open(&file, is_anonymous, group.is_some()).await?,
        };
        let mail = identity::create(name.as_deref(), identity, is_anonymous)?;
        let (dispatcher, call_receiver, channels) =
            Dispatcher::new(mail.card().clone(), config.longest);
        let host = Host::new(
            Endpoint::new(mail).in_group(group),
            ME,
            config,
            getrandom::u64()?,
        )
        .saving(Some(disk), deferral::policy(flush_interval));
        let (idle_calls, idle_receiver) = mpsc::unbounded_channel();
        let parts = Parts {
            table,
            transports,
            dispatcher,
            call_receiver,
            idle_receiver,
            recorder,
            problems,
        };
        let Some(driver) = Driver::new(host, parts).start(saved).await? else {
            return Err(OpenError::Unreadable(file));
        };
        let end = Arc::new(OnceLock::new());
        let mut net = Net::new(channels, Arc::clone(&end));
        net.idle_calls = idle_calls;
        net.is_member = group.is_some();
        (net.covert, net.problems) = (Some(Covert::of(&file)), Some(watched));
        requests.into_iter().for_each(|request| net.notify(request));
        if let Some(name) = name {
            net.rename(name);
        }
        tokio::spawn(driver.run(end));
        await_first_use(&net, &listening).await;
        Ok(net)
    }

    /// Returns whether the mode is [`Mode::Anonymous`], for which a chat uses another identity.
    #[must_use]
    pub(crate) fn is_anonymous(&self) -> bool {
        self.transports.mode == Some(Mode::Anonymous)
    }

    /// Returns the files that the peer and its built-in transports may lock.
    #[must_use]
    pub(crate) fn databases(&self) -> Vec<PathBuf> {
        let node = self.transports.libp2p.folder(&self.file);
        vec![
            self.file.clone(),
            self.file.with_added_extension("mesh"),
            node.join("index.redb"),
            node.join("protocols/mail.redb"),
            Anywhere::folder(&self.file).join("index.redb"),
            Anywhere::folder(&self.file).join("protocols/anywhere.redb"),
        ]
    }

    /// Returns whether the peer is a covert listener, or the user of one.
    #[must_use]
    pub(crate) fn is_covert(&self) -> bool {
        self.transports.websocket.is_covert()
    }

    /// Returns the names of the built-in transports that a chat starts with these settings.
    #[must_use]
    pub(crate) fn chat_transports(&self) -> Vec<String> {
        match self.is_unspecified() {
            true => CHAT_DEFAULTS.map(str::to_owned).into(),
            false => self.transports.selected(),
        }
    }

    /// Returns whether the settings leave the choice of transports open.
    pub(crate) fn is_unspecified(&self) -> bool {
        self.transports.is_unspecified()
    }

    /// Makes this the peer of a chat: sets its file, its key, its invitation secret and the default
    /// transports.
    pub(crate) fn configure_for_chat(&mut self, file: PathBuf, identity: ([u8; 32], [u8; 16])) {
        (self.file, self.identity) = (file, Some(identity));
        self.max_keys.get_or_insert(CHAT_KEYS);
        self.transports.websocket.is_covert_only |= self.is_covert();
        if self.is_unspecified() {
            self.transports.names = self.chat_transports();
        }
    }

    /// Returns a function that applies the settings of `libp2p`, except its folder, to the options
    /// of a node. `None`: that transport is not selected, or the mode forbids it.
    pub(crate) fn node_overrides(
        &self,
    ) -> Result<Option<impl Fn(Options) -> Options + use<>>, OpenError> {
        let transports = &self.transports;
        let is_selected = transports.selected().iter().any(|name| name == "libp2p");
        let is_used = is_selected && transports.mode.is_none_or(|mode| mode.allows("libp2p"));
        let overrides = is_used.then(|| transports.libp2p.overrides(transports.max_peers));
        let overrides = overrides.transpose();
        overrides.map_err(|why| OpenError::transport("libp2p", why))
    }

    /// Runs the transport `libp2p` on this node, instead of starting one.
    pub(crate) fn use_node(&mut self, node: Node) {
        self.transports.node = Some(node);
    }
}

/// Returns the initial status of each transport. One that has started is up until it reports a
/// problem.
fn first_problems(started: &[String], failed: &[(String, String)]) -> Problems {
    let started = started.iter().map(|name| (name.clone(), None));
    let failed = failed.iter().cloned().map(|(name, why)| (name, Some(why)));
    started.chain(failed).collect()
}

fn transport_requests(max_peers: Option<usize>, failed: Vec<(String, String)>) -> Vec<Request> {
    let failed = failed.into_iter().map(|(name, why)| {
        tracing::warn!(transport = name, why, "the transport is unavailable");
        dialling::Request::Unavailable(name, why)
    });
    let limit = max_peers.map(dialling::Request::MaxPeers);
    let all = limit.into_iter().chain(failed);
    all.map(Request::Dialling).collect()
}

/// Waits until the card has an address for each of `listening`, and the members of a group on the
/// LAN have answered. A peer that stops meanwhile reports that on its first use.
async fn await_first_use(net: &Net, listening: &BTreeSet<&str>) {
    let has = |card: &Card, name: &str| card.hints.iter().any(|hint| hint.carrier == name);
    let mut card = net.card.clone();
    let listens = card.wait_for(|card| listening.iter().all(|name| has(card, name)));
    let _ = tokio::time::timeout(LISTEN_TIMEOUT, listens).await;
    let _ = net.joining(async { Ok::<(), Stopped>(()) }).await;
}

impl Net {
    /// Starts a peer that stores its identity and messages in `file`. It uses the LAN transport and
    /// default settings, unless the environment overrides them ([`Settings::environment`]).
    ///
    /// # Errors
    ///
    /// Fails if a variable is invalid, the file cannot be used, or a transport cannot start.
    pub async fn open(file: impl Into<PathBuf>) -> Result<Self, OpenError> {
        Settings::new(file).environment()?.start().await
    }
}
