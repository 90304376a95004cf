//! [`Remote`]: the chat's [`Net`], and who may send through it. The module `envelope` defines
//! envelopes, and the *pass*: the secret of an invitation.
//!
//! | peer | contact of the `Net` | its envelopes |
//! |---|---|---|
//! | remote contact | yes, and each stores messages for the other | go to the chat |
//! | blocked remote contact | yes, without store and forward | go to the chat, which declines them |
//! | unknown peer | no | are not acknowledged; one with the pass makes it a remote contact |
//!
//! The chat's database is the authority on who is admitted. A contact is saved there before the
//! `Net` gets it, so the `Net` acknowledges nothing that the chat would drop after a crash.

use std::collections::BTreeMap;
use std::time::Duration;

use peerglass_chat::remote::Request;
use peerglass_chat::{Message, keys};
use peerglass_mail::{Card, PublicKey};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::envelope::{self, Pass, TOPIC};
use super::invitation::Friend;
use super::send_queue::{Job, Report, SendQueue};
use crate::connect::Problems;
use crate::transports::covert::Covert;
use crate::{Item, Net, Received, Stopped};

/// The time for which a datagram is retransmitted.
const DATAGRAM_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of datagrams in flight.
const MAX_DATAGRAMS: usize = 2_048;

/// An event of the `Net`.
pub(super) enum Input {
    Item(Item),
    Report(Report),
    /// This user's card has changed.
    Card,
    Stopped(Stopped),
}

pub(super) struct Remote {
    net: Net,
    card: watch::Receiver<Card>,
    /// The pass of this user's invitation.
    pass: Pass,
    /// The remote contacts, each with the pass to put in envelopes to it.
    contacts: BTreeMap<PublicKey, Pass>,
    send_queue: SendQueue,
    datagrams: JoinSet<()>,
}

impl Remote {
    /// Takes over a running `Net`. The caller has to [add](Self::add) or remove each contact.
    pub(super) async fn new(net: Net, pass: Pass) -> Result<Self, Stopped> {
        let contacts = net.people().await?.into_iter();
        Ok(Self {
            card: net.card.clone(),
            pass,
            contacts: contacts.map(|it| (it.card.key, Pass::default())).collect(),
            send_queue: SendQueue::start(net.clone()),
            datagrams: JoinSet::new(),
            net,
        })
    }

    /// Returns this user's card and pass.
    pub(super) fn me(&self) -> Friend {
        let card = self.net.card();
        let pass = self.pass;
        Friend { card, pass }
    }

    pub(super) fn covert(&self) -> Option<&Covert> {
        self.net.covert.as_ref()
    }

    pub(super) fn problems(&self) -> Option<watch::Receiver<Problems>> {
        self.net.problems.clone()
    }

    /// Waits for the next input. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Input {
        tokio::select! {
            item = self.net.next() => {
                item.map_or_else(|| Input::Stopped(self.net.stopped()), Input::Item)
            }
            Some(report) = self.send_queue.reports.recv() => Input::Report(report),
            Ok(()) = self.card.changed() => Input::Card,
        }
    }

    pub(super) fn contacts(&self) -> impl Iterator<Item = PublicKey> {
        self.contacts.keys().copied()
    }

    pub(super) fn is_contact(&self, key: PublicKey) -> bool {
        self.contacts.contains_key(&key)
    }

    /// Adds a remote contact, or changes whether it is blocked.
    pub(super) fn add(&mut self, friend: Friend, is_blocked: bool) {
        let key = match is_blocked {
            true => self.net.add(friend.card),
            false => self.net.add_friend(friend.card),
        };
        self.contacts.insert(key, friend.pass);
    }

    /// Removes a remote contact, with the messages that wait for it.
    pub(super) fn remove(&mut self, key: PublicKey) {
        self.contacts.remove(&key);
        self.net.remove(key);
    }

    /// Sends a message that is useless to an offline receiver, as a request.
    pub(super) fn send_datagram(&mut self, to: PublicKey, message: &Message) -> Result<(), String> {
        while self.datagrams.try_join_next().is_some() {}
        if self.datagrams.len() >= MAX_DATAGRAMS {
            return Err("too many datagrams are in flight".to_owned());
        }
        let net = self.net.clone();
        let body = self.wrap(to, message);
        self.datagrams.spawn(async move {
            // LSNP expects datagrams to be lost.
            let _ = net.ask(to, TOPIC, body, DATAGRAM_TIMEOUT, true).await;
        });
        Ok(())
    }

    /// Carries out a request of the chat.
    pub(super) fn execute(&self, request: Request) {
        match request {
            Request::Send {
                to,
                entry,
                key,
                life,
                message,
            } => {
                let to = net_key(to);
                let message = crate::Message::new(self.wrap(to, &message));
                let message = message.topic(TOPIC).key(key).expires(life);
                self.send_queue.push(Job::Send(to, entry, message));
            }
            Request::Cancel { to, entry } => self.send_queue.push(Job::Cancel(net_key(to), entry)),
            _ => {}
        }
    }

    /// Removes a message from the inbox, after all earlier requests are saved.
    pub(super) fn accept(&self, received: Received) {
        self.send_queue.push(Job::Accept(received));
    }

    /// Stops the `Net`, once the latest messages have been sent.
    pub(super) async fn close(self) {
        self.send_queue.finish().await;
        self.net.close().await;
    }

    fn wrap(&self, to: PublicKey, message: &Message) -> Vec<u8> {
        let pass = self.contacts.get(&to).copied().unwrap_or_default();
        envelope::encode(&pass, message)
    }
}

/// Returns a key of the chat as the `Net`'s type.
pub(super) fn net_key(key: keys::PublicKey) -> PublicKey {
    PublicKey::from_bytes(key.to_bytes())
}

/// Returns a key of the `Net` as the chat's type.
pub(super) fn chat_key(key: PublicKey) -> keys::PublicKey {
    keys::PublicKey::from_bytes(key.to_bytes())
}
