//! Items that only the crates of this workspace use. They are not part of the stable API.

use peerglass_core::codec::{Codec, PacketView};
use peerglass_core::{Describe, Operation, Peer, Time, expose};

use crate::journal::{Cause, Focus, Journal};
use crate::record::{Described, What};
use crate::recorder::Recorder;
use crate::totals::{MessageKind, Totals};

pub use crate::csv::writer::{Cell, Dialect};
pub use crate::frame_log::{Detail, FrameLog};
pub use crate::json::template::Template;
pub use crate::operation_times::OperationTimes;
pub use crate::reserved::*;

expose! {
    pub trait CauseExt for Cause {
        #[must_use]
        fn record(self) -> Option<u64>;
    }
}

expose! {
    pub trait JournalExt<R> for Journal<R>
    where [R: Recorder + ?Sized]
    {
        fn set_focus(&mut self, focus: Focus);
        fn focus(&self) -> Focus;
        fn is_whole(&self) -> bool;
        fn note_correction(&mut self, time: Time, peer: Peer, what: &dyn Fn() -> What);
        fn note_timer(
            &mut self,
            time: Time,
            peer: Peer,
            cause: Cause,
            timer: &impl Describe,
        ) -> Cause;
        fn note_local(
            &mut self,
            time: Time,
            peer: Peer,
            cause: Cause,
            kind: fn(Described) -> What,
            local: &impl Describe,
        ) -> Cause;
        fn skip(&mut self, records: u64) -> Cause;
        fn is_new_version(&mut self, peer: Peer, version: u64) -> bool;
        fn note_operation(&mut self, time: Time, peer: Peer, operation: Operation);
        fn take_operation_times(&mut self) -> OperationTimes;
        fn note_role(&mut self, time: Time, peer: Peer, role: Option<&'static str>);
        fn note_sent<M: Describe>(
            &mut self,
            packet: &PacketView<'_, M>,
            codec: Option<&dyn Codec<Message = M>>,
            cause: Cause,
        ) -> Cause;
        fn note_received(&mut self, packet: &PacketView<'_, impl Describe>, cause: Cause) -> Cause;
    }
}

expose! {
    pub trait TotalsExt for Totals {
        fn correct(&mut self, kind: MessageKind, bytes: i64);
    }
}
