//! Query forwarding: each hop sends the query to a closer peer, until it knows none.

use peerglass_core::{Cx, Key, Peer};

use super::wire::MAX_LIST_LEN;
use super::{Config, Message, Question, Recursive, Timer};
use crate::position::Position;

/// The number of closest peers in a response, unless `copies` is larger.
const CLOSEST_PEERS: usize = 8;

/// A packet that its receiver has not acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) to: Peer,
    /// The query as it was before this hop, or `None` for a ping.
    question: Option<Question>,
}

impl Sent {
    pub(super) fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        visit(self.to);
        if let Some(question) = &self.question {
            visit(question.asker);
            question.passed.iter().copied().for_each(visit);
        }
    }
}

impl Recursive {
    /// Returns the known providers of an item.
    pub(super) fn providers(&self, thing: Key, cx: &Cx<'_, Self>) -> Vec<Peer> {
        if self.provided.has(thing) {
            return vec![cx.me()];
        }
        self.index.providers(thing, MAX_LIST_LEN)
    }

    /// Handles an incoming query: answers it or forwards it.
    pub(super) fn on_query(&mut self, question: Question, cx: &mut Cx<'_, Self>) {
        if question.finds {
            let mut known = self.providers(question.key, cx);
            known.retain(|holder| *holder != question.asker);
            if !known.is_empty() {
                return self.answer(&question, known, Vec::new(), cx);
            }
        }
        self.forward(question, cx);
    }

    /// Forwards a query to the next hop, or answers the initiator if there is none.
    pub(super) fn forward(&mut self, mut question: Question, cx: &mut Cx<'_, Self>) {
        let me = cx.me();
        let position = Position::of(cx);
        let key = question.key;
        let copies = (cx.config().copies as usize).min(MAX_LIST_LEN);
        let mut except = vec![question.asker];
        let mut next = self.table.nearer(key, &except, position);
        if next.is_none() && question.asker == me && !question.finds {
            // The initiator knows no closer peer, as when it looks up its own key. Its close
            // contacts know each other and lack the same peers, so start at a random contact to
            // take a different route.
            let known: Vec<Peer> = self.table.responsive().collect();
            next = cx.rng().pick(&known).copied();
        }
        if question.passed.is_empty()
            && let Some(next) = next
        {
            return self.send(next, Some(question), cx);
        }
        if !question.finds {
            let near = self
                .table
                .closest_peers(key, copies.max(CLOSEST_PEERS), position);
            return self.answer(&question, Vec::new(), near, cx);
        }
        // This peer is among the closest to the key. Those that joined after the announcement lack
        // the record, so try up to `copies` of them.
        if !question.passed.contains(&me) {
            question.passed.push(me);
        }
        except.extend(&question.passed);
        let next = self.table.nearest(key, &except, position);
        match next.filter(|_| question.passed.len() < copies) {
            Some(next) => self.send(next, Some(question), cx),
            None => self.answer(&question, Vec::new(), Vec::new(), cx),
        }
    }

    fn answer(
        &mut self,
        question: &Question,
        holders: Vec<Peer>,
        near: Vec<Peer>,
        cx: &mut Cx<'_, Self>,
    ) {
        let Question {
            asker,
            lookup,
            finds,
            hops,
            ..
        } = *question;
        if asker == cx.me() {
            return self.on_answer(lookup, hops, holders, near, cx);
        }
        let answer = Message::Answer {
            lookup,
            finds,
            hops,
            holders,
            near,
        };
        cx.send(asker, answer);
    }

    /// Sends a query, or a ping if `question` is `None`, and starts the acknowledgement timer.
    pub(super) fn send(&mut self, to: Peer, question: Option<Question>, cx: &mut Cx<'_, Self>) {
        let Config {
            packets, timeout, ..
        } = *cx.config();
        self.packets = self.packets.wrapping_add(1);
        let packet = self.packets;
        let message = match question.clone() {
            None => Message::Ping { packet },
            Some(mut question) => {
                self.trace_query(&question, to, cx);
                question.hops = question.hops.saturating_add(1);
                Message::Question { packet, question }
            }
        };
        cx.send(to, message);
        if self.sent.len() < packets as usize {
            self.sent.insert(packet, Sent { to, question });
            cx.wake_in(timeout, Timer::Late { packet });
        }
    }

    /// Reroutes the query of an unacknowledged packet.
    pub(super) fn reroute(&mut self, sent: Sent, cx: &mut Cx<'_, Self>) {
        if let Some(question) = sent.question {
            self.forward(question, cx);
        }
    }
}
