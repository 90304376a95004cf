//! The applications of the endurance tests. Every body is the number of its item.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{BUSY, DAY, SECOND, Traffic};
use crate::services::{Query, ServiceErrorKind};
use crate::subscriptions::{Subscribe, TopicErrorKind};
use crate::{AskError, Item, Message, Net, PublicKey, Question, Received, Redelivery, Unanswered};

pub(super) type Shared = Rc<RefCell<Seen>>;

/// The observations of the applications, across all their restarts.
#[derive(Default)]
pub(super) struct Seen {
    pub(super) nets: BTreeMap<&'static str, Net>,
    /// The messages and publications that must arrive.
    pub(super) sent: BTreeSet<usize>,
    /// The rejected messages that have not been redelivered yet.
    pub(super) rejected: BTreeSet<usize>,
    /// The received messages, in the order of their first arrival.
    pub(super) messages: Vec<usize>,
    /// The requests and calls whose handler has run.
    pub(super) runs: BTreeSet<usize>,
    pub(super) outcomes: BTreeMap<usize, Outcome>,
}

/// The outcome that a caller got.
#[derive(Debug)]
pub(super) enum Outcome {
    Answered,
    Refused,
    Unknown,
    /// The caller still waits, unless a crash has dropped it and thus this reference.
    Pending(std::rc::Weak<()>),
}

pub(super) async fn run(name: &str, net: Net, traffic: Traffic, seen: Shared) {
    let consume = async {
        if name == "receiver" && traffic == Traffic::Mixed {
            let options = Subscribe::new("count.*").durable("counter");
            let numbers = net.subscribe(options).await.unwrap();
            while let Some(message) = numbers.next().await {
                record_arrival(message, traffic, &seen)
                    .into_iter()
                    .for_each(Received::accept);
            }
        }
    };
    futures::future::join(receive(net.clone(), traffic, Rc::clone(&seen)), consume).await;
}

/// Answers requests at once, but accepts messages only after half a second without traffic, so that
/// the inbox fills.
async fn receive(net: Net, traffic: Traffic, seen: Shared) {
    let mut unaccepted = Vec::new();
    loop {
        let item = match unaccepted.is_empty() {
            true => Some(net.next().await),
            false => net.timeout(SECOND / 2, net.next()).await.ok(),
        };
        match item {
            Some(Some(Item::Message(message))) => {
                unaccepted.extend(record_arrival(message, traffic, &seen))
            }
            Some(Some(Item::Question(request))) => answer(request, &seen),
            Some(Some(_)) => {}
            Some(None) => return,
            None => unaccepted.drain(..).for_each(Received::accept),
        }
    }
}

/// Notes an arrival, and rejects some messages once. Returns the others.
fn record_arrival(message: Received, traffic: Traffic, seen: &Shared) -> Option<Received> {
    let number = number_in(message.body());
    let seen = &mut *seen.borrow_mut();
    let is_new = !seen.messages.contains(&number);
    assert!(is_new || message.is_again(), "message {number} came twice");
    seen.messages.extend(is_new.then_some(number));
    if traffic == Traffic::Mixed && is_new && number.is_multiple_of(7) {
        seen.rejected.insert(number);
        message.reject(&Redelivery::default());
        return None;
    }
    seen.rejected.remove(&number);
    Some(message)
}

pub(super) async fn send_waiting(
    net: Net,
    to: PublicKey,
    message: Message,
    number: usize,
    seen: Shared,
) {
    // The timeout expires after the daily check, but only just: the pending timers of a crashed
    // peer count towards the bound on timers.
    net.send_waiting(to, message, DAY + BUSY).await.unwrap();
    seen.borrow_mut().sent.insert(number);
}

pub(super) async fn publish(net: Net, message: Message, number: usize, seen: Shared) {
    match net.publish("count.up", message).await {
        Ok(_) => seen.borrow_mut().sent.extend([number]),
        Err(why) => assert_eq!(why.kind(), TopicErrorKind::Full, "{why}"),
    }
}

pub(super) async fn serve(net: Net, seen: Shared) {
    let mut server = net.serve("work", "1.0.0").await.unwrap();
    while let Ok(Some(call)) = net.timeout(BUSY, server.next()).await {
        answer(call, &seen);
    }
}

/// Answers a request. Two unacknowledged answers exceed the receiver's limit `Config::room`.
fn answer(request: Question, seen: &Shared) {
    let number = number_in(request.body());
    assert!(
        seen.borrow_mut().runs.insert(number),
        "request {number} ran twice"
    );
    request.answer(vec![0; 500]);
}

/// Makes a request or a call, and notes its outcome.
pub(super) async fn ask(net: Net, to: PublicKey, number: usize, seen: Shared) {
    let caller = Rc::new(());
    let pending = Outcome::Pending(Rc::downgrade(&caller));
    seen.borrow_mut().outcomes.insert(number, pending);
    let body = number.to_string();
    let outcome = if number.is_multiple_of(2) {
        match net.ask(to, "work", body, DAY * 365, false).await {
            Ok(_) => Outcome::Answered,
            Err(AskError::Unanswered(Unanswered::Refused(_))) => Outcome::Refused,
            Err(_) => Outcome::Unknown,
        }
    } else {
        let query = Query::new("work", "^1").unwrap().timeout(BUSY * 3);
        match net.call_with(&query, body).await {
            Ok(_) => Outcome::Answered,
            Err(why) if !why.may_have_run() => Outcome::Refused,
            Err(why) => {
                assert_eq!(why.kind(), ServiceErrorKind::NoAnswer, "{why}");
                Outcome::Unknown
            }
        }
    };
    seen.borrow_mut().outcomes.insert(number, outcome);
}

fn number_in(body: &[u8]) -> usize {
    str::from_utf8(body).unwrap().parse().unwrap()
}
