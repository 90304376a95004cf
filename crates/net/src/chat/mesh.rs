//! [`MeshChat`]: chat with BitChat users, with the commands and events of the LAN chat.

mod favourite;
mod rate_limit;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::path::Path;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use peerglass_chat::account::{Account, user_id};
use peerglass_chat::keys::PublicKey;
use peerglass_chat::{Command, Contact, Delivery, Details, Event, What, Who};
use peerglass_mesh::radio::Radio;
use peerglass_mesh::{self as protocol, MAX_PRIVATE_TEXT, MAX_PUBLIC_TEXT, PeerId, Profile};

use self::rate_limit::{BURST, RateLimit};
use crate::mesh::{self, Driver, MeshError, Report, system_time};

/// The prefix of the keys under which the account (contacts and history) is saved, with the version
/// of their format.
const ACCOUNT: &str = "chat1";
/// The time for which closing waits for the radio to take the queued packets.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// The time that the radio then gets to transmit them.
const TRANSMIT_DELAY: Duration = Duration::from_millis(300);
/// The length from which a post is compressed, in bytes.
const COMPRESSED_FROM: usize = 100;
/// The maximum number of posts that are queued by the rate limiter.
const MAX_QUEUED_POSTS: usize = 256;
/// The longest nickname, in bytes.
const LONGEST_NICKNAME: usize = 64;

/// One user's messenger on a BitChat mesh: posts are its public messages, and direct messages its
/// private ones.
///
/// It has no task: the mesh makes progress only while [`MeshChat::next`] is awaited.
///
/// ```no_run
/// # async fn chat() -> Result<(), Box<dyn std::error::Error>> {
/// use peerglass_chat::{Command, Event};
/// use peerglass_net::chat::{MeshChat, MeshNotice};
///
/// let mut chat = MeshChat::open(None, Some("alice.mesh".as_ref()), "alice").await?;
/// loop {
///     if let MeshNotice::Event(Event::Here(contact)) = chat.next().await? {
///         chat.command(Command::Dm { to: contact.label, text: "hello".into() });
///     }
/// }
/// # }
/// ```
pub struct MeshChat {
    driver: Driver,
    account: Account,
    /// The keys of the peers that are present.
    present: BTreeMap<PeerId, PublicKey>,
    /// Read receipts, which follow the account's events.
    receipts: VecDeque<MeshNotice>,
    /// Posts that wait for `rate_limit`, oldest first.
    queued_posts: VecDeque<String>,
    rate_limit: RateLimit,
    /// Whether the user has been told that posts are rate-limited.
    has_explained_limit: bool,
}

/// A notification from a [`MeshChat`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum MeshNotice {
    /// An event that the LAN chat has too.
    Event(Event),
    /// The receiver of a direct message has read it.
    #[non_exhaustive]
    Read {
        /// The number of the message's entry.
        entry: u64,
        /// The receiver's label.
        by: String,
    },
}

impl MeshChat {
    /// Starts on a Bluetooth adapter of this machine, such as `hci1`, or on the default one. See
    /// [`MeshChat::start`] for the other arguments.
    ///
    /// # Errors
    ///
    /// Fails if Bluetooth or the file cannot be used.
    pub async fn open(
        adapter: Option<&str>,
        file: Option<&Path>,
        nickname: &str,
    ) -> Result<Self, MeshError> {
        Self::on(mesh::bluetooth(adapter).await?, file, nickname).await
    }

    /// Starts on any radio. `file` holds the keys, the history and the outbox; without one nothing
    /// is kept. `nickname` is used only for a new identity.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be used.
    pub async fn start(
        radio: impl Radio + 'static,
        file: Option<&Path>,
        nickname: &str,
    ) -> Result<Self, MeshError> {
        Self::on(Box::new(radio), file, nickname).await
    }

    async fn on(
        radio: Box<dyn Radio>,
        file: Option<&Path>,
        nickname: &str,
    ) -> Result<Self, MeshError> {
        let (driver, saved) = Driver::start(radio, file, nickname).await?;
        Ok(Self {
            driver,
            account: Account::restore(&saved.part(ACCOUNT)),
            present: BTreeMap::new(),
            receipts: VecDeque::new(),
            queued_posts: VecDeque::new(),
            rate_limit: RateLimit::default(),
            has_explained_limit: false,
        })
    }

    /// Carries out a command. [`MeshChat::next`] reports the result, which is
    /// [`Event::Refused`] for what BitChat lacks. [`Command::Shown`] sends a read receipt.
    pub fn command(&mut self, command: Command) {
        if let Err(why) = self.try_command(command) {
            self.account.refuse(why);
        }
    }

    /// Blocks a peer, or ends its block. A blocked peer's messages are neither shown nor stored.
    pub fn set_blocked(&mut self, name: &str, is_blocked: bool) {
        match self.account.find(name) {
            Ok(key) if self.account.blocks(key) != is_blocked => {
                self.account.set_blocked(key, is_blocked, system_time());
                let is_present = self.present.values().any(|other| *other == key);
                self.account.set_present(key, is_present);
            }
            Ok(_) if is_blocked => self.account.refuse(format!("{name} is blocked already")),
            Ok(_) => {
                let why = format!("{name} is not blocked: LIST shows who is");
                self.account.refuse(why);
            }
            Err(why) => self.account.refuse(why),
        }
    }

    /// Runs the mesh until there is something to report. Nothing is lost if the future is dropped.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved. The chat must then be dropped.
    pub async fn next(&mut self) -> Result<MeshNotice, MeshError> {
        poll_fn(|cx| self.poll_next(cx)).await
    }

    /// Saves the state, sends the queued packets and announces the departure. Undelivered messages
    /// are sent after the next start. [Held posts](Self::holds_posts) are sent at once.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be saved.
    pub async fn close(mut self) -> Result<(), MeshError> {
        while let Some(text) = self.queued_posts.pop_front() {
            self.publish(text);
        }
        self.driver.command(protocol::Command::Leave);
        let drained =
            tokio::time::timeout(DRAIN_TIMEOUT, poll_fn(|cx| self.poll_drained(cx))).await;
        drained.unwrap_or(Ok(()))?;
        poll_fn(|cx| self.driver.poll_commit(cx)).await?;
        tokio::time::sleep(TRANSMIT_DELAY).await;
        Ok(())
    }

    /// Returns whether notices or posts wait, or direct messages are not acknowledged yet.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.account.has_events() || self.holds_posts() || self.driver.mesh().pending() > 0
    }

    /// Returns whether the rate limiter has queued any posts. While other BitChat clients are
    /// present, a burst of four is sent and then one a second, because iPhones drop the rest. Each
    /// is reported as [`Event::Said`] when it is sent.
    #[must_use]
    pub fn holds_posts(&self) -> bool {
        !self.queued_posts.is_empty()
    }

    /// Returns all known peers.
    pub fn contacts(&self) -> impl Iterator<Item = Contact> {
        self.account.contacts()
    }

    /// Returns whether `name` means exactly one known peer.
    #[must_use]
    pub fn knows(&self, name: &str) -> bool {
        self.account.find(name).is_ok()
    }

    /// Returns the key of the one known peer that `name` means.
    #[must_use]
    pub(crate) fn find(&self, name: &str) -> Option<PublicKey> {
        self.account.find(name).ok()
    }

    /// Returns whether [`MeshChat::next`] has an event without waiting for the radio.
    #[must_use]
    pub(crate) fn has_notices(&self) -> bool {
        self.account.has_events()
    }

    /// Returns the details of a contact from one of this chat's events.
    #[must_use]
    pub fn details(&self, contact: &Contact) -> Details {
        self.account.details(contact)
    }

    /// Returns the first 32 digits of this user's BitChat fingerprint.
    #[must_use]
    pub fn fingerprint(&self) -> String {
        self.driver.mesh().fingerprint()[..32].to_owned()
    }

    /// Runs the mesh until the radio has taken every packet.
    fn poll_drained(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), MeshError>> {
        loop {
            self.handle_reports();
            ready!(self.driver.poll_commit(cx))?;
            if !self.driver.has_backlog() {
                return Poll::Ready(Ok(()));
            }
            ready!(self.driver.poll_input(cx));
        }
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<MeshNotice, MeshError>> {
        loop {
            // The mesh's timer ends `poll_input` every second, so this needs no timer of its own.
            self.release_posts();
            self.handle_reports();
            ready!(self.driver.poll_commit(cx))?;
            let event = self.account.next_event().map(MeshNotice::Event);
            if let Some(notice) = event.or_else(|| self.receipts.pop_front()) {
                return Poll::Ready(Ok(notice));
            }
            ready!(self.driver.poll_input(cx));
        }
    }
}

/// Commands.
impl MeshChat {
    fn try_command(&mut self, command: Command) -> Result<(), String> {
        match command {
            Command::Dm { to, text } => self.send_private(&to, text)?,
            Command::Post { text } => self.send_public(text)?,
            Command::Shown { number } => self.mark_read(number),
            Command::People => {
                let all = self.account.contacts().collect();
                self.account.emit(Event::People(all));
            }
            Command::Me => self.account.emit(Event::Me(self.me())),
            Command::History { with, word, most } => {
                self.account.search(with.as_deref(), word.as_deref(), most);
            }
            Command::Profile {
                name: Some(name),
                status: None,
                ..
            } => {
                check_length("nickname", &name, LONGEST_NICKNAME)?;
                self.driver.command(protocol::Command::Rename(name));
                self.account.emit(Event::Me(self.me()));
            }
            // The mesh announces itself on each new link, and `close` announces the departure.
            Command::Announce | Command::Leave => {}
            other => return Err(unsupported(&other)),
        }
        Ok(())
    }

    fn send_public(&mut self, text: String) -> Result<(), String> {
        check_length("public message", &text, MAX_PUBLIC_TEXT)?;
        if self.queued_posts.len() >= MAX_QUEUED_POSTS {
            return Err(format!(
                "{MAX_QUEUED_POSTS} posts already wait for their turn: send this one later"
            ));
        }
        self.queued_posts.push_back(text);
        self.release_posts();
        if self.holds_posts() && !std::mem::replace(&mut self.has_explained_limit, true) {
            self.warn(format!(
                "after {BURST} posts, one leaves each second, because iPhones drop faster ones: \
                 keep the chat open until all are shown here"
            ));
        }
        Ok(())
    }

    /// Sends as many queued posts as the rate limit allows.
    fn release_posts(&mut self) {
        while self.holds_posts()
            && (self.driver.mesh().present().all(|it| it.is_peerglass)
                || self.rate_limit.admit(Instant::now()))
            && let Some(text) = self.queued_posts.pop_front()
        {
            self.publish(text);
        }
    }

    fn publish(&mut self, text: String) {
        // A basic client states no capabilities, and may lack compression.
        let has_basic_clients = self.driver.mesh().present().any(|it| it.is_basic);
        let may_be_hidden = has_basic_clients && text.len() >= COMPRESSED_FROM;
        self.account.sent(None, text.clone(), system_time());
        self.driver.command(protocol::Command::Public { text });
        if self.present.is_empty() {
            self.warn("no one is in range: the post is kept for peers that come".to_owned());
        } else if may_be_hidden {
            self.warn(format!(
                "some BitChat programs do not show posts of {COMPRESSED_FROM} bytes or more: \
                 shorter ones reach everyone"
            ));
        }
    }

    fn send_private(&mut self, name: &str, text: String) -> Result<(), String> {
        let key = self.account.find(name)?;
        if self.account.blocks(key) {
            let label = self.account.label(key);
            return Err(format!("{label} is blocked: UNBLOCK {label} ends that"));
        }
        check_length("private message", &text, MAX_PRIVATE_TEXT)?;
        let receiver = self.driver.mesh().profile(id_of(key));
        if let Some(marker) = favourite::marker(&text)
            && !receiver.is_some_and(|it| it.is_peerglass)
        {
            return Err(format!(
                "the BitChat apps hide a message that starts with {marker}: start it differently"
            ));
        }
        let now = system_time();
        let id = self.account.sent(Some(key), text.clone(), now);
        let to = id_of(key);
        let command = protocol::Command::Private { id, to, text };
        self.driver.command(command);
        Ok(())
    }

    fn mark_read(&mut self, number: u64) {
        if let Some(entry) = self.account.shown(number)
            && let (What::Dm, Some(Who::Key(from))) = (entry.what, &entry.from)
        {
            let to = id_of(*from);
            let id = entry.id.clone();
            self.driver.command(protocol::Command::MarkRead { to, id });
        }
    }

    fn me(&self) -> Contact {
        let mesh = self.driver.mesh();
        Contact {
            label: mesh.nickname().to_owned(),
            user: user_id(mesh.nickname(), &mesh.id().to_string()),
            name: mesh.nickname().to_owned(),
            status: String::new(),
            key: Some(mesh.fingerprint()[..8].to_owned()),
            is_here: true,
            follows: false,
            followed: false,
        }
    }
}

/// Events of the mesh.
impl MeshChat {
    /// Applies the driver's reports to the account, and adds the account's changes to the mesh's
    /// next disk write.
    fn handle_reports(&mut self) {
        while let Some(report) = self.driver.next_report() {
            match report {
                Report::Event(event) => self.on_event(event),
                Report::Unavailable(why) | Report::Warning(why) => self.warn(why),
                Report::Available => self.warn("the radio is available again".to_owned()),
            }
        }
        let saves = self.account.take_saves().into_iter();
        saves.for_each(|save| self.driver.save(save.under(ACCOUNT)));
    }

    fn on_event(&mut self, event: protocol::Event) {
        use protocol::Event as On;
        match event {
            On::PeerUp(profile) => {
                let key = self.learn(&profile);
                self.present.insert(profile.id, key);
                self.account.set_present(key, true);
            }
            On::PeerDown(id) => {
                if let Some(key) = self.present.remove(&id) {
                    self.account.set_present(key, false);
                }
            }
            On::Public {
                from,
                timestamp,
                text,
                ..
            } => {
                if let Some(author) = self.driver.mesh().profile(from) {
                    let key = self.learn(&author);
                    let at = timestamp.min(system_time());
                    self.account.received(key, None, text, at);
                }
            }
            On::Private {
                author, id, text, ..
            } => match favourite::action(&text).filter(|_| !author.is_peerglass) {
                Some(action) => self.report_action(&author, action),
                None => {
                    let key = self.learn(&author);
                    self.account.received(key, Some(id), text, system_time());
                }
            },
            On::Unsupported {
                author,
                is_private,
                description,
                ..
            } => {
                let to = if is_private { "you" } else { "everyone" };
                let action =
                    format!("sent {to} {description}, which the mesh chat does not support");
                self.report_action(&author, &action);
            }
            On::Sent { id, to, .. } => self.advance(id, to, Delivery::Sent),
            On::Delivered { id, to, .. } => self.advance(id, to, Delivery::Delivered),
            On::Unconfirmed { id, to, .. } => self.advance(id, to, Delivery::Unconfirmed),
            On::Read { id: entry, to, .. } => {
                self.advance(entry, to, Delivery::Delivered);
                let by = self.receiver(entry, to).map(|key| self.account.label(key));
                self.receipts
                    .extend(by.map(|by| MeshNotice::Read { entry, by }));
            }
            On::Failed { id, to, error, .. } => {
                self.warn(error.to_string());
                self.advance(id, to, Delivery::Failed);
            }
            On::Refused(error) => self.account.refuse(error.to_string()),
            _ => {}
        }
    }

    /// Reports what a peer has done, unless it is blocked.
    fn report_action(&mut self, peer: &Profile, action: &str) {
        let key = self.learn(peer);
        if !self.account.blocks(key) {
            self.warn(format!("{} {action}", self.account.label(key)));
        }
    }

    /// Updates the delivery state of a history entry, if `to` is its recipient.
    fn advance(&mut self, entry: u64, to: PeerId, delivery: Delivery) {
        if let Some(key) = self.receiver(entry, to) {
            self.account.advance(entry, key, delivery);
        }
    }

    /// Returns the key of `peer` if the entry is for it. Any peer can send a receipt for any id.
    fn receiver(&self, entry: u64, peer: PeerId) -> Option<PublicKey> {
        let receiver = self.account.receiver(entry);
        receiver.filter(|key| id_of(*key) == peer)
    }

    /// Adds a peer to the account if there is room, and returns its key.
    fn learn(&mut self, peer: &Profile) -> PublicKey {
        let key = PublicKey::from_bytes(peer.noise_key);
        let host = peer.id.to_string();
        let now = system_time();
        self.account.learn(key, &peer.nickname, &host, now);
        key
    }

    fn warn(&mut self, why: String) {
        self.account.emit(Event::Warning(why));
    }
}

impl std::fmt::Debug for MeshChat {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = f.debug_struct("MeshChat");
        out.field("id", &self.driver.mesh().id());
        out.finish_non_exhaustive()
    }
}

fn id_of(key: PublicKey) -> PeerId {
    PeerId::of(&key.to_bytes())
}

fn check_length(what: &str, text: &str, limit: usize) -> Result<(), String> {
    match text.len() {
        _ if text.trim().is_empty() => Err(format!("the {what} is empty")),
        length if length > limit => Err(format!(
            "the text has {length} bytes, and a {what} on the mesh holds {limit}: shorten it"
        )),
        _ => Ok(()),
    }
}

/// Returns the refusal for a command that the mesh lacks.
fn unsupported(command: &Command) -> String {
    let (feature, remedy) = match command {
        Command::Follow { .. } | Command::Like { .. } => {
            ("followers or likes", "POST reaches everyone")
        }
        Command::Invite { .. }
        | Command::Expel { .. }
        | Command::Group { .. }
        | Command::Groups => ("groups", "POST reaches everyone, and DM one user"),
        Command::Profile { .. } | Command::Picture(_) => {
            ("status or picture", "PROFILE NAME sets your nickname")
        }
        Command::Trust { .. } => ("key changes", "DM NAME#KEY writes to one key of a name"),
        Command::Play { .. } | Command::Forfeit { .. } => ("games", "HELP lists what it has"),
        _ => ("files", "HELP lists what it has"),
    };
    format!("the mesh chat has no {feature}: {remedy}")
}
