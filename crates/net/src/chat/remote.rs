//! [`Remote`]: the chat's [`Net`], and who may write through it.
//!
//! | peer | contact of the `Net` | its envelopes |
//! |---|---|---|
//! | remote contact | a friend: each stores messages for the other | go to the chat |
//! | blocked remote contact | yes, but no friend | go to the chat, which declines them |
//! | candidate: a stranger who has written | for a few minutes | admit it if they have the pass |
//!
//! The `Net` delivers messages from contacts only, so a candidate has to be one until its first
//! envelope is read. The chat's database is the authority on who is admitted.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use peerglass_chat::remote::Request;
use peerglass_chat::{Message, keys};
use peerglass_mail::{Card, Public};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::courier::{Courier, Job, Report};
use super::envelope::{self, Pass, TOPIC};
use super::invitation::Friend;
use crate::{Item, Net, Received, Stopped};

/// Maximum number of candidates.
const CANDIDATES: usize = 32;
/// How long a candidate stays one.
const CANDIDACY: Duration = Duration::from_secs(300);
/// How long a datagram is retransmitted.
const DATAGRAM_LIFE: Duration = Duration::from_secs(10);
/// Maximum number of datagrams in flight.
const DATAGRAMS: usize = 2_048;

/// Something that happens at the `Net`.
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
    /// The remote contacts, each with the pass that it is sent.
    contacts: BTreeMap<Public, Pass>,
    /// The oldest first.
    candidates: VecDeque<(Card, Instant)>,
    courier: Courier,
    datagrams: JoinSet<()>,
}

impl Remote {
    /// Takes over a running `Net`. Its contacts are candidates until they are [added](Self::add).
    pub(super) async fn new(net: Net, pass: Pass) -> Result<Self, Stopped> {
        let people = net.people().await?.into_iter();
        Ok(Self {
            card: net.card.clone(),
            pass,
            contacts: BTreeMap::new(),
            candidates: people.map(|it| (it.card, Instant::now())).collect(),
            courier: Courier::start(net.clone()),
            datagrams: JoinSet::new(),
            net,
        })
    }

    /// Returns this user's card and pass.
    pub(super) fn me(&self) -> Friend {
        let (card, pass) = (self.net.card(), self.pass);
        Friend { card, pass }
    }

    /// Waits for the next input. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self) -> Input {
        tokio::select! {
            item = self.net.next() => {
                item.map_or_else(|| Input::Stopped(self.net.stopped()), Input::Item)
            }
            Some(report) = self.courier.reports.recv() => Input::Report(report),
            Ok(()) = self.card.changed() => Input::Card,
        }
    }

    pub(super) fn contacts(&self) -> impl Iterator<Item = Public> {
        self.contacts.keys().copied()
    }

    pub(super) fn is_contact(&self, key: Public) -> bool {
        self.contacts.contains_key(&key)
    }

    /// Adds a remote contact, or changes whether it is blocked.
    pub(super) fn add(&mut self, friend: Friend, is_blocked: bool) {
        let key = match is_blocked {
            true => self.net.add(friend.card),
            false => self.net.add_friend(friend.card),
        };
        self.candidates.retain(|(card, _)| card.key != key);
        self.contacts.insert(key, friend.pass);
    }

    /// Removes a remote contact or a candidate, with the messages that wait for it.
    pub(super) fn remove(&mut self, key: Public) {
        self.candidates.retain(|(card, _)| card.key != key);
        self.contacts.remove(&key);
        self.net.remove(key);
    }

    /// Makes a stranger who has written a candidate, and asks it to write again at once.
    pub(super) fn consider(&mut self, card: Card) {
        let key = card.key;
        // The stranger may have been added while this event waited.
        if self.is_contact(key) || self.candidate(key).is_some() {
            return;
        }
        self.net.add(card.clone());
        self.candidates.push_back((card, Instant::now()));
        self.expire_candidates();
        // Without this its own retransmission has the same effect, later.
        let _ = self.send_datagram(key, None);
    }

    /// Returns a candidate's card if `pass` is that of this user's invitation.
    pub(super) fn verify(&self, key: Public, pass: &Pass) -> Option<Card> {
        let card = self.candidate(key).cloned();
        card.filter(|_| envelope::is_same(pass, &self.pass))
    }

    /// Removes the candidates that are too old or too many.
    pub(super) fn expire_candidates(&mut self) {
        while let Some((card, since)) = self.candidates.front()
            && (self.candidates.len() > CANDIDATES || since.elapsed() > CANDIDACY)
        {
            self.remove(card.key);
        }
    }

    /// Sends a message that is useless to an offline receiver, as a request.
    pub(super) fn send_datagram(
        &mut self,
        to: Public,
        message: Option<&Message>,
    ) -> Result<(), String> {
        while self.datagrams.try_join_next().is_some() {}
        if self.datagrams.len() >= DATAGRAMS {
            return Err("too many datagrams are in flight".to_owned());
        }
        let (net, body) = (self.net.clone(), self.wrap(to, message));
        self.datagrams.spawn(async move {
            // LSNP expects datagrams to be lost.
            let _ = net.ask(to, TOPIC, body, DATAGRAM_LIFE, true).await;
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
                let message = crate::Message::new(self.wrap(to, Some(&message)));
                let message = message.topic(TOPIC).key(key).expires(life);
                self.courier.push(Job::Send(to, entry, message));
            }
            Request::Cancel { to, entry } => self.courier.push(Job::Cancel(net_key(to), entry)),
            _ => {}
        }
    }

    /// Removes a message from the inbox, after all earlier requests are saved.
    pub(super) fn accept(&self, received: Received) {
        self.courier.push(Job::Accept(received));
    }

    /// Stops the `Net`, once the latest messages have left.
    pub(super) async fn close(self) {
        self.courier.finish().await;
        self.net.close().await;
    }

    fn candidate(&self, key: Public) -> Option<&Card> {
        let mut cards = self.candidates.iter().map(|(card, _)| card);
        cards.find(|card| card.key == key)
    }

    fn wrap(&self, to: Public, message: Option<&Message>) -> Vec<u8> {
        let pass = self.contacts.get(&to).copied().unwrap_or_default();
        envelope::encode(&pass, message)
    }
}

/// Returns a key of the chat as the `Net`'s type.
pub(super) fn net_key(key: keys::Public) -> Public {
    Public::from_bytes(key.to_bytes())
}

/// Returns a key of the `Net` as the chat's type.
pub(super) fn chat_key(key: Public) -> keys::Public {
    keys::Public::from_bytes(key.to_bytes())
}
