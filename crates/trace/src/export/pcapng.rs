//! `pcapng`: the messages as packets, for Wireshark, tshark, and everything that reads captures.
//!
//! Each peer is an interface of its own, named `p7`. A message is captured twice, once at each end:
//! at its sender (outbound) and, when it arrives, at its receiver (inbound), with the same packet
//! id, so that loss and latency can be computed from the file alone.
//!
//! ```text
//!   section header      the run: engine, seed, scenario, filter as its comment
//!   interface p1        nanoseconds; written before the first packet of p1
//!   packet  → #8        sent by p1, packet id 8, comment "record 8, cause 7, received as record 12 after 78.5 ms"
//!   interface p2
//!   packet  ← #12       received by p2, packet id 8
//! ```
//!
//! # Packet format
//!
//! Link type 252, *exported PDU*: tags name the dissector and the endpoints, then comes the message
//! itself. This avoids a synthetic UDP header, which limits a payload to 65,507 bytes. A peer's
//! address 10.x.y.z is derived from its number. The message is encoded from its record as items of
//! type (1 byte), length (4 bytes, big-endian) and value, in the order of this table.
//!
//! | item | holds | | item | holds |
//! |---|---|---|---|---|
//! | 1 | record: u64 | | 8 | size on the wire: u64 |
//! | 2 | peer whose record it is: u32 | | 9 | outcome: `received`, `dropped`, `under way` |
//! | 3 | the other peer: u32 | | 10 | record of the outcome: u64 |
//! | 4 | cause: u64 | | 11 | why it was dropped |
//! | 5 | message: record of its sending, u64 | | 12 | latency in ns: u64 |
//! | 6 | protocol | | 13 | fields, as JSON |
//! | 7 | type | | 14 | the bytes of the wire, where records hold them |
//!
//! A [dissector](super::dissector()) teaches Wireshark to read them:
//! `wireshark -X lua_script:peerglass.lua run.pcapng`.
//!
//! The first packet of a message already states its outcome. Packets are therefore buffered until
//! that is known, up to [`WINDOW`] of them; a message in flight for longer is written with the
//! outcome `unknown`.

use std::collections::{BTreeMap, VecDeque};
use std::io::Write;

use peerglass_core::{Peer, Time};
use peerglass_record::columns::Contents;

use super::error::ExportError;
use super::messages::{Ended, format_duration, is_unsafe_to_print};
use super::provenance::Provenance;
use super::select::{MarkedRow, Rows};
use super::tables::spill;
use crate::json::put_contents;
use crate::{Kind, Row};

/// The maximum number of packets buffered while the outcome of the oldest is pending.
const WINDOW: usize = 1 << 16;

/// Wireshark rejects packets over 256 KiB, so longer ones are truncated.
const MAX_CAPTURED: usize = 256 << 10;

const SECTION: u32 = 0x0a0d_0d0a;
const INTERFACE: u32 = 1;
const PACKET: u32 = 6;

const COMMENT: u16 = 1;
const LINK_EXPORTED_PDU: u16 = 252;

/// Tags of an exported PDU.
const DISSECTOR_NAME: u16 = 12;
const IPV4_SOURCE: u16 = 20;
const IPV4_DESTINATION: u16 = 21;

/// A message as captured at one end, and its outcome.
struct Slot {
    row: Row,
    kept: bool,
    outcome: Outcome,
}

/// The outcome of a message, as far as it is known when the packet is written.
#[derive(Clone, Default)]
struct Outcome {
    /// `received` or `dropped`, once it is known.
    name: Option<&'static str>,
    record: Option<u64>,
    why: Option<String>,
    latency_ns: Option<u64>,
}

/// A capture being written.
struct Capture<'a> {
    out: &'a mut dyn Write,
    bytes: Vec<u8>,
    /// The numbers of interfaces, in the order in which their peers appear.
    interfaces: BTreeMap<Peer, u32>,
}

/// Packets whose outcome is pending, and the packets queued behind them.
#[derive(Default)]
struct PacketQueue {
    slots: VecDeque<Slot>,
    /// The recent messages that had an outcome, of which duplicates may still arrive.
    ended: Ended,
}

pub(crate) fn write(
    provenance: &Provenance<'_>,
    rows: Rows<'_>,
    out: &mut dyn Write,
) -> Result<(), ExportError> {
    let mut capture = Capture {
        out,
        bytes: Vec::new(),
        interfaces: BTreeMap::new(),
    };
    capture.section(provenance);
    let mut queue = PacketQueue::default();
    for marked in rows {
        queue.push(marked?);
        while queue.slots.len() > WINDOW
            || queue
                .slots
                .front()
                .is_some_and(|slot| slot.outcome.name.is_some())
        {
            queue
                .slots
                .pop_front()
                .map_or(Ok(()), |slot| capture.packet(&slot, "unknown"))?;
        }
    }
    queue
        .slots
        .iter()
        .try_for_each(|slot| capture.packet(slot, "under way"))?;
    capture
        .out
        .write_all(&capture.bytes)
        .map_err(ExportError::Write)
}

impl PacketQueue {
    /// Queues a sent or received message as a packet, and attaches an outcome to its sender's
    /// packet.
    fn push(&mut self, marked: MarkedRow) {
        match marked.row.which() {
            Some(Kind::Sent) => self.slots.push_back(Slot {
                row: marked.row,
                kept: marked.kept,
                outcome: Outcome::default(),
            }),
            Some(Kind::Received) => self.end("received", marked),
            Some(Kind::Dropped) => self.end("dropped", marked),
            _ => {}
        }
    }

    /// Attaches the outcome `name` to the sender's packet, and queues the receiver's packet if the
    /// message arrived.
    fn end(&mut self, name: &'static str, MarkedRow { mut row, mut kept }: MarkedRow) {
        let mut outcome = Outcome {
            name: Some(name),
            record: Some(row.seq),
            why: row.why.clone(),
            latency_ns: None,
        };
        let latency = |sent_at: Time| {
            (name == "received").then(|| row.time.as_nanos().saturating_sub(sent_at.as_nanos()))
        };
        let sent_index = row.cause.and_then(|cause| {
            self.slots
                .binary_search_by_key(&cause, |slot| slot.row.seq)
                .ok()
        });
        if let Some(sent) = sent_index.and_then(|at| self.slots.get_mut(at)) {
            outcome.latency_ns = latency(sent.row.time);
            (sent.kept, kept) = (sent.kept || kept, sent.kept || kept);
            if sent.outcome.name.is_none() {
                sent.outcome = outcome.clone();
                self.ended.add(&sent.row, kept);
            }
            if row.fields.is_empty() {
                row.fields.clone_from(&sent.row.fields);
            }
            row.wire = row.wire.or_else(|| sent.row.wire.clone());
        } else if let Some((sent_at, was_kept)) = self.ended.of(&row) {
            outcome.latency_ns = latency(sent_at);
            kept |= was_kept;
        }
        if name == "received" {
            self.slots.push_back(Slot { row, kept, outcome });
        }
    }
}

impl Capture<'_> {
    fn section(&mut self, provenance: &Provenance<'_>) {
        let mut body = Vec::new();
        body.extend_from_slice(&0x1a2b_3c4d_u32.to_le_bytes());
        body.extend_from_slice(&[1, 0, 0, 0]);
        // The length of the section is not known while it is written.
        body.extend_from_slice(&(-1i64).to_le_bytes());
        let comment: Vec<String> = provenance
            .pairs()
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect();
        let comment: Vec<String> = comment
            .into_iter()
            .map(|line| line.replace(is_unsafe_to_print, "\u{fffd}"))
            .collect();
        option(&mut body, COMMENT, comment.join("\n").as_bytes());
        option(
            &mut body,
            4,
            format!("peerglass {}", provenance.header.engine).as_bytes(),
        );
        self.block(SECTION, body);
    }

    /// Returns the interface number of `peer`, and writes the interface block if it is new.
    fn interface(&mut self, peer: Peer) -> u32 {
        if let Some(known) = self.interfaces.get(&peer) {
            return *known;
        }
        let number = self.interfaces.len() as u32;
        self.interfaces.insert(peer, number);
        let mut body = Vec::new();
        body.extend_from_slice(&LINK_EXPORTED_PDU.to_le_bytes());
        body.extend_from_slice(&[0, 0]);
        body.extend_from_slice(&(MAX_CAPTURED as u32).to_le_bytes());
        option(&mut body, 2, format!("p{}", peer.0).as_bytes());
        // Times are in units of 10^-9 seconds.
        option(&mut body, 9, &[9]);
        self.block(INTERFACE, body);
        number
    }

    /// Writes a packet. `otherwise` is the outcome to report if none is known.
    fn packet(&mut self, slot: &Slot, otherwise: &str) -> Result<(), ExportError> {
        if !slot.kept {
            return Ok(());
        }
        let row = &slot.row;
        let interface = self.interface(row.peer);
        let (message, flags) = if row.is(Kind::Sent) {
            (Some(row.seq), 2u32)
        } else {
            (row.cause, 1u32)
        };
        let outcome = slot.outcome.name.unwrap_or(otherwise);
        let data = pdu(slot, message, outcome);
        let captured = &data[..data.len().min(MAX_CAPTURED)];
        let time = row.time.as_nanos();
        let mut body = Vec::with_capacity(captured.len() + 200);
        for number in [
            interface,
            (time >> 32) as u32,
            time as u32,
            captured.len() as u32,
            data.len() as u32,
        ] {
            body.extend_from_slice(&number.to_le_bytes());
        }
        body.extend_from_slice(captured);
        pad(&mut body);
        option(&mut body, COMMENT, comment(slot, outcome).as_bytes());
        option(&mut body, 2, &flags.to_le_bytes());
        if let Some(message) = message {
            option(&mut body, 5, &message.to_le_bytes());
        }
        self.block(PACKET, body);
        spill(&mut self.bytes, self.out)
    }

    /// Writes a block around `body`, which ends with options.
    fn block(&mut self, kind: u32, mut body: Vec<u8>) {
        body.extend_from_slice(&[0; 4]);
        let length = (body.len() as u32 + 12).to_le_bytes();
        self.bytes.extend_from_slice(&kind.to_le_bytes());
        self.bytes.extend_from_slice(&length);
        self.bytes.extend_from_slice(&body);
        self.bytes.extend_from_slice(&length);
    }
}

/// Appends a block option, truncating a value that is too long.
fn option(body: &mut Vec<u8>, code: u16, value: &[u8]) {
    let value = &value[..value.len().min(usize::from(u16::MAX))];
    body.extend_from_slice(&code.to_le_bytes());
    body.extend_from_slice(&(value.len() as u16).to_le_bytes());
    body.extend_from_slice(value);
    pad(body);
}

fn pad(body: &mut Vec<u8>) {
    body.resize(body.len().next_multiple_of(4), 0);
}

/// Returns the human-readable comment of a packet.
fn comment(slot: &Slot, outcome: &str) -> String {
    let mut text = format!("record {}", slot.row.seq);
    slot.row
        .cause
        .iter()
        .for_each(|cause| text.push_str(&format!(", cause {cause}")));
    text.push_str(&format!(", {outcome}"));
    slot.outcome
        .record
        .iter()
        .filter(|record| **record != slot.row.seq)
        .for_each(|record| text.push_str(&format!(" as record {record}")));
    slot.outcome
        .latency_ns
        .iter()
        .for_each(|latency| text.push_str(&format!(" after {}", format_duration(*latency))));
    slot.outcome
        .why
        .iter()
        .filter(|_| outcome == "dropped")
        .for_each(|why| text.push_str(&format!(" ({why})")));
    text.replace(is_unsafe_to_print, "\u{fffd}")
}

/// Returns the data of a packet: tags for Wireshark, then the items.
fn pdu(slot: &Slot, message: Option<u64>, outcome: &str) -> Vec<u8> {
    let row = &slot.row;
    let mut data = Vec::new();
    tag(&mut data, DISSECTOR_NAME, b"peerglass");
    let (source, destination) = if row.is(Kind::Sent) {
        (Some(row.peer), row.other)
    } else {
        (row.other, Some(row.peer))
    };
    let addresses = source.and_then(address).zip(destination.and_then(address));
    if let Some((source, destination)) = addresses {
        tag(&mut data, IPV4_SOURCE, &source);
        tag(&mut data, IPV4_DESTINATION, &destination);
    }
    tag(&mut data, 0, &[]);
    let number = |number: u64| Some(number.to_be_bytes().to_vec());
    let text = |text: Option<&str>| text.map(|text| text.as_bytes().to_vec());
    let peer = |peer: Peer| Some(peer.0.to_be_bytes().to_vec());
    let mut fields = Vec::new();
    put_contents(&mut fields, Contents::Owned(&row.fields));
    let items = [
        number(row.seq),
        peer(row.peer),
        row.other.and_then(peer),
        row.cause.and_then(number),
        message.and_then(number),
        text(row.protocol.as_deref()),
        text(row.name.as_deref()),
        row.bytes.and_then(number),
        text(Some(outcome)),
        slot.outcome.record.and_then(number),
        text(slot.outcome.why.as_deref()),
        slot.outcome.latency_ns.and_then(number),
        (!row.fields.is_empty()).then_some(fields),
        row.wire.clone(),
    ];
    for (kind, value) in (1u8..).zip(items) {
        // Empty items are omitted: Wireshark has no zero-length fields.
        let Some(value) = value.filter(|value| !value.is_empty()) else {
            continue;
        };
        data.push(kind);
        data.extend_from_slice(&(value.len() as u32).to_be_bytes());
        data.extend_from_slice(&value);
    }
    data
}

fn tag(data: &mut Vec<u8>, kind: u16, value: &[u8]) {
    data.extend_from_slice(&kind.to_be_bytes());
    data.extend_from_slice(&(value.len().next_multiple_of(4) as u16).to_be_bytes());
    data.extend_from_slice(value);
    pad(data);
}

/// Returns the address 10.x.y.z of a peer, unless its number does not fit in 24 bits.
fn address(peer: Peer) -> Option<[u8; 4]> {
    let [high, x, y, z] = peer.0.to_be_bytes();
    (high == 0).then_some([10, x, y, z])
}
