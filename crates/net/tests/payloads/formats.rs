//! Encoding and decoding. The Python tests compare the same files with Python's packages.

use std::collections::BTreeMap;

use peerglass_net::Payload;
use peerglass_net::payload::{Format, PayloadError};
use proptest::prelude::*;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

const JSON: &[u8] = include_bytes!("../../../../fuzz/corpus/net_payload/player.json");
const MSGPACK: &[u8] = include_bytes!("../../../../fuzz/corpus/net_payload/player.msgpack");
const PROTOBUF: &[u8] = include_bytes!("../../../../fuzz/corpus/net_payload/player.protobuf");

#[derive(Clone, PartialEq, Serialize, Deserialize, prost::Message)]
#[serde(deny_unknown_fields)]
struct Player {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(sint32, repeated, tag = "2")]
    scores: Vec<i32>,
}

fn labelled(body: impl AsRef<[u8]>, format: Format) -> Payload {
    Payload::new(body.as_ref().to_vec(), format.content_type()).expect("a valid content type")
}

#[test]
fn each_format_has_the_bytes_that_python_reads_and_writes() {
    let name = "Zoë".to_owned();
    let scores = vec![1, -2, 300];
    let player = Player { name, scores };
    let json = labelled(JSON, Format::Json);
    let msgpack = labelled(MSGPACK, Format::MessagePack);
    assert_eq!(json.decode().as_ref(), Ok(&player));
    assert_eq!(msgpack.decode().as_ref(), Ok(&player));
    assert_eq!(Payload::json(&player), Ok(json));
    assert_eq!(Payload::msgpack(&player), Ok(msgpack));
    let protobuf = labelled(PROTOBUF, Format::Protobuf);
    assert_eq!(Payload::protobuf(&player), protobuf);
    let named = Payload::new(PROTOBUF, "application/protobuf; messageType=test.Player");
    assert_eq!(named.unwrap().decode_protobuf(), Ok(player));
}

#[test]
fn content_types_are_recognised_by_name_suffix_and_alias() {
    for (content_type, format) in [
        ("Application/JSON; charset=utf-8", Format::Json),
        ("application/problem+json", Format::Json),
        ("application/x-msgpack", Format::MessagePack),
        ("application/x-protobuf", Format::Protobuf),
        ("text/csv", Format::Text),
        ("application/x-python-pickle", Format::Bytes),
        ("json", Format::Bytes),
    ] {
        assert_eq!(Payload::new("", content_type).unwrap().format(), format);
    }
    for invalid in ["", "text/plain\n", &"x".repeat(256)] {
        assert_eq!(Payload::new("", invalid), Err(PayloadError::ContentType));
    }
    let why = Payload::from(JSON).decode::<Player>().unwrap_err();
    assert!(why.to_string().contains("application/octet-stream"));
    let why = labelled(PROTOBUF, Format::Text).decode_protobuf::<Player>();
    std::assert_matches!(why, Err(PayloadError::WrongFormat { .. }));
}

/// A type that panics if the payload reaches a decoder, which might allocate by a claimed length.
struct NeverBuilt;

impl<'de> Deserialize<'de> for NeverBuilt {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        panic!("an invalid payload reached the decoder");
    }
}

#[test]
fn invalid_structure_is_refused_before_a_value_is_built() {
    let claim = |marker| vec![marker, 0xff, 0xff, 0xff, 0xff, 1];
    let json = Format::Json;
    let msgpack = Format::MessagePack;
    let claims = [0xdd, 0xdf, 0xdb, 0xc6, 0xc9].map(|marker| (claim(marker), msgpack, "claims"));
    let others = [
        (vec![], msgpack, "truncated"),
        (vec![1, 2], msgpack, "1 bytes follow"),
        (vec![0xc1], msgpack, "Reserved"),
        (vec![0x91; 200_000], msgpack, "100 levels"),
        (vec![0x81; 200_000], msgpack, "100 levels"),
        (vec![b'['; 200_000], json, "100 levels"),
        (b"{} x".to_vec(), json, "trailing"),
        (b"NaN".to_vec(), json, "expected value"),
        (b"\xff".to_vec(), Format::Text, "utf-8"),
    ];
    for (body, format, expected) in claims.into_iter().chain(others) {
        let why = labelled(body, format).decode::<NeverBuilt>().err().unwrap();
        assert!(why.to_string().contains(expected), "{why}: {expected}");
    }
    let claim = labelled(b"\x0a\xff\xff\xff\xff\x0f", Format::Protobuf);
    assert!(claim.decode_protobuf::<Player>().is_err());
}

#[test]
fn the_sender_and_the_receiver_have_the_same_depth_limit() {
    let deepest = (0..Payload::MAX_DEPTH).fold(json!(1), |inner, _| json!([inner]));
    for encode in [Payload::json, Payload::msgpack] as [fn(&Value) -> _; 2] {
        assert_eq!(encode(&deepest).unwrap().decode().as_ref(), Ok(&deepest));
        let refused = encode(&json!([deepest]));
        std::assert_matches!(refused, Err(PayloadError::Unencodable { .. }));
    }
}

#[test]
fn errors_quote_little_of_a_payload_and_escape_it() {
    let field = "\u{1b}[2J".repeat(10_000);
    let payload = Payload::json(&BTreeMap::from([(field, 1)])).unwrap();
    let why = payload.decode::<Player>().unwrap_err().to_string();
    assert!(why.contains("unknown field") && why.len() < 1_000 && !why.contains('\u{1b}'));
}

proptest! {
    #[test]
    fn values_survive_and_their_truncations_are_refused(
        value in prop::collection::btree_map(any::<u8>(), any::<(Option<i64>, char)>(), 0..20),
        cut in any::<prop::sample::Index>(),
    ) {
        for payload in [Payload::json(&value)?, Payload::msgpack(&value)?] {
            prop_assert_eq!(&payload.decode::<BTreeMap<_, _>>()?, &value);
            let start = &payload.body()[..cut.index(payload.body().len())];
            prop_assert!(labelled(start, payload.format()).validate().is_err());
        }
    }
}
