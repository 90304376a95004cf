//! [`FORMAT`]: the field layout of a message, for dissecting its bytes. Each `Known` gives a
//! protobuf field's number, name and type.

use peerglass_core::layout::{Format, Holds, Kind, Known};

/// The fields of libp2p's Kademlia message (libp2p/specs, kad-dht, "RPC messages"), including those
/// that this crate ignores, and the two that [`Alone`](super::Alone) adds.
pub const FORMAT: Format = Format(&[
    Known(
        1,
        "type",
        Holds::Choice(&[
            "PUT_VALUE",
            "GET_VALUE",
            "ADD_PROVIDER",
            "GET_PROVIDERS",
            "FIND_NODE",
            "PING",
        ]),
    ),
    Known(2, "key", Holds::Bytes(Kind::Plain)),
    Known(3, "record", Holds::Message(&RECORD)),
    Known(8, "closer", Holds::Message(&PEER)),
    Known(9, "provider", Holds::Message(&PEER)),
    Known(10, "cluster_level", Holds::Number),
    Known(14, "number", Holds::Number),
    Known(15, "role", Holds::Choice(&["ASKS", "ANSWERS", "REFUSES"])),
]);

// A `static`, so that the fields `closer` and `provider` point to the same `Format`.
static PEER: Format = Format(&[
    Known(1, "id", Holds::Bytes(Kind::PeerId)),
    Known(2, "address", Holds::Bytes(Kind::Address)),
    Known(
        3,
        "connection",
        Holds::Choice(&[
            "NOT_CONNECTED",
            "CONNECTED",
            "CAN_CONNECT",
            "CANNOT_CONNECT",
        ]),
    ),
]);

static RECORD: Format = Format(&[
    Known(1, "key", Holds::Bytes(Kind::Plain)),
    Known(2, "value", Holds::Bytes(Kind::Plain)),
    Known(5, "time_received", Holds::Bytes(Kind::Plain)),
]);
