//! [`Alone`]: self-contained Kademlia frames, which can be decoded without knowing their stream.
//!
//! libp2p opens a stream for each request, and the response returns on it. Its messages therefore
//! carry neither a request id nor a flag that distinguishes requests from responses. When all
//! messages share one stream, they need both. These go in two extra fields, which libp2p's own
//! decoders skip:
//!
//! ```text
//!   libp2p's message │ number=14 varint │ role=15 varint: 0 request, 1 response, 2 rejection
//! ```

use peerglass_core::codec::Codec;
use peerglass_core::layout::Format;
use peerglass_core::wire::{
    Directory, FieldReader, WireError, put_varint_field, varint_field_len, varint_len,
};

use super::FORMAT;
use super::body::{Kind, WireMessage};
use super::translate::{
    TranslateError, body_len, intern, peers_from_wire, record_from_wire, request_by, to_wire,
};
use crate::message::{Message, Response};
use crate::{Name, PROTOCOL};

const REQUEST_ID: u32 = 14;
const ROLE: u32 = 15;

const REQUEST: u64 = 0;
const RESPONSE: u64 = 1;
const REJECTION: u64 = 2;

/// The codec of [`Message`] for drivers that send all messages on one stream.
#[derive(Clone, Copy, Debug, Default)]
pub struct Alone;

impl Codec for Alone {
    type Message = Message;

    fn name(&self) -> &'static str {
        PROTOCOL
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        &[(PROTOCOL, &FORMAT)]
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        // A rejection consists of only its request id and role.
        if let Some(message) = to_wire(message, peers) {
            message.encode(out);
        }
        let (number, role) = id_and_role(message);
        put_varint_field(out, REQUEST_ID, number);
        put_varint_field(out, ROLE, role);
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let message = WireMessage::decode(body)?;
        let mut id = 0;
        let mut role = REQUEST;
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                REQUEST_ID => id = value.varint()?,
                ROLE => role = value.varint()?,
                _ => {}
            }
        }
        let response = match role {
            REQUEST => return request(message, id, peers),
            RESPONSE => response(message, peers)?,
            REJECTION => Response::Rejected,
            _ => return Err(WireError::Invalid("unknown message role")),
        };
        Ok(Message::Response { id, response })
    }

    fn wire_len(&self, message: &Message) -> u64 {
        let (number, role) = id_and_role(message);
        let extra_len = varint_field_len(REQUEST_ID, number) + varint_field_len(ROLE, role);
        let body = body_len(message) + extra_len;
        (varint_len(body as u64) + body) as u64
    }
}

/// Returns the request id and the role of `message`.
const fn id_and_role(message: &Message) -> (u64, u64) {
    match message {
        Message::Request { id, .. } => (*id, REQUEST),
        Message::Response {
            id,
            response: Response::Rejected,
        } => (*id, REJECTION),
        Message::Response { id, .. } => (*id, RESPONSE),
    }
}

/// Decodes a request. A codec does not know the sender, so the server checks that an ADD_PROVIDER's
/// provider is the sender.
fn request(message: WireMessage, id: u64, peers: &mut dyn Directory) -> Result<Message, WireError> {
    let request = request_by(message, id, |providers| {
        let provider = providers.first().and_then(|peer| intern(peer, peers));
        provider.ok_or(TranslateError::Provider)
    });
    request.map_err(|error| match error {
        TranslateError::Wire(error) => error,
        _ => WireError::Invalid("invalid Kademlia request"),
    })
}

fn response(message: WireMessage, peers: &mut dyn Directory) -> Result<Response, WireError> {
    let closer = peers_from_wire(&message.closer, peers);
    let record = Name::new(&message.key).and_then(|key| record_from_wire(message.record, &key));
    let record = record.map(Box::new);
    Ok(match (message.kind, record) {
        (Kind::FindNode, _) => Response::Nodes { closer },
        (Kind::GetValue, record) => Response::Value { record, closer },
        (Kind::GetProviders, _) => Response::Providers {
            providers: Box::new(peers_from_wire(&message.providers, peers)),
            closer,
        },
        (Kind::PutValue, Some(record)) => Response::Stored { record },
        _ => return Err(WireError::Invalid("invalid Kademlia response")),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use peerglass_core::Peer;
    use peerglass_core::codec::SimulatedPeers;
    use peerglass_core::wire::put_frame;

    use super::*;
    use crate::Target;
    use crate::message::{Record, Request};

    /// Returns one message of every kind.
    fn samples() -> Vec<Message> {
        let key = Name::new(b"/lab/a film").unwrap();
        let value: Arc<[u8]> = b"where it is"[..].into();
        let record = || {
            let (key, value) = (key.clone(), Arc::clone(&value));
            Box::new(Record { key, value })
        };
        let closer = vec![Peer(3), Peer(4)];
        let provider = Peer(1);
        let requests = [
            Request::FindNode {
                target: Target::Name(key.clone()),
            },
            Request::GetValue { key: key.clone() },
            Request::PutValue { record: record() },
            Request::GetProviders { key: key.clone() },
            Request::AddProvider {
                key: key.clone(),
                provider,
            },
        ];
        let responses = [
            Response::Nodes {
                closer: closer.clone(),
            },
            Response::Value {
                record: Some(record()),
                closer: closer.clone(),
            },
            Response::Value {
                record: None,
                closer: closer.clone(),
            },
            Response::Stored { record: record() },
            Response::Providers {
                providers: Box::new(vec![provider]),
                closer,
            },
            Response::Rejected,
        ];
        let requests = requests.into_iter().zip(1..);
        let requests = requests.map(|(request, id)| Message::Request { id, request });
        let responses = responses.into_iter().zip(300..);
        let responses = responses.map(|(response, id)| Message::Response { id, response });
        requests.chain(responses).collect()
    }

    #[test]
    fn every_message_round_trips_and_has_its_wire_length() {
        for message in samples() {
            let mut body = Vec::new();
            let mut frame = Vec::new();
            let mut peers = SimulatedPeers::between(Peer(1), Peer(2));
            Alone.encode(&message, &peers, &mut body);
            assert_eq!(Alone.decode(&body, &mut peers), Ok(message.clone()));
            put_frame(&mut frame, &body);
            assert_eq!(Alone.wire_len(&message), frame.len() as u64, "{message:?}");
        }
    }

    #[test]
    fn invalid_messages_are_rejected() {
        let mut peers = SimulatedPeers::default();
        // A request without a key, an unknown role, and a response to ADD_PROVIDER.
        for body in [&[][..], &[0x78, 3], &[0x08, 2, 0x78, 1]] {
            assert!(Alone.decode(body, &mut peers).is_err(), "{body:?}");
        }
    }
}
