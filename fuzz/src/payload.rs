//! Payloads of messages.

use std::collections::BTreeMap;

use peerglass_net::Payload;
use peerglass_net::payload::Format;

/// A body in each format, and a content type.
pub(crate) fn payload(bytes: &[u8]) {
    let labelled = |content_type: &str| Payload::new(bytes.to_vec(), content_type);
    let formats = [
        Format::Text,
        Format::Json,
        Format::MessagePack,
        Format::Protobuf,
    ];
    let content_types = formats.map(Format::content_type).into_iter();
    for payload in content_types
        .chain(std::str::from_utf8(bytes))
        .flat_map(labelled)
    {
        if let Err(why) = payload.validate() {
            assert!(!why.to_string().contains(char::is_control), "{why:?}");
        }
        if let Ok(value) = payload.decode::<BTreeMap<String, Vec<i64>>>() {
            assert_eq!(Payload::json(&value).and_then(|it| it.decode()), Ok(value));
        }
        if let Ok(text) = payload.decode_protobuf::<String>() {
            assert_eq!(Payload::protobuf(&text).decode_protobuf(), Ok(text));
        }
    }
}
