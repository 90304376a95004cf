//! Trust on first use, `max_peers` and discovery, in the simulator.

use std::task::{Context, Poll};
use std::time::Duration;

use peerglass_net::connect::{ConnectError, ErrorKind};
use peerglass_net::discovery::{Change, Discovery};
use peerglass_net::{
    Card, Config, Item, Net, PublicKey, Strangers, Tier, TransportFault, TransportInfo, World,
};
use peerglass_record::Off;

const ADDRESS: &str = "ws://127.0.0.1:8008";
const MINUTE: Duration = Duration::from_secs(60);

/// Returns a world with one transport that has no discovery, and Bob listening at [`ADDRESS`].
fn world(seed: u64, policy: Strangers) -> (World, Net, Net) {
    let transports = vec![TransportInfo::new("websocket", Tier::Direct)];
    let mut world = World::with(seed, transports, Config::default(), Box::new(Off));
    world.set_discovery("websocket", false);
    let (alice, bob) = (world.open("alice"), listen(&mut world, "bob", policy));
    (world, alice, bob)
}

fn listen(world: &mut World, name: &str, policy: Strangers) -> Net {
    let net = world.open(name);
    world.set_strangers(name, policy);
    world.listen(name, "websocket", ADDRESS);
    net
}

fn dial(world: &mut World, net: &Net, to: &str) -> Result<PublicKey, ConnectError> {
    world.run(net.dial(to)).unwrap()
}

fn contacts(world: &mut World, net: &Net) -> Vec<PublicKey> {
    let people = world.run(net.people()).unwrap().unwrap();
    people.iter().map(|person| person.card.key).collect()
}

#[test]
fn a_dial_succeeds_despite_loss_and_duplication() {
    for seed in test_support::seeds(0..5) {
        let (mut world, alice, bob) = world(seed, Strangers::Welcome);
        world.trouble("websocket", TransportFault::Loss(0.4), MINUTE * 9);
        world.trouble("websocket", TransportFault::Doubles(0.4), MINUTE * 9);
        let key = world.run(alice.dial_within(ADDRESS, MINUTE * 5)).unwrap();
        assert_eq!(key, Ok(bob.key()), "seed {seed}");
        let mut sent = world.run(alice.send(bob.key(), "hi")).unwrap().unwrap();
        assert_eq!(world.run(sent.delivered()), Ok(Ok(())), "seed {seed}");
    }
}

#[test]
fn a_dialled_peer_is_counted_at_once_and_is_no_stranger() {
    let (mut world, alice, bob) = world(1, Strangers::Welcome);
    assert_eq!(dial(&mut world, &alice, "127.0.0.1:8008"), Ok(bob.key()));
    assert_eq!(world.run(alice.broadcast("news", "hi")), Ok(Ok(1)));
    assert!(world.run_within(MINUTE * 3, alice.next()).is_none());
}

#[test]
fn a_changed_key_is_an_error_after_a_crash_until_the_pin_is_forgotten() {
    let (mut world, alice, bob) = world(1, Strangers::Welcome);
    dial(&mut world, &alice, ADDRESS).unwrap();
    world.crash("bob");
    let eve = listen(&mut world, "eve", Strangers::Welcome);
    let alice = world.open("alice");
    for spelling in [ADDRESS, "127.0.0.1:8008"] {
        let error = dial(&mut world, &alice, spelling).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::KeyChanged);
        let remedy = format!("forget(\"{spelling}\")");
        for part in [bob.key().short(), eve.key().short(), remedy] {
            assert!(error.to_string().contains(&part), "{error}");
        }
    }
    assert_eq!(contacts(&mut world, &alice), [bob.key()]);
    assert_eq!(world.run(alice.forget(ADDRESS)), Ok(Ok(true)));
    let alice = world.open("alice");
    assert_eq!(dial(&mut world, &alice, ADDRESS), Ok(eve.key()));
}

#[test]
fn replayed_cards_and_proofs_pin_nothing() {
    let (mut world, alice, bob) = world(1, Strangers::Welcome);
    let packets = world.capture();
    dial(&mut world, &alice, ADDRESS).unwrap();
    world.run_for(Duration::from_secs(1));
    let mut recorded = packets.take();
    recorded.retain(|packet| packet.from == "bob");
    assert!(recorded.iter().any(|packet| packet.kind == "PART"));
    alice.remove(bob.key());
    world.run(alice.forget(ADDRESS)).unwrap().unwrap();

    // Bob receives nothing any more, so only the replayed packets answer.
    world.drop_if(|packet| packet.to == "bob");
    let mut dialling = std::pin::pin!(alice.dial(ADDRESS));
    let error = loop {
        if let Some(result) = world.run_within(Duration::from_secs(2), &mut dialling) {
            break result.unwrap_err();
        }
        recorded.iter().for_each(|packet| world.inject(packet));
    };
    assert_eq!(error.kind(), ErrorKind::NotAccepted);
    assert_eq!(contacts(&mut world, &alice), []);
    assert_eq!(world.run(alice.forget(ADDRESS)), Ok(Ok(false)));
}

#[test]
fn a_listener_that_accepts_no_strangers_gives_a_clear_error() {
    for (policy, kind) in [
        (Strangers::Ask, ErrorKind::NotAccepted),
        (Strangers::Ignore, ErrorKind::Unreachable),
    ] {
        let (mut world, alice, bob) = world(1, policy);
        let error = dial(&mut world, &alice, ADDRESS).unwrap_err();
        assert_eq!(error.kind(), kind);
        assert!(error.to_string().contains("strangers"), "{error}");
        assert_eq!(contacts(&mut world, &alice), []);
        bob.add(alice.card());
        assert_eq!(dial(&mut world, &alice, ADDRESS), Ok(bob.key()));
    }
}

#[test]
fn cards_and_keys_are_dialled_too_and_a_friend_stays_one() {
    let (mut world, alice, bob) = world(1, Strangers::Welcome);
    world.run_for(Duration::from_secs(1));
    let key = bob.key().to_string();
    let card = bob.card().to_string();
    let error = dial(&mut world, &alice, &key).unwrap_err();
    assert!(error.to_string().contains("not a contact"), "{error}");
    assert_eq!(dial(&mut world, &alice, &card), Ok(bob.key()));
    alice.add_friend(bob.card());
    for to in [&*key, &*card, ADDRESS] {
        assert_eq!(dial(&mut world, &alice, to), Ok(bob.key()));
    }
    assert!(world.run(alice.people()).unwrap().unwrap()[0].is_friend);
    let own = world.address("alice", "websocket");
    let kinds = [&*own, "radio://7"].map(|to| dial(&mut world, &alice, to).unwrap_err().kind());
    assert_eq!(kinds, [ErrorKind::InvalidAddress, ErrorKind::NoTransport]);
}

#[test]
fn strangers_beyond_the_limit_are_reported_and_not_added() {
    let (mut world, alice, bob) = world(1, Strangers::Welcome);
    bob.limit_contacts(1);
    let carol = world.open("carol");
    dial(&mut world, &alice, ADDRESS).unwrap();
    let error = dial(&mut world, &carol, ADDRESS).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotAccepted);
    assert_eq!(contacts(&mut world, &bob), [alice.key()]);
    let item = world.run(bob.next()).unwrap();
    std::assert_matches!(item, Some(Item::Stranger(it)) if it.card.key == carol.key());
    world.crash("alice");
    bob.remove(alice.key());
    assert_eq!(dial(&mut world, &carol, ADDRESS), Ok(bob.key()));
}

/// A discovery source that reports one change, and then ends.
struct Once(Option<Change>, std::sync::mpsc::Sender<Card>);

impl Discovery for Once {
    fn poll(&mut self, _: &mut Context<'_>) -> Poll<Option<Change>> {
        Poll::Ready(self.0.take())
    }

    fn announce(&mut self, card: &Card) {
        self.1.send(card.clone()).unwrap();
    }
}

#[test]
fn a_discovered_peer_is_a_stranger_and_is_announced_to_until_it_is_lost() {
    let (mut world, alice, bob) = world(1, Strangers::Ask);
    let (announce, announced) = std::sync::mpsc::channel();
    let report = |world: &mut World, change| {
        let discovery = Once(Some(change), announce.clone());
        world.run(alice.discover(discovery)).unwrap().unwrap();
    };
    world.trouble("websocket", TransportFault::Cut, MINUTE / 2);
    report(&mut world, Change::Found(ADDRESS.parse().unwrap()));
    assert_eq!(announced.try_recv().unwrap().key, alice.key());
    let item = world.run(alice.next()).unwrap();
    std::assert_matches!(item, Some(Item::Stranger(it)) if it.card.key == bob.key());
    assert_eq!(contacts(&mut world, &alice), []);

    report(&mut world, Change::Lost(ADDRESS.parse().unwrap()));
    world.run_for(Duration::from_secs(1));
    let packets = world.capture();
    world.run_for(MINUTE * 3);
    assert!(packets.take().is_empty());
}
