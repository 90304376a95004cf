//! Routes inputs from tasks to the stack or to the driver's components.

use libp2p::PeerId;
use peerglass_core::{Peer, Protocol};
use peerglass_kad::wire::response_from_wire;
use peerglass_kad::{self as kad};
use peerglass_stack::internal::StackExt;
use peerglass_stack::{Command, Message, Tag};
use peerglass_store::Cid;
use peerglass_trace::{Cause, What};
use peerglass_transfer::internal::ConfigExt;
use peerglass_transfer::{self as transfer, Want};

use super::Driver;
use super::hosted::{Fault, HostedInput};
use super::proofs::Admitted;
use super::traversal::{dial_again, dial_from_new_port};
use crate::error::Ended;
use crate::notice::Notice;
use crate::rate::Rate;
use crate::streams::inputs::{DelayedAction, Input, KadFailure};
use crate::streams::link::OnWire;
use crate::swarm::OpenError;

/// A byte count that releases all blocks that a sending task has not reported as written.
const EVERYTHING: u64 = u64::MAX;

impl Driver {
    pub(super) fn on_input(&mut self, input: Input) {
        let env = &mut self.env;
        match input {
            Input::KadRequest {
                peer,
                message,
                arrived,
                memory,
                reply,
            } => {
                if let Some(message) = self.kad.accept(&mut env.book, peer, *message, reply) {
                    self.receive_kad(peer, message, arrived, Cause::NONE);
                }
                drop(memory);
            }
            Input::KadAnswer {
                peer,
                id,
                request,
                message,
                arrived,
            } => {
                let cause = self.kad.finish(peer, id);
                let answer = response_from_wire(*message, &request, peer, id, &mut env.book);
                // A mismatched response, or a PUT_VALUE that was not echoed, counts as a rejection.
                // Some implementations refuse that way.
                self.receive_kad(peer, answer.unwrap_or(rejection(id)), arrived, cause);
            }
            Input::KadFailed { peer, id, why } => self.on_kad_failed(peer, id, why),
            Input::Transfer {
                peer,
                message,
                unstored,
                arrived,
            } => self.on_transfer(peer, self.without_unstored(message, &unstored), arrived),
            Input::Arriving { peer, bytes } => {
                self.feed(Cause::NONE, |stack, cx| stack.on_arriving(peer, bytes, cx));
            }
            Input::Written { peer, bytes } => self.on_written(peer, bytes),
            Input::TransferLost { peer, why } => self.on_transfer_lost(peer, &why),
            Input::Proved { id, cid } => self.on_proved(id, cid),
            Input::ProofEnded { peer, unreachable } => {
                self.proofs.ended(env, peer, unreachable);
                if unreachable && env.book.id_of(peer).is_some() {
                    self.search_for(peer, Cause::NONE);
                }
            }
            Input::RegisterMember { id, cid, reply } => {
                let connections = self.dialer.connections();
                drop(reply.send(self.introductions.register(env, connections, id, cid)));
            }
            Input::Members { tag, cid, answer } => self.on_members(tag, cid, &answer),
            Input::HostedFrame { of, peer, frame } => {
                self.deliver_to_hosted(of, HostedInput::Frame(peer, frame))
            }
            Input::HostedPeerLost { of, peer, why } => {
                let detail = format_args!("{of} cannot reach {peer}: {why}");
                let cause = env.log.fault("stream_lost", detail);
                self.deliver_to_hosted(of, HostedInput::Unreachable(peer, cause));
            }
            Input::HostedSaved { of, result } => {
                self.on_hosted_saved(of, result.map_err(Ended::Disk))
            }
            Input::Open { peer, opening } => self.dialer.open(env, peer, opening),
            Input::Delayed(DelayedAction::Trim) => self.trim_periodically(),
            Input::Delayed(what) => {
                self.dialer
                    .on_delayed_action(env, what, self.reachability.is_behind_nat())
            }
            Input::PortHit { id, remote } => {
                dial_from_new_port(self.dialer.swarm(), id, vec![remote])
            }
            Input::Moved { id, remote } => drop(dial_again(self.dialer.swarm(), id, remote)),
            Input::NoDirectPath(failure) => self.dialer.traversal().failed(failure),
            Input::Forwarding(status) => {
                if self.gateway.on_forwarding(self.dialer.swarm(), status) {
                    self.update_addresses();
                }
            }
            Input::Violation {
                peer,
                protocol,
                why,
            } => self.violation(peer, protocol, &why),
            Input::Found(answers) => {
                for (cid, found, cause) in answers {
                    self.command(Command::Local { cid, found }, cause);
                }
            }
            Input::Unreadable { cid, file, why } => {
                self.notify(Notice::Unreadable { cid, file, why })
            }
            Input::Unstorable { cid, why } => {
                for tag in self.waiters.disk_failed(&why) {
                    self.abort_operation(tag);
                }
                self.notify(Notice::Unstorable { cid, why });
            }
        }
    }

    fn on_hosted_saved(&mut self, of: &'static str, result: Result<(), Ended>) {
        match result {
            Ok(()) => self.hosted.saved(&mut self.env, of),
            Err(why) => drop(self.stop_hosted(of, why)),
        }
        while let Some(input) = self.hosted.next_waiting(of) {
            self.deliver_to_hosted(of, input);
        }
    }

    fn on_kad_failed(&mut self, peer: Peer, id: u64, why: KadFailure) {
        let cause = self.kad.finish(peer, id);
        match why {
            // A reset from a connected peer is how the wire protocol refuses a request.
            KadFailure::Reset if self.dialer.connections().is_connected(peer) => {
                self.receive_kad(peer, rejection(id), OnWire::default(), cause);
            }
            KadFailure::Unopened(OpenError::Unsupported) => {
                let server = false;
                self.command(Command::Contact { peer, server }, cause);
                self.receive_kad(peer, rejection(id), OnWire::default(), cause);
            }
            // The stream may have been queued behind block data. Reporting the peer as unreachable
            // would interrupt that transfer.
            KadFailure::Unopened(OpenError::Timeout)
                if self.dialer.connections().is_connected(peer) && self.sending.is_open(peer) => {}
            KadFailure::Reset | KadFailure::Unopened(_) => self.unreachable(peer, cause),
            // The protocol has its own request timeout.
            KadFailure::Slow => {}
        }
    }

    fn receive_kad(&mut self, from: Peer, message: kad::Message, arrived: OnWire, cause: Cause) {
        let message = Message::Kad(message);
        let log = &mut self.env.log;
        let cause = log.received(log.now(), cause, from, &message, arrived);
        self.feed(cause, |stack, cx| stack.on_message(from, message, cx));
    }

    /// Removes the wanted blocks that are `unstored`, because the protocol would assume them
    /// stored.
    fn without_unstored(
        &self,
        mut message: transfer::Message,
        unstored: &[Cid],
    ) -> transfer::Message {
        let is_wanted = |cid| self.stack.transfer().is_some_and(|it| it.is_wanted(&cid));
        (message.blocks).retain(|it| !(is_wanted(it.cid) && unstored.contains(&it.cid)));
        message
    }

    fn on_transfer(&mut self, peer: Peer, message: transfer::Message, arrived: OnWire) {
        self.note_wants(peer, &message.wants);
        self.introductions.on_message(&mut self.env, peer, &message);
        let is_replaced = self.sending.retire_stale(peer);
        // If the peer has moved to a new connection, its sending task was just replaced. Its
        // retransmitted wants must not wait for the old task's blocks, so those count as written. A
        // full wantlist is handled first, because it cancels the queued wants.
        let is_full = message.full;
        if is_replaced && !is_full {
            self.on_written(peer, EVERYTHING);
        }
        let env = &mut self.env;
        let stack = &self.stack;
        let message = Message::Transfer(Box::new(message));
        let now = env.log.now();
        let cause = env.log.received(now, Cause::NONE, peer, &message, arrived);
        if let (Message::Transfer(message), Some(id)) = (&message, env.book.id_of(peer)) {
            let fetching = stack.is_fetching();
            let waiters = &self.waiters;
            for batch in self.surveys.note_presences(id, message, fetching, waiters) {
                self.send_survey(peer, batch);
            }
        }
        let limit = self.env.rates.up.get().map(Rate::bytes);
        self.feed(cause, |stack, cx| {
            stack.set_upload_limit(limit, cx);
            stack.on_message(peer, message, cx);
        });
        if is_replaced && is_full {
            self.on_written(peer, EVERYTHING);
        }
    }

    fn on_written(&mut self, peer: Peer, bytes: u64) {
        let cause = self.sending.last_block(peer);
        self.feed(cause, |stack, cx| stack.on_written(peer, bytes, cx));
    }

    /// Handles lost block exchange messages. If only the stream failed, `peer` remains usable for
    /// Kademlia.
    fn on_transfer_lost(&mut self, peer: Peer, why: &OpenError) {
        if !self.dialer.connections().is_connected(peer) || matches!(why, OpenError::Unreachable(_))
        {
            return self.unreachable(peer, Cause::NONE);
        }
        // Each further block would be read and fail in the same way.
        if !self.sending.is_open(peer) {
            self.drop_wants_of(peer);
        }
        self.on_written(peer, EVERYTHING);
        // The requests to this peer may have been lost, so they are sent again.
        if self.disk.wants().lost(peer) {
            let detail = format_args!("block exchange with {peer} ended: {why}");
            let cause = self.env.log.fault("stream_lost", detail);
            self.feed(cause, |stack, cx| stack.on_source_lost(peer, cx));
        }
    }

    /// Replaces the wantlist of `peer` by an empty one. Reporting the peer as unreachable would
    /// also evict it from the routing table.
    pub(super) fn drop_wants_of(&mut self, peer: Peer) {
        let empty = Message::Transfer(Box::new(transfer::Message {
            full: true,
            ..Default::default()
        }));
        self.feed(Cause::NONE, |stack, cx| stack.on_message(peer, empty, cx));
    }

    /// Notifies the stack that `peer` is unreachable or was lost.
    pub(super) fn unreachable(&mut self, peer: Peer, cause: Cause) {
        let cause = self.env.log.note(cause, |_| What::Unreachable { peer });
        let awaits_blocks = self.disk.wants().lost(peer);
        self.feed(cause, |stack, cx| stack.on_unreachable(peer, cx));
        if awaits_blocks {
            self.search_for(peer, cause);
        }
    }

    /// Looks up new addresses in the DHT for a source that is unreachable at its known ones. Peers
    /// that a lookup itself fails to reach are not searched for, or the searches would never end.
    fn search_for(&mut self, peer: Peer, cause: Cause) {
        let now = self.env.log.now();
        if self.stack.kad().contacts() > 0 {
            let search = self.searches.begin(&self.env.book, peer, now);
            self.deferred.extend(search.map(|search| (search, cause)));
        }
    }

    /// Finds out whether `peer` knows the CIDs of the confined fetches that have not admitted it
    /// yet.
    pub(super) fn request_proofs(&mut self, peer: Peer) {
        let Some(id) = self.env.remote_id(peer) else {
            return;
        };
        for cid in self.proofs.unproved(&id) {
            match self.proofs.has_wanted(&id, &cid) {
                true => self.on_proved(id, cid),
                false if self.dht_filter.is_some() => {}
                false => self.proofs.request(&mut self.env, peer, id, cid),
            }
        }
    }

    /// Requests proofs from the members of the swarm of `cid` that a source has listed.
    fn on_members(&mut self, tag: Tag, cid: Cid, answer: &[u8]) {
        let env = &mut self.env;
        let connections = self.dialer.connections();
        for (peer, id) in self.introductions.on_answer(env, connections, tag, answer) {
            self.proofs.request(env, peer, id, cid);
        }
    }

    /// Takes wants from `peer` as evidence that it knows their CIDs.
    fn note_wants(&mut self, peer: Peer, wants: &[Want]) {
        let Some(id) = self.env.book.id_of(peer).filter(|_| !wants.is_empty()) else {
            return;
        };
        let unproved = self.proofs.unproved(&id);
        for Want { cid, .. } in wants {
            self.proofs.note_want(id, cid);
            if unproved.contains(cid) {
                self.on_proved(id, *cid);
            }
        }
    }

    /// Admits a peer that knows `cid` to the confined fetches of that content.
    fn on_proved(&mut self, id: PeerId, cid: Cid) {
        let Some(peer) = self.env.book.find(&id) else {
            return;
        };
        // Relays are a last resort, so skip a relayed peer while a direct source has delivered
        // recently. The peer is asked again on a new connection, and after a stall.
        let stall = self.config.transfer.starvation();
        let now = self.env.log.now();
        if self.dialer.connections().is_relayed(peer)
            && self.introductions.has_direct_source(&cid, stall, now)
        {
            return;
        }
        for tag in self.proofs.admit(id, cid, self.config.transfer.sources) {
            let log = &mut self.env.log;
            let cause = log.event(log.now(), Cause::NONE, &Admitted { tag, peer });
            if self.surveys.contains(tag) {
                self.survey_peer(tag, peer);
                continue;
            }
            self.feed(cause, |stack, cx| stack.admit(tag, peer, cx));
            self.bypass_unconnected(tag, cause);
        }
    }

    /// Withdraws a fetch's wants from its unconnected sources, so that an admitted peer gets them.
    ///
    /// A named source is preferred to an admitted peer, so each level of the DAG would wait for a
    /// timeout if the ticket's peer has stopped. A source that connects later is asked again
    /// ([`Driver::offer_as_sources`]).
    fn bypass_unconnected(&mut self, tag: Tag, cause: Cause) {
        let ids = self.proofs.admitted(tag);
        let mut peers: Vec<_> = ids.filter_map(|id| self.env.book.find(id)).collect();
        peers.retain(|peer| !self.dialer.connections().is_connected(*peer));
        for peer in peers {
            self.feed(cause, |stack, cx| stack.on_source_lost(peer, cx));
        }
    }

    /// Passes `input` to the hosted protocol called `name`.
    pub(super) fn deliver_to_hosted(&mut self, name: &str, input: HostedInput) {
        match self.hosted.deliver(&mut self.env, name, input) {
            Some(Fault::Violation(peer, why)) => self.violation(peer, name, &why),
            Some(Fault::Panic(why)) => {
                let detail = format_args!("{name} panicked: {why}");
                self.env.log.fault("panic", detail);
                self.stop_hosted(name, Ended::Panicked(why));
            }
            None => {}
        }
    }

    fn violation(&mut self, peer: Peer, protocol: &str, why: &str) {
        let detail = format!("{protocol}: {why}");
        if self.offences.violation(&mut self.env.log, peer, &detail) {
            self.ban(peer, &detail);
        }
    }
}

fn rejection(id: u64) -> kad::Message {
    let response = kad::Response::Rejected;
    kad::Message::Response { id, response }
}
