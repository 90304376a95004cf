//! Names from earlier releases. Their behaviour is unchanged.
#![allow(deprecated, reason = "deprecated items are made of one another")]

use std::borrow::Cow;

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::wire::{Directory, WireError};
use peerglass_core::{Protocol, Rng};
use peerglass_record::Recorder;

use crate::{Frames, Host, Network, SetupError, Simulation, Start};

#[deprecated(note = "use `Adversary` and `Altered`")]
pub use crate::adversary::{Adversary as Bend, Altered as Bent};
pub use crate::{Action as Deed, Interception as Meddling, Invariant as Law};

/// The earlier name of [`invariants`](crate::invariants).
pub mod laws {
    pub use crate::invariants::{Invariant as Law, *};
}

/// The parameters of a new simulation.
#[deprecated(note = "use `Start`, with `frames: Frames::Sizes(wire_len)`")]
pub struct Setup<P: Protocol, R> {
    /// See [`Start::seed`].
    pub seed: u64,
    /// See [`Start::config`].
    pub config: P::Config,
    /// See [`Start::network`].
    pub network: Network,
    /// Returns the size of a message on the wire in bytes, including its frame.
    pub wire_len: fn(&P::Message) -> u64,
    /// See [`Start::recorder`].
    pub recorder: R,
}

/// The packet that a tap sees.
#[deprecated(note = "use `peerglass_core::PacketView`")]
pub type Sight<'a, P> = PacketView<'a, <P as Protocol>::Message>;

/// Returns the message that is decoded after bit flips, or the reason why the codec rejects it.
#[deprecated(note = "implement `peerglass_core::Codec::damage`")]
pub type Garble<P> =
    fn(&Sight<'_, P>, &mut Rng) -> Result<<P as Protocol>::Message, Cow<'static, str>>;

/// Appends the bytes of a message on the wire, as far as they exist.
#[deprecated(note = "implement `peerglass_core::Codec::capture`")]
pub type Encode<P> = fn(&Sight<'_, P>, &mut Vec<u8>);

impl<P: Protocol, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Creates a simulation with no peers, at time zero.
    #[deprecated(note = "use `Simulation::start`")]
    pub fn new(setup: Setup<P, R>) -> Result<Self, SetupError> {
        Self::start(Start {
            seed: setup.seed,
            config: setup.config,
            network: setup.network,
            frames: Frames::Sizes(setup.wire_len),
            recorder: setup.recorder,
        })
    }
}

impl<P: Protocol<Message: 'static>, H: Host<P>, R: Recorder> Simulation<P, H, R> {
    /// Sets the function that corrupts messages.
    #[deprecated(note = "give the simulation a codec: `Start::frames`")]
    pub fn garble_with(&mut self, garble: Garble<P>) {
        self.change_frames(|overrides| overrides.garble = Some(garble));
    }

    /// Sets the function that encodes messages for the records.
    #[deprecated(note = "give the simulation a codec: `Start::frames`")]
    pub fn encode_with(&mut self, encode: Encode<P>) {
        self.change_frames(|overrides| overrides.encode = Some(encode));
    }

    fn change_frames(&mut self, change: impl FnOnce(&mut CodecOverrides<P::Message>)) {
        let mut overrides = CodecOverrides {
            before: self.world.frames.clone(),
            garble: None,
            encode: None,
        };
        change(&mut overrides);
        self.world.frames = Frames::of(overrides);
    }
}

/// A codec that overrides parts of the previous wire format with function pointers.
struct CodecOverrides<M> {
    /// The previous wire format, which handles whatever is not overridden.
    before: Frames<M>,
    garble: Option<GarbleFn<M>>,
    encode: Option<EncodeFn<M>>,
}

type GarbleFn<M> = fn(&PacketView<'_, M>, &mut Rng) -> Result<M, Cow<'static, str>>;
type EncodeFn<M> = fn(&PacketView<'_, M>, &mut Vec<u8>);

impl<M> Codec for CodecOverrides<M> {
    type Message = M;

    fn name(&self) -> &'static str {
        self.before.codec().map_or("", Codec::name)
    }

    fn encode(&self, message: &M, peers: &dyn Directory, out: &mut Vec<u8>) {
        if let Some(codec) = self.before.codec() {
            codec.encode(message, peers, out);
        }
    }

    fn decode(&self, body: &[u8], peers: &mut dyn Directory) -> Result<M, WireError> {
        self.before
            .codec()
            .ok_or(WireError::Invalid("messages have sizes and no bytes"))?
            .decode(body, peers)
    }

    fn wire_len(&self, message: &M) -> u64 {
        self.before.wire_len(message)
    }

    fn capture(&self, packet: &PacketView<'_, M>, out: &mut Vec<u8>) {
        match (self.encode, self.before.codec()) {
            (Some(encode), _) => encode(packet, out),
            (None, Some(codec)) => codec.capture(packet, out),
            (None, None) => {}
        }
    }

    fn damage(&self, packet: &PacketView<'_, M>, rng: &mut Rng) -> Result<M, Cow<'static, str>> {
        match (self.garble, self.before.codec()) {
            (Some(garble), _) => garble(packet, rng),
            (None, Some(codec)) => codec.damage(packet, rng),
            // There is no codec to decode the corrupted packet.
            (None, None) => Err("nobody says what its bits mean".into()),
        }
    }
}
