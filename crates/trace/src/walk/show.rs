//! A [`Walk`] as text, for a student to read beside the paper.
//!
//! ```text
//! p12 kad#7, from 3.204000 s
//!   +0.000 s  begin job=get value target=3fa0b1c2… key=3fa0b1c2…
//!               shortlist  unasked: p4, p9
//!   +0.000 s  query peer=p4 distance=00ab…
//!               GET_VALUE to p4, 71 B: answered after 0.093 s
//!   +0.093 s  answer peer=p4 closer=2
//!               shortlist  new: p31 (1), p8 (4)
//!   …
//!   +0.311 s  done job=get value hops=2 requests=3 failures=0 had_by=[p31]
//!               result     the value, which p31 had
//! cost: 0.311 s, 3 requests (3 answered, 0 lost), 213 bytes sent
//! key: …
//! ```
//!
//! A shortlist is shown in full once; after that, only the changes that the step does not state
//! itself. The steps of Raft and most other protocols are shown as sentences.

use core::fmt;

use peerglass_core::{Peer, Value};
use peerglass_record::line::Shortened;

use super::{Cost, Moment, Walk};
use crate::{Row, sentence};

/// The legend for an operation with a shortlist.
const LEGEND: &str = "
key: the shortlist holds the closest known peers, in order of distance
  unasked  known, but not queried yet
  asked    queried, and has not answered yet
  slow     so late that other peers are queried meanwhile
  failed   did not answer
  new      entered the shortlist, at the position in brackets
  out      displaced by closer peers
  closer   the number of peers that an answer names
  hops     1 if the closest peer found was known at the start, plus 1 for each referral to it";

impl fmt::Display for Walk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let began = self.began();
        let seconds = began.as_nanos() as f64 / 1e9;
        let name = Shortened(&self.operation);
        writeln!(f, "{} {name}, from {seconds:.6} s", self.peer)?;
        let mut shown = Shortlist::default();
        for moment in &self.moments {
            match moment {
                Moment::Step(row) => {
                    let after = moment.time().since(began).as_secs_f64();
                    writeln!(f, "  +{after:.3} s  {}", step_text(row))?;
                    shown.put_changes(f, row)?;
                    shown.put_result(f, row)?;
                }
                Moment::Request { sent, fate } => {
                    let name = Shortened(sent.name.as_deref().unwrap_or_default());
                    let to = sent.other.unwrap_or(sent.peer);
                    let bytes = sent.bytes.unwrap_or_default();
                    writeln!(f, "              {name} to {to}, {bytes} B: {fate}")?;
                }
            }
        }
        let Cost {
            time,
            requests,
            answered,
            lost,
            bytes,
        } = self.cost();
        let time = time.as_secs_f64();
        write!(f, "cost: {time:.3} s")?;
        if requests > 0 {
            let noun = if requests == 1 { "request" } else { "requests" };
            write!(
                f,
                ", {requests} {noun} ({answered} answered, {lost} lost), {bytes} bytes sent"
            )?;
        }
        if !shown.candidates.is_empty() {
            return f.write_str(LEGEND);
        }
        // A lookup names each peer that it asks; a flood or a Raft election does not.
        write!(
            f,
            "\n      only requests that a step names are counted; `inspect --follow {}:{name}` shows the others",
            self.peer
        )
    }
}

/// Formats a step as a sentence. Kademlia and transfers keep their fields, which hold more than a
/// sentence does: distances, CIDs, estimates.
fn step_text(row: &Row) -> String {
    let keeps_fields = matches!(row.protocol.as_deref(), Some("kad" | "transfer"));
    let sentence = sentence::explained(row).filter(|_| !keeps_fields);
    sentence.unwrap_or_else(|| row.words(&["shortlist", "states"]).to_string())
}

/// The candidates of a lookup as far as they have been shown.
#[derive(Default)]
struct Shortlist {
    /// Each candidate, with the letter of its state.
    candidates: Vec<(Peer, char)>,
}

impl Shortlist {
    /// Writes a step's changes to the shortlist, or the whole list the first time.
    fn put_changes(&mut self, f: &mut fmt::Formatter<'_>, row: &Row) -> fmt::Result {
        let step_peer = match row.field("peer") {
            Some(Value::Peer(peer)) => Some(*peer),
            _ => None,
        };
        let now = candidates(row);
        if now.is_empty() {
            // A query has its own step, so this change is not written.
            let asked = self.candidates.iter_mut();
            let asked = asked.filter(|(peer, state)| Some(*peer) == step_peer && *state == 'h');
            asked.for_each(|(_, state)| *state = 'w');
            return Ok(());
        }
        let before = std::mem::replace(&mut self.candidates, now);
        let state_before = |peer: Peer| before.iter().find(|(known, _)| *known == peer);
        let mut changes: Vec<(&str, Vec<String>)> = Vec::new();
        let mut change = |what: &'static str, peer: String| match changes
            .iter_mut()
            .find(|(known, _)| *known == what)
        {
            Some((_, peers)) => peers.push(peer),
            None => changes.push((what, vec![peer])),
        };
        for ((peer, state), place) in self.candidates.iter().zip(1..) {
            match state_before(*peer) {
                None if before.is_empty() => change(state_name(*state), peer.to_string()),
                None => change("new", format!("{peer} ({place})")),
                Some((_, known)) if known == state || Some(*peer) == step_peer => {}
                Some(_) => change(state_name(*state), peer.to_string()),
            }
        }
        for (peer, _) in &before {
            if self.candidates.iter().all(|(known, _)| known != peer) {
                change("out", peer.to_string());
            }
        }
        if changes.is_empty() {
            return Ok(());
        }
        let changes = changes.iter();
        let changes = changes.map(|(what, peers)| format!("{what}: {}", peers.join(", ")));
        let changes = changes.collect::<Vec<_>>().join("; ");
        writeln!(f, "              shortlist  {changes}")
    }

    /// Writes the result of a lookup, once it is done.
    fn put_result(&self, f: &mut fmt::Formatter<'_>, row: &Row) -> fmt::Result {
        if row.name.as_deref() != Some("done") || self.candidates.is_empty() {
            return Ok(());
        }
        let answered = self.candidates.iter().filter(|(_, state)| *state == 'a');
        let answered: Vec<Peer> = answered.map(|(peer, _)| *peer).collect();
        let holders = peers(row, "had_by");
        let providers = peers(row, "found");
        let has_nothing = holders.iter().chain(&providers).all(Vec::is_empty);
        let result = match (holders, providers) {
            _ if has_nothing && answered.is_empty() => "nobody answered".to_owned(),
            (Some(holders), _) if holders.is_empty() => "nobody had the value".to_owned(),
            (Some(holders), _) => format!("the value, which {} had", list(&holders)),
            (_, Some(found)) if found.is_empty() => "no provider was found".to_owned(),
            (_, Some(found)) => format!("providers: {}", list(&found)),
            _ => format!("the nearest that answered: {}", list(&answered)),
        };
        writeln!(f, "              result     {result}")
    }
}

fn list(peers: &[Peer]) -> String {
    let peers: Vec<String> = peers.iter().map(Peer::to_string).collect();
    peers.join(", ")
}

/// Returns the candidates that a step lists, with their states.
fn candidates(row: &Row) -> Vec<(Peer, char)> {
    match (peers(row, "shortlist"), row.field("states")) {
        (Some(peers), Some(Value::Text(states))) => peers.into_iter().zip(states.chars()).collect(),
        _ => Vec::new(),
    }
}

/// Returns the peers in a field, if it is a list.
fn peers(row: &Row, field: &str) -> Option<Vec<Peer>> {
    let Some(Value::List(list)) = row.field(field) else {
        return None;
    };
    let peers = list.iter().filter_map(|value| match value {
        Value::Peer(peer) => Some(*peer),
        _ => None,
    });
    Some(peers.collect())
}

/// Returns the name of a candidate's state, given its letter in a shortlist.
fn state_name(letter: char) -> &'static str {
    sentence::candidate_state(letter).unwrap_or("?")
}

#[cfg(test)]
mod tests {
    use peerglass_core::Time;

    use super::*;

    fn step(seq: u64, name: &str, fields: &[(&str, Value)]) -> Row {
        let fields = fields.iter();
        let fields = fields.map(|(name, value)| ((*name).to_owned(), value.clone()));
        Row {
            seq,
            time: Time::from_millis(1000 + seq * 10),
            peer: Peer(1),
            kind: "step".to_owned(),
            name: Some(name.to_owned()),
            operation: Some("kad#7".to_owned()),
            fields: fields.collect(),
            ..Row::default()
        }
    }

    fn shortlist(peers: &[u32], states: &str) -> [(&'static str, Value); 2] {
        let list = peers.iter().map(|peer| Value::Peer(Peer(*peer))).collect();
        [
            ("shortlist", Value::List(list)),
            ("states", Value::Text(states.to_owned())),
        ]
    }

    /// Returns the text of a lookup whose last step has these extra fields.
    fn rendered(more: &[(&str, Value)]) -> String {
        let peer = ("peer", Value::Peer(Peer(4)));
        let answer = [std::slice::from_ref(&peer), &shortlist(&[31, 4], "ha")[..]].concat();
        let done = [&shortlist(&[31, 4], "ha")[..], more].concat();
        let mut walk = Walk::new(Peer(1), "kad#7");
        for row in [
            step(0, "begin", &shortlist(&[4, 9], "hh")),
            step(1, "query", &[peer]),
            step(10, "answer", &answer),
            step(11, "done", &done),
        ] {
            assert!(walk.add(&row));
        }
        walk.to_string()
    }

    #[test]
    fn a_shortlist_is_shown_once_and_then_what_changes() {
        let nearest = rendered(&[]);
        let expected = "p1 kad#7, from 1.000000 s
  +0.000 s  begin
              shortlist  unasked: p4, p9
  +0.010 s  query peer=p4
  +0.100 s  answer peer=p4
              shortlist  new: p31 (1); out: p9
  +0.110 s  done
              result     the nearest that answered: p4
cost: 0.110 s
key: ";
        assert!(nearest.starts_with(expected), "{nearest}");
    }

    #[test]
    fn the_result_names_the_holders() {
        let list = |peers: &[u32]| {
            let peers = peers.iter().map(|peer| Value::Peer(Peer(*peer)));
            Value::List(peers.collect())
        };
        for (field, holders, result) in [
            ("had_by", &[7, 8][..], "the value, which p7, p8 had"),
            ("had_by", &[], "nobody had the value"),
            ("found", &[7], "providers: p7"),
            ("found", &[], "no provider was found"),
        ] {
            let rendered = rendered(&[(field, list(holders))]);
            assert!(
                rendered.contains(&format!("result     {result}\n")),
                "{rendered}"
            );
        }
    }
}
