//! The signals of a swarm, which Bitswap lacks. They travel as values of existing fields, to which
//! other implementations attach no meaning.

use core::ops::Range;
use core::time::Duration;

use crate::Want;

/// The priorities of a member's wants. Kubo counts down from 2^31, and Helia uses 1.
const MEMBER: Range<i32> = 1 << 29..1 << 30;
/// The priorities that report an upload time, in milliseconds. On the wire, a cancel without a
/// priority has the default, 1.
const UPLOAD_TIMES: Range<i32> = 2..MEMBER.start;
/// The reserved value of `pendingBytes` that marks a busy message.
const BUSY: u32 = i32::MAX.unsigned_abs();

/// The meaning of a want's priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    None,
    /// In a want: its sender is a member of a swarm, and can wait for an offer.
    Member,
    /// In a cancel: the block has arrived from the receiver of this message.
    Received,
    /// In a cancel: its sender takes this long to upload 1 MiB.
    UploadTime(Duration),
}

impl Signal {
    pub(crate) fn of(want: &Want) -> Self {
        match (want.cancel, want.priority) {
            (false, priority) if MEMBER.contains(&priority) => Self::Member,
            (true, priority) if MEMBER.contains(&priority) => Self::Received,
            (true, millis) if UPLOAD_TIMES.contains(&millis) => {
                Self::UploadTime(Duration::from_millis(millis.unsigned_abs().into()))
            }
            _ => Self::None,
        }
    }

    /// Returns the priority of a want after `sent` others. Priorities decrease with each want, so
    /// that blocks come in the order of the wants.
    pub(crate) fn want_priority(self, sent: u32) -> i32 {
        let highest = match self {
            Self::Member => MEMBER.end - 1,
            _ => i32::MAX,
        };
        highest - (sent % MEMBER.len() as u32) as i32
    }

    /// Returns the priority that encodes this signal in a cancel, or 0 if there is none.
    pub(crate) fn cancel_priority(self) -> i32 {
        match self {
            Self::Received => MEMBER.start,
            Self::UploadTime(time) => {
                let millis = i32::try_from(time.as_millis()).ok();
                millis.filter(|it| UPLOAD_TIMES.contains(it)).unwrap_or(0)
            }
            Self::None | Self::Member => 0,
        }
    }
}

/// The meaning of a message's `pendingBytes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    /// The bytes of blocks that are queued for the receiver.
    Queued(u64),
    /// Members compete for the sender's uplink. A HAVE in the message is an offer, and a DONT_HAVE
    /// means "wait for an offer".
    Busy,
}

impl Load {
    pub(crate) fn pending_bytes(self) -> u32 {
        match self {
            Self::Queued(bytes) => bytes.min(u64::from(BUSY) - 1) as u32,
            Self::Busy => BUSY,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WantKind;
    use crate::tests::leaf;

    #[test]
    fn signals_have_the_values_of_earlier_releases() {
        let second = Signal::UploadTime(Duration::from_secs(1));
        let cases = [
            (Signal::None, false, i32::MAX - 1),
            (Signal::Member, false, (1 << 30) - 2),
            (Signal::None, true, 0),
            (Signal::Received, true, 1 << 29),
            (second, true, 1000),
        ];
        for (signal, cancel, priority) in cases {
            let encoded = match cancel {
                true => signal.cancel_priority(),
                false => signal.want_priority(1),
            };
            let want = Want {
                cid: leaf(0),
                priority,
                kind: WantKind::Block,
                cancel,
                send_dont_have: false,
            };
            assert_eq!((encoded, Signal::of(&want)), (priority, signal));
        }
        assert_eq!(Load::Busy.pending_bytes(), (1 << 31) - 1);
    }

    #[test]
    fn values_out_of_range_do_not_become_other_signals() {
        assert_eq!(Signal::UploadTime(Duration::MAX).cancel_priority(), 0);
        assert_eq!(Load::Queued(u64::MAX).pending_bytes(), BUSY - 1);
    }
}
