//! The guarantees of docs/groups.md.

mod absence;
mod hubs;
mod outsiders;
mod sockets;
mod topologies;

use std::cell::RefCell;
use std::time::Duration;

use peerglass_net::subscriptions::Subscriber;
use peerglass_net::{Config, Net, Tier, TransportInfo, World};

const SECOND: Duration = Duration::from_secs(1);
const LAN: &[&str] = &["lan"];
const WEB: &[&str] = &["websocket"];

/// Returns a world with a LAN, and with WebSockets whose round trip is 60 ms.
fn world(seed: u64) -> World {
    world_with(seed, Config::default())
}

fn world_with(seed: u64, config: Config) -> World {
    let websocket = TransportInfo {
        frame: 64 << 10,
        typical: Duration::from_millis(60),
        ..TransportInfo::new("websocket", Tier::Direct)
    };
    let transports = vec![TransportInfo::new("lan", Tier::Direct), websocket];
    let recorder = Box::new(peerglass_record::Off);
    let mut world = World::with(seed, transports, config, recorder);
    world.set_discovery("websocket", false);
    world
}

fn member(world: &mut World, name: &str, transports: &[&str]) -> Net {
    world.set_group(name, "family.key");
    world.open_on(name, transports)
}

/// Accepts the publications that have arrived, and returns their texts.
fn read(world: &mut World, subscriber: &Subscriber) -> Vec<String> {
    let mut texts = Vec::new();
    while let Some(Some(message)) = world.run_within(Duration::from_millis(1), subscriber.next()) {
        texts.push(message.text().unwrap().to_owned());
        message.accept();
    }
    texts
}

thread_local!(static WARNINGS: RefCell<Vec<String>> = RefCell::default());

fn collect_warnings(net: &Net) {
    net.on_log(|level, line| {
        WARNINGS.with_borrow_mut(|all| all.extend((level == "warning").then(|| line.to_owned())));
    });
}
