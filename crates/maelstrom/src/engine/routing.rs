//! The path of a message: from a node, service or client, through the network, to its receiver.
//!
//! A node may forward a client's request under the client's name. The receiver sees that name, but
//! latency, faults and counts follow the node that really sent it.
//!
//! Messages are held until their receiver has answered `init` and `topology`: a node that handles
//! its lines concurrently would otherwise fail whenever the machine delays its setup. A node may
//! need replies to finish its setup, so messages from the nodes and services that it has sent a
//! request to are not held. If a setup still times out, messages between nodes are no longer held
//! for any setup.

use std::time::Duration;

use peerglass_core::plain::one_line;
use peerglass_record::{DropCause, What};

use super::clock::STEP;
use super::{Engine, Event, Stop};
use crate::message::{Address, Object, encode, truncated};
use crate::node::Node;
use crate::records::{Sent, Seq, named};
use crate::services::Service;

/// The maximum memory of all messages that wait for delivery, in bytes.
const MAX_WAITING: usize = 128 << 20;

/// The memory that a waiting message takes beside its body.
const OVERHEAD: usize = 256;

/// A node may send this many messages to clients, and ten more for each request of the run.
const MAX_UNSOLICITED: u64 = 10_000;

/// The number of recent requests that are kept per node, to find a reply's cause in real time.
const MAX_RECENT_REQUESTS: usize = 256;

/// A message in flight.
#[derive(Clone, Debug)]
pub(super) struct Envelope {
    id: u64,
    /// The real sender, and the receiver.
    pub(super) route: [Address; 2],
    /// The message's `src` field. It differs from the real sender if a node forwards a request.
    src: Address,
    body: Box<str>,
    msg_id: Option<i64>,
    sent: Sent,
}

impl Envelope {
    fn size(&self) -> usize {
        self.body.len() + OVERHEAD
    }
}

impl Engine<'_> {
    /// Sends what a node wrote. The error text continues the sentence "the node wrote a line that".
    pub(super) fn send_from(
        &mut self,
        node: usize,
        src: &str,
        dest: &str,
        body: &str,
    ) -> Result<(), String> {
        let find = |field, name| {
            self.addresses.find(name).ok_or_else(|| {
                let name = truncated(name, 40);
                format!("has the unknown {field} `{name}`: use the names from `init`")
            })
        };
        let src = find("src", src)?;
        let to = find("dest", dest)?;
        let state = &mut self.states[node];
        let members = Object::of(body);
        state.sent_bytes += (body.len() + OVERHEAD) as u64;
        state.sent_to_clients += u64::from(matches!(to, Address::Client(_)));
        // In real time the cause is a guess: the request that it answers, or the latest input.
        let answered = members.integer("in_reply_to").and_then(|id| {
            let mut requests = state.requests.iter().rev();
            requests.find(|request| (request.0, request.1) == (to, id))
        });
        let cause = answered.map(|request| request.2).or(state.cause);
        if members.integer("in_reply_to").is_some() {
            self.nodes[node].replied = self.now;
        }
        let is_awaited = self.clients.is_setting_up(node)
            && (matches!(to, Address::Service(_)) || members.integer("msg_id").is_some());
        if is_awaited && !state.awaited.contains(&to) {
            state.awaited.push(to);
            self.queue.push(self.now, Event::Release(node));
        }
        self.transmit([Address::Node(node), to], src, body, &members, cause);
        Ok(())
    }

    /// Sends a message of a client or a service.
    pub(super) fn send(&mut self, route: [Address; 2], body: &str, cause: Seq) {
        self.transmit(route, route[0], body, &Object::of(body), Some(cause));
    }

    fn transmit(
        &mut self,
        route: [Address; 2],
        src: Address,
        body: &str,
        members: &Object<'_>,
        cause: Option<Seq>,
    ) {
        let now = self.now;
        let bytes = body.len();
        let envelope = Envelope {
            id: self.network.clients.sent + self.network.servers.sent,
            route,
            src,
            body: body.into(),
            msg_id: members.integer("msg_id"),
            sent: self.records.sent(now, route, cause, members, bytes),
        };
        if self.test.log_net_send {
            self.log_message("send", &envelope);
        }
        if self.test.virtual_time {
            // FNV-1a.
            let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
            self.digest = self.line(&envelope).bytes().fold(self.digest, mix);
        }
        let [Some(delay), copy] = self.network.send(route[0], route[1]) else {
            return self.discard(&envelope, DropCause::Loss);
        };
        if let Some(delay) = copy {
            self.schedule_delivery(envelope.clone(), delay);
        }
        self.schedule_delivery(envelope, delay);
    }

    fn schedule_delivery(&mut self, envelope: Envelope, mut delay: Duration) {
        if self.test.virtual_time {
            delay = delay.max(STEP);
        }
        self.in_flight += envelope.size();
        self.after(delay, Event::Deliver(envelope));
    }

    pub(super) fn deliver(&mut self, envelope: Envelope) -> Result<(), Stop> {
        self.in_flight -= envelope.size();
        match envelope.route[1] {
            Address::Node(node) => self.deliver_to_node(node, envelope),
            Address::Service(service) => {
                self.deliver_to_service(service, &envelope);
                // Small requests can have large answers.
                self.check_waiting()
            }
            Address::Client(client) => {
                let received = self.receive(&envelope);
                self.on_reply(client, &envelope.body, received)
            }
        }
    }

    /// Delivers the held messages in order, apart from those that must still wait.
    pub(super) fn release(&mut self, node: usize) -> Result<(), Stop> {
        for envelope in std::mem::take(&mut self.states[node].held) {
            self.deliver(envelope)?;
        }
        Ok(())
    }

    /// Drops the held messages.
    pub(super) fn discard_held(&mut self, node: usize) {
        while let Some(envelope) = self.states[node].held.pop_front() {
            self.in_flight -= envelope.size();
            self.discard(&envelope, DropCause::PeerDown);
        }
    }

    fn deliver_to_node(&mut self, node: usize, envelope: Envelope) -> Result<(), Stop> {
        let state = &mut self.states[node];
        let from = envelope.route[0];
        let is_setup = self.clients.sets_up(node, from);
        state.is_up |= is_setup;
        let is_ready = is_setup
            || !self.clients.is_setting_up(node)
            || state.awaited.contains(&from)
            || (self.setups_need_peers && matches!(from, Address::Node(_)));
        let why = if !state.is_up {
            DropCause::PeerDown
        } else if self.network.is_cut(from, node) {
            DropCause::Fault
        } else if is_ready && !state.is_paused {
            let received = self.receive(&envelope);
            let state = &mut self.states[node];
            state.cause = Some(received);
            if let Some(id) = envelope.msg_id.filter(|_| !self.test.virtual_time) {
                state.requests.push_back((envelope.src, id, received));
                if state.requests.len() > MAX_RECENT_REQUESTS {
                    state.requests.pop_front();
                }
            }
            return self.write_line(node, self.line(&envelope));
        } else if self.in_flight < MAX_WAITING / 2 || matches!(from, Address::Client(_)) {
            self.in_flight += envelope.size();
            state.held.push_back(envelope);
            return Ok(());
        } else {
            // Drop the message, so that a long pause or setup of the receiver does not make
            // `check_waiting` report the senders for flooding.
            DropCause::QueueFull
        };
        self.discard(&envelope, why);
        Ok(())
    }

    fn deliver_to_service(&mut self, service: Service, envelope: &Envelope) {
        let received = self.receive(envelope);
        let at = Address::Service(service);
        let caller = self.addresses.of(envelope.src);
        let Some(answer) = self.services.handle(service, &caller, &envelope.body) else {
            return;
        };
        if let Some([state, newest]) = answer.stale {
            let mut event = named("stale_answer");
            event.fields.add("state", state);
            event.fields.add("newest", newest);
            let event = What::Event(event);
            self.records.add(self.now, at, Some(received), event);
        }
        self.send([at, envelope.src], &answer.body, received);
    }

    fn receive(&mut self, envelope: &Envelope) -> Seq {
        if self.test.log_net_recv {
            self.log_message("recv", envelope);
        }
        let Envelope { route, sent, .. } = *envelope;
        self.network.count_received(route[0], route[1]);
        self.records.received(self.now, route, sent)
    }

    fn discard(&mut self, envelope: &Envelope, why: DropCause) {
        let Envelope { route, sent, .. } = *envelope;
        self.records.dropped(self.now, route, sent, why);
    }

    fn line(&self, envelope: &Envelope) -> String {
        let [src, dest] = [envelope.src, envelope.route[1]].map(|it| self.addresses.of(it));
        encode(
            self.timestamp_us(),
            envelope.id,
            &src,
            &dest,
            &envelope.body,
        )
    }

    fn log_message(&mut self, verb: &str, envelope: &Envelope) {
        self.log_progress(&format!("{verb} {}", one_line(self.line(envelope))));
    }

    /// Fails if a node sends more than can be delivered. Called after output from `node`.
    pub(super) fn check_flood(&mut self, node: usize) -> Result<(), Stop> {
        let sent = self.states[node].sent_to_clients;
        let asked = self.clients.requests;
        if sent > MAX_UNSOLICITED + 10 * asked {
            let problem = format!("floods its output: {sent} replies to {asked} requests");
            return Err(self.nodes[node].line_misbehaviour(problem).into());
        }
        self.check_waiting()
    }

    /// Fails if the undelivered messages exceed `MAX_WAITING`, and reports the node that has sent
    /// the most bytes.
    fn check_waiting(&mut self) -> Result<(), Stop> {
        if self.in_flight + self.nodes.iter().map(Node::backlog).sum::<usize>() <= MAX_WAITING {
            return Ok(());
        }
        let busiest = (0..self.nodes.len()).max_by_key(|node| self.states[*node].sent_bytes);
        let problem = format!(
            "floods its output: {} MiB of messages wait for delivery, and it has sent the most",
            MAX_WAITING >> 20
        );
        Err(self.nodes[busiest.unwrap_or(0)]
            .line_misbehaviour(problem)
            .into())
    }
}
