//! Routes swarm events.

use std::sync::Arc;
use std::time::Duration;

use libp2p::core::ConnectedPoint;
use libp2p::swarm::{ConnectionError, ConnectionId, SwarmEvent};
use libp2p::{PeerId, StreamProtocol, identify, mdns, relay};
use peerglass_core::Peer;
use peerglass_stack::Command;
use peerglass_trace::{Cause, What};

use super::Driver;
use crate::book::{Source, is_loopback};
use crate::notice::Notice;
use crate::profile::BITSWAP;
use crate::streams::reports::{self, Incoming};
use crate::streams::{bitswap_in, hosted, kad_in, members, nat_exchange, proof};
use crate::swarm::failure::innermost;
use crate::swarm::{BaseEvent, Shutdown, StreamEvent, Substream};
use crate::way::Way;

/// Duration of a ban.
const BAN_DURATION: Duration = Duration::from_secs(600);

impl Driver {
    pub(super) fn on_swarm(&mut self, event: SwarmEvent<BaseEvent>) {
        let dialer = &mut self.dialer;
        let env = &mut self.env;
        match event {
            SwarmEvent::Behaviour(BaseEvent::Streams(event)) => self.on_stream(event),
            SwarmEvent::Behaviour(BaseEvent::Identify(event)) => self.on_identify(*event),
            SwarmEvent::Behaviour(BaseEvent::Mdns(event)) => self.on_mdns(event),
            SwarmEvent::Behaviour(BaseEvent::Ping(event)) => dialer.on_ping(&env.book, &event),
            SwarmEvent::Behaviour(BaseEvent::Routers(event)) => {
                dialer.on_nat_event(&env.book, event)
            }
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            } => self.connected(peer_id, connection_id, &endpoint),
            SwarmEvent::ConnectionClosed {
                peer_id,
                connection_id,
                cause,
                ..
            } => self.closed(peer_id, connection_id, cause),
            SwarmEvent::OutgoingConnectionError {
                connection_id,
                peer_id,
                error,
            } => dialer.dial_failed(env, connection_id, peer_id, &error),
            SwarmEvent::NewListenAddr { listener_id, .. } => {
                dialer.relays().on_granted(&env.book, listener_id);
                self.update_addresses();
            }
            SwarmEvent::ExpiredListenAddr { .. }
            | SwarmEvent::ExternalAddrConfirmed { .. }
            | SwarmEvent::ExternalAddrExpired { .. } => self.update_addresses(),
            SwarmEvent::ListenerClosed {
                listener_id,
                addresses,
                reason,
            } => {
                let refusal = reason.as_ref().err().map(|error| innermost(error));
                let at_relay = dialer.relays().lost(env, listener_id, refusal);
                self.update_addresses();
                if at_relay {
                    return;
                }
                let why = reason
                    .err()
                    .map_or_else(|| "it was closed".to_owned(), |error| error.to_string());
                self.notify(Notice::ListenerClosed { addresses, why });
            }
            _ => {}
        }
    }

    /// Updates the advertised addresses after a listen or external address may have changed.
    pub(super) fn update_addresses(&mut self) {
        let swarm = self.dialer.swarm();
        self.gateway.update_listeners(swarm);
        let book = &mut self.env.book;
        let now = self.env.log.now();
        self.reachability.update(swarm, book, &self.gateway, now);
        self.adapt_dht_mode();
    }

    /// Switches Kademlia to server mode if this node is reachable, and to client mode otherwise.
    fn adapt_dht_mode(&mut self) {
        let is_forwarded = self.gateway.is_open();
        let mode = self
            .reachability
            .adapt_dht_mode(self.dialer.connections(), is_forwarded);
        if let Some(mode) = mode.filter(|mode| *mode != self.stack.kad().mode()) {
            self.command(Command::SetMode { mode }, Cause::NONE);
        }
    }

    fn connected(&mut self, id: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        let env = &mut self.env;
        let behind_nat = self.reachability.is_behind_nat();
        let Some(peer) = self
            .dialer
            .connected(env, id, connection, endpoint, behind_nat)
        else {
            return;
        };
        if endpoint.is_dialer() && self.dialer.joins().reached(endpoint.get_remote_address()) {
            let contacts = vec![peer];
            self.command(Command::Join { contacts }, Cause::NONE);
        }
        self.notify(Notice::Connected { peer: id });
    }

    fn closed(&mut self, id: PeerId, connection: ConnectionId, why: Option<ConnectionError>) {
        let Some(peer) = self.env.book.find(&id) else {
            return;
        };
        let has_shut_down = why.as_ref().is_some_and(Shutdown::is_cause_of);
        let detail = why.map_or_else(|| "closed".to_owned(), |why| why.to_string());
        let cause = self.env.log.note(Cause::NONE, |_| What::LinkDown {
            peer,
            detail: detail.into(),
        });
        if self.dialer.closed(&mut self.env, peer, connection) {
            self.hosted.disconnected(peer);
            self.offences.disconnected(peer);
            // Closing an idle connection loses nothing: the peer is disconnected, not unreachable.
            // A running sending task reconnects and repeats the outstanding wants, unless the peer
            // has shut down.
            let awaits_blocks = self.disk.wants().has_outstanding(peer);
            let wants = (self.stack.transfer()).is_some_and(|it| it.wantlist_len(peer) > 0);
            // A fetch may remember which blocks the peer has, and would ask it for a block later.
            let mut is_needed = awaits_blocks || wants;
            if let Some(transfer) = self
                .stack
                .transfer()
                .filter(|_| has_shut_down && self.stack.is_fetching())
            {
                peerglass_core::Protocol::peers(transfer, &mut |it| is_needed |= it == peer);
            }
            if has_shut_down && is_needed || awaits_blocks && !self.sending.is_open(peer) {
                self.unreachable(peer, cause);
            }
            self.notify(Notice::Disconnected { peer: id });
            if self.dialer.connections().has_pending_requests(peer) {
                // The connection closed while it was still held, so its pending requests need a new
                // one.
                self.dialer.want(&mut self.env, peer);
            }
        }
    }

    fn on_stream(&mut self, event: StreamEvent) {
        let env = &mut self.env;
        match event {
            StreamEvent::Opened { token, stream } => self.dialer.opened(env, token, Ok(stream)),
            StreamEvent::Failed { token, error } => self.dialer.opened(env, token, Err(error)),
            StreamEvent::Inbound { peer, stream, .. } => self.inbound(peer, stream),
            StreamEvent::Refused { peer, protocol, .. } => {
                if let Some(peer) = env.book.find(&peer)
                    && self.offences.refused(&mut env.log, peer, &protocol)
                {
                    // The peer keeps opening streams that are refused.
                    self.ban(peer, &format!("it opens streams of {protocol} without end"));
                }
            }
            StreamEvent::Remote {
                peer,
                added,
                protocols,
                ..
            } => self.on_remote_protocols(peer, added, &protocols),
        }
    }

    fn inbound(&mut self, id: PeerId, stream: Substream) {
        let Some(peer) = self.env.book.find(&id) else {
            return;
        };
        let Some(stream) = self.dialer.accept(peer, stream) else {
            return;
        };
        let link = self.env.link(peer);
        let disk = Arc::clone(&self.disk);
        let env = &mut self.env;
        if *stream.protocol() == BITSWAP {
            let connection = stream.connection();
            let all = self.dialer.connections().of(peer);
            self.sending.expect_wants(env, peer, connection, all);
            env.tasks.spawn(bitswap_in::receive(stream, link, disk));
        } else if [proof::PROTOCOL, members::PROTOCOL].contains(stream.protocol()) {
            self.proofs.serve(env, disk, peer, id, stream);
        } else if *stream.protocol() == nat_exchange::PROTOCOL {
            let links = self.dialer.connections().of(peer).to_vec();
            self.dialer.traversal().serve(env, &links, stream);
        } else if let Some(queue) = &self.reports
            && *stream.protocol() == reports::PROTOCOL
        {
            // If the queue is full, the stream is dropped, and the reporting peer opens a new one.
            let _ = queue.try_send(Incoming { peer: id, stream });
        } else if let Some(name) = self.hosted.of(stream.protocol()) {
            env.tasks.spawn(hosted::receive(stream, link, name));
        } else {
            env.tasks.spawn(kad_in::serve(stream, link));
        }
    }

    /// Handles a change in the protocols that a peer supports.
    fn on_remote_protocols(&mut self, id: PeerId, added: bool, protocols: &[StreamProtocol]) {
        let Some(peer) = self.env.book.find(&id) else {
            return;
        };
        if protocols.contains(&self.network.kad_protocol()) {
            let server = added;
            self.command(Command::Contact { peer, server }, Cause::NONE);
        }
        self.hosted.served(peer, added, protocols);
        if added && protocols.contains(&BITSWAP) && self.stack.is_fetching() {
            self.offer_as_sources(vec![peer]);
        }
    }

    fn on_identify(&mut self, event: identify::Event) {
        let identify::Event::Received {
            peer_id,
            connection_id,
            info,
        } = event
        else {
            return;
        };
        let Some(peer) = self.env.book.find(&peer_id) else {
            return;
        };
        let agent = info.agent_version.clone();
        let observed = &info.observed_addr;
        let Some(waiting) = self.dialer.check_invitation(&mut self.env, peer, &agent) else {
            return;
        };
        for stream in waiting {
            self.inbound(peer_id, stream);
        }
        let links = self.dialer.connections().of(peer);
        let are_all_direct = links.iter().all(|link| link.way == Way::Direct);
        let link = links.iter().find(|link| link.id == connection_id).cloned();
        if let Some(link) = &link {
            self.dialer.traverse(&mut self.env, peer, link, &info);
        }
        let is_same_host = link.as_ref().is_some_and(|link| is_loopback(&link.address));
        let addresses = info.listen_addrs.iter().take(32);
        for address in addresses.filter(|address| is_same_host || !is_loopback(address)) {
            self.env.book.learn(peer, address, Source::Itself);
        }
        if let Some(link) = link.filter(|link| link.way != Way::Relayed) {
            // A hole-punched connection does not show that other peers can reach us.
            if link.way == Way::Direct {
                self.reachability.seen_at(peer, &link, observed);
                self.adapt_dht_mode();
                self.reachability.offer_services(self.dialer.swarm());
                self.dialer.check_over_ipv4(&self.env, peer, &link);
            }
            let swarm = self.dialer.swarm();
            let now = self.env.log.now();
            if self
                .reachability
                .consider_external(swarm, &link, are_all_direct, observed, now)
            {
                self.update_addresses();
            }
            let offers = info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
            let behind_nat = self.reachability.is_behind_nat();
            self.dialer
                .identified(&mut self.env, peer, offers, behind_nat);
            // Peerglass nodes (which serve proofs) are never trimmed: other protocols may use the
            // connection, and be idle at times.
            let serves = |protocol| info.protocols.contains(&protocol);
            if link.dialled && serves(self.network.kad_protocol()) && !serves(proof::PROTOCOL) {
                self.reached_server(link.id);
            }
        }
        self.notify(Notice::Identified {
            peer: peer_id,
            agent,
        });
    }

    fn on_mdns(&mut self, event: mdns::Event) {
        let mdns::Event::Discovered(found) = event else {
            return;
        };
        for (id, address) in found {
            let Some(peer) = self.env.book.peer(id) else {
                return;
            };
            self.env.book.learn(peer, &address, Source::Multicast);
            self.dialer.discovered(&mut self.env, peer);
        }
    }

    /// Disconnects `peer` and bans it temporarily.
    pub(super) fn ban(&mut self, peer: Peer, why: &str) {
        let Some(id) = self.env.book.id_of(peer) else {
            return;
        };
        let until = self.env.log.now() + BAN_DURATION;
        self.dialer.ban(peer, id, until);
        self.kad.forget(peer);
        self.sending.forget(peer);
        self.notify(Notice::ShutOut {
            peer: id,
            why: why.to_owned(),
        });
    }
}
