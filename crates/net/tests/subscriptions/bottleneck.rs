//! Publications through a router whose rate no transport reports, as on the LAN.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join;
use peerglass_net::subscriptions::Publication;
use peerglass_net::testing::Packet;
use test_support::sized;

use super::{DATAGRAM, SECOND, Scene};

/// The bytes of the IP and UDP headers.
const HEADERS: usize = 28;
/// The interval at which the router delivers.
const STEP: Duration = Duration::from_micros(500);
const LENGTH: usize = 2_000;

/// The publisher's link, with a drop-tail queue that holds one round trip.
#[derive(Debug, Default)]
struct Router {
    rate: u32,
    round_trip: Duration,
    /// The time at which the last frame finishes transmitting.
    free: Duration,
    /// The frames in flight, each with its arrival time.
    frames: VecDeque<(Duration, Packet)>,
}

impl Router {
    fn take(&mut self, packet: &Packet) {
        if self.free <= packet.time + self.round_trip {
            let bytes = (packet.bytes.len() + HEADERS) as u32;
            self.free = self.free.max(packet.time) + SECOND * bytes / self.rate;
            let arrival = self.free + self.round_trip / 2;
            self.frames.push_back((arrival, packet.clone()));
        }
    }
}

/// Returns the fraction of the link that the bodies of stored publications fill, from the first
/// call until the last is read. Publishes as many as the link carries in `seconds`.
fn share(rate: u32, round_trip: Duration, seconds: usize) -> f64 {
    let mut scene = Scene::on(1, DATAGRAM, round_trip);
    let (_bob, all) = scene.subscriber("bob", ">");
    let publisher = scene.publisher.clone();
    let router = Arc::new(Mutex::new(Router {
        rate,
        round_trip,
        ..Router::default()
    }));
    let shared = Arc::clone(&router);
    scene.world.drop_if(move |packet| {
        let is_routed = packet.from == "publisher";
        if is_routed {
            shared.lock().unwrap().take(packet);
        }
        is_routed
    });
    let count = seconds * rate as usize / LENGTH;
    let start = scene.world.now();
    let publishing = async {
        for _ in 0..count {
            let publication = Publication::new("t", vec![0; LENGTH]).wait(None);
            publisher.publish_with(publication).await.unwrap();
        }
    };
    let reading = async {
        for _ in 0..count {
            all.next().await.unwrap().accept();
        }
    };
    let mut both = join(publishing, reading).boxed_local();
    while scene.world.run_within(STEP, &mut both).is_none() {
        let now = scene.world.now();
        let mut router = router.lock().unwrap();
        assert!(now < SECOND * 100);
        while let Some((_, packet)) = router.frames.pop_front_if(|it| it.0 <= now) {
            scene.world.inject(&packet);
        }
    }
    seconds as f64 / (scene.world.now() - start).as_secs_f64()
}

#[test]
fn short_stored_publications_fill_four_fifths_of_a_link_of_unknown_rate_in_long_tier() {
    let all = [(500_000, 50), (2_500_000, 10), (2_500_000, 50)];
    for (rate, millis) in &all[..sized(1, all.len())] {
        let share = share(*rate, Duration::from_millis(*millis), 6);
        println!("{rate} B/s, {millis} ms: {share:.2} of the link");
        assert!(share > 0.8, "{rate} B/s, {millis} ms: {share}");
    }
}
