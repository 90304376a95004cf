//! Sessions across broken connections, outages and restarts, and beside another transport.
//!
//! The outage is brief by default. This one outlasts the session:
//!
//! ```sh
//! PEERGLASS_OUTAGE_SECS=200 cargo test -p peerglass-net --test net covert::sessions::an_outage
//! ```

use std::task::Poll;

use peerglass_net::Address;
use peerglass_net::testing::Conformance;
use peerglass_net::transports::Hub;
use serde_json::json;

use super::*;

#[tokio::test]
async fn the_covert_transport_conforms() {
    let site = Site::new().await;
    conform(&site, WebSocket::new()).await;
}

pub(super) async fn conform(site: &Site, client: WebSocket) {
    let listener = site.listener().await;
    let covert = site.covert("bob");
    let address = covert.join(&site.issue("bob")).unwrap();
    let suite = Conformance::default().address(&address).timeout(LIMIT);
    suite.run(client.covert(&covert), listener).await.unwrap();
}

/// A bare transport, so that no layer above retransmits or deduplicates.
struct End {
    transport: WebSocket,
    other: Option<Address>,
    sent: Vec<Vec<u8>>,
    arrived: Vec<Vec<u8>>,
}

impl End {
    fn new(transport: WebSocket, other: Option<Address>) -> Self {
        Self {
            transport,
            other,
            sent: Vec::new(),
            arrived: Vec::new(),
        }
    }

    fn send(&mut self) {
        for size in [0, 100, 1_200, 20_000] {
            let mut frame = self.sent.len().to_be_bytes().to_vec();
            frame.extend(vec![b'x'; size]);
            self.sent.push(frame.clone());
            let to = self.other.as_ref().unwrap();
            self.transport.send(to, frame).unwrap();
        }
    }
}

/// Waits until each end has as many frames as the other has sent.
async fn settle(ends: &mut [End; 2]) {
    let settled = poll_fn(|cx| {
        for end in &mut *ends {
            while let Poll::Ready(signal) = end.transport.poll(cx) {
                if let Signal::Frame { from, frame } = signal {
                    assert_eq!(*end.other.get_or_insert(from.clone()), from);
                    end.arrived.push(frame.into());
                }
            }
        }
        let has_all = |at: usize| ends[at].arrived.len() >= ends[1 - at].sent.len();
        match has_all(0) && has_all(1) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    });
    in_time("all frames", settled).await;
}

#[tokio::test]
async fn cut_connections_lose_and_duplicate_no_frame() {
    let site = Site::new().await;
    survive_cuts(&site, WebSocket::new(), &[&site.relay; 3]).await;
}

/// Has each of `cutters` in turn drop frames in flight and cut the connection.
pub(super) async fn survive_cuts(site: &Site, client: WebSocket, cutters: &[&Relay]) {
    let listener = site.listener().await;
    let covert = site.covert("bob");
    let address = covert.join(&site.issue("bob")).unwrap();
    let client = End::new(client.covert(&covert), Some(address));
    let mut ends = [client, End::new(listener, None)];
    ends[0].send();
    settle(&mut ends).await;
    let before = site.relay.taps().len();
    for relay in cutters {
        let cut = relay.drop_and_cut();
        ends.iter_mut().for_each(End::send);
        cut.await;
        ends.iter_mut().for_each(End::send);
        settle(&mut ends).await;
    }
    assert!(site.relay.taps().len() >= before + cutters.len());
    let [client, listener] = ends;
    assert!(client.arrived == listener.sent && listener.arrived == client.sent);
}

#[tokio::test]
async fn an_outage_and_restarts_of_both_sides_need_no_new_line() {
    let site = Site::new().await;
    let listener = site.listener().await;
    let address = listener.listens();
    let carol = site.settings("carol").carrier(listener);
    let carol = carol.strangers(Strangers::Welcome).start().await.unwrap();
    let (bob, line) = (site.user("bob").await, site.issue("bob"));
    connect(&bob, &line).await;
    deliver(&bob, &carol, "before").await;

    site.relay.forward_to(None);
    let redial = site.relay.next_tap();
    site.relay.cut();
    redial.await;
    let mut sent = carol.send(bob.key(), "during the outage").await.unwrap();
    if let Ok(seconds) = std::env::var("PEERGLASS_OUTAGE_SECS") {
        let outage = Duration::from_secs(seconds.parse().unwrap());
        assert!(carol.timeout(outage, sent.delivered()).await.is_err());
    }
    site.relay.forward_to(address);
    assert_eq!(receive(&bob).await, b"during the outage");

    carol.close().await;
    let carol = site.operator().await;
    deliver(&carol, &bob, "the listener has restarted").await;
    bob.close().await;
    let bob = site.user("bob").await;
    deliver(&carol, &bob, "the user has restarted").await;
    deliver(&bob, &carol, "after").await;
}

#[tokio::test]
async fn a_line_in_the_settings_connects_contacts_that_have_no_address() {
    let site = Site::new().await;
    let carol = site.operator().await;
    let keys = json!({"websocket": {"access": site.issue("bob")}});
    let bob = site.settings("bob").arguments(&keys.to_string()).unwrap();
    let bob = bob.start().await.unwrap();
    assert_eq!(bob.transports().await.unwrap().len(), 1);
    bob.add(carol.card());
    deliver(&bob, &carol, "hello").await;
}

#[tokio::test]
async fn the_next_transport_takes_over_from_a_preferred_covert_one() {
    let site = Site::new().await;
    let hub = Hub::default();
    let carol = site.settings("carol").carrier(site.listener().await);
    let carol = carol.carrier(hub.plug()).strangers(Strangers::Welcome);
    let bob = site.settings("bob").carriers(["websocket"]).unwrap();
    let carol = carol.in_order().start().await.unwrap();
    let bob = bob.carrier(hub.plug()).in_order().start().await.unwrap();
    connect(&bob, &site.issue("bob")).await;
    deliver(&bob, &carol, &"x".repeat(50_000)).await;
    let taps = site.relay.taps();
    let uploaded: usize = taps.iter().map(|tap| tap.streams[0].len()).sum();
    assert!(uploaded > 10_000, "{uploaded}");

    site.relay.forward_to(None);
    let cut = site.relay.drop_and_cut();
    bob.send(carol.key(), "first").await.unwrap();
    cut.await;
    assert_eq!(receive(&carol).await, b"first");
    deliver(&bob, &carol, "second").await;
}
