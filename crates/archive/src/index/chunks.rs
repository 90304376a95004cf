//! [`Indexer`]: feeds the records of chunks to the index, without unpacking them.

use std::borrow::Cow;
use std::sync::Arc;

use peerglass_core::{Peer, Time, Value, ValueRef};
use peerglass_trace::Kind;
use peerglass_trace::filter::Look;
use peerglass_trace::replay::index::{self, Segment, Shaped};

use crate::chunk::{Chunk, Packed, STEP, has_bytes};
use crate::shapes::Shape;

#[derive(Debug, Default)]
pub(crate) struct Indexer(index::Indexer);

impl Indexer {
    /// Adds a chunk. It must have been encoded, because encoding sets the `other` peer of steps.
    pub(crate) fn add(&mut self, chunk: &Chunk) {
        let mut reasons = chunk.why.iter();
        let mut reason = reasons.next();
        for (position, row) in chunk.rows.iter().enumerate() {
            let why = reason
                .filter(|(own, _)| *own == position)
                .map(|(_, why)| why);
            if why.is_some() {
                reason = reasons.next();
            }
            self.0.add(&InChunk { chunk, row, why });
        }
    }

    /// Ends a segment. The numbers of shapes may change after it.
    pub(crate) fn cut(&mut self) -> Arc<Segment> {
        Arc::new(self.0.cut())
    }
}

struct InChunk<'a> {
    chunk: &'a Chunk,
    row: &'a Packed,
    why: Option<&'a [u8]>,
}

impl InChunk<'_> {
    fn names(&self) -> &Shape {
        &self.chunk.shapes[self.shape()]
    }
}

impl Shaped for InChunk<'_> {
    fn shape(&self) -> usize {
        self.row.shape as usize
    }
    fn values(&self) -> impl Iterator<Item = (&str, ValueRef<'_>)> {
        let mut values = &self.chunk.values[self.row.values as usize..];
        let names = self.names().fields.iter();
        names.map_while(move |name| Some((*name, ValueRef::take(&mut values)?)))
    }
}

impl Look for InChunk<'_> {
    fn seq(&self) -> u64 {
        self.row.seq
    }
    fn time(&self) -> Time {
        Time::from_nanos(self.row.time)
    }
    fn peer(&self) -> Peer {
        Peer(self.row.peer)
    }
    fn cause(&self) -> Option<u64> {
        self.row.cause.try_into().ok()
    }
    fn kind(&self) -> &str {
        self.which().map_or("", Kind::name)
    }
    fn which(&self) -> Option<Kind> {
        Kind::ALL.get(self.row.kind as usize).copied()
    }
    fn other(&self) -> Option<Peer> {
        self.row.has_other.then_some(Peer(self.row.other))
    }
    fn protocol(&self) -> Option<&str> {
        self.names().protocol
    }
    fn name(&self) -> Option<&str> {
        self.names().name
    }
    fn bytes(&self) -> Option<u64> {
        has_bytes(self.row.kind).then_some(self.row.bytes)
    }
    fn why(&self) -> Option<&str> {
        str::from_utf8(self.why?).ok()
    }
    fn operation(&self) -> Option<Cow<'_, str>> {
        Some(format!("{}#{}", self.protocol()?, self.operation_number()?).into())
    }
    fn field(&self, name: &str) -> Option<Cow<'_, Value>> {
        let position = self.names().fields.iter().position(|own| *own == name)?;
        Some(Cow::Owned(self.values().nth(position)?.1.to_value()))
    }
    fn fields(&self, visitor: &mut dyn FnMut(&str, &Value) -> bool) -> bool {
        self.values()
            .any(|(name, value)| visitor(name, &value.to_value()))
    }
    fn operation_number(&self) -> Option<u32> {
        (self.row.kind == STEP).then_some(self.row.operation)
    }
}
