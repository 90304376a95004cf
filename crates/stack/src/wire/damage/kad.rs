//! Applies bit errors to Kademlia's libp2p protobuf frames, and decodes them as the node's driver
//! does.

use peerglass_core::Peer;
use peerglass_core::codec::SimulatedPeers;
use peerglass_core::wire::take_frame;
use peerglass_kad::wire::{
    MAX_FRAME, WireMessage, request_from_wire, response_from_wire, to_frame,
};
use peerglass_kad::{Message, Name, Request, Response, Target};

use super::{DecodeError, Flips};

/// Returns `message` as `to` decodes it after `flips`.
pub(super) fn decoded(
    message: &Message,
    from: Peer,
    to: Peer,
    flips: &Flips,
) -> Result<Message, DecodeError> {
    let mut directory = SimulatedPeers::between(from, to);
    let mut frame =
        to_frame(message, &directory).ok_or("a stream reset carries no bits that could flip")?;
    flips.apply(&mut frame);
    // If the length prefix shrank, the surplus bytes would start the stream's next frame. They are
    // ignored here.
    let body = take_frame(&mut &frame[..], MAX_FRAME).map_err(|error| error.to_string())?;
    let wire = WireMessage::decode(body).map_err(|error| error.to_string())?;
    match message {
        Message::Request { id, .. } => {
            let request = request_from_wire(wire, from, *id, &mut directory)
                .map_err(|error| error.to_string())?;
            Ok(with_peer_as_target(request))
        }
        Message::Response { id, response } => {
            let request = request_of(response, from).ok_or("the response matches no request")?;
            let answer = response_from_wire(wire, &request, from, *id, &mut directory);
            // A response that does not match the request is a rejection, as in the node's driver.
            Ok(answer.unwrap_or(Message::Response {
                id: *id,
                response: Response::Rejected,
            }))
        }
    }
}

/// Maps a target that is a simulated peer's id back to that peer, because its position in the key
/// space is not derived from its id. Any other target stays an ordinary key.
fn with_peer_as_target(message: Message) -> Message {
    match message {
        Message::Request {
            id,
            request: Request::FindNode {
                target: Target::Name(name),
            },
        } => {
            let target =
                SimulatedPeers::whose(name.bytes()).map_or(Target::Name(name), Target::Peer);
            Message::Request {
                id,
                request: Request::FindNode { target },
            }
        }
        other => other,
    }
}

/// Reconstructs the request for `response`, as far as the decoder needs it. The real driver knows
/// the request, but the response does not contain it.
fn request_of(response: &Response, from: Peer) -> Option<Request> {
    Some(match response {
        Response::Nodes { .. } => Request::FindNode {
            target: Target::Peer(from),
        },
        Response::Value {
            record: Some(record),
            ..
        } => Request::GetValue {
            key: record.key.clone(),
        },
        // The key is irrelevant, because no flip produces a record under it.
        Response::Value { record: None, .. } => Request::GetValue {
            key: Name::new(b"/")?,
        },
        Response::Stored { record } => Request::PutValue {
            record: record.clone(),
        },
        Response::Providers { .. } => Request::GetProviders {
            key: Name::new(b"/")?,
        },
        Response::Rejected => return None,
    })
}
