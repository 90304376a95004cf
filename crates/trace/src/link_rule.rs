//! [`LinkRule`]: the text with which the simulator records a fault on links.

use crate::Ranges;

/// "cut from {p0} to {p1-p4}", which ends in " is over" when the fault does.
#[derive(Clone, Debug)]
pub(crate) struct LinkRule<'a> {
    /// The text without its ending, which is the same in both records of a fault.
    pub(crate) text: &'a str,
    pub(crate) is_over: bool,
    /// What happens to messages: "cut", "loss of 0.1".
    pub(crate) effect: &'a str,
    /// The senders and the receivers, as written and parsed. The first release gave only their
    /// numbers.
    pub(crate) sides: Option<[(&'a str, Ranges); 2]>,
}

impl<'a> LinkRule<'a> {
    pub(crate) fn parse(detail: &'a str) -> Self {
        let text = detail.strip_suffix(" is over").unwrap_or(detail);
        let (effect, sides) = text.split_once(" from ").unwrap_or((text, ""));
        let side = |side: &'a str| Some((side, side.parse().ok()?));
        let sides = sides.split_once(" to ");
        Self {
            text,
            is_over: text.len() < detail.len(),
            effect,
            sides: sides.and_then(|(from, to)| Some([side(from)?, side(to)?])),
        }
    }
}
