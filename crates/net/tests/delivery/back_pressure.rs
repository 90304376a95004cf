//! The real driver with a transport that takes frames only when the test lets it.

use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use peerglass_net::subscriptions::{Publication, Subscribe};
use peerglass_net::transports::Hub;
use peerglass_net::{Address, Message, Net, Priority, Settings, Signal, Transport, TransportInfo};

use crate::support::{introduce, next_message, send};

#[derive(Clone, Default)]
struct Valve(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The number of frames that the transport still accepts. A refusal resets it to `refill`.
    room: usize,
    refill: usize,
    waker: Option<Waker>,
}

impl Valve {
    fn set(&self, frames: usize) {
        let state = &mut *self.0.lock().unwrap();
        state.room = frames;
        state.waker.take().into_iter().for_each(Waker::wake);
    }
}

struct Throttled(Box<dyn Transport>, Valve);

impl Transport for Throttled {
    fn about(&self) -> TransportInfo {
        self.0.about()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Signal> {
        self.0.poll(cx)
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let state = &mut *self.1.0.lock().unwrap();
        state.waker = Some(cx.waker().clone());
        if state.room > 0 {
            return Poll::Ready(());
        }
        state.room = state.refill;
        Poll::Pending
    }

    fn send(&mut self, to: &Address, frame: Vec<u8>) -> Result<(), String> {
        let room = &mut self.1.0.lock().unwrap().room;
        *room = room.checked_sub(1).expect("a frame was sent without room");
        self.0.send(to, frame)
    }
}

/// Starts alice, whose first transport has a valve, and bob.
async fn pair(folder: &tempfile::TempDir) -> (Net, Net, Valve) {
    let hub = Hub::default();
    let valve = Valve::default();
    valve.set(usize::MAX);
    let alice = Settings::new(folder.path().join("alice"))
        .carrier(Throttled(Box::new(hub.plug()), valve.clone()));
    let bob = Settings::new(folder.path().join("bob")).carrier(hub.plug());
    let (alice, bob) = (alice.start().await.unwrap(), bob.start().await.unwrap());
    introduce(&alice, &bob);
    send(&alice, &bob, "hello").await;
    assert_eq!(next_message(&bob).await.topic(), "");
    (alice, bob, valve)
}

#[tokio::test]
async fn frames_wait_above_a_full_transport_and_leave_by_priority() {
    let folder = tempfile::tempdir().unwrap();
    let (alice, bob, valve) = pair(&folder).await;
    valve.set(0);
    let bulk = |number| (format!("{number:02}"), Priority::Bulk);
    for (topic, priority) in (0..30)
        .map(bulk)
        .chain([("fire".to_owned(), Priority::Urgent)])
    {
        let message = Message::from("text").topic(topic).priority(priority);
        alice.send(bob.key(), message).await.unwrap();
    }
    valve.set(usize::MAX);
    let mut topics = Vec::new();
    for _ in 0..31 {
        topics.push(next_message(&bob).await.topic().to_owned());
    }
    let urgent = topics.iter().position(|topic| topic == "fire").unwrap();
    topics.remove(urgent);
    assert!(urgent <= 1 && topics.is_sorted(), "{urgent} {topics:?}");
}

/// A subscriber discards a publication that a later one has overtaken.
#[tokio::test]
async fn transient_publications_keep_their_order_whenever_a_transport_refuses_a_frame() {
    let folder = tempfile::tempdir().unwrap();
    let (alice, bob, valve) = pair(&folder).await;
    let news = bob.subscribe(Subscribe::new(">")).await.unwrap();
    let publication = |length| Publication::new("news", vec![0; length]).transient();
    alice.publish_with(publication(20_000)).await.unwrap();
    news.next().await.unwrap();
    valve.0.lock().unwrap().refill = usize::MAX;
    // The first refusal starts the queue. The second is of a frame that the queue has released.
    for _ in 0..2 {
        alice.people().await.unwrap();
        valve.set(0);
        // The driver finds these together, and each is a batch of its own.
        let lengths = [20_000, 6_000, 19_000, 5_999];
        for length in lengths {
            assert_eq!(alice.publish_now(&mut publication(length)), Some(1));
        }
        for length in lengths {
            assert_eq!(news.next().await.unwrap().payload().body().len(), length);
        }
    }
}

#[tokio::test]
async fn a_transport_that_has_been_full_still_carries_the_goodbye() {
    let folder = tempfile::tempdir().unwrap();
    let (alice, bob, valve) = pair(&folder).await;
    valve.set(0);
    let mut sent = alice.send(bob.key(), "text").await.unwrap();
    alice.people().await.unwrap();
    valve.set(usize::MAX);
    sent.delivered().await.unwrap();
    alice.close().await;
    // The driver takes calls before frames, so the goodbye may follow the first call.
    bob.people().await.unwrap();
    assert_eq!(bob.broadcast("news", "text").await.unwrap(), 0);
}

/// An urgent message waits for all that the transport has accepted and not transmitted.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_congested_websocket_holds_few_bytes_that_priorities_cannot_overtake() {
    use std::future::poll_fn;
    use std::time::Duration;

    let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let to = format!("ws://{}", server.local_addr().unwrap()).into();
    let mut web = peerglass_net::transports::WebSocket::new();
    web.send(&to, vec![0]).unwrap();
    let (stream, _) = server.accept().await.unwrap();
    let link = tokio_tungstenite::accept_async(stream).await.unwrap();
    while !matches!(poll_fn(|cx| web.poll(cx)).await, Signal::Places(_)) {}

    // A slow machine can only end this loop with fewer bytes.
    let frame = web.frame_size(Some(&to)).unwrap();
    let mut accepted = 0;
    let blocked = Duration::from_millis(300);
    while let Ok(()) = tokio::time::timeout(blocked, poll_fn(|cx| web.poll_ready(cx))).await {
        web.send(&to, vec![0; frame]).unwrap();
        accepted += frame;
    }
    let arrived = link.get_ref().peek(&mut vec![0; accepted]).await.unwrap();
    // The queue has grown with what the receiver's buffer took at full speed.
    let held = accepted - arrived;
    let allowed = (16 << 10) + accepted / 8;
    assert!(held < allowed, "{held} of {accepted} bytes");
    assert_eq!(web.frame_size(Some(&"another".into())), Some(frame));
}
