//! Sentences that are stored in records and counterexamples, and that code reads back.
//!
//! A record describes a fault or a violation in text, and replays, topologies and invariants
//! interpret that text. Recorded runs must stay readable, so the wording cannot change. Each
//! sentence has one type here, which prints and parses it. User-facing text is defined elsewhere.

use core::fmt::{self, Display};
use core::time::Duration;

use crate::Peer;

/// The prefix of the reason for a crash that a panic has caused.
pub const PANIC: &str = "panic: ";

/// A link fault: "cut from {p0} to {p1-p4}". The suffix " is over" marks the end of the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkText<Effect, Side> {
    /// The effect on messages: "cut", "loss of 0.1".
    pub effect: Effect,
    /// The senders and the receivers. The first release recorded only their counts.
    pub sides: Option<[Side; 2]>,
    /// `true` if the record ends the fault.
    pub is_over: bool,
}

const OVER: &str = " is over";

impl<'a> LinkText<&'a str, &'a str> {
    /// Parses a fault's detail. Text without "from … to …" is returned as `effect`, with no
    /// `sides`.
    #[must_use]
    pub fn parse(detail: &'a str) -> Self {
        let text = detail.strip_suffix(OVER).unwrap_or(detail);
        let parts = text.split_once(" from ");
        let parts = parts.and_then(|(effect, sides)| Some((effect, sides.split_once(" to ")?)));
        Self {
            effect: parts.map_or(text, |(effect, _)| effect),
            sides: parts.map(|(_, sides)| sides.into()),
            is_over: text.len() < detail.len(),
        }
    }
}

impl<Effect: Display, Side: Display> Display for LinkText<Effect, Side> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.effect)?;
        if let Some([from, to]) = &self.sides {
            write!(f, " from {from} to {to}")?;
        }
        f.write_str(if self.is_over { OVER } else { "" })
    }
}

/// A fault of one peer, or its end.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum PeerText<'a> {
    /// The peer restarts without its saved state.
    Wiped,
    /// The peer is paused for this long.
    Paused(Duration),
    /// The peer is no longer slow.
    FullSpeed,
    /// The peer's clock jumps and drifts. Two zeros end the fault.
    Clock {
        /// The jump in nanoseconds.
        skew: i64,
        /// The drift in parts per million.
        drift: f64,
    },
    /// The peer's access links revert to the scenario's settings.
    OwnAccess,
    /// The peer's last write is undone.
    LostWrite,
    /// The peer turns Byzantine, with the behaviour of this name.
    Byzantine(&'a str),
    /// The peer is no longer Byzantine.
    Honest,
}

const FIXED: [(PeerText<'static>, &str); 5] = [
    (PeerText::Wiped, "it comes up again with nothing"),
    (PeerText::FullSpeed, "it is as fast as ever"),
    (PeerText::OwnAccess, "its access links are its own again"),
    (PeerText::LostWrite, "the last write is lost"),
    (PeerText::Honest, "it is honest again"),
];
const PAUSED: &str = "it stands still for ";
const CLOCK: [&str; 3] = ["its clock jumps by ", " ns and drifts by ", " ppm"];
const BYZANTINE: &str = ": its effects are changed from now on";

impl<'a> PeerText<'a> {
    /// Parses a fault's detail, or returns `None` if it is none of these.
    #[must_use]
    pub fn parse(detail: &'a str) -> Option<Self> {
        if let Some(behaviour) = detail.strip_suffix(BYZANTINE) {
            return Some(Self::Byzantine(behaviour));
        }
        if let Some(lasting) = detail.strip_prefix(PAUSED) {
            return duration(lasting).map(Self::Paused);
        }
        if let Some(rest) = detail.strip_prefix(CLOCK[0]) {
            let (skew, drift) = rest.strip_suffix(CLOCK[2])?.split_once(CLOCK[1])?;
            let (skew, drift) = (skew.parse().ok()?, drift.parse().ok()?);
            return Some(Self::Clock { skew, drift });
        }
        let fixed = FIXED.into_iter().find(|(_, text)| *text == detail);
        fixed.map(|(fault, _)| fault)
    }
}

impl Display for PeerText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [jumps, drifts, unit] = CLOCK;
        match self {
            Self::Paused(lasting) => write!(f, "{PAUSED}{lasting:?}"),
            Self::Clock { skew, drift } => write!(f, "{jumps}{skew}{drifts}{drift}{unit}"),
            Self::Byzantine(behaviour) => write!(f, "{behaviour}{BYZANTINE}"),
            fixed => {
                let found = FIXED.into_iter().find(|(fault, _)| fault == fixed);
                f.write_str(found.ok_or(fmt::Error)?.1)
            }
        }
    }
}

/// Parses a duration in its `Debug` form, such as `1.5s` or `300ms`.
fn duration(text: &str) -> Option<Duration> {
    let units = [("ns", 1e9), ("µs", 1e6), ("ms", 1e3), ("s", 1.0)];
    let seconds = units.into_iter().find_map(|(unit, per_second)| {
        Some(text.strip_suffix(unit)?.parse::<f64>().ok()? / per_second)
    })?;
    (0.0..1e12)
        .contains(&seconds)
        .then(|| Duration::from_secs_f64(seconds))
}

/// The start of the line in which a consistency checker names an operation that fits no valid
/// order: "✕ ask 3: p1 read(x) → 2". Here the operation's label is "ask 3" (request 3), and its
/// process is p1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Impossible<Operation>(pub Operation);

const CROSS: &str = "✕ ";

impl Impossible<()> {
    /// Returns the label and the process of the operation that `line` names, if it is such a line.
    #[must_use]
    pub fn parse(line: &str) -> Option<(&str, &str)> {
        let (label, rest) = line.trim_start().strip_prefix(CROSS)?.split_once(": ")?;
        Some((label, rest.split(' ').next()?))
    }
}

impl<Operation: Display> Display for Impossible<Operation> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{CROSS}{}", self.0)
    }
}

/// What an interceptor did to a message: "PING to p1 is delayed by 50ms".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InterceptedText {
    Dropped,
    Delayed(Duration),
    Duplicated,
    Impaired,
}

impl InterceptedText {
    /// Returns the action in one word.
    #[must_use]
    pub fn action(self) -> &'static str {
        match self {
            Self::Dropped => "dropped",
            Self::Delayed(_) => "delayed",
            Self::Duplicated => "duplicated",
            Self::Impaired => "impaired",
        }
    }

    /// Returns the detail of the fault.
    #[must_use]
    pub fn print(self, message: &str, to: Peer) -> String {
        let action = self.action();
        match self {
            Self::Delayed(delay) => format!("{message} to {to} is {action} by {delay:?}"),
            _ => format!("{message} to {to} is {action}"),
        }
    }

    /// Parses a fault's detail.
    #[must_use]
    pub fn parse(detail: &str) -> Option<Self> {
        let (_, action) = detail.rsplit_once(" is ")?;
        if let Some(delay) = action.strip_prefix("delayed by ") {
            return duration(delay).map(Self::Delayed);
        }
        let others = [Self::Dropped, Self::Duplicated, Self::Impaired];
        others.into_iter().find(|it| it.action() == action)
    }
}

/// A message that a Byzantine peer has altered: "VOTE to p1: is forged".
#[non_exhaustive]
pub struct AlteredText;

impl AlteredText {
    /// Returns the detail of the fault.
    pub fn print(message: &str, to: Peer, how: impl Display) -> String {
        format!("{message} to {to}: {how}")
    }

    /// Returns the message with its receiver, and how it was altered.
    #[must_use]
    pub fn parse(detail: &str) -> Option<(&str, &str)> {
        detail.split_once(": ")
    }
}

/// A timer that was fired before its deadline: "a timer fires 50ms early".
#[non_exhaustive]
pub struct EarlyText;

impl EarlyText {
    /// Returns the detail of the fault.
    #[must_use]
    pub fn print(early: Duration) -> String {
        format!("a timer fires {early:.0?} early")
    }

    /// Returns how early the timer fired, as it was printed.
    #[must_use]
    pub fn parse(detail: &str) -> Option<&str> {
        detail
            .strip_prefix("a timer fires ")?
            .strip_suffix(" early")
    }
}

/// A new connection of a real node: "dialled /ip4/10.0.0.1/tcp/1 of 12D3KooW".
#[non_exhaustive]
pub struct LinkUpText;

impl LinkUpText {
    /// Returns the detail of the record.
    pub fn print(direction: &str, address: impl Display, id: impl Display) -> String {
        format!("{direction} {address} of {id}")
    }

    /// Returns the id of the other peer, which may also end its address.
    #[must_use]
    pub fn parse(detail: &str) -> Option<&str> {
        let after = |mark| detail.rsplit_once(mark).map(|(_, id)| id);
        after(" of ")
            .or_else(|| after("/p2p/"))
            .filter(|id| !id.is_empty() && id.chars().all(|c| c.is_ascii_alphanumeric()))
    }
}

/// An event in a counterexample, with the peer's reaction: "p0 comes up: sends PING to p1".
///
/// An `[[order]]` has no keys for the facts below, and its released type cannot gain a field.
pub struct TurnText<'a>(&'a str);

const LOST_IN_CRASH: &str = " is lost with its sender";
const PARTITIONED: &str = " is lost in a partition";
const DIVERGES: &str = "; the replay diverges here";
const SENDS: &str = " sends ";
const RECEIVER: &str = " to p";
const REPORTS: &str = " reports ";

impl<'a> TurnText<'a> {
    /// Describes a loss that is part of the sender's crash.
    #[must_use]
    pub fn lost_in_crash(message: &str, from: Peer, to: Peer) -> String {
        format!("{message} from {from} to {to}{LOST_IN_CRASH}")
    }

    /// Describes a loss that is part of the partition of `links`.
    #[must_use]
    pub fn lost_in_partition(message: &str, from: Peer, to: Peer, links: &str) -> String {
        format!("{message} from {from} to {to}{PARTITIONED} {links}")
    }

    /// Appends to `event` the messages sent, each with its receiver, and the events emitted.
    pub fn print(
        event: String,
        sent: impl IntoIterator<Item = (usize, String)>,
        emitted: impl IntoIterator<Item = String>,
    ) -> String {
        let sent = (sent.into_iter()).map(|(to, it)| format!("{SENDS}{it}{RECEIVER}{to}"));
        let emitted = emitted.into_iter().map(|it| format!("{REPORTS}{it}"));
        match &Vec::from_iter(sent.chain(emitted))[..] {
            [] => event,
            effects => format!("{event}:{}", effects.join(",")),
        }
    }

    /// Marks the first event that a replay does not repeat exactly.
    pub fn mark_diverged(text: &mut String) {
        text.push_str(DIVERGES);
    }

    /// Wraps a stored description.
    #[must_use]
    pub fn new(text: &'a str) -> Self {
        Self(text)
    }

    /// Returns whether the model checker could not replay the event.
    #[must_use]
    pub fn has_diverged(&self) -> bool {
        self.0.ends_with(DIVERGES)
    }

    /// Returns whether the event is a loss in a crash or a partition, and so no separate fault.
    #[must_use]
    pub fn is_part_of_fault(&self) -> bool {
        self.0.ends_with(LOST_IN_CRASH) || self.0.contains(PARTITIONED)
    }

    /// Returns the name and the receiver of each message sent.
    #[must_use]
    pub fn sends(&self) -> Vec<(&'a str, u32)> {
        Vec::from_iter(self.0.split(SENDS).skip(1).filter_map(|text| {
            let (message, to) = text.split(REPORTS).next()?.rsplit_once(RECEIVER)?;
            let to: u32 = to.trim_end_matches(',').parse().ok()?;
            Some((message.split(' ').next()?, to))
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interventions_and_connections_keep_their_stored_wording() {
        let delay = Duration::from_millis(50);
        for (action, text) in [
            (InterceptedText::Dropped, "A to p1 is dropped"),
            (
                InterceptedText::Delayed(delay),
                "A to p1 is delayed by 50ms",
            ),
            (InterceptedText::Duplicated, "A to p1 is duplicated"),
            (InterceptedText::Impaired, "A to p1 is impaired"),
        ] {
            assert_eq!(action.print("A", Peer(1)), text);
            assert_eq!(InterceptedText::parse(text), Some(action));
        }
        let text = AlteredText::print("A", Peer(1), "b: c");
        assert_eq!(text, "A to p1: b: c");
        assert_eq!(AlteredText::parse(&text), Some(("A to p1", "b: c")));
        let text = EarlyText::print(delay);
        assert_eq!(text, "a timer fires 50ms early");
        assert_eq!(EarlyText::parse(&text), Some("50ms"));
        let text = LinkUpText::print("dialled", "/memory/1", "12D3");
        assert_eq!(text, "dialled /memory/1 of 12D3");
        assert_eq!(LinkUpText::parse(&text), Some("12D3"));
    }

    #[test]
    fn turns_keep_their_stored_wording() {
        let sent = [(1, "A n=1".to_owned()), (2, "B".to_owned())];
        let mut text = TurnText::print("up".to_owned(), sent, ["C to p3".to_owned()]);
        assert_eq!(
            text,
            "up: sends A n=1 to p1, sends B to p2, reports C to p3"
        );
        let turn = TurnText::new(&text);
        assert_eq!(turn.sends(), [("A", 1), ("B", 2)]);
        assert!(!turn.has_diverged() && !turn.is_part_of_fault());
        TurnText::mark_diverged(&mut text);
        assert!(text.ends_with("p3; the replay diverges here"));
        assert!(TurnText::new(&text).has_diverged());

        let text = TurnText::lost_in_crash("A", Peer(0), Peer(1));
        assert_eq!(text, "A from p0 to p1 is lost with its sender");
        assert!(TurnText::new(&text).is_part_of_fault());
        let text = TurnText::lost_in_partition("A", Peer(0), Peer(1), "p0 | p1");
        assert_eq!(text, "A from p0 to p1 is lost in a partition p0 | p1");
        assert!(TurnText::new(&text).is_part_of_fault());
    }

    #[test]
    fn link_faults_keep_their_stored_wording() {
        let sides = Some(["{p0}", "all"]);
        let numbers = Some(["2 peers", "3 peers"]);
        for (text, effect, sides, is_over) in [
            ("cut from {p0} to all", "cut", sides, false),
            (
                "loss of 0.1 from {p0} to all is over",
                "loss of 0.1",
                sides,
                true,
            ),
            ("cut from 2 peers to 3 peers", "cut", numbers, false),
            ("far from home", "far from home", None, false),
        ] {
            let fault = LinkText {
                effect,
                sides,
                is_over,
            };
            assert_eq!(fault.to_string(), text);
            assert_eq!(LinkText::parse(text), fault);
        }
    }

    #[test]
    fn peer_faults_keep_their_stored_wording() {
        let (skew, drift) = (-1500, 2.5);
        for (fault, text) in [
            (PeerText::Wiped, "it comes up again with nothing"),
            (
                PeerText::Paused(Duration::from_millis(1500)),
                "it stands still for 1.5s",
            ),
            (
                PeerText::Paused(Duration::from_micros(300)),
                "it stands still for 300µs",
            ),
            (PeerText::FullSpeed, "it is as fast as ever"),
            (
                PeerText::Clock { skew, drift },
                "its clock jumps by -1500 ns and drifts by 2.5 ppm",
            ),
            (PeerText::OwnAccess, "its access links are its own again"),
            (PeerText::LostWrite, "the last write is lost"),
            (
                PeerText::Byzantine("a: b"),
                "a: b: its effects are changed from now on",
            ),
            (PeerText::Honest, "it is honest again"),
        ] {
            assert_eq!(fault.to_string(), text);
            assert_eq!(PeerText::parse(text), Some(fault));
        }
        for other in [
            "",
            "it goes down",
            "it stands still for -1s",
            "it stands still for NaNs",
        ] {
            assert_eq!(PeerText::parse(other), None);
        }
    }

    #[test]
    fn an_impossible_operation_is_found_in_its_line() {
        let line = format!("  {}, but …", Impossible("ask 3: p1 read(x) → 2"));
        assert_eq!(line, "  ✕ ask 3: p1 read(x) → 2, but …");
        assert_eq!(Impossible::parse(&line), Some(("ask 3", "p1")));
        assert_eq!(Impossible::parse("ask 3: p1 read(x) → 2"), None);
    }
}
