//! [`Client`]: sends at the times of two Poisson processes, and reads what its provider delivers.
//!
//! A message never triggers an extra packet. It waits for the next tick of the send timer and takes
//! the place of that tick's drop cover, so the client's link looks the same whether it is busy or
//! idle.
//!
//! The receiver is the last hop of the Sphinx route. Its provider therefore cannot read a packet,
//! nor tell messages, replies and loops apart.

mod content;
mod receiving;
mod replies;
mod sending;

use std::collections::VecDeque;

use peerglass_core::{Peer, Time};

pub use self::content::{MAX_BODY, reencode_content};
use self::replies::{HiddenSenders, ReplyKeys};
use crate::address::{Address, Destination, Mailbox, Pseudonym};
use crate::descriptor::Descriptor;
use crate::event::{Reason, Timer};
use crate::identity::PublicKey;
use crate::loopix::Context;
use crate::mailboxes;
use crate::rng::{SecretRng, hash};
use crate::sphinx::SecretKey;
use crate::topology::{Problem, Status, Topology};
use crate::wire::Message;

pub(crate) struct Client {
    key: SecretKey,
    mailbox: Mailbox,
    /// The token that proves to the provider that this client owns the mailbox.
    proof: [u8; 32],
    /// The secret from which this client's pseudonyms are derived.
    pseudonym_key: [u8; 32],
    rng: SecretRng,
    topology: Topology,
    /// Outgoing messages, each with the time at which it was queued.
    queue: VecDeque<(Outgoing, Time)>,
    /// The replay tags of the latest packets, which a link or the provider may deliver twice.
    received: VecDeque<[u8; 16]>,
    reply_keys: ReplyKeys,
    hidden_senders: HiddenSenders,
}

enum Outgoing {
    Addressed(Mailbox, Vec<u8>),
    /// Reply blocks instead of the sender's address, with or without a message.
    Hidden(Mailbox, Option<Vec<u8>>),
    Reply(Pseudonym, Vec<u8>),
}

impl Client {
    pub(crate) fn new(secret: [u8; 32], provider: PublicKey, rng: SecretRng) -> Self {
        let key = SecretKey::new(hash("mailbox", &[&secret, &provider.to_bytes()]));
        let mailbox = Mailbox {
            provider: provider.to_bytes(),
            key: key.public(),
        };
        Self {
            proof: mailboxes::proof(&key, provider.exchange_key(), mailbox.key),
            key,
            mailbox,
            pseudonym_key: hash("pseudonym key", &[&secret]),
            rng,
            topology: Topology::default(),
            queue: VecDeque::new(),
            received: VecDeque::new(),
            reply_keys: ReplyKeys::default(),
            hidden_senders: HiddenSenders::default(),
        }
    }

    /// Starts the send timers. `incarnation` differs at every start, and is mixed into the RNG.
    pub(crate) fn start(&mut self, incarnation: &[u8], cx: &mut Context<'_>) {
        self.rng.absorb(incarnation);
        self.topology = Topology::default();
        self.schedule(Timer::Send, cx);
        if cx.config().loop_cover {
            self.schedule(Timer::Loop, cx);
        }
    }

    pub(crate) fn address(&self) -> Address {
        self.mailbox.into()
    }

    pub(crate) fn status(&self, cx: &Context<'_>) -> Status {
        let status = self.topology.status(cx.now(), cx.config());
        let is_attached = self
            .provider(cx)
            .is_some_and(|provider| self.topology.contains(provider));
        if is_attached || status.problem == Some(Problem::Expired) {
            return status;
        }
        Status {
            problem: Some(Problem::NoProvider),
            ..Status::default()
        }
    }

    /// Returns the number of queued messages, without those that cannot be sent yet.
    pub(crate) fn backlog(&self) -> usize {
        self.queue
            .iter()
            .filter(|(it, _)| self.can_send(it))
            .count()
    }

    pub(crate) fn enqueue(
        &mut self,
        to: Address,
        body: Vec<u8>,
        hide_sender: bool,
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        let outgoing = match to.0 {
            _ if body.len() > MAX_BODY => return Err(Reason::TooLong),
            Destination::Mailbox(to) if hide_sender => Outgoing::Hidden(to, Some(body)),
            Destination::Mailbox(to) => Outgoing::Addressed(to, body),
            Destination::Hidden(to) => Outgoing::Reply(to, body),
        };
        self.push(outgoing, cx)
    }

    pub(crate) fn on_message(
        &mut self,
        from: Peer,
        message: Message,
        cx: &mut Context<'_>,
    ) -> Result<(), Reason> {
        match message {
            _ if self.provider(cx) != Some(from) => Err(Reason::Invalid),
            Message::Packet(packet) => self.receive(&packet, cx),
            Message::Descriptor(descriptor) => {
                self.learn(&descriptor, cx);
                Ok(())
            }
            Message::Submit { .. } | Message::Attach { .. } => Err(Reason::Invalid),
        }
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_>) {
        let Some(provider) = self.provider(cx) else {
            return;
        };
        match timer {
            Timer::Refresh | Timer::Retry(_) => {
                self.topology.expire(cx.now(), cx.config());
                self.hidden_senders.expire(cx.now(), cx.config());
                let mailbox = self.mailbox.key;
                let proof = self.proof;
                cx.send(provider, Message::Attach { mailbox, proof });
            }
            Timer::Send | Timer::Loop => {
                self.schedule(timer, cx);
                self.send(timer, provider, cx);
            }
            Timer::Release(_) => {}
        }
    }

    pub(crate) fn on_unreachable(&mut self) {
        self.topology = Topology::default();
    }

    /// Stores a descriptor. A node that has restarted cannot decrypt the reply blocks that this
    /// client has issued. Their holders (*repliers*) cannot ask for more without a working block,
    /// so they are sent new ones.
    fn learn(&mut self, descriptor: &Descriptor, cx: &mut Context<'_>) {
        let epoch = cx.config().directory.epoch_at(cx.now());
        let is_same = |known: &Descriptor| {
            known.node == descriptor.node && known.key(epoch) == descriptor.key(epoch)
        };
        let has_new_key = !self.topology.descriptors().any(is_same);
        if self.topology.insert(descriptor, cx.now(), cx.config()) && has_new_key {
            for replier in self.reply_keys.latest_repliers() {
                self.supply_blocks(replier, cx);
            }
        }
    }

    fn provider(&self, cx: &Context<'_>) -> Option<Peer> {
        cx.config().directory.find(&self.mailbox.provider)
    }

    fn schedule(&mut self, timer: Timer, cx: &mut Context<'_>) {
        let traffic = cx.config().directory.traffic();
        let mean = match timer {
            Timer::Loop => traffic.loop_interval,
            _ => traffic.send_interval,
        };
        cx.wake_in(self.rng.exponential(mean), timer);
    }

    fn push(&mut self, outgoing: Outgoing, cx: &mut Context<'_>) -> Result<(), Reason> {
        if self.queue.len() >= cx.config().queue {
            // Evict a reply that has no reply block: none may ever arrive, and such replies must
            // not fill the queue.
            let blocked = self.queue.iter().position(|(it, _)| !self.can_send(it));
            self.queue.remove(blocked.ok_or(Reason::Full)?);
            cx.emit(Reason::Full.into());
        }
        self.queue.push_back((outgoing, cx.now()));
        Ok(())
    }

    fn can_send(&self, outgoing: &Outgoing) -> bool {
        !matches!(outgoing, Outgoing::Reply(to, _) if self.hidden_senders.blocks(to) == 0)
    }
}
