//! [`World`]: the clock, RNG, address book, transport and recorder that a driver provides while a
//! handler runs.

use peerglass_core::wire::Directory;
use peerglass_core::{Describe, Known, Peer, Rng, Time, Told};
use peerglass_record::{Cause, DropCause};

/// The address book of a driver: ids and addresses for codecs, keys and groups for protocols.
pub trait Peers: Directory + Known {}

impl<T: Directory + Known> Peers for T {}

/// What a driver lends a peer for one call.
pub trait World {
    /// The time by the peer's own clock.
    fn now(&self) -> Time;

    /// The peer itself.
    fn me(&self) -> Peer;

    /// Dice for this call. Each call has others.
    fn dice(&mut self) -> Rng;

    /// Whom it knows.
    fn peers(&self) -> &dyn Peers;

    /// The same, to learn of more.
    fn peers_mut(&mut self) -> &mut dyn Peers;

    /// Whether steps of operations are wanted.
    fn watches_steps(&self) -> bool;

    /// Records something, and gives the cause for what follows from it.
    fn note(&mut self, cause: Cause, note: Note<'_>) -> Cause;

    /// Sends a frame, and records that.
    fn send(&mut self, frame: Frame<'_>, cause: Cause);

    /// Records a frame as sent and lost: for trials of how a protocol takes it.
    fn lose(&mut self, frame: Frame<'_>, cause: Cause, why: DropCause);
}

/// Something to be recorded.
pub enum Note<'a> {
    /// The local application asks.
    Command(&'a dyn Describe),
    /// The local application is told.
    Event(&'a dyn Describe),
    /// A timer fired.
    Timer(&'a dyn Describe),
    /// A message arrived.
    Received {
        /// From whom.
        from: Peer,
        /// The message.
        message: &'a dyn Describe,
        /// Its frame, without the length in front.
        body: &'a [u8],
    },
    /// A peer cannot be reached, or was lost.
    Unreachable(Peer),
    /// A step of an operation.
    Step(&'a mut Told),
}

/// A message on its way out.
pub struct Frame<'a> {
    /// To whom.
    pub to: Peer,
    /// What the message tells of itself.
    pub message: &'a dyn Describe,
    /// The message on the wire, with its length in front.
    pub bytes: Vec<u8>,
}
