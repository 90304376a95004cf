//! SWIM: group membership with failure detection within seconds.
//!
//! The classic failure detector is the all-to-all heartbeat, in which a group of twice the size
//! sends four times the messages. SWIM (Das, Gupta, Motivala: *SWIM: Scalable Weakly-consistent
//! Infection-style Process Group Membership Protocol*, DSN 2002) needs a small constant number of
//! messages per peer, whatever the group size. It has two components.
//!
//! # Failure detection (section 3.1)
//!
//! Once per *period*, a peer picks one member and pings it. If no response arrives in time, the
//! path between the two may be at fault, so a few other members are asked to probe indirectly:
//!
//! ```text
//!   A ──PING──▶ B     no answer        one period
//!   A ──PING_REQ──▶ C ──PING──▶ B
//!   A ◀────ACK───── C ◀──ACK─── B      a response by any path is enough
//!   A: no answer at all ⇒ A suspects B
//! ```
//!
//! Each peer probes its list in random order and shuffles it after each round (section 4.3). No
//! member is skipped for long, and *some* peer detects a crash after e/(e − 1) ≈ 1.58 periods on
//! average.
//!
//! # Dissemination (sections 4.1 and 4.2)
//!
//! Updates need no messages of their own: a few are piggybacked on every ping and response, least
//! often sent first. As in any gossip protocol, an update reaches all members after about log n
//! periods, and is dropped after a small multiple of that.
//!
//! A lost packet must not evict a member. An unresponsive member is therefore only *suspected* at
//! first, and has some periods to refute the suspicion. It does so with a higher *incarnation*, a
//! number that only the member itself may increase. A member's state is this number and a status,
//! and **of two conflicting states the greater wins**, by number first and status second:
//!
//! ```text
//!   alive 0 < suspect 0 < dead 0 < alive 1 < suspect 1 < …
//!             └─ a probe failed           └─ the member refutes
//! ```
//!
//! All peers converge on the same state, regardless of the order and duplication of updates. In the
//! code, a `Belief` is such a state, and `News` is an update: a member with its state.
//!
//! # Results
//!
//! Computed by `tests/swim.rs` of this crate, in the simulator:
//!
//! | | 8 peers | 32 peers | 128 peers |
//! |---|---|---|---|
//! | messages per peer and period | 2 | 2 | 2 |
//!
//! | 30 peers, 5 minutes, 1 of 10 packets lost | live peers declared dead |
//! |---|---|
//! | with time to refute | none |
//! | without (`suspicion` = 0) | more than 100 |
//!
//! # Differences from the paper
//!
//! * In the paper, death is final and a member rejoins under a new name. Here peers keep their
//!   names, so a higher incarnation also overrides death. A peer [saves](Cx::save) its incarnation
//!   and increases it on restart, so updates about its previous incarnation cannot harm it.
//! * A ping carries any suspicion of its target first, so that the target can refute it immediately
//!   (Dadgar, Phillips, Currey: *Lifeguard*, 2018).
//! * Once per round, one dead member is pinged too, so that the two sides of a partition find each
//!   other again.
//! * When many peers join at once, there are more updates than fit into messages. Updates that
//!   could evict a member or refute a suspicion take priority. Joins also spread another way: each
//!   message carries its sender's member count, and a peer that knows fewer requests the list.
//!
//! SWIM trusts its members: one malicious member can declare any other dead.

mod absent;
mod message;
mod wire;

use core::time::Duration;
use std::collections::BTreeMap;

use peerglass_core::internal::CxExt;
use peerglass_core::{Cx, Operation, Peer, Protocol, Saved, Show};

use crate::rejoin::Rejoin;
use absent::Absent;
pub use message::{Belief, Body, Command, Event, MOST_NEWS, Message, News, Status, Timer};
pub use wire::Wire;

/// Parameters of the whole group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The protocol period, in which each peer probes one member.
    pub period: Duration,
    /// The time to wait for an acknowledgement before probing indirectly. It should be longer than
    /// a round trip and shorter than a period.
    pub timeout: Duration,
    /// The number of members asked to probe indirectly (k in the paper).
    pub helpers: usize,
    /// The suspicion timeout, in multiples of log₂ n periods. With 0, a suspected member is
    /// declared dead immediately.
    pub suspicion: u32,
    /// The number of times that each peer piggybacks an update, in multiples of log₂ n (λ in the
    /// paper).
    pub spread: u32,
    /// The maximum number of updates piggybacked on one message; twenty fit into a packet. Packet
    /// loss causes more updates, and once they no longer fit, live members are declared dead.
    pub news: usize,
    /// The maximum size of the membership list, including dead members.
    pub members: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            period: Duration::from_secs(1),
            timeout: Duration::from_millis(300),
            helpers: 3,
            suspicion: 2,
            spread: 2,
            news: 20,
            members: 10_000,
        }
    }
}

/// One peer's view of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Swim {
    /// This peer's incarnation. It increases to refute a suspicion, and on restart.
    incarnation: u64,
    /// The membership list, including dead members and excluding this peer.
    members: BTreeMap<Peer, Belief>,
    /// An index of the suspected and dead members.
    absent: Absent,
    /// The members still to probe in this round, in reverse order.
    round: Vec<Peer>,
    /// The probe of this period, until it is answered.
    probe: Option<Probe>,
    /// The sequence number of the last probe.
    probes: u32,
    /// The membership updates that are still being disseminated.
    rumours: Vec<Rumour>,
    /// The bootstrap contact from the `Join` command.
    contact: Option<Peer>,
    rejoin: Rejoin,
    /// The number of periods until a higher member count may trigger another list request.
    list_cooldown: u32,
    /// True once a membership list has been received.
    has_list: bool,
    /// The number of periods for which this peer still ignores `Join`, because it does not know the
    /// group yet.
    joining_periods: u32,
}

/// The number of periods after which a new peer without a list assumes it is the first member.
const JOINING_PERIODS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Probe {
    number: u32,
    target: Peer,
    /// True once the indirect probe has started.
    is_indirect: bool,
}

/// An update to piggyback, and the number of times it was sent. There is at most one per member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Rumour {
    news: News,
    transmissions: u32,
}

impl Protocol for Swim {
    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    const REPORTS_TOPOLOGY: bool = true;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        cx.wake_in(cx.config().period, Timer::Period);
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let mut swim = Self::default();
        let before = saved.get("incarnation").and_then(|v| v.try_into().ok());
        swim.raise_incarnation(before.map_or(0, u64::from_be_bytes), cx);
        swim.joining_periods = JOINING_PERIODS;
        swim.start(cx);
        Some(swim)
    }

    fn on_message(&mut self, from: Peer, message: Message, cx: &mut Cx<'_, Self>) {
        let Message {
            body,
            incarnation,
            members,
            news,
        } = message;
        self.apply_and_gossip(News::alive(from, incarnation), cx);
        for news in news.into_iter().take(MOST_NEWS) {
            // Other peers can request the list themselves, so its entries are not gossiped.
            if body == Body::Members {
                self.apply(news, cx);
            } else {
                self.apply_and_gossip(news, cx);
            }
        }
        if members > self.count() && self.list_cooldown == 0 && body != Body::Join {
            self.list_cooldown = log2(self.members.len());
            self.send(from, Body::Join, cx);
        }
        match body {
            Body::Ping { asker, number } => self.send(from, Body::Ack { asker, number }, cx),
            Body::PingRequest { target, number } => {
                let asker = Some(from);
                self.send(target, Body::Ping { asker, number }, cx);
            }
            Body::Ack {
                asker: Some(asker),
                number,
            } => {
                let ack = Body::Ack {
                    asker: None,
                    number,
                };
                self.send(asker, ack, cx);
            }
            Body::Ack {
                asker: None,
                number,
            } => self.on_ack(from, number, cx),
            Body::Join => self.send_members(from, cx),
            Body::Members => {
                self.has_list = true;
                self.joining_periods = 0;
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, Self>) {
        match timer {
            Timer::Period => {
                cx.wake_in(cx.config().period, Timer::Period);
                self.list_cooldown = self.list_cooldown.saturating_sub(1);
                self.finish_probe(cx);
                self.request_members(cx);
                self.retry_contact(cx);
                self.ping_next(cx);
            }
            Timer::Late { number } => self.probe_indirectly(number, cx),
            Timer::Verdict { peer, incarnation } => {
                let suspected = Belief {
                    incarnation,
                    status: Status::Suspect,
                };
                if self.members.get(&peer) == Some(&suspected) {
                    self.apply_and_gossip(News::dead(peer, incarnation), cx);
                }
            }
        }
    }

    fn on_command(&mut self, Command::Join { contact }: Command, cx: &mut Cx<'_, Self>) {
        self.contact = Some(contact);
        self.joining_periods = JOINING_PERIODS;
        self.send(contact, Body::Join, cx);
    }

    /// If `peer` is being probed, starts the indirect probe without waiting for the timeout.
    fn on_unreachable(&mut self, peer: Peer, cx: &mut Cx<'_, Self>) {
        if let Some(probe) = self.probe.filter(|probe| probe.target == peer) {
            self.probe_indirectly(probe.number, cx);
        }
    }

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        // An evicted member may still be in the round or in a queued update.
        self.members.keys().copied().for_each(&mut *visit);
        self.round.iter().copied().for_each(&mut *visit);
        let rumours = self.rumours.iter().map(|rumour| rumour.news.peer);
        rumours.for_each(&mut *visit);
        let probed = self.probe.iter().map(|probe| probe.target);
        self.rejoin.peers(visit);
        probed.chain(self.contact).for_each(visit);
    }

    fn show(&self, _: &Config, show: &mut Show<'_>) {
        show.value("incarnation", self.incarnation);
        self.absent.show(show);
    }
}

/// Failure detection: one probe per period.
impl Swim {
    /// Ends the last period's probe. Suspects its target if no acknowledgement has arrived.
    fn finish_probe(&mut self, cx: &mut Cx<'_, Self>) {
        let Some(Probe { number, target, .. }) = self.probe.take() else {
            return;
        };
        if let Some(belief) = self.belief(target).filter(|b| b.status == Status::Alive) {
            cx.step(probe(number), |step| {
                step.named("suspect")
                    .with("peer", target)
                    .with("why", "neither it nor any helper answered")
            });
            self.apply_and_gossip(News::suspect(target, belief.incarnation), cx);
        }
    }

    fn ping_next(&mut self, cx: &mut Cx<'_, Self>) {
        let Some(target) = self.next_target(cx) else {
            return;
        };
        self.probes = self.probes.wrapping_add(1);
        let number = self.probes;
        self.probe = Some(Probe {
            number,
            target,
            is_indirect: false,
        });
        cx.step(probe(number), |step| {
            step.named("ping")
                .with("peer", target)
                .with("aim", "answer")
        });
        let asker = None;
        self.send(target, Body::Ping { asker, number }, cx);
        cx.wake_in(cx.config().timeout, Timer::Late { number });
    }

    /// Returns the next member to probe. A round has all live members and one dead member.
    fn next_target(&mut self, cx: &mut Cx<'_, Self>) -> Option<Peer> {
        if self.round.is_empty() {
            let (dead, mut round): (Vec<Peer>, Vec<Peer>) = self
                .members
                .keys()
                .partition(|peer| self.members[peer].status == Status::Dead);
            round.extend(cx.rng().pick(&dead));
            cx.rng().shuffle(&mut round);
            self.round = round;
        }
        self.round.pop()
    }

    /// Starts the indirect probe, if probe `number` is still unanswered.
    fn probe_indirectly(&mut self, number: u32, cx: &mut Cx<'_, Self>) {
        let waiting = |probe: &&mut Probe| probe.number == number && !probe.is_indirect;
        let Some(pending) = self.probe.as_mut().filter(waiting) else {
            return;
        };
        pending.is_indirect = true;
        let target = pending.target;
        if self.belief(target).is_none_or(|b| b.status == Status::Dead) {
            return;
        }
        let mut helpers: Vec<Peer> = self.living().filter(|peer| *peer != target).collect();
        cx.rng().shuffle(&mut helpers);
        helpers.truncate(cx.config().helpers);
        cx.step(probe(number), |step| {
            step.named("ask_others")
                .with("peer", target)
                .with("helpers", &helpers[..])
        });
        for helper in helpers {
            self.send(helper, Body::PingRequest { target, number }, cx);
        }
    }

    fn on_ack(&mut self, from: Peer, number: u32, cx: &mut Cx<'_, Self>) {
        if let Some(Probe { target, .. }) = self.probe.take_if(|probe| probe.number == number) {
            cx.step(probe(number), |step| {
                step.named("answer").with("peer", target).with("by", from)
            });
        }
    }
}

/// Dissemination of membership updates.
impl Swim {
    /// Applies an update, and queues it for dissemination if it changed the list.
    fn apply_and_gossip(&mut self, news: News, cx: &mut Cx<'_, Self>) {
        if self.apply(news, cx) {
            self.gossip(news);
        }
    }

    /// Applies an update if it overrides the known state. Returns true if the list changed.
    fn apply(&mut self, News { peer, belief }: News, cx: &mut Cx<'_, Self>) -> bool {
        if peer == cx.me() {
            self.refute(belief, cx);
            return false;
        }
        let before = self.belief(peer);
        if before.is_some_and(|before| belief <= before)
            || before.is_none() && !self.make_room(cx.config().members)
        {
            return false;
        }
        self.members.insert(peer, belief);
        self.absent.set(peer, belief.status);
        let before = before.map_or(Status::Dead, |before| before.status);
        if before == Status::Dead && belief.status != Status::Dead {
            let at = cx.rng().index(self.round.len() + 1);
            self.round.insert(at, peer);
            cx.link_step(probe(MEMBERSHIP), |step| {
                step.named("admit").with("peer", peer)
            });
            cx.emit(Event::Joined { peer });
        }
        match belief.status {
            Status::Alive if before == Status::Suspect => cx.emit(Event::Cleared { peer }),
            Status::Alive => {}
            Status::Suspect => {
                let incarnation = belief.incarnation;
                let Config {
                    period, suspicion, ..
                } = *cx.config();
                let periods = suspicion.saturating_mul(log2(self.members.len()));
                cx.emit(Event::Suspected { peer });
                cx.wake_in(
                    period.saturating_mul(periods),
                    Timer::Verdict { peer, incarnation },
                );
            }
            Status::Dead if before == Status::Dead => {}
            Status::Dead => {
                self.round.retain(|other| *other != peer);
                cx.link_step(probe(MEMBERSHIP), |step| {
                    step.named("evict").with("peer", peer)
                });
                cx.emit(Event::Failed { peer });
            }
        }
        true
    }

    /// Refutes an update about this peer, if it would override this peer's own state.
    fn refute(&mut self, belief: Belief, cx: &mut Cx<'_, Self>) {
        if belief > News::alive(cx.me(), self.incarnation).belief {
            self.raise_incarnation(belief.incarnation, cx);
        }
    }

    fn raise_incarnation(&mut self, incarnation: u64, cx: &mut Cx<'_, Self>) {
        self.incarnation = incarnation.saturating_add(1);
        cx.save("incarnation", self.incarnation.to_be_bytes());
        self.gossip(News::alive(cx.me(), self.incarnation));
    }

    /// Returns true if another member fits. Evicts a dead member if the list is full.
    fn make_room(&mut self, limit: usize) -> bool {
        if self.members.len() < limit {
            return true;
        }
        let dead = self.absent.pop_dead();
        dead.is_some_and(|peer| self.members.remove(&peer).is_some())
    }

    fn gossip(&mut self, news: News) {
        self.rumours.retain(|rumour| rumour.news.peer != news.peer);
        self.rumours.push(Rumour {
            news,
            transmissions: 0,
        });
    }

    /// Returns the size of the membership list, including dead members.
    fn count(&self) -> u32 {
        u32::try_from(self.members.len()).unwrap_or(u32::MAX)
    }

    /// Sends a message with piggybacked updates. Any suspicion or death of the receiver comes
    /// first. Other updates take priority over joins, and then the least often sent are chosen.
    fn send(&mut self, to: Peer, body: Body, cx: &mut Cx<'_, Self>) {
        let about_receiver = self.belief(to).filter(|b| b.status != Status::Alive);
        let about_receiver = about_receiver.map(|belief| News { peer: to, belief });
        let limit = cx.config().news.min(self.rumours.len());
        if limit < self.rumours.len() {
            let is_newcomer = |rumour: &Rumour| rumour.news.belief == Belief::NEWCOMER;
            let order = |rumour: &Rumour| (is_newcomer(rumour), rumour.transmissions);
            self.rumours.select_nth_unstable_by_key(limit, order);
        }
        let piggybacked = self.rumours[..limit].iter_mut().map(|rumour| {
            rumour.transmissions += 1;
            rumour.news
        });
        let news = about_receiver.into_iter().chain(piggybacked).collect();
        let max_transmissions = cx.config().spread.saturating_mul(log2(self.members.len()));
        for at in (0..limit).rev() {
            if self.rumours[at].transmissions >= max_transmissions {
                self.rumours.swap_remove(at);
            }
        }
        self.send_with(to, body, news, cx);
    }

    fn send_with(&self, to: Peer, body: Body, news: Vec<News>, cx: &mut Cx<'_, Self>) {
        let message = Message {
            body,
            incarnation: self.incarnation,
            members: self.count(),
            news,
        };
        cx.send(to, message);
    }

    /// Requests the membership list in each period until one arrives.
    ///
    /// A new peer's first request may be lost, and a restarted peer learns of members only when it
    /// is pinged. Requests alternate between the contact and a random member: the contact may have
    /// left, and the members may all have joined through this peer.
    fn request_members(&mut self, cx: &mut Cx<'_, Self>) {
        if self.has_list {
            return;
        }
        self.joining_periods = self.joining_periods.saturating_sub(1);
        let members: Vec<Peer> = self.living().collect();
        let member = cx.rng().pick(&members).copied();
        let asked = if self.joining_periods.is_multiple_of(2) {
            member.or(self.contact)
        } else {
            self.contact.or(member)
        };
        if let Some(asked) = asked {
            self.send(asked, Body::Join, cx);
        }
    }

    /// Asks the bootstrap contact again while the list lacks it: a list from peers that joined
    /// through this one describes a separate group. Once it is listed, the probes reach it.
    fn retry_contact(&mut self, cx: &mut Cx<'_, Self>) {
        let is_missing = |peer: &Peer| *peer != cx.me() && !self.members.contains_key(peer);
        match self.contact.filter(is_missing) {
            Some(contact) if self.has_list => self.rejoin.await_answer(contact),
            _ => self.rejoin = Rejoin::default(),
        }
        for peer in self.rejoin.on_period() {
            self.send(peer, Body::Join, cx);
        }
    }

    /// Sends the membership list to `newcomer`. It includes dead members, so that stale updates
    /// cannot revive them.
    ///
    /// A peer that is new itself does not answer, and is asked again. Otherwise two new peers could
    /// form a separate group.
    fn send_members(&mut self, newcomer: Peer, cx: &mut Cx<'_, Self>) {
        if self.joining_periods > 0 {
            return;
        }
        let all = self.members.iter();
        let all = all.map(|(peer, belief)| News {
            peer: *peer,
            belief: *belief,
        });
        for news in all.collect::<Vec<_>>().chunks(MOST_NEWS) {
            self.send_with(newcomer, Body::Members, news.to_vec(), cx);
        }
    }

    /// Returns the incarnation and status of `peer`, if it is in the membership list.
    #[must_use]
    pub fn belief(&self, peer: Peer) -> Option<Belief> {
        self.members.get(&peer).copied()
    }

    /// Iterates over the other members that are alive or suspected, ordered by handle.
    pub fn living(&self) -> impl Iterator<Item = Peer> {
        let living = self
            .members
            .iter()
            .filter(|(_, b)| b.status != Status::Dead);
        living.map(|(peer, _)| *peer)
    }
}

/// Returns the approximate number of periods that an update needs to reach `members` other peers:
/// log₂ of the group size, rounded up, and at least 1.
fn log2(members: usize) -> u32 {
    usize::BITS - members.max(1).leading_zeros()
}

/// The number of the operation under which membership changes are traced, for topology views.
const MEMBERSHIP: u32 = 0;

/// Returns the operation under which the steps of probe `number` are traced.
fn probe(number: u32) -> Operation {
    Operation {
        protocol: "swim",
        number,
    }
}
