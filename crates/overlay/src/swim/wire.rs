//! The protobuf encoding of SWIM's messages.

use peerglass_core::codec::{Codec, PEER, put_peer, take_peer};
use peerglass_core::layout::{Format, Holds, Known};
use peerglass_core::wire::{Directory, FieldReader, WireError, put_bytes_field, put_varint_field};

use super::{Belief, Body, MOST_NEWS, Message, News, Status};

/// The codec of [`Message`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Wire;

static FORMATS: &[(&str, &Format)] = &[("swim", &FORMAT)];

static FORMAT: Format = Format(&[
    Known(
        1,
        "kind",
        Holds::Choice(&["PING", "ACK", "PING_REQ", "JOIN", "MEMBERS"]),
    ),
    Known(2, "incarnation", Holds::Number),
    Known(3, "number", Holds::Number),
    Known(4, "peer", Holds::Message(&PEER)),
    Known(5, "news", Holds::Message(&NEWS)),
    Known(6, "members", Holds::Number),
]);

static NEWS: Format = Format(&[
    Known(1, "peer", Holds::Message(&PEER)),
    Known(2, "incarnation", Holds::Number),
    Known(3, "status", Holds::Choice(&["ALIVE", "SUSPECT", "DEAD"])),
]);

impl Codec for Wire {
    type Message = Message;

    fn name(&self) -> &'static str {
        "swim"
    }

    fn formats(&self) -> &'static [(&'static str, &'static Format)] {
        FORMATS
    }

    fn encode(&self, message: &Message, peers: &dyn Directory, out: &mut Vec<u8>) {
        let (kind, number, peer) = match message.body {
            Body::Ping { asker, number } => (0, number, asker),
            Body::Ack { asker, number } => (1, number, asker),
            Body::PingRequest { target, number } => (2, number, Some(target)),
            Body::Join => (3, 0, None),
            Body::Members => (4, 0, None),
        };
        put_varint_field(out, 1, kind);
        put_varint_field(out, 2, message.incarnation);
        put_varint_field(out, 3, number.into());
        if let Some(peer) = peer {
            put_peer(out, 4, peer, peers);
        }
        put_varint_field(out, 6, message.members.into());
        for News { peer, belief } in &message.news {
            let mut body = Vec::new();
            put_peer(&mut body, 1, *peer, peers);
            put_varint_field(&mut body, 2, belief.incarnation);
            put_varint_field(&mut body, 3, belief.status as u64);
            put_bytes_field(out, 5, &body);
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<Message, WireError> {
        let mut kind = None;
        let mut incarnation = 0;
        let mut number = 0;
        let mut peer = None;
        let mut members = 0;
        let mut news = Vec::new();
        let mut fields = FieldReader::new(body);
        while let Some((field, value)) = fields.next()? {
            match field {
                1 => kind = Some(value.varint()?),
                2 => incarnation = value.varint()?,
                3 => number = value.varint()? as u32,
                4 => peer = Some(take_peer(value.bytes()?, peers)?),
                5 if news.len() >= MOST_NEWS => {
                    return Err(WireError::Invalid("the message has too many updates"));
                }
                5 => news.push(take_update(value.bytes()?, peers)?),
                6 => members = value.varint()? as u32,
                _ => {}
            }
        }
        let body = match (kind, peer) {
            (Some(0), asker) => Body::Ping { asker, number },
            (Some(1), asker) => Body::Ack { asker, number },
            (Some(2), Some(target)) => Body::PingRequest { target, number },
            (Some(3), _) => Body::Join,
            (Some(4), _) => Body::Members,
            _ => return Err(WireError::Invalid("unknown kind or mismatched fields")),
        };
        Ok(Message {
            body,
            incarnation,
            members,
            news,
        })
    }
}

fn take_update(body: &[u8], peers: &mut dyn Directory) -> Result<News, WireError> {
    let mut peer = None;
    let mut incarnation = 0;
    let mut status = 0;
    let mut fields = FieldReader::new(body);
    while let Some((field, value)) = fields.next()? {
        match field {
            1 => peer = Some(take_peer(value.bytes()?, peers)?),
            2 => incarnation = value.varint()?,
            3 => status = value.varint()?,
            _ => {}
        }
    }
    let status = match status {
        0 => Status::Alive,
        1 => Status::Suspect,
        2 => Status::Dead,
        _ => return Err(WireError::Invalid("unknown member status")),
    };
    let belief = Belief {
        incarnation,
        status,
    };
    let peer = peer.ok_or(WireError::Invalid("a membership update has no peer"))?;
    Ok(News { peer, belief })
}
