//! Cache prefetch hints.
//!
//! A simulation of many peers spends most of its time waiting for memory, because little of what an
//! event needs is still cached. The simulator therefore prefetches a few events ahead
//! ([`Protocol::prefetch`]), so that the cache misses overlap. A plain read is less effective,
//! because the processor soon stalls behind a pending load.

use crate::{Acquaintances, Peer, Protocol};

/// The event that [`Protocol::prefetch`] prepares for.
///
/// The simulator calls that some events ahead, when the state itself is in the cache. The protocol
/// prefetches what the state and the message point to, and does nothing else.
pub enum Ahead<'a, P: Protocol> {
    /// A message.
    Message {
        /// From whom.
        from: Peer,
        /// Which.
        message: &'a P::Message,
        /// What is known of peers.
        acquaintances: Acquaintances<'a>,
    },
    /// A timer, a command, or a peer that cannot be reached.
    Other,
}

/// What a cache holds is held in lines of so many bytes.
const LINE: usize = 64;

/// Prefetches `value` itself, not what it points to.
/// Nothing else happens, and nothing waits.
#[inline(always)]
pub fn prefetch<T: ?Sized>(value: &T) {
    let (start, bytes) = (core::ptr::from_ref(value).cast::<u8>(), size_of_val(value));
    if bytes > 0 {
        let mut offset = 0;
        while offset < bytes {
            line(start.wrapping_add(offset));
            offset += LINE;
        }
        // What does not begin with a line ends in one more.
        line(start.wrapping_add(bytes - 1));
    }
}

/// Has `LINES` lines of the cache brought in from where `value` begins, however long it is: for
/// values of which the beginning is needed, and for lists of about a known length, because to stop
/// at the end takes longer than to ask for a line too much.
#[inline(always)]
pub fn prefetch_lines<const LINES: usize, T: ?Sized>(value: &T) {
    let start = core::ptr::from_ref(value).cast::<u8>();
    (0..LINES).for_each(|i| line(start.wrapping_add(i * LINE)));
}

#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn line(at: *const u8) {
    use core::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: the instruction reads nothing that the program could see, and does nothing at
    // addresses that cannot be read.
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
