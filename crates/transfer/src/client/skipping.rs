//! Skips blocks that no source has.
//!
//! A fetch looks only a window ahead. If a sender has deleted some files of a folder, their wants
//! fill that window, and the intact files behind them are never requested. A fetch that skips
//! therefore keeps only a few refused wants open, and defers the others until its walk has ended.
//! Each retry then requests the deferred blocks again, so the fetch still completes if a source
//! appears.

use peerglass_store::Cid;

use super::{Client, Env, MIN_LOOK_AHEAD};
use crate::session::Session;
use crate::source::State;
use crate::want::{Want, Wants};

/// The number of refused wants that stay open. A source that gets such a block sends it unasked.
const MAX_REFUSED: usize = MIN_LOOK_AHEAD / 2;

impl Client {
    /// Defers `cid` if all sources have refused it and enough other refused wants are open.
    pub(super) fn skip_if_refused(&mut self, number: u32, cid: Cid, env: &mut Env<'_, '_>) {
        let Some(session) = self.sessions.get_mut(&number).filter(|it| it.skips) else {
            return;
        };
        let refused = |cid: &&Cid| (self.wants.get(cid)).is_some_and(|it| is_refused(it, session));
        let surplus = || self.wants.waiting().filter(refused).nth(MAX_REFUSED);
        let is_surplus = refused(&&cid) && surplus().is_some();
        if !is_surplus || !session.walk.defer(cid) {
            return;
        }
        session.open -= 1;
        // A long run of deleted files must not time the fetch out before the intact ones.
        if !session.has_resumed {
            session.progressed(env.cx.now());
        }
        env.cx.step(session.operation(), |step| {
            step.named("skip").with("cid", cid.to_string())
        });
        self.release(number, &cid, env);
    }
}

/// Marks the sources that have refused all open wants, so that a timeout is reported as missing
/// blocks and not as a connection failure. `stuck` holds the wants of `session` for which no source
/// can be asked.
pub(super) fn note_refusals(session: &mut Session, stuck: &[Cid], wants: &Wants) {
    if !session.skips || stuck.is_empty() || stuck.len() < session.open {
        return;
    }
    for source in &mut session.sources {
        let mut open = stuck.iter().filter_map(|cid| wants.get(cid));
        if open.all(|want| want.tried.contains(&source.peer)) {
            source.misses = source.misses.max(1);
        }
    }
}

/// Returns whether every responsive source has sent DONT_HAVE for the block. A dead source is
/// revived with each retry, so waiting for it would stall the fetch. DONT_HAVEs from sources that
/// are still fetching are not sufficient on their own.
fn is_refused(want: &Want, session: &Session) -> bool {
    let confirmed = || {
        session
            .active_sources()
            .filter(|source| source.state == State::Confirmed)
    };
    want.fetches.contains(&session.number)
        && want.asked.is_none()
        && confirmed().any(|source| !source.is_fetching())
        && confirmed().all(|it| {
            want.tried.contains(&it.peer) || it.is_fetching() && !want.sent_to.contains(&it.peer)
        })
}
