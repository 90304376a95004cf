//! [`Lan`]: the event loop that connects the chat protocol to sockets, disk and clock.
//!
//! | module | contents |
//! |---|---|
//! | `outside`, `inbound` | connections to friends (users outside the LAN); their messages |
//! | `exposure`, `anonymous` | the networks on which the chat may be visible |
//! | `echo` | detects a blocked LAN from the chat's own broadcasts |
//!
//! Friends are reached through a `Net` (`Remote`), whose stored messages the chat protocol calls
//! *mail*. Those who run version 0.1.0 are reached directly over libp2p (`Legacy`), and are
//! *trusted* once the user has written to them.
//!
//! An *envelope* is an LSNP message preceded by a *pass*, the secret of an invitation. A *share* is
//! a file offer whose content goes by file sharing, and not *inline* in LSNP chunks. A chat is
//! *concealed* if it is anonymous or uses covert HTTPS.

mod anonymous;
mod echo;
mod exposure;
mod inbound;
mod outside;

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use peerglass_chat::internal::ChatExt;
use peerglass_chat::lines::Oddity;
use peerglass_chat::{Arrived, Chat, Command, Config, Event, Message, Picture, Posts, Stage, Who};
use peerglass_core::{Cx, Peer, Protocol, Saved, Time, Told};
use peerglass_record::Cause;
use peerglass_store::{SavedError, SavedFile};
use peerglass_wired::internal::Output;
use thiserror::Error;

use self::echo::Echo;
use self::exposure::Exposure;
use self::outside::Outside;
use super::addresses::{Addresses, ChatAddress, ME, PORT};
use super::invitation::Invitation;
use super::received;
use super::transfers::{self, Transfers};
use crate::handles::held_by;
use crate::host::{Host, Policy, start_or_restore};
use crate::log::TARGET;
use crate::transports::Libp2pError;
use crate::udp::{Interface, Sockets, interfaces};

/// The interval between checks of whether the machine has joined another network.
const NETWORK_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Options for starting a chat peer.
#[derive(Clone, Debug)]
pub struct Options {
    /// The part of the user id before the `@`. `None`: keep the saved one.
    pub user: Option<String>,
    /// The file that stores the key, the history and the outbox. `None`: nothing is stored.
    pub file: Option<PathBuf>,
    /// The folder in which received files are saved.
    pub received: PathBuf,
    /// The protocol's parameters. The addresses for announcements are detected automatically.
    pub config: Config,
}

/// The reason why a chat peer cannot start or continue.
#[derive(Debug, Error)]
pub enum NetError {
    /// The system refuses a socket or does not list its networks, or messaging outside the LAN
    /// has failed.
    #[error("cannot use the network: {0}")]
    Network(#[from] io::Error),
    /// The system's random number generator failed, so no key can be generated.
    #[error("the system's random number generator failed: {0}")]
    Dice(#[from] getrandom::Error),
    /// The file does not contain chat state, or was written by a later version.
    #[error("{} does not contain readable chat state: choose another directory, or move the file \
             away to start afresh", .0.as_deref().unwrap_or(Path::new("memory")).display())]
    Unreadable(Option<PathBuf>),
    /// The libp2p transport to peers outside the LAN cannot start.
    #[error("cannot reach peers outside the LAN: {0}")]
    Beyond(#[from] Libp2pError),
    /// The state cannot be saved, so the peer must not send anything more.
    #[error(transparent)]
    Disk(#[from] SavedError),
}

/// A notification from a chat peer.
#[derive(Clone, Debug)]
pub enum Notice {
    /// An event for the user.
    Event(Event),
    /// Another user has a new profile picture.
    Picture {
        /// The owner of the picture.
        of: String,
        /// The file in which the picture was saved.
        path: PathBuf,
    },
    /// The current invitation, with which friends outside the LAN can reach this peer.
    Invitation(Invitation),
    /// A message was sent.
    Sent {
        /// The destination address.
        to: String,
        /// The message.
        message: Message,
    },
    /// A message was received.
    Received {
        /// The source address.
        from: String,
        /// The message.
        message: Message,
        /// The deviations from the format that the parser tolerated.
        odd: Vec<Oddity>,
    },
    /// A message was rejected, or could not be sent.
    Dropped {
        /// The other peer's address, if it is known.
        from: Option<String>,
        /// The reason.
        why: String,
    },
}

/// One user's messenger on the networks of this machine.
pub struct Lan {
    host: Host<Chat>,
    addresses: Addresses,
    interfaces: Vec<Interface>,
    /// The folder in which received files are saved.
    received: PathBuf,
    exposure: Exposure,
    /// `None`: the chat stays off the LAN.
    sockets: Option<Sockets>,
    outside: Option<Outside>,
    echo: Echo,
    /// `None`: the peer has no file for its state, or sends only inline files.
    transfers: Option<Transfers>,
    next_network_check: Time,
    notices: VecDeque<Notice>,
    /// Whether sent, received and dropped messages are reported too.
    pub is_verbose: bool,
}

impl Lan {
    /// Starts a peer from the state in its file, or with a new identity.
    ///
    /// # Errors
    ///
    /// Fails if the sockets cannot be opened, or the file cannot be used.
    pub fn start(options: Options) -> Result<Self, NetError> {
        Self::start_as(options, Exposure::default())
    }

    fn start_as(options: Options, exposure: Exposure) -> Result<Self, NetError> {
        let is_anonymous = exposure.is_anonymous;
        let file = options.file.as_deref().map(SavedFile::open).transpose()?;
        let (file, saved) = file.map_or((None, Saved::new()), |(file, saved)| (Some(file), saved));
        anonymous::check_state(&saved, is_anonymous)?;
        let mut secret = [0; 32];
        getrandom::fill(&mut secret)?;
        let (sockets, bind_error, port, interfaces) = if exposure.is_off_lan {
            (None, None, 0, Vec::new())
        } else {
            let (sockets, bind_error) = Sockets::open(PORT)?;
            let port = sockets.port()?;
            (Some(sockets), bind_error, port, interfaces()?)
        };
        let addresses = Addresses::new(port);
        let mut config = options.config;
        config.lan = addresses.set_interfaces(interfaces.clone());
        config.hosts = Arc::new(addresses.clone());
        let user = options.user;
        let chat = Chat::new(&secret, user.as_deref().unwrap_or("somebody"));
        let mut host =
            Host::new(chat, ME, config, getrandom::u64()?).saving(file, Policy::default());
        host.watches_steps = true;
        let next_network_check = host.now() + NETWORK_CHECK_INTERVAL;
        let mut lan = Self {
            host,
            addresses,
            interfaces,
            transfers: options
                .file
                .as_ref()
                .filter(|_| exposure.shares())
                .map(|file| {
                    Transfers::new(file.with_extension("transfers"), options.received.clone())
                }),
            received: options.received,
            exposure,
            sockets,
            outside: None,
            // Without the shared port, the peer receives no broadcasts.
            echo: bind_error
                .as_ref()
                .map_or(Echo::NothingSent, |_| Echo::Settled),
            next_network_check,
            notices: VecDeque::new(),
            is_verbose: false,
        };
        if let Some(why) = bind_error {
            lan.warn(format!(
                "cannot share UDP port {PORT} ({why}): other peers discover this one only after it \
                 has discovered them"
            ));
        }
        let mut is_started = false;
        lan.call(|chat, cx| {
            is_started = start_or_restore(chat, &saved, cx);
            if is_anonymous && saved.is_empty() {
                cx.save(anonymous::MARK, [1]);
            }
        })?;
        if !is_started {
            return Err(NetError::Unreadable(options.file));
        }
        if user.is_some() && !saved.is_empty() {
            let name = None;
            let status = None;
            lan.command(Command::Profile { user, name, status })?;
        }
        Ok(lan)
    }

    /// Executes a command. [`Lan::next`] reports the result.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved.
    pub fn command(&mut self, command: Command) -> Result<(), NetError> {
        let replaces_key = matches!(command, Command::Trust { .. });
        self.call(|chat, cx| chat.on_command(command, cx))?;
        if replaces_key {
            self.update_contacts()?;
        }
        Ok(())
    }

    /// Returns the protocol's state, for queries that need no event.
    #[must_use]
    pub fn chat(&self) -> &Chat {
        self.host.protocol()
    }

    /// Selects the audience of posts: see [`Chat::set_posts`].
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved.
    pub fn set_posts(&mut self, posts: Posts) -> Result<(), NetError> {
        self.call(|chat, cx| chat.set_posts(posts, cx))
    }

    /// Blocks a peer: see [`Chat::block`].
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved.
    pub fn block(&mut self, whom: &str) -> Result<(), NetError> {
        self.call(|chat, cx| chat.block(whom, cx))?;
        self.update_contacts()
    }

    /// Ends a [block](Lan::block).
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved.
    pub fn unblock(&mut self, whom: &str) -> Result<(), NetError> {
        self.call(|chat, cx| chat.unblock(whom, cx))?;
        self.update_contacts()
    }

    /// Offers a file or folder by file sharing, once it has been read. Returns false if the caller
    /// should use [`Command::SendFile`] instead: for users of other programs, and for remote or
    /// relayed friends if the file is small enough, because that command needs no connection of its
    /// own.
    pub fn share(&mut self, path: &Path, to: &str) -> bool {
        let found = self.chat().find(to);
        let place = found
            .as_ref()
            .and_then(|(_, address)| self.addresses.address_of((*address)?));
        let fits = path
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() <= self.host.config.file as u64);
        let is_shared = match &found {
            Some((identity, _)) => {
                let is_remote =
                    matches!(place, Some(ChatAddress::Remote(_) | ChatAddress::Legacy(_)));
                identity.is_ours() && !(fits && (is_remote || self.chat().is_relayed(identity)))
            }
            // For an unknown user, both methods end in the same refusal.
            None => !fits,
        };
        let Some(transfers) = self.transfers.as_mut().filter(|_| is_shared) else {
            return false;
        };
        // Reading can take minutes, after which the name may mean another user.
        let to = match found {
            Some((Who::Key(key), _)) => format!("#{}", key.fingerprint()),
            _ => to.to_owned(),
        };
        transfers.send(self.host.rng.bits(), path.to_owned(), to);
        true
    }

    /// Returns whether a file or folder to be [shared](Lan::share) is still being read.
    #[must_use]
    pub fn is_reading(&self) -> bool {
        self.transfers.as_ref().is_some_and(Transfers::is_reading)
    }

    /// Returns whether an offered file or folder has not been fetched yet.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.chat()
            .shares()
            .any(|(_, share)| share.stage == Stage::Serving)
    }

    /// Starts and stops transfers to match the protocol's file offers.
    fn reconcile_transfers(&mut self) {
        if let Some(transfers) = &mut self.transfers {
            transfers.reconcile(self.host.protocol().shares());
        }
    }

    /// Returns whether notices are pending, a share is being read, or a sent message may be
    /// acknowledged at any moment.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.has_notices() || self.is_reading() || self.chat().is_busy(&self.host.config)
    }

    /// Returns whether [`Lan::next`] has a notice without waiting for the network.
    #[must_use]
    pub(crate) fn has_notices(&self) -> bool {
        !self.notices.is_empty()
    }

    /// Runs the protocol until there is a notice, and returns it. This is cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved. The peer must not be used after that.
    pub async fn next(&mut self) -> Result<Notice, NetError> {
        loop {
            if let Some(notice) = self.notices.pop_front() {
                // Restored transfers start here and not in `start_as`, where it is not yet known
                // whether the chat is covert. A covert chat must never start them.
                if let Notice::Event(Event::File(file)) = &notice {
                    self.reconcile_transfers();
                    self.decline_revealing_share(file.number)?;
                }
                return Ok(notice);
            }
            let received = async {
                match &mut self.sockets {
                    Some(sockets) => sockets.receive().await,
                    None => pending().await,
                }
            };
            tokio::select! {
                received = received => {
                    // Errors here come from earlier datagrams that went to closed ports.
                    if let Ok((SocketAddr::V4(from), datagram)) = received {
                        let parsed = Message::parse(datagram).map_err(|flaw| flaw.why());
                        self.echo = Echo::Settled;
                        self.receive(ChatAddress::Lan(from), parsed)?;
                    }
                }
                input = outside::next(&mut self.outside) => self.on_outside(input)?,
                outcome = transfers::next(&mut self.transfers) => {
                    match outcome {
                        Ok(command) => self.command(command)?,
                        Err(event) => self.notices.push_back(Notice::Event(event)),
                    }
                    self.reconcile_transfers();
                }
                () = self.host.due(Some(self.next_network_check)) => self.wake()?,
            }
        }
    }

    fn receive(
        &mut self,
        from: ChatAddress,
        parsed: Result<(Message, Vec<Oddity>), &'static str>,
    ) -> Result<(), NetError> {
        if self.addresses.needs_sweep() {
            let mut held = held_by(self.chat());
            held.extend(&self.host.config.lan);
            self.addresses.sweep(&held);
        }
        let (from, peer) = (from.to_string(), self.addresses.handle_of(from));
        let peer = peer.ok_or("the address table is full");
        match peer.and_then(|peer| Ok((peer, parsed?))) {
            Ok((peer, (message, odd))) => {
                if self.is_verbose {
                    let message = message.clone();
                    self.notices
                        .push_back(Notice::Received { from, message, odd });
                }
                self.call(|chat, cx| chat.on_message(peer, message, cx))
            }
            Err(why) => {
                self.dropped(Some(from), why.to_owned());
                Ok(())
            }
        }
    }

    fn warn(&mut self, why: impl Into<String>) {
        let warning = Event::Warning(why.into());
        self.notices.push_back(Notice::Event(warning));
    }

    fn dropped(&mut self, from: Option<String>, why: String) {
        if self.is_verbose {
            self.notices.push_back(Notice::Dropped { from, why });
        }
    }

    /// Runs the periodic network check and the timers that are due.
    fn wake(&mut self) -> Result<(), NetError> {
        let now = self.host.now();
        if self.next_network_check <= now {
            self.next_network_check = now + NETWORK_CHECK_INTERVAL;
            self.check_networks()?;
            if let Some(obstacle) = self.echo.on_network_check() {
                self.warn(obstacle.to_string());
            }
        }
        while let Some((timer, _)) = self.host.due_timer(now) {
            self.call(|chat, cx| chat.on_timer(timer, cx))?;
        }
        Ok(())
    }

    fn check_networks(&mut self) -> Result<(), NetError> {
        // After a failure, such as a lack of file descriptors, the next check tries again.
        if !self.exposure.is_off_lan
            && let Ok(interfaces) = interfaces()
            && interfaces != self.interfaces
        {
            self.interfaces = interfaces;
            self.announce()?;
        }
        Ok(())
    }

    /// Announces this peer on all networks, and to all remote friends.
    fn announce(&mut self) -> Result<(), NetError> {
        self.host.config.lan = self.addresses.set_interfaces(self.interfaces.clone());
        self.host.config.lan.extend(self.remote_peers());
        self.command(Command::Announce)
    }

    /// Calls a handler, writes its saves, then carries out its effects.
    fn call(&mut self, run: impl FnOnce(&mut Chat, &mut Cx<'_, Chat>)) -> Result<(), NetError> {
        let requests = self.host.call(Cause::NONE, |chat, cx| {
            chat.reveal_plaintext(self.is_verbose);
            run(chat, cx);
            chat.take_requests()
        });
        self.host
            .commit_blocking()
            .inspect_err(|why| tracing::error!(target: TARGET, %why, "chat stopped"))?;
        for request in requests {
            self.send_mail(request);
        }
        // An event can cause a nested call, whose outputs precede the rest of these.
        for (output, _) in Vec::from_iter(std::iter::from_fn(|| self.host.ready_output())) {
            match output {
                Output::Send(to, message) => self.send(to, message),
                Output::Event(_, event) => self.on_event(*event)?,
                Output::Step(_, traced) => match plaintext(&traced) {
                    Some(notice) => self.notices.push_back(notice),
                    None => self.report_rejection(&traced),
                },
            }
        }
        Ok(())
    }

    fn on_event(&mut self, event: Event) -> Result<(), NetError> {
        match event {
            Event::Arrived(file) => self.store(file)?,
            Event::Picture { of, picture } => self.store_picture(of, &picture),
            event => self.notices.push_back(Notice::Event(event)),
        }
        Ok(())
    }

    /// Saves a received file, and reports its path or the error to the protocol.
    fn store(&mut self, file: Arrived) -> Result<(), NetError> {
        let Arrived {
            number,
            name,
            bytes,
        } = file;
        let place = received::store(&self.received, &name, &bytes);
        let place = match place {
            Ok(path) => Ok(path.display().to_string()),
            Err(error) => Err(format!(
                "cannot save the file in {}: {error}",
                self.received.display()
            )),
        };
        self.command(Command::Stored { number, place })
    }

    /// Saves a profile picture. If that fails, no picture is reported until the next change.
    fn store_picture(&mut self, of: String, picture: &Picture) {
        let extension = match &*picture.kind {
            "image/jpeg" => "jpg",
            "image/gif" => "gif",
            "image/webp" => "webp",
            "image/png" => "png",
            _ => "picture",
        };
        let sanitize = |c: char| if c.is_alphanumeric() { c } else { '_' };
        let name: String = of.chars().map(sanitize).collect();
        let stored = received::store(
            &self.received,
            &format!("{name}.{extension}"),
            &picture.bytes,
        );
        self.notices.push_back(match stored {
            Ok(path) => Notice::Picture { of, path },
            Err(error) => {
                let why = format!("cannot save the picture of {of}: {error}");
                Notice::Event(Event::Warning(why))
            }
        });
    }

    /// Reports a trace event in which the protocol has rejected a message.
    fn report_rejection(&mut self, traced: &Told) {
        let field = |name| traced.step.fields.get(name).map(|value| value.to_string());
        let peer = traced.step.fields.peer();
        let from = peer.and_then(|peer| self.addresses.address_of(peer));
        let why: Vec<_> = [field("type"), field("why")]
            .into_iter()
            .flatten()
            .collect();
        self.dropped(from.map(|from| from.to_string()), why.join(": "));
    }

    fn send(&mut self, to: Peer, message: Message) {
        let Some(place) = self.addresses.address_of(to) else {
            return;
        };
        let to = place.to_string();
        let sent = match (&place, &mut self.outside) {
            (ChatAddress::Lan(address), _) if let Some(sockets) = &self.sockets => {
                let sent = sockets.send((*address).into(), &message.encode());
                let is_broadcast =
                    |it: &Interface| it.broadcast == *address.ip() && !it.ip.is_loopback();
                if self.interfaces.iter().any(is_broadcast)
                    && let Some(obstacle) = self.echo.sent(&sent)
                {
                    self.warn(obstacle.to_string());
                }
                sent.map_err(|error| error.to_string())
            }
            (ChatAddress::Remote(key), Some(outside)) => {
                outside.remote.send_datagram(*key, &message)
            }
            (
                ChatAddress::Legacy(address),
                Some(Outside {
                    legacy: Some(legacy),
                    ..
                }),
            ) => legacy.send(address, message.encode()),
            _ => Err("no transport to peers outside the LAN".to_owned()),
        };
        if let Err(why) = sent {
            self.dropped(Some(to), format!("not sent: {why}"));
        } else if self.is_verbose {
            self.notices.push_back(Notice::Sent { to, message });
        }
    }
}

/// Returns the notice for the plaintext of an encrypted datagram, if the trace event contains it.
fn plaintext(traced: &Told) -> Option<Notice> {
    let text = traced.step.fields.get("plaintext")?.to_string();
    let (message, odd) = Message::parse(text.as_bytes()).ok()?;
    let place = "(plaintext)".to_owned();
    Some(match traced.step.name {
        "encrypt" => Notice::Sent { to: place, message },
        _ => Notice::Received {
            from: place,
            message,
            odd,
        },
    })
}

impl std::fmt::Debug for Lan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = f.debug_struct("Lan");
        out.field("interfaces", &self.interfaces);
        out.finish_non_exhaustive()
    }
}
