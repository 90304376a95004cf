//! Derived messages: the wire format, decoding of bad input, layouts and descriptions.

use std::time::Duration;

use peerglass_core::codec::SimulatedPeers;
use peerglass_core::layout::{Name, own, parts};
use peerglass_core::wire::{WireError, put_frame};
use peerglass_core::{Codec, Describe, Fields, Key, Message, Peer, Time};
use proptest::collection::vec;
use proptest::prelude::*;

#[derive(Clone, Debug, PartialEq, Message)]
#[message(protocol = "sample")]
enum Sample {
    Ping,
    Count(u8),
    Scalars {
        flag: bool,
        port: u16,
        term: u32,
        weight: f64,
        at: Time,
        ttl: Duration,
    },
    FindNode {
        target: Key,
        nonce: [u8; 2],
        peer: Option<Peer>,
        closer: Vec<Peer>,
    },
    Append(Vec<Entry>),
}

#[derive(Clone, Debug, PartialEq, Message)]
struct Entry {
    r#type: Kind,
    data: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Message)]
enum Kind {
    Noop,
    Put(String),
}

#[derive(Clone, Debug, PartialEq, Message)]
#[message(protocol = "flat")]
struct Flat {
    id: u64,
    name: String,
    flag: Option<bool>,
    tags: Vec<u32>,
    nonce: Option<[u8; 2]>,
}

fn samples() -> impl Strategy<Value = Sample> {
    let scalars = (any::<(bool, u16, u32, u64, u64)>(), -1e300..1e300f64).prop_map(
        |((flag, port, term, at, ttl), weight)| Sample::Scalars {
            flag,
            port,
            term,
            weight,
            at: Time::from_nanos(at),
            ttl: Duration::from_nanos(ttl),
        },
    );
    let peer = || (0u32..1 << 31).prop_map(Peer);
    let peers = (prop::option::of(peer()), vec(peer(), 0..4));
    let find = (any::<([u8; 32], [u8; 2])>(), peers).prop_map(|((key, nonce), (peer, closer))| {
        Sample::FindNode {
            target: Key::from_bytes(key),
            nonce,
            peer,
            closer,
        }
    });
    let entry = any::<(Option<String>, Vec<u8>)>().prop_map(|(text, data)| Entry {
        r#type: text.map_or(Kind::Noop, Kind::Put),
        data,
    });
    prop_oneof![
        Just(Sample::Ping),
        any::<u8>().prop_map(Sample::Count),
        scalars,
        find,
        vec(entry, 0..4).prop_map(Sample::Append),
    ]
}

fn encode<M: Message>(message: &M) -> Vec<u8> {
    let mut bytes = Vec::new();
    M::codec().encode(message, &SimulatedPeers::default(), &mut bytes);
    bytes
}

fn decode<M: Message>(bytes: &[u8]) -> Result<M, WireError> {
    M::codec().decode(bytes, &mut SimulatedPeers::default())
}

fn shown(described: &impl Describe) -> String {
    let fields = Fields::of(described);
    let fields = fields.iter().map(|it| format!(" {}={}", it.name, it.value));
    described.name().to_owned() + &fields.collect::<String>()
}

proptest! {
    #[test]
    fn messages_round_trip(message in samples()) {
        prop_assert_eq!(decode(&encode(&message)), Ok(message));
    }

    #[test]
    fn every_truncation_of_an_enum_is_an_error(message in samples()) {
        let bytes = encode(&message);
        for length in 0..bytes.len() {
            prop_assert!(decode::<Sample>(&bytes[..length]).is_err());
        }
    }

    #[test]
    fn the_layout_names_every_encoded_byte_once(message in samples()) {
        let mut frame = Vec::new();
        put_frame(&mut frame, &encode(&message));
        prop_assert_eq!(Sample::codec().wire_len(&message), frame.len() as u64);
        let (protocol, format) = Sample::codec().formats()[0];
        prop_assert_eq!(protocol, "sample");
        let parts = parts(&frame, frame.len() as u64, format);
        let mut end = 0;
        for (index, part) in parts.iter().enumerate() {
            prop_assert!(matches!(part.name, Name::Length | Name::Field(_)), "{:?}", part);
            let range = own(&parts, index);
            prop_assert_eq!(range.start, end);
            end = range.end;
        }
        prop_assert_eq!(end, frame.len());
        let top = parts.iter().filter(|part| part.depth == 1);
        let laid_out: Vec<String> = top.map(|part| part.name.to_string()).collect();
        let described = Fields::of(&message);
        prop_assert!(laid_out.iter().all(|name| described.get(name).is_some()));
    }

    #[test]
    fn whatever_decodes_from_corrupt_bytes_is_stable(
        message in samples(),
        changes in vec(any::<(prop::sample::Index, u8)>(), 1..4),
    ) {
        let mut bytes = encode(&message);
        for (index, byte) in changes {
            *index.get_mut(&mut bytes) = byte;
        }
        if let Ok(decoded) = decode::<Sample>(&bytes) {
            // Compared as bytes, because a corrupt `f64` may be NaN.
            let again = encode(&decoded);
            prop_assert_eq!(decode::<Sample>(&again).map(|it| encode(&it)), Ok(again));
        }
    }
}

#[test]
fn the_wire_format_is_the_documented_one() {
    let flat = Flat {
        id: 300,
        name: String::new(),
        flag: None,
        tags: vec![1, 2],
        nonce: Some([8, 9]),
    };
    let bytes = [0x08, 0xac, 2, 0x12, 0, 0x20, 1, 0x20, 2, 0x2a, 2, 8, 9];
    assert_eq!(encode(&flat), bytes);
    assert_eq!(decode(&bytes), Ok(flat));
    assert_eq!(encode(&Sample::Ping), [0x0a, 0]);
    assert_eq!(encode(&Sample::Count(0)), [0x12, 2, 0x08, 0]);
}

#[test]
fn unknown_fields_are_skipped_and_the_last_duplicate_counts() {
    let bytes = [0x0a, 0, 0x12, 6, 0x08, 1, 0x78, 5, 0x08, 2, 0x7a, 0];
    assert_eq!(decode(&bytes), Ok(Sample::Count(2)));
}

#[test]
fn invalid_input_is_rejected_with_its_cause() {
    let flat = |bytes: &[u8]| decode::<Flat>(bytes).unwrap_err().to_string();
    assert_eq!(flat(&[0x08, 1]), "the field `name` is missing");
    assert!(flat(&[0x08, 1, 0x12, 1, 0xff]).contains("UTF-8"));
    assert!(flat(&[0x08, 1, 0x12, 0, 0x18, 2]).contains("too large"));
    assert!(flat(&[0x08, 1, 0x12, 0, 0x2a, 1, 0]).contains("wrong length"));
    assert!(flat(&[0x0a, 0]).contains("wire type 2"));

    let sample = |bytes: &[u8]| decode::<Sample>(bytes).unwrap_err().to_string();
    assert!(sample(&[0x7a, 0]).contains("no known variant"));
    assert!(sample(&[0x12, 3, 0x08, 0x80, 2]).contains("too large"));
    assert!(sample(&[0x0a, 1, 0x08]).contains("ends in the middle"));
    let huge_length = [[0x2a].as_slice(), &[0xff; 9], &[1]].concat();
    assert_eq!(decode::<Sample>(&huge_length), Err(WireError::Truncated));
}

#[test]
fn records_show_names_and_fields() {
    #[derive(Describe)]
    enum Command {
        JoinVia(Vec<Peer>),
        Leave { after: Option<Duration> },
    }
    let join = Command::JoinVia(vec![Peer(1), Peer(2)]);
    assert_eq!(shown(&join), "join_via join_via=[p1 p2]");
    assert_eq!(shown(&Command::Leave { after: None }), "leave");
    assert_eq!((join.protocol(), Sample::Ping.protocol()), ("", "sample"));

    let entry = |r#type| Entry {
        r#type,
        data: vec![0xab],
    };
    assert_eq!(shown(&entry(Kind::Noop)), "ENTRY type=NOOP data=ab");
    let append = Sample::Append(vec![entry(Kind::Put("x".to_owned()))]);
    assert_eq!(shown(&append), "APPEND append=[[[PUT x] ab]]");
}

#[test]
fn the_macros_work_through_the_facade_and_a_renamed_crate() {
    use peerglass_core::message::facade;

    #[derive(Debug, PartialEq, facade::Message)]
    #[message(protocol = "ping")]
    struct Ping;
    #[derive(facade::Describe)]
    struct Tick;
    #[derive(Describe)]
    #[message(crate = "crate::protocol")]
    struct Renamed;

    assert_eq!(decode(&encode(&Ping)), Ok(Ping));
    assert_eq!([Tick.name(), Renamed.name()], ["tick", "renamed"]);
}
