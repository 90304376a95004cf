//! Converts a counterexample of the model checker to an `[[order]]` that the simulator replays.
//! Each entry of the order is a [`Turn`]: one event at one peer.

use std::collections::BTreeMap;

use peerglass_check::internal::script::Act;
use peerglass_check::native::dice;
use peerglass_check::path::{Detail, What};
use peerglass_check::search::Exploration;
use peerglass_check::{Event, InjectedFault, Moment};
use peerglass_core::Peer;
use peerglass_core::internal::stored_text::TurnText;

use super::checked::{Checked, one_line};
use crate::scenario::order::{Happens, Turn};

/// Replays the next event of a run, and returns whether it has the same result as in the search.
pub(super) type Replayer<'a, Y> = &'a mut dyn FnMut(&Turn, &Moment<Y>) -> bool;

/// Returns whether the model checker could not replay this event. Python's `recheck` never passes
/// such a run.
#[must_use]
pub fn has_diverged(turn: &Turn) -> bool {
    TurnText::new(&turn.says).has_diverged()
}

/// Converts a run to a replayable order of events, each with a description.
pub(super) fn to_order<Y: Checked>(
    system: &Y,
    path: &[Moment<Y>],
    explored: &Exploration<Y>,
    replay: Replayer<'_, Y>,
) -> Vec<Turn> {
    let mut order = Vec::new();
    let mut global_events = explored.global_events.iter().peekable();
    let mut links = String::new();
    let mut has_diverged = false;
    let mut is_up = vec![false; system.peers()];
    // The messages from each sender to each receiver, oldest first, as `Turn::nth` counts them.
    let mut in_flight: BTreeMap<(usize, usize), Vec<&Y::Message>> = BTreeMap::new();
    for (moment, detail) in path.iter().zip(&explored.details) {
        while let Some((_, act)) = global_events.next_if(|(before, _)| *before == order.len()) {
            if let Act::Partition(partition) = act {
                links = partition.to_string();
            }
        }
        let me = moment.peer;
        let mut nth = None;
        let mut from = None;
        let (what, event) = match &moment.what {
            What::Start => {
                nth = Some(detail.outcome);
                (Happens::Up, Some(Event::Start))
            }
            What::Crash => (Happens::Crash, None),
            What::Ask(number) => (Happens::Ask, Some(Event::Ask(*number))),
            What::Timer(timer) => {
                nth = Some(detail.timer);
                (Happens::Timer, Some(Event::Timer(timer)))
            }
            What::Message { from: by, .. } if detail.is_unreachable => {
                from = Some(*by as u32);
                nth = in_flight.get(&(*by, me)).map(Vec::len);
                (Happens::Message, Some(Event::Start))
            }
            What::Message { from: by, message } => {
                from = Some(*by as u32);
                let link = in_flight.entry((*by, me)).or_default();
                nth = match detail.is_cut_off {
                    true => link.iter().rposition(|other| *other == message),
                    false => link.iter().position(|other| *other == message),
                };
                if let Some(nth) = nth.filter(|_| moment.surprise != Some(InjectedFault::Copied)) {
                    link.remove(nth);
                }
                let event = Event::Message { from: *by, message };
                match moment.surprise {
                    Some(InjectedFault::Lost) => (Happens::Loss, None),
                    Some(InjectedFault::Copied) => (Happens::Copy, Some(event)),
                    _ => (Happens::Message, Some(event)),
                }
            }
        };
        // `System::unreachable` gets no salt.
        let salt = u64::from(detail.salt) * u64::from(!detail.is_unreachable);
        let seed = |event| dice::<Y>(me, moment.before.as_ref(), &event) ^ salt;
        let mut turn = Turn {
            peer: me as u32,
            what,
            from,
            nth: nth.unwrap_or_default() as u64,
            dice: event.map_or(0, seed),
            says: describe(moment, detail, is_up[me], &links, system),
        };
        for (to, message) in &moment.sent {
            in_flight.entry((me, *to)).or_default().push(message);
        }
        let has_panicked = moment.after.as_ref().and_then(Y::panic).is_some();
        is_up[me] = (is_up[me] || what == Happens::Up) && what != Happens::Crash && !has_panicked;
        if !has_diverged && !replay(&turn, moment) {
            TurnText::mark_diverged(&mut turn.says);
            has_diverged = true;
        }
        order.push(turn);
    }
    order
}

/// Describes an event and the peer's reaction.
fn describe<Y: Checked>(
    moment: &Moment<Y>,
    detail: &Detail,
    is_up: bool,
    links: &str,
    system: &Y,
) -> String {
    let me = Peer(moment.peer as u32);
    let what = match &moment.what {
        // The peer restarts with its state.
        What::Start if detail.outcome > 0 => format!("{me} comes up with its memory"),
        What::Start => format!("{me} comes up"),
        What::Crash => format!("{me} crashes"),
        What::Ask(number) => {
            let request = system.request_text(moment.peer, *number);
            match is_up {
                true => format!("{me} gets the request {request}"),
                false => format!("{me} is down and misses the request {request}"),
            }
        }
        What::Message { from, .. } if detail.is_unreachable => match is_up {
            true => format!("{me} learns that p{from} is unreachable"),
            false => format!("{me} is down and misses the notice that p{from} is unreachable"),
        },
        What::Timer(timer) => format!("{me}'s timer fires: {}", one_line(timer)),
        What::Message { from, message } => {
            let from = Peer(*from as u32);
            let message = one_line(message);
            match moment.surprise {
                _ if detail.is_cut_off => TurnText::lost_in_crash(&message, from, me),
                _ if detail.is_partitioned => {
                    TurnText::lost_in_partition(&message, from, me, links)
                }
                Some(InjectedFault::Lost) => format!("{message} from {from} to {me} is lost"),
                _ if !is_up => format!("{message} from {from} is lost: {me} is down"),
                Some(InjectedFault::Copied) => {
                    format!("{me} gets {message} from {from}; a copy remains")
                }
                _ => format!("{me} gets {message} from {from}"),
            }
        }
    };
    let sent = moment.sent.iter().map(|(to, it)| (*to, one_line(it)));
    TurnText::print(what, sent, moment.told.iter().map(|it| one_line(it)))
}
