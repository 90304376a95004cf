//! Agreement with bitchat4agents (Unlicense), an independent implementation in Python.
//!
//! It has no source routes, and compresses differently from the apps.

use core::time::Duration;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use bytes::Bytes;
use peerglass_core::{Rng, Time};
use peerglass_mesh::wire::{
    Announce, Envelope, Filter, Handshake, Identity, Packet, PacketId, PeerId, Plaintext,
    Reassembler, RequestSync, Session, kind,
};
use serde_json::{Value, json};

use crate::{RECIPIENT, SENDER, hex, identity, random, unhex};

/// The process of `oracle.py`.
struct Oracle {
    process: Child,
    output: BufReader<ChildStdout>,
    /// The oracle's own keys.
    identity: Identity,
}

impl Oracle {
    /// Starts the oracle, or reports that the test is skipped.
    fn start() -> Option<Self> {
        let mut process = Command::new(test_support::bed("python/bin/python")?)
            .args(["-I", "-c", include_str!("oracle.py")])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        Some(Self {
            output: BufReader::new(process.stdout.take().unwrap()),
            process,
            identity: identity(2),
        })
    }

    fn call(&mut self, call: &Value) -> Value {
        let input = self.process.stdin.as_mut().unwrap();
        input.write_all(format!("{call}\n").as_bytes()).unwrap();
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("the oracle failed on {call}"))
    }

    fn bytes(&mut self, call: &Value) -> Bytes {
        unhex(self.call(call).as_str().unwrap())
    }

    /// Returns the fields of a packet as the oracle names them.
    fn describe(&self, packet: &Packet) -> Value {
        json!({
            "kind": packet.kind,
            "ttl": packet.ttl,
            "timestamp": packet.timestamp,
            "sender": packet.sender.to_string(),
            "recipient": packet.recipient.map(|id| id.to_string()),
            "payload": hex(packet.payload()),
            "is_sync_reply": packet.is_sync_reply,
            "is_signed": packet.is_signed_by(&self.identity.signing_key()),
            "id": hex(&packet.id()),
        })
    }
}

impl Drop for Oracle {
    fn drop(&mut self) {
        // Waiting closes the oracle's input, which makes it exit.
        let _ = self.process.wait();
    }
}

#[test]
fn an_independent_implementation_agrees() {
    let Some(mut oracle) = Oracle::start() else {
        return;
    };
    random_packets(&mut oracle);
    compression(&mut oracle);
    fragments(&mut oracle);
    announces(&mut oracle);
    filters(&mut oracle);
    sessions(&mut oracle);
    envelopes(&mut oracle);
}

fn random_packet(rng: &mut Rng, signer: &Identity) -> Packet {
    let id = |rng: &mut Rng| PeerId::from_bytes(rng.bits().to_be_bytes());
    let kinds = [kind::HANDSHAKE, kind::ENCRYPTED, rng.bits() as u8];
    let max_len = if rng.chance(0.2) { 2100 } else { 260 };
    let len = rng.index(max_len);
    let mut packet = Packet::new(kinds[rng.index(3)], id(rng), rng.bits(), random(rng, len));
    packet.ttl = rng.bits() as u8;
    packet.recipient = rng.chance(0.5).then(|| id(rng));
    packet.is_sync_reply = rng.chance(0.5);
    if rng.chance(0.5) {
        packet = packet.signed(signer);
    }
    packet
}

fn random_packets(oracle: &mut Oracle) {
    let rng = &mut Rng::new(test_support::seeds(1..2).start);
    for _ in 0..1000 {
        let ours = random_packet(rng, &oracle.identity);
        let fields = oracle.describe(&ours);
        assert_eq!(oracle.call(&json!(["decode", hex(&ours.encode())])), fields);

        let version = 1 + rng.below(2);
        let is_padded = matches!(ours.kind, kind::HANDSHAKE | kind::ENCRYPTED);
        let bytes = oracle.bytes(&json!(["encode", fields, version, is_padded]));
        let theirs = Packet::decode(&bytes).unwrap();
        assert_eq!(oracle.describe(&theirs), fields);
        assert_eq!(theirs.encode(), bytes);
        assert_eq!(ours.encode() == bytes, version == 1);
    }
}

fn compression(oracle: &mut Oracle) {
    let text = "the same text, again and ".repeat(40);
    let ours = Packet::new(kind::MESSAGE, SENDER, 42, text.clone()).signed(&oracle.identity);
    let bytes = ours.encode();
    let stream = hex(&bytes[24..bytes.len() - 64]);
    assert_eq!(oracle.bytes(&json!(["inflate", stream])), text);

    let fields = oracle.describe(&ours);
    let bytes = oracle.bytes(&json!(["encode", fields, 1, false]));
    assert!(bytes.len() < text.len());
    assert_eq!(oracle.describe(&Packet::decode(&bytes).unwrap()), fields);
}

fn fragments(oracle: &mut Oracle) {
    let payload = random(&mut Rng::new(1), 5000);
    let packet = Packet::new(kind::ENCRYPTED, SENDER, 42, payload).to(RECIPIENT);
    let ours = packet.split(180, 1).unwrap();
    let ours: Vec<_> = ours.iter().map(|part| hex(part)).collect();
    assert_eq!(
        oracle.call(&json!(["join", ours])),
        oracle.describe(&packet)
    );

    let theirs = oracle.call(&json!(["split", hex(&packet.encode())]));
    let mut reassembler = Reassembler::new(1, 6000, Duration::from_secs(1));
    let whole = theirs.as_array().unwrap().iter().find_map(|part| {
        let part = Packet::decode(&unhex(part.as_str().unwrap())).unwrap();
        reassembler.push(Time::ZERO, &part)
    });
    assert_eq!(whole, Some(packet));
}

fn announces(oracle: &mut Oracle) {
    let mut ours = Announce::new(&oracle.identity, "zoë");
    ours.neighbours = vec![SENDER, RECIPIENT];
    ours.extension = Some(vec![1]);
    let theirs = oracle.bytes(&json!(["announce", hex(&ours.encode())]));
    ours.extension = None;
    assert_eq!(
        Announce::verified(&Packet::decode(&theirs).unwrap()),
        Some(ours)
    );
}

fn filters(oracle: &mut Oracle) {
    let rng = &mut Rng::new(test_support::seeds(1..2).start);
    let kinds = [1, 2, 3, 0x10, 0x11, 0x20, 0x21, 0x22];
    for (count, kind) in [0, 1, 2, 3, 77, 354, 355, 500].into_iter().zip(kinds) {
        let id = |_| u128::from(rng.bits()).to_be_bytes();
        let ids: Vec<PacketId> = (0..count).map(id).collect();
        let mut ours = RequestSync::new(Filter::new(&ids, 400).0, &[kind]);
        ours.since = Some(42);
        let ids: Vec<_> = ids.iter().map(|id| hex(id)).collect();
        let theirs = oracle.bytes(&json!(["request_sync", ids, 400, [kind], 42]));
        assert_eq!(ours.encode(), theirs, "{count} ids");
    }
}

fn sessions(oracle: &mut Oracle) {
    let me = identity(1);
    let peer = oracle.identity.id();
    let (mut handshake, first) = Handshake::initiate(&me, [3; 32]).unwrap();
    let second = oracle.bytes(&json!(["handshake", "responder", hex(&first)]));
    let (session, third) = handshake.finish(&me, peer, &second).unwrap();
    oracle.call(&json!(["handshake", "responder", hex(&third.unwrap())]));
    converse(oracle, "responder", session);

    let first = oracle.bytes(&json!(["handshake", "initiator", null]));
    let (mut handshake, second) = Handshake::respond(&me, [4; 32], &first).unwrap();
    let third = oracle.bytes(&json!(["handshake", "initiator", hex(&second)]));
    let (session, _) = handshake.finish(&me, peer, &third).unwrap();
    converse(oracle, "initiator", session);
}

/// Sends three private messages in reverse order, and reads their receipts.
fn converse(oracle: &mut Oracle, role: &str, mut session: Session) {
    let messages = ["a", "b", "c"].map(|id| {
        let id = id.to_owned();
        let text = "héllo".to_owned();
        let receipt = Plaintext::Delivered(id.clone());
        let plaintext = Plaintext::Message { id, text }.encode().unwrap();
        (session.encrypt(&plaintext).unwrap(), receipt)
    });
    for (message, receipt) in messages.into_iter().rev() {
        let reply = oracle.bytes(&json!(["acknowledge", role, hex(&message), "héllo"]));
        assert_eq!(
            Plaintext::decode(&session.decrypt(&reply).unwrap()),
            Some(receipt)
        );
    }
}

fn envelopes(oracle: &mut Oracle) {
    let me = identity(1);
    let to = oracle.identity.noise_key();
    let envelope = Envelope::seal(&me, &to, b"text", 1, 2, [3; 32]).unwrap();
    let opened = oracle.call(&json!(["unseal", hex(&envelope.ciphertext)]));
    assert_eq!(opened, json!([hex(&me.noise_key()), hex(b"text")]));
}
