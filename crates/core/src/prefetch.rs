//! Cache prefetch hints.
//!
//! A simulation of many peers spends most of its time waiting for memory, because little of what an
//! event needs is still cached. The simulator therefore prefetches a few events ahead
//! ([`Protocol::prefetch`]), so that the cache misses overlap. A plain read is less effective,
//! because the processor soon stalls behind a pending load.

use crate::{Peer, PeerKeys, Protocol};

/// The event that [`Protocol::prefetch`] prepares for.
///
/// The simulator calls that method a few events ahead, when the peer's state is already cached. The
/// protocol prefetches what the state and the message point to, and does nothing else.
pub enum Ahead<'a, P: Protocol> {
    /// A message is about to arrive.
    Message {
        /// The sending peer.
        from: Peer,
        /// The message that will be delivered.
        message: &'a P::Message,
        /// The peer table.
        acquaintances: PeerKeys<'a>,
    },
    /// A timer, a command, or a peer that cannot be reached.
    Other,
}

/// The size of a cache line in bytes.
const LINE: usize = 64;

/// Prefetches `value` itself, not what it points to. The hint has no other effect and does not
/// block.
#[inline(always)]
pub fn prefetch<T: ?Sized>(value: &T) {
    let start = core::ptr::from_ref(value).cast::<u8>();
    let bytes = size_of_val(value);
    if bytes > 0 {
        let mut offset = 0;
        while offset < bytes {
            line(start.wrapping_add(offset));
            offset += LINE;
        }
        // An unaligned value may extend into one more line.
        line(start.wrapping_add(bytes - 1));
    }
}

/// Prefetches `LINES` cache lines from the start of `value`, whatever its size. Use it if only the
/// start is needed, or for a list of roughly known length, where checking for the end costs more
/// than an extra line.
#[inline(always)]
pub fn prefetch_lines<const LINES: usize, T: ?Sized>(value: &T) {
    let start = core::ptr::from_ref(value).cast::<u8>();
    (0..LINES).for_each(|i| line(start.wrapping_add(i * LINE)));
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn line(at: *const u8) {
    use core::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: a prefetch has no effect that the program can observe, and does not fault on an
    // invalid address.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(at.cast()) }
}

#[cfg(target_arch = "aarch64")]
#[inline(always)]
fn line(at: *const u8) {
    // SAFETY: as on x86-64.
    unsafe {
        core::arch::asm!("prfm pldl1keep, [{at}]", at = in(reg) at, options(nostack, preserves_flags, readonly))
    }
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
#[inline(always)]
fn line(_: *const u8) {}
