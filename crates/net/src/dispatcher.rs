//! [`Dispatcher`]: turns calls into commands for a
//! [`Mail`](peerglass_mail::Mail), and its events into replies. The real and the simulated driver
//! both use one per peer, so an application cannot tell them apart.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use peerglass_mail::endpoint::{self, Headers, Priority, Reply, Request, Tag};
use peerglass_mail::internal::flow::{self, Outgoing};
use peerglass_mail::internal::subscriptions;
use peerglass_mail::{Card, Command, Contact, Event, Id, PublicKey, State, Unanswered, Unsent};
use tokio::sync::{mpsc, oneshot, watch};

use crate::failure::DialFailure;
use crate::log::{TARGET, trace};
use crate::message::{Incoming, Message, Question, Received, ReceivedBroadcast, Stranger, id_of};
use crate::net::Answer;
use crate::payload::Payload;
use crate::subscriptions::{Batches, Taken};
use crate::topics::{Kind, Queues};

/// The maximum length of [`Dispatcher::first_lines`].
const MAX_FIRST_LINES: usize = 256;

/// The outcome of a request. A failure comes with the request's id, if it got one.
type Answered = Result<Answer, (Option<Id>, Unanswered)>;

/// The id of a queued message, and a receiver of its delivery state.
pub(crate) type Watched = (Id, watch::Receiver<State>);

/// A callback that takes the level of a log line, `warning` or `info`, and its text.
pub(crate) type LogHook = fn(&str, &str);

/// A call from the application to the driver.
#[derive(Debug)]
pub(crate) enum Call {
    Command(endpoint::Command),
    /// A request to a layer, and where its replies go.
    Request(Tag, Request, mpsc::UnboundedSender<Reply>),
    Send {
        to: PublicKey,
        message: Message,
        reply: oneshot::Sender<Result<Watched, Unsent>>,
    },
    /// A send that waits for room in the outbox.
    SendWaiting {
        /// The send's position in the wait queue. The lowest is admitted first.
        ticket: Tag,
        to: PublicKey,
        message: Message,
        timeout: Option<Duration>,
        reply: oneshot::Sender<Result<Watched, Unsent>>,
    },
    /// A request to another peer, and where its response goes.
    Exchange {
        to: PublicKey,
        request: crate::Request,
        reply: oneshot::Sender<Answered>,
    },
    Broadcast {
        topic: String,
        payload: Payload,
        reply: oneshot::Sender<usize>,
    },
    Contacts {
        reply: oneshot::Sender<Vec<Contact>>,
    },
    /// Wakes the caller after a while.
    Wake {
        after: Duration,
        reply: oneshot::Sender<()>,
    },
    /// Reads the clock.
    Now {
        reply: oneshot::Sender<Duration>,
    },
    /// Returns the peer's metrics.
    Metrics {
        reply: oneshot::Sender<String>,
    },
    /// Returns the anonymity set of each transport.
    AnonymitySets {
        reply: oneshot::Sender<Vec<Option<usize>>>,
    },
    /// Returns the reasons why a contact could not be dialled.
    Failures {
        who: PublicKey,
        reply: oneshot::Sender<Vec<DialFailure>>,
    },
    /// Another batch of transient publications is queued in `Batches`.
    Batch(Tag),
    /// Passes warnings and notices to this function too.
    OnLog(LogHook),
    /// Stops the peer.
    Stop,
}

impl From<Command> for Call {
    fn from(command: Command) -> Self {
        Self::Command(command.into())
    }
}

/// The application's ends of a dispatcher's channels.
pub(crate) struct AppChannels {
    pub(crate) calls: mpsc::UnboundedSender<Call>,
    pub(crate) queues: Arc<Queues>,
    pub(crate) batches: Arc<Batches>,
    /// The size limit of a request, in bytes.
    pub(crate) max_request: usize,
    pub(crate) card: watch::Receiver<Card>,
}

/// The request dispatcher, which matches events to the callers that wait for them.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    calls: mpsc::WeakUnboundedSender<Call>,
    /// Weak, because unread items hold `calls` and would keep the peer running.
    queues: Weak<Queues>,
    batches: Arc<Batches>,
    /// The batches that the endpoint has not sent yet.
    taken: BTreeMap<Tag, Taken>,
    on_log: Option<LogHook>,
    /// The levels and lines that the hook gets when it is set. That is possible only after the
    /// start, and after a member has joined its group, which takes calls and may cause warnings.
    first_lines: Vec<(&'static str, String)>,
    key: PublicKey,
    card: watch::Sender<Card>,
    /// The tag of the latest call. Waiting callers are kept by the tags of their calls.
    last_tag: u64,
    sends: BTreeMap<u64, oneshot::Sender<Result<Watched, Unsent>>>,
    requests: BTreeMap<u64, oneshot::Sender<Answered>>,
    /// Each caller gets the number of peers reached.
    broadcasts: BTreeMap<u64, oneshot::Sender<usize>>,
    contact_lists: BTreeMap<u64, oneshot::Sender<Vec<Contact>>>,
    replies: BTreeMap<Tag, mpsc::UnboundedSender<Reply>>,
    /// The delivery states of sent messages, by recipient and message ID.
    watched: BTreeMap<(PublicKey, Id), watch::Sender<State>>,
    /// The size of `watched` at which the messages without a handle are next removed.
    next_sweep: usize,
    /// Maps the old key of each replaced contact to its current key.
    replaced: BTreeMap<PublicKey, PublicKey>,
}

/// The action that a driver has to take for a call.
#[derive(Debug)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every call is the large variant"
)]
pub(crate) enum Action {
    Command(endpoint::Command),
    Wake(Duration, oneshot::Sender<()>),
    Now(oneshot::Sender<Duration>),
    Metrics(oneshot::Sender<String>),
    /// Reports the size of each transport's anonymity set, if known.
    AnonymitySets(oneshot::Sender<Vec<Option<usize>>>),
    /// Reports why this contact could not be dialled.
    Failures(PublicKey, oneshot::Sender<Vec<DialFailure>>),
    Nothing,
    Stop,
}

impl Dispatcher {
    /// Returns a new dispatcher, the receiver of its calls, and the application's ends.
    pub(crate) fn new(
        card: Card,
        max_request: usize,
    ) -> (Self, mpsc::UnboundedReceiver<Call>, AppChannels) {
        let (calls, call_receiver) = mpsc::unbounded_channel();
        let queues = Arc::default();
        let key = card.key;
        let (card, seen) = watch::channel(card);
        let batches = Arc::<Batches>::default();
        let dispatcher = Self {
            batches: Arc::clone(&batches),
            taken: BTreeMap::new(),
            on_log: None,
            first_lines: Vec::new(),
            calls: calls.downgrade(),
            queues: Arc::downgrade(&queues),
            key,
            card,
            last_tag: 0,
            sends: BTreeMap::new(),
            requests: BTreeMap::new(),
            broadcasts: BTreeMap::new(),
            contact_lists: BTreeMap::new(),
            replies: BTreeMap::new(),
            watched: BTreeMap::new(),
            next_sweep: 0,
            replaced: BTreeMap::new(),
        };
        let channels = AppChannels {
            calls,
            queues,
            batches,
            max_request: max_request.min(Payload::MAX_LEN),
            card: seen,
        };
        (dispatcher, call_receiver, channels)
    }

    /// Returns calls for the batches of transient publications that were queued after the stop.
    /// Their `publish` calls have already succeeded, so they must be sent or counted as dropped.
    pub(crate) fn last_batches(&self) -> Vec<Call> {
        let count = self.batches.stop() as Tag;
        (Tag::MAX - count..Tag::MAX).map(Call::Batch).collect()
    }

    /// Registers the caller that waits for the reply, and returns the action for the driver.
    pub(crate) fn handle(&mut self, call: Call) -> Action {
        self.last_tag += 1;
        let tag = self.last_tag;
        let (command, headers) = match call {
            Call::Command(endpoint::Command::Mail(Command::Replace { who, card }, _)) => {
                self.move_watchers(who, card.key);
                (Command::Replace { who, card }, Headers::default())
            }
            Call::Command(endpoint::Command::Mail(Command::Cancel { to, id }, _)) => {
                let to = self.replaced.get(&to).copied().unwrap_or(to);
                (Command::Cancel { to, id }, Headers::default())
            }
            Call::Command(command) => {
                if let endpoint::Command::Abandon(tag) = &command {
                    self.replies.remove(tag);
                }
                return Action::Command(command);
            }
            Call::Request(tag, request, replies) => {
                self.replies.insert(tag, replies);
                return Action::Command(endpoint::Command::Request(tag, request));
            }
            Call::Send { to, message, reply } => {
                self.sends.insert(tag, reply);
                let Message { draft, headers } = message;
                (Command::Send { tag, to, draft }, headers)
            }
            Call::SendWaiting {
                ticket,
                to,
                message: Message { draft, headers },
                timeout,
                reply,
            } => {
                self.sends.insert(tag, reply);
                let message = Box::new(Outgoing::new(tag, to, draft, headers));
                let send = flow::Command::Send {
                    ticket,
                    message,
                    timeout,
                };
                return Action::Command(endpoint::Command::Flow(send));
            }
            Call::Exchange { to, request, reply } => {
                self.requests.insert(tag, reply);
                let (body, mut headers) = request.payload.into_parts(request.priority);
                headers.is_private = request.is_private;
                let command = Command::Ask {
                    tag,
                    to,
                    topic: request.topic,
                    body,
                    patience: request.timeout,
                    is_repeatable: request.is_repeatable,
                };
                (command, headers)
            }
            Call::Broadcast {
                topic,
                payload,
                reply,
            } => {
                self.broadcasts.insert(tag, reply);
                let (body, headers) = payload.into_parts(Priority::Normal);
                (Command::Cast { tag, topic, body }, headers)
            }
            Call::Contacts { reply } => {
                self.contact_lists.insert(tag, reply);
                (Command::People { tag }, Headers::default())
            }
            Call::Wake { after, reply } => return Action::Wake(after, reply),
            Call::Now { reply } => return Action::Now(reply),
            Call::Metrics { reply } => return Action::Metrics(reply),
            Call::AnonymitySets { reply } => return Action::AnonymitySets(reply),
            Call::Failures { who, reply } => return Action::Failures(who, reply),
            Call::Batch(tag) => {
                let Some((publish, taken)) = self.batches.take() else {
                    return Action::Nothing;
                };
                self.taken.insert(tag, taken);
                let request = subscriptions::Request::Publish(publish).into();
                return Action::Command(endpoint::Command::Request(tag, request));
            }
            Call::OnLog(hook) => {
                self.on_log = Some(hook);
                for (level, text) in self.first_lines.drain(..) {
                    hook(level, &text);
                }
                return Action::Nothing;
            }
            Call::Stop => return Action::Stop,
        };
        Action::Command(endpoint::Command::Mail(command, headers))
    }

    /// Delivers an event to the caller that waits for it, if that caller is still waiting.
    pub(crate) fn on_event(&mut self, event: endpoint::Event) {
        match event {
            endpoint::Event::Mail(event, headers) => self.on_mail_event(event, headers),
            endpoint::Event::Reply(
                _,
                Reply::Subscriptions(subscriptions::Reply::Unmatched(from, topic)),
            ) => self.check_unmatched(from, &topic),
            endpoint::Event::Reply(tag, mut reply) => {
                if let Reply::Subscriptions(subscriptions::Reply::Message(letter, _)) = &mut reply {
                    // The subscriber loads the body from the headers; until then it can be paged
                    // out.
                    letter.body = Bytes::new();
                }
                if let Some(replies) = self.replies.get(&tag) {
                    let _ = replies.send(reply);
                } else if let Reply::Subscriptions(subscriptions::Reply::Published(result)) = reply
                    && let Some(batch) = self.taken.remove(&tag)
                {
                    self.batches.finish(&batch, result.unwrap_or(0));
                }
            }
            endpoint::Event::Warning(text) => {
                tracing::warn!(target: TARGET, peer = %self.key.short(), "{text}");
                self.call_hook("warning", text);
            }
            endpoint::Event::Notice(text) => {
                tracing::info!(target: TARGET, peer = %self.key.short(), "{text}");
                self.call_hook("info", text);
            }
            _ => {}
        }
    }

    fn call_hook(&mut self, level: &'static str, text: String) {
        if let Some(hook) = self.on_log {
            hook(level, &text);
        } else if (self.last_tag == 0 || level == "warning")
            && self.first_lines.len() < MAX_FIRST_LINES
        {
            self.first_lines.push((level, text));
        }
    }

    /// Warns if the application has a handler for a publication that has reached no subscriber.
    fn check_unmatched(&mut self, from: PublicKey, topic: &str) {
        if (self.queues.upgrade()).is_some_and(|it| it.note_unmatched(topic)) {
            self.on_event(endpoint::Event::Warning(format!(
                "a publication of {} to {topic:?} has reached no subscriber, and this peer's \
                 handler gets only what is sent: `subscribe` to the topic, or use `send`",
                from.short()
            )));
        }
    }

    fn on_mail_event(&mut self, event: Event, headers: Headers) {
        trace(self.key, &event, &headers);
        match event {
            Event::Card(card) => drop(self.card.send(card)),
            Event::Queued { tag, to, id, state } => self.queued(tag, (to, id), state),
            Event::Refused { tag, why } => answer(&mut self.sends, tag, Err(why)),
            Event::Progress { to, id, state } => self.progress((to, id), state),
            Event::Answered { tag, answer: body } => {
                let outcome = match body {
                    Ok(body) => Ok(Answer {
                        id: id_of(&headers),
                        payload: Payload::from_parts(body, headers.content_type),
                    }),
                    Err(why) => Err((headers.id, why)),
                };
                answer(&mut self.requests, tag, outcome);
            }
            Event::Told { tag, reached } => answer(&mut self.broadcasts, tag, reached),
            Event::People { tag, people } => answer(&mut self.contact_lists, tag, people),
            Event::Letter(letter) => {
                if let Some(calls) = self.calls.upgrade() {
                    // A restored message arrives before the application has set up its readers.
                    if !letter.is_again {
                        self.check_reader(Kind::Message, &letter.topic, headers.has_subscriber);
                    }
                    self.enqueue(Incoming::Message(Received::new(calls, letter, headers)));
                }
            }
            Event::Asked {
                number,
                from,
                topic,
                body,
            } => {
                if let Some(calls) = self.calls.upgrade() {
                    self.check_reader(Kind::Request, &topic, headers.has_subscriber);
                    let request = Question::new(calls, number, from, topic, body, headers);
                    self.enqueue(Incoming::Request(request));
                }
            }
            Event::Heard { from, topic, body } => {
                self.check_reader(Kind::Broadcast, &topic, headers.has_subscriber);
                let broadcast = ReceivedBroadcast::new(from, topic, body, headers);
                self.enqueue(Incoming::Broadcast(broadcast));
            }
            Event::Stranger {
                card,
                has_written,
                namesake,
            } => {
                self.enqueue(Incoming::Stranger(Stranger {
                    card,
                    has_written,
                    namesake,
                }));
            }
        }
    }

    /// Moves the watchers of messages to `old` over to the contact's new key.
    fn move_watchers(&mut self, old: PublicKey, new: PublicKey) {
        let current_key = |to| if to == old { new } else { to };
        let watched = std::mem::take(&mut self.watched).into_iter();
        self.watched = watched
            .map(|((to, id), state)| ((current_key(to), id), state))
            .collect();
        self.replaced
            .values_mut()
            .for_each(|to| *to = current_key(*to));
        self.replaced.insert(old, new);
    }

    /// Answers the caller of `send` with the message's id and a receiver of its delivery state.
    fn queued(&mut self, tag: u64, key: (PublicKey, Id), state: State) {
        if self.watched.len() >= self.next_sweep {
            self.watched.retain(|_, sender| !sender.is_closed());
            self.next_sweep = 2 * self.watched.len();
        }
        let watched = self.watched.entry(key);
        let sender = watched.or_insert_with(|| watch::channel(state).0);
        let receiver = sender.subscribe();
        answer(&mut self.sends, tag, Ok((key.1, receiver)));
        if state.is_final() {
            self.watched.remove(&key);
        }
    }

    /// Passes a new delivery state to a message's watchers. An expired or cancelled message stays
    /// watched, because it may still be acknowledged.
    fn progress(&mut self, key: (PublicKey, Id), state: State) {
        if let Some(sender) = self.watched.get(&key)
            && (sender.send(state).is_err() || state == State::Delivered)
        {
            self.watched.remove(&key);
        }
    }

    /// Reports an item for whose topic the application has only another kind of reader.
    fn check_reader(&self, kind: Kind, topic: &str, has_subscriber: bool) {
        if let Some((queues, calls)) = self.queues.upgrade().zip(self.calls.upgrade())
            && queues.is_misdirected(kind, topic, has_subscriber)
        {
            let request = subscriptions::Request::Misdirected(topic.to_owned()).into();
            // A peer that has stopped has no metrics.
            let _ = calls.send(Call::Command(endpoint::Command::Request(Tag::MAX, request)));
        }
    }

    /// Queues an item for the application. If the application has ended, messages are redelivered
    /// at the next start.
    fn enqueue(&self, item: Incoming) {
        let kind = match self.queues.upgrade().and_then(|queues| queues.push(item)) {
            Some(Incoming::Request(request)) => {
                request.refuse("the application has too many unread requests: try again later");
                "request"
            }
            Some(Incoming::Broadcast(broadcast)) => {
                let id = broadcast.id();
                tracing::info!(target: TARGET, %id, "broadcast dropped: too many are unread");
                "broadcast"
            }
            Some(Incoming::Stranger(_)) => "stranger",
            _ => return,
        };
        if let Some(calls) = self.calls.upgrade() {
            // A peer that has stopped has no metrics.
            let _ = calls.send(Call::Command(endpoint::Command::Overflow(kind)));
        }
    }
}

impl Drop for Dispatcher {
    fn drop(&mut self) {
        if let Some(queues) = self.queues.upgrade() {
            queues.close();
        }
    }
}

fn answer<T>(waiting: &mut BTreeMap<u64, oneshot::Sender<T>>, tag: u64, answer: T) {
    if let Some(reply) = waiting.remove(&tag) {
        // The caller may have stopped waiting.
        let _ = reply.send(answer);
    }
}
