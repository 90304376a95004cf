//! Kademlia messages, between stream tasks and the stack.
//!
//! On libp2p, a response is matched to its request by stream; the state machine matches by request
//! ID. An inbound request is assigned an ID here, and the response with that ID goes to the task
//! that waits for it. Outbound requests carry their ID with them.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::StreamProtocol;
use peerglass_core::Peer;
use peerglass_kad::wire::{Kind, WireMessage, request_from_wire, to_frame};
use peerglass_kad::{self as kad, Response};
use peerglass_stack::Message;
use peerglass_trace::{Cause, DropCause};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::env::Env;
use crate::book::Book;
use crate::streams::inputs::{INPUT_QUEUE, Reply};
use crate::streams::kad_out::{self, OutboundRequest};
use crate::streams::link::OnWire;

/// The requests in flight, in both directions.
pub(super) struct KadStreams {
    protocol: StreamProtocol,
    timeout: Duration,
    queues: BTreeMap<Peer, mpsc::Sender<OutboundRequest>>,
    /// The record of each outbound request, which becomes the cause of its response.
    in_flight: BTreeMap<(Peer, u64), Cause>,
    /// Inbound requests that the stack has not answered yet, by assigned ID.
    unanswered: BTreeMap<u64, (Peer, oneshot::Sender<Reply>)>,
    next_request: u64,
}

impl KadStreams {
    pub(super) fn new(protocol: StreamProtocol, timeout: Duration) -> Self {
        Self {
            protocol,
            timeout,
            queues: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            next_request: 0,
        }
    }

    /// Returns the peers that have a queue of requests.
    pub(super) fn peers(&self) -> impl ExactSizeIterator<Item = Peer> {
        self.queues.keys().copied()
    }

    /// Returns whether a request to `peer` is outstanding.
    pub(super) fn awaits(&self, peer: Peer) -> bool {
        let mut requests = self.in_flight.range((peer, 0)..=(peer, u64::MAX));
        requests.next().is_some()
    }

    pub(super) fn forget(&mut self, peer: Peer) {
        self.queues.remove(&peer);
    }

    pub(super) fn forget_closed(&mut self) {
        self.queues.retain(|_, queue| !queue.is_closed());
    }

    /// Forgets the inbound requests whose streams have ended, once there are many.
    pub(super) fn clean_up(&mut self) {
        if self.unanswered.len() > 4 * INPUT_QUEUE {
            self.unanswered.retain(|_, (_, reply)| !reply.is_closed());
        }
    }

    /// Assigns an ID to an inbound request and decodes it. Returns `None` if it is invalid.
    pub(super) fn accept(
        &mut self,
        book: &mut Book,
        peer: Peer,
        message: WireMessage,

        reply: oneshot::Sender<Reply>,
    ) -> Option<kad::Message> {
        self.next_request += 1;
        let id = self.next_request;
        let announces = message.kind == Kind::AddProvider;
        let message = match request_from_wire(message, peer, id, book) {
            Ok(message) => message,
            // Ignore an announcement that names no provider or a third party. Announcements get no
            // response anyway.
            Err(_) if announces => {
                let _ = reply.send(Reply::Nothing);
                return None;
            }
            // Well-formed but invalid: dropping the reply refuses it. This is no reason for a ban.
            Err(_) => return None,
        };
        let expects_response =
            !matches!(&message, kad::Message::Request { request, .. } if !request.is_answered());
        if expects_response {
            self.unanswered.insert(id, (peer, reply));
        } else {
            // The task may have ended already.
            let _ = reply.send(Reply::Nothing);
        }
        Some(message)
    }

    /// Completes an outbound request. Returns the record of its sending.
    pub(super) fn finish(&mut self, peer: Peer, id: u64) -> Cause {
        self.in_flight.remove(&(peer, id)).unwrap_or(Cause::NONE)
    }

    pub(super) fn send(&mut self, env: &mut Env, to: Peer, message: kad::Message, cause: Cause) {
        let frame = to_frame(&message, &env.book).unwrap_or_default();
        let wire = OnWire::frame(&frame, env.log.watches_wire());
        let message = Message::Kad(message);
        let sent = env.log.sent(env.log.now(), cause, to, &message, wire);
        let Message::Kad(message) = message else {
            return;
        };
        let result = match message {
            kad::Message::Response { id, response } => self.send_response(to, id, &response, frame),
            kad::Message::Request { id, request } => {
                self.send_request(env, to, OutboundRequest { id, request, frame }, sent.cause)
            }
        };
        if let Err(why) = result {
            env.log.dropped(env.log.now(), sent, why);
        }
    }

    fn send_response(
        &mut self,
        to: Peer,
        id: u64,
        response: &Response,
        frame: Vec<u8>,
    ) -> Result<(), DropCause> {
        let waiting = self.unanswered.remove(&id);
        let waiting = waiting.filter(|(peer, _)| *peer == to);
        let (_, reply) = waiting.ok_or(DropCause::Closed)?;
        if matches!(response, Response::Rejected) {
            // Dropping the reply resets the stream, which is how this wire protocol refuses.
            return Ok(());
        }
        reply
            .send(Reply::Frame(frame))
            .map_err(|_| DropCause::Closed)
    }

    fn send_request(
        &mut self,
        env: &mut Env,
        to: Peer,
        outbound: OutboundRequest,
        cause: Cause,
    ) -> Result<(), DropCause> {
        if env.remote_id(to).is_none() {
            return Err(DropCause::NoSuchPeer);
        }
        let in_flight = outbound.request.is_answered().then_some((to, outbound.id));
        let sent = match self.queues.get(&to) {
            Some(queue) => queue.try_send(outbound),
            None => Err(TrySendError::Closed(outbound)),
        };
        let sent = match sent {
            Err(TrySendError::Closed(outbound)) => self.spawn_requester(env, to).try_send(outbound),
            sent => sent,
        };
        sent.map_err(|_| DropCause::QueueFull)?;
        if let Some(in_flight) = in_flight {
            self.in_flight.insert(in_flight, cause);
        }
        Ok(())
    }

    /// Starts a task that sends requests to `peer`, and returns its queue.
    fn spawn_requester(&mut self, env: &mut Env, peer: Peer) -> &mpsc::Sender<OutboundRequest> {
        let (queue, requests) = mpsc::channel(kad_out::QUEUE);
        let task = kad_out::run(
            env.link(peer),
            self.protocol.clone(),
            self.timeout,
            requests,
        );
        env.tasks.spawn(task);
        self.queues.insert(peer, queue);
        &self.queues[&peer]
    }
}
