//! The part of [`Lan`] that reaches friends outside the LAN: starting the [`Net`],
//! invitations, and the list of remote contacts.

use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_chat::Event;
use peerglass_chat::internal::ChatExt;
use peerglass_chat::remote::Request;
use peerglass_core::Peer;
use peerglass_mail::Strangers;
use peerglass_node::Node;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Lan, NetError, Notice};
use crate::chat::addresses::ChatAddress;
use crate::chat::envelope::pass_of;
use crate::chat::invitation::{Friend, Invitation};
use crate::chat::legacy::{Legacy, id_of};
use crate::chat::remote::{self, Remote, chat_key, net_key};
use crate::connect::Problems;
use crate::transport::Signal;
use crate::transports::Libp2pError;
use crate::transports::covert::Covert;
use crate::transports::libp2p::ports;
use crate::{Net, Settings};

/// The timeout for sending the departure announcement to remote friends.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(300);
/// The maximum time for which reporting the invitation is delayed while the card has no addresses.
const ADDRESS_WAIT: Duration = Duration::from_secs(3);

/// The connections to friends outside the LAN.
pub(super) struct Outside {
    pub(super) remote: Remote,
    /// `None`: libp2p is not among the transports.
    pub(super) legacy: Option<Legacy>,
    pub(super) invitation: Option<Invitation>,
    /// The end of the invitation's wait for the card's addresses. `None`: the wait is over.
    address_deadline: Option<Instant>,
}

/// An event from outside the LAN.
pub(super) enum Input {
    Remote(remote::Input),
    Legacy(Signal),
    AddressDeadline,
}

/// Waits for the next input, for ever if there is no source of any.
pub(super) async fn next(outside: &mut Option<Outside>) -> Input {
    let Some(outside) = outside else {
        return pending().await;
    };
    let legacy = outside.legacy.as_mut();
    let deadline = outside.address_deadline;
    let signal = async { Some(legacy?.next().await) };
    let deadline = async {
        sleep_until(deadline?).await;
        Some(())
    };
    tokio::select! {
        input = outside.remote.next() => Input::Remote(input),
        Some(signal) = signal => Input::Legacy(signal),
        Some(()) = deadline => {
            outside.address_deadline = None;
            Input::AddressDeadline
        }
    }
}

/// Starts the `Net`, and on `node` the transport to friends who run version 0.1.0.
async fn start_transports(
    mut settings: Settings,
    node: Option<Node>,
    folder: PathBuf,
) -> Result<(Net, Option<Legacy>), NetError> {
    let mut legacy = None;
    if let Some(node) = node {
        settings.use_node(node.clone());
        let started = Legacy::start(node, folder).await;
        legacy = Some(started.map_err(Libp2pError::from)?);
    }
    let net = settings.start().await.map_err(io::Error::other)?;
    Ok((net, legacy))
}

impl Lan {
    /// Reaches friends outside the LAN too, over libp2p and WebSockets. [`Notice::Invitation`] then
    /// reports the token for them. `options` configure the libp2p node, whose data directory also
    /// holds the messages in transit.
    ///
    /// # Errors
    ///
    /// If the node cannot start, or the directory cannot be used.
    pub async fn go_beyond(
        &mut self,
        options: impl Fn() -> peerglass_node::Options,
    ) -> Result<(), NetError> {
        self.go_beyond_with(Settings::new(""), options).await
    }

    /// Like [`Lan::go_beyond`], with the transports and limits of `settings`. The chat chooses
    /// their file, name, key and policy for unknown peers. If it already reaches outside the LAN,
    /// it only reports the invitation again.
    ///
    /// # Errors
    ///
    /// If a transport cannot start, or the directory cannot be used. The mode `anonymous` needs an
    /// [anonymous chat](Lan::start_anonymous), and a chat that has used covert HTTPS does not fall
    /// back to the default transports. The chat goes on after an error, and the call may be
    /// repeated.
    pub async fn go_beyond_with(
        &mut self,
        settings: Settings,
        options: impl Fn() -> peerglass_node::Options,
    ) -> Result<(), NetError> {
        if let Some(outside) = &self.outside {
            let invitation = outside.invitation.clone();
            self.notices.extend(invitation.map(Notice::Invitation));
            return Ok(());
        }
        let folder = options().data_dir;
        // A chat that starts afresh has another key, and must not open the file of the old one.
        let file = folder.join(format!("{}.db", self.chat().fingerprint()));
        let settings = self.restrict_settings(settings, &Covert::of(&file))?;
        peerglass_store::private::directory(&folder)?;
        let (secret, name) = self.chat().identity();
        let mut settings = settings.named(name).strangers(Strangers::Ask);
        settings.config().accepts_at_once = false;
        let pass = pass_of(&secret);
        settings.configure_for_chat(file, (secret, pass));
        let mut node = None;
        if let Some(overrides) = settings.node_overrides().map_err(io::Error::other)? {
            self.check_node(&overrides(options()))?;
            let started = ports::start(|| overrides(options())).await;
            node = Some(started.map_err(Libp2pError::from)?);
        } else {
            self.warn_of_legacy_friends(&folder);
        }
        let started = start_transports(settings, node.clone(), folder).await;
        if let (Err(_), Some(node)) = (&started, node) {
            // The next attempt needs the node's directory and ports. The error is ignored, because
            // the node has no trace records to flush.
            let _ = node.shutdown().await;
        }
        let (net, legacy) = started?;
        let id = legacy.as_ref().map_or("", Legacy::id);
        self.addresses.set_ids(net.key(), id);
        let remote = Remote::new(net, pass).await;
        self.outside = Some(Outside {
            remote: remote.map_err(io::Error::other)?,
            legacy,
            invitation: None,
            address_deadline: Some(Instant::now() + ADDRESS_WAIT),
        });
        self.renew_invitation();
        self.update_contacts()?;
        self.announce()
    }

    /// Returns whether friends outside the LAN can be reached.
    #[must_use]
    pub fn is_beyond(&self) -> bool {
        self.outside.is_some()
    }

    /// Returns the node that [`Lan::go_beyond`] has started, which knows the state of its relays
    /// and its NAT.
    #[must_use]
    pub fn node(&self) -> Option<&Node> {
        Some(&self.outside.as_ref()?.legacy.as_ref()?.node)
    }

    /// Returns a receiver that follows the state of the transports, after [`Lan::go_beyond_with`].
    #[must_use]
    pub fn problems(&self) -> Option<watch::Receiver<Problems>> {
        self.outside.as_ref()?.remote.problems()
    }

    /// Returns the access lines of this chat's covert listener, after [`Lan::go_beyond_with`].
    #[must_use]
    pub fn covert(&self) -> Option<&Covert> {
        self.outside.as_ref()?.remote.covert()
    }

    /// Adds a friend outside the LAN, after [`Lan::go_beyond`]. The friend is remembered. Returns
    /// false if the invitation is this user's own.
    ///
    /// # Errors
    ///
    /// If the state cannot be saved.
    pub fn meet(&mut self, invitation: &Invitation) -> Result<bool, NetError> {
        let is_concealed = self.is_concealed();
        let Some(Outside { remote, legacy, .. }) = &mut self.outside else {
            return Ok(true);
        };
        let refusal = match (
            invitation.friend(),
            legacy.as_mut().zip(invitation.address()),
        ) {
            (Some(friend), _) if friend.card.key == remote.me().card.key => return Ok(false),
            (Some(friend), _) => {
                self.warn_of_undialled(&friend.card);
                (!self.add_contact(friend.clone())?)
                    .then_some("cannot add the friend: the list of remote contacts is full")
            }
            (None, Some((legacy, address))) if id_of(address) == legacy.id() => return Ok(false),
            (None, Some((legacy, address))) => {
                legacy.add_friend(address);
                None
            }
            (None, None) if is_concealed => Some(
                "this invitation is of version 0.1.0, which has no private or covert transport: \
                 ask your friend to upgrade and send a new one",
            ),
            (None, None) => Some(
                "this invitation works only over libp2p: add `libp2p` to the transports, or ask \
                 your friend to upgrade and send a new one",
            ),
        };
        match refusal.map(str::to_owned) {
            Some(why) => self
                .notices
                .push_back(Notice::Event(Event::Refused { why })),
            None => self.announce()?,
        }
        Ok(true)
    }

    /// Stops the peer. Waits up to a few seconds for its departure announcement and its latest
    /// messages to be sent.
    pub async fn close(self) {
        let Some(Outside { remote, legacy, .. }) = self.outside else {
            return;
        };
        sleep(GOODBYE_TIMEOUT).await;
        remote.close().await;
        if let Some(legacy) = legacy {
            // Shutdown removes the node's UPnP mappings. The error is ignored, because the node has
            // no trace records to flush.
            let _ = legacy.node.shutdown().await;
        }
    }

    /// Adds a remote contact to the chat, which saves it, and to the `Net`. Returns false if the
    /// contact table or the address table is full.
    pub(super) fn add_contact(&mut self, friend: Friend) -> Result<bool, NetError> {
        let key = chat_key(friend.card.key);
        let Some(peer) = self
            .addresses
            .handle_of(ChatAddress::Remote(friend.card.key))
        else {
            return Ok(false);
        };
        let identity = (key, &*friend.card.name);
        let record = friend.to_string();
        let is_blocked = self.chat().blocks(key);
        let mut is_added = false;
        let mut waiting = Vec::new();
        self.call(|chat, cx| {
            is_added = chat.add_remote(identity, record, peer, cx);
            // The `Net` would reject these until it has the contact.
            waiting = chat.take_requests();
        })?;
        if let Some(outside) = self.outside.as_mut().filter(|_| is_added) {
            outside.remote.add(friend, is_blocked);
        }
        for request in waiting {
            self.send_mail(request);
        }
        Ok(is_added)
    }

    /// Passes a request of the chat to the `Net`.
    pub(super) fn send_mail(&mut self, request: Request) {
        if let Request::Send { to, message, .. } = &request
            && self.is_verbose
        {
            let to = ChatAddress::Remote(net_key(*to)).to_string();
            let message = message.clone();
            self.notices.push_back(Notice::Sent { to, message });
        }
        if let Some(outside) = &self.outside {
            outside.remote.execute(request);
        }
    }

    /// Makes the contacts of the `Net` agree with those that the chat has saved.
    pub(super) fn update_contacts(&mut self) -> Result<(), NetError> {
        let Some(Outside { remote, .. }) = &mut self.outside else {
            return Ok(());
        };
        let records = self.host.protocol().remote_contacts();
        let friends: Vec<Friend> = records.filter_map(Friend::parse).collect();
        let is_gone = |key: &_| friends.iter().all(|friend| friend.card.key != *key);
        for key in remote.contacts().filter(is_gone).collect::<Vec<_>>() {
            remote.remove(key);
        }
        for friend in friends {
            self.add_contact(friend)?;
        }
        Ok(())
    }

    /// Returns the handles of all friends outside the LAN.
    pub(super) fn remote_peers(&self) -> Vec<Peer> {
        let Some(Outside { remote, legacy, .. }) = &self.outside else {
            return Vec::new();
        };
        let legacy = legacy.iter().flat_map(Legacy::friends).cloned();
        let addresses = remote.contacts().map(ChatAddress::Remote);
        let addresses = addresses.chain(legacy.map(ChatAddress::Legacy));
        addresses
            .filter_map(|address| self.addresses.handle_of(address))
            .collect()
    }

    /// Reports the invitation if it is complete and has changed.
    pub(super) fn renew_invitation(&mut self) {
        let Some(outside) = &mut self.outside else {
            return;
        };
        let me = outside.remote.me();
        let legacy = outside.legacy.as_ref();
        let address = legacy.and_then(|legacy| legacy.address.clone());
        // libp2p is the last to know its addresses, because it waits for relays and the router.
        let mut hints = me.card.hints.iter();
        let has_hints = hints.any(|hint| legacy.is_none() || hint.carrier == "libp2p");
        let is_complete = (has_hints || outside.address_deadline.is_none())
            && legacy.is_some() == address.is_some();
        let invitation = Some(Invitation::new(me, address));
        if is_complete && invitation != outside.invitation {
            outside.invitation.clone_from(&invitation);
            self.notices.extend(invitation.map(Notice::Invitation));
            let friends = outside.legacy.iter().flat_map(Legacy::trusted);
            for friend in friends.cloned().collect::<Vec<_>>() {
                outside.offer_upgrade(&friend);
            }
        }
    }

    fn warn_of_legacy_friends(&mut self, folder: &Path) {
        let list = folder.join(Legacy::FRIENDS).metadata();
        if list.is_ok_and(|list| list.len() > 0) {
            let remedy = match self.is_concealed() {
                true => "ask them to upgrade",
                false => "add `libp2p` to the transports",
            };
            self.warn(format!(
                "friends who run version 0.1.0 are unreachable: {remedy}"
            ));
        }
    }
}

impl Outside {
    /// Notes the node's addresses. The card may get them only a moment later.
    pub(super) fn set_addresses(&mut self, addresses: &[String]) {
        if let Some(legacy) = &mut self.legacy {
            legacy.address = Some(addresses.join(",").into());
            self.address_deadline = Some(Instant::now() + ADDRESS_WAIT);
        }
    }

    /// Sends the invitation to a trusted friend of version 0.1.0, who may have upgraded.
    pub(super) fn offer_upgrade(&mut self, to: &crate::Address) {
        if let (Some(legacy), Some(invitation)) = (&mut self.legacy, &self.invitation) {
            // The friend's next announcement causes another attempt.
            let _ = legacy.send(to, invitation.to_string().into_bytes());
        }
    }
}
