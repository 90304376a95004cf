//! Records that no honest peer would send: forged, replayed, oversized and in floods.

use core::time::Duration;

use bytes::Bytes;
use peerglass_core::{Cx, Effect, Peer, PeerKeys, Protocol, Rng, Time};
use proptest::prelude::*;

use super::directory::{MAX_PER_PROVIDER, MAX_STRANGER_RECORDS};
use super::introduction::MAX_INTRODUCED;
use super::record::{Record, Status};
use super::wire::{Advert, Decline, Notice, Prefix};
use super::{Query, Service, check_decoders};
use crate::endpoint::Endpoint;
use crate::envelope::Channel;
use crate::keys::{PublicKey, Secret};
use crate::mail::control::Control;
use crate::{Card, Command, Config, Mail};

const GATEWAY: PublicKey = PublicKey::from_bytes([7; 32]);

struct Caller {
    endpoint: Endpoint,
    config: Config,
    now: Time,
}

impl Caller {
    fn new() -> Self {
        let mut caller = Self {
            endpoint: Endpoint::new(Mail::new(&[0; 32], "caller")),
            config: Config::default(),
            now: Time::ZERO,
        };
        caller.run(Endpoint::start);
        caller
    }

    fn run(&mut self, handler: impl FnOnce(&mut Endpoint, &mut Cx<'_, Endpoint>)) {
        let mut rng = Rng::new(1);
        let mut sink = Vec::<Effect<Endpoint>>::new();
        let peers = PeerKeys::derived(0);
        let mut cx = Cx::new(self.now, Peer(0), &self.config, peers, &mut rng, &mut sink);
        handler(&mut self.endpoint, &mut cx);
    }

    fn add(&mut self, secret: &Secret) {
        let card = card(secret);
        let is_friend = false;
        self.run(|it, cx| it.on_command(Command::Add { card, is_friend }.into(), cx));
    }

    fn hear_via(&mut self, gateway: PublicKey, bytes: Bytes) {
        self.run(|it, cx| it.stack().services().learn_service(gateway, bytes, cx));
    }

    fn hear(&mut self, advert: &Advert) {
        self.hear_via(GATEWAY, advert.encode());
    }

    fn live(&self, name: &str) -> Vec<PublicKey> {
        let live = self.endpoint.services.directory.live(name, self.now);
        live.map(|entry| entry.record.provider).collect()
    }

    fn stored(&self) -> usize {
        self.endpoint.services.directory.iter().count()
    }

    fn refused(&self, reason: &str) -> f64 {
        let samples = self.endpoint.samples().into_iter();
        let refused = samples.filter(|it| it.labels == [("reason", reason.to_owned())]);
        refused.map(|sample| sample.value).sum()
    }
}

fn secret(number: u32) -> Secret {
    let mut seed = [1; 32];
    seed[..4].copy_from_slice(&number.to_be_bytes());
    Secret::new(&seed)
}

fn card(secret: &Secret) -> Card {
    Card::sign(secret, (1, [5; 32]), "provider", &[])
}

fn service(name: &str) -> Service {
    Service::new(name, "1.2.0").unwrap().public()
}

fn advert(secret: &Secret, service: &Service, counter: u64, status: Status) -> Advert {
    Advert {
        record: Record::sign(secret, service, (counter, 1), status),
        age: Duration::ZERO,
        card: None,
    }
}

fn healthy(secret: &Secret, name: &str, counter: u64) -> Advert {
    advert(secret, &service(name), counter, Status::Healthy)
}

#[test]
fn a_replayed_record_neither_extends_a_life_nor_revives_a_service() {
    let mut caller = Caller::new();
    let bob = secret(1);
    let first = healthy(&bob, "weather", 1);
    caller.hear(&first);
    caller.now = Time::from_secs(89);
    caller.hear(&first);
    assert_eq!(caller.live("weather"), [bob.public()]);
    caller.now = Time::from_secs(90);
    caller.hear(&first);
    assert_eq!(caller.live("weather"), []);

    let second = healthy(&bob, "weather", 2);
    caller.hear(&second);
    assert_eq!(caller.live("weather"), [bob.public()]);
    caller.hear(&advert(&bob, &service("weather"), 3, Status::Withdrawn));
    caller.hear(&second);
    assert_eq!(caller.live("weather"), []);
}

#[test]
fn a_forwarded_record_expires_when_the_original_does() {
    let mut gateway = Caller::new();
    let mut caller = Caller::new();
    gateway.hear(&healthy(&secret(1), "weather", 1));
    let passed =
        gateway
            .endpoint
            .services
            .forwardable(&gateway.endpoint.mail, false, Time::from_secs(80));
    caller.hear_via(GATEWAY, passed[0].3.clone());
    caller.now = Time::from_secs(9);
    assert_eq!(caller.live("weather").len(), 1);
    caller.now = Time::from_secs(10);
    assert_eq!(caller.live("weather"), []);
    assert_eq!(
        gateway
            .endpoint
            .services
            .forwardable(&gateway.endpoint.mail, false, Time::from_secs(90)),
        []
    );
}

#[test]
fn records_in_another_peers_name_are_refused() {
    let mut caller = Caller::new();
    let bob = secret(1);
    let mallory = secret(2);
    caller.add(&mallory);
    let mut forged = healthy(&mallory, "weather", 1);
    let mut signed = forged.record.signed.to_vec();
    let own = mallory.public().to_bytes();
    let at = signed.windows(32).position(|key| key == own).unwrap();
    signed[at..at + 32].copy_from_slice(&bob.public().to_bytes());
    forged.record.signed = signed.into();
    caller.hear(&forged);

    let mut with_wrong_card = healthy(&bob, "weather", 1);
    with_wrong_card.card = Some(card(&mallory));
    caller.hear(&with_wrong_card);

    let control = Control {
        from: mallory.public(),
        path: None,
        channel: Channel::Services,
        body: Notice::Advert(healthy(&bob, "weather", 1).into()).encode(),
    };
    caller.run(|it, cx| it.stack().services().on_control(control, cx));
    assert_eq!((caller.stored(), caller.refused("forged")), (0, 3.0));
}

#[test]
fn private_oversized_and_malformed_records_are_refused_with_a_reason() {
    let mut caller = Caller::new();
    let bob = secret(1);
    let private = Service::new("weather", "1.0.0").unwrap();
    let large = service("weather").metadata("notes", "x".repeat(400));
    caller.hear(&advert(&bob, &private, 1, Status::Healthy));
    caller.hear(&advert(&bob, &large, 1, Status::Healthy));
    caller.hear_via(GATEWAY, Bytes::from_static(b"\x0a\x05no"));
    let refused = ["private", "too_long", "malformed"].map(|reason| caller.refused(reason));
    assert_eq!((caller.stored(), refused), (0, [1.0; 3]));
}

#[test]
fn ten_thousand_records_of_strangers_push_out_only_their_own() {
    let mut caller = Caller::new();
    let contact = secret(0);
    let stranger = secret(1);
    caller.add(&contact);
    caller.hear(&healthy(&contact, "weather", 1));
    let other_gateway = PublicKey::from_bytes([8; 32]);
    caller.hear_via(other_gateway, healthy(&stranger, "weather", 1).encode());
    for number in 2..10_002 {
        caller.hear(&healthy(&secret(number), "weather", 1));
    }
    assert_eq!(caller.stored(), MAX_STRANGER_RECORDS + 1);
    let live = caller.live("weather");
    assert!(live.contains(&contact.public()) && live.contains(&stranger.public()));
}

#[test]
fn one_provider_has_a_quota_and_its_evicted_records_cannot_be_replayed() {
    let mut caller = Caller::new();
    let bob = secret(1);
    caller.add(&bob);
    let numbered = |number: u64| healthy(&bob, &format!("s{number}"), number);
    (1..=40).for_each(|number| caller.hear(&numbered(number)));
    assert_eq!(
        (caller.stored(), caller.refused("quota")),
        (MAX_PER_PROVIDER, 8.0)
    );
    caller.now = Time::from_secs(100);
    caller.hear(&numbered(41));
    caller.hear(&numbered(1));
    assert_eq!((caller.live("s41").len(), caller.live("s1").len()), (1, 0));
    assert_eq!(caller.stored(), MAX_PER_PROVIDER);
}

#[test]
fn the_records_of_removed_contacts_do_not_accumulate() {
    let mut caller = Caller::new();
    for provider in (1..50).map(secret) {
        caller.add(&provider);
        caller.hear(&healthy(&provider, "weather", 1));
        caller.run(|it, cx| it.on_command(Command::Remove(provider.public()).into(), cx));
    }
    assert_eq!(caller.stored(), 1);
}

#[test]
fn a_flood_of_providers_adds_few_contacts_and_does_not_lock_out_a_trusted_key() {
    let mut caller = Caller::new();
    for provider in (0..1_000).map(secret) {
        let card = Some(card(&provider));
        caller.hear(&Advert {
            card,
            ..healthy(&provider, "weather", 1)
        });
    }
    let call = |caller: &mut Caller, tag, query| {
        caller.run(|endpoint, cx| {
            endpoint
                .stack()
                .services()
                .start_call(tag, query, Bytes::new(), None, cx)
        });
        assert_eq!(caller.endpoint.mail.contacts.len(), MAX_INTRODUCED);
        Vec::from_iter(caller.endpoint.stack().services().introduced())
    };
    let query = || Query::new("weather", "1").unwrap();
    let first = call(&mut caller, 1, query().trust_anyone());
    assert_eq!(call(&mut caller, 2, query().trust_anyone()), first);

    // It displaces one for which no message waits.
    let tag = 3;
    let to = first[0];
    let draft = crate::Draft::default();
    caller.run(|it, cx| it.on_command(Command::Send { tag, to, draft }.into(), cx));
    let wanted = *caller.live("weather").last().unwrap();
    let second = call(&mut caller, 4, query().trust([wanted]));
    assert!(!first.contains(&wanted) && second.contains(&wanted) && second.contains(&to));
}

#[test]
fn a_decline_needs_the_token_of_its_call() {
    let decline = Decline::RateLimited(Some(Duration::from_millis(1_500)));
    assert_eq!(Decline::decode(&decline.encode(7), 7), Some(decline));
    assert_eq!(Decline::decode(&decline.encode(8), 7), None);
}

#[test]
fn the_fuzz_target_reaches_every_decoder() {
    let bob = secret(1);
    let service = service("weather").metadata("region", "north");
    let mut advert = advert(&bob, &service, 2, Status::Healthy);
    advert.card = Some(card(&bob));
    let prefix = Prefix {
        instance: 1,
        token: 2,
        timeout: 3,
    };
    let inputs = [
        ("search", Notice::Search("weather".to_owned()).encode(), 1),
        ("call", prefix.join(b"Oslo"), 1),
        // Whatever has 20 bytes is also a call.
        ("decline", Decline::Busy.encode(1).into(), 2),
        ("advert", Notice::Advert(advert.clone().into()).encode(), 2),
    ];
    for (name, bytes, decoders) in inputs {
        assert_eq!(check_decoders(&bytes), decoders, "{name}");
    }
    assert!(check_decoders(&advert.record.encode_body()) >= 2);
}

proptest! {
    #[test]
    fn a_changed_bit_of_a_record_is_noticed(bit: usize) {
        let mut signed = healthy(&secret(1), "weather", 1).record.signed.to_vec();
        let bit = bit % (signed.len() * 8);
        signed[bit / 8] ^= 1 << (bit % 8);
        prop_assert!(Record::read(&signed).is_err());
    }
}

#[test]
fn searches_skip_a_dead_provider_until_it_has_a_new_record() {
    let mut caller = Caller::new();
    let provider = secret(1);
    let record = |counter| advert(&provider, &service("work"), counter, Status::Healthy);
    let tick = crate::endpoint::Timer::Mail(crate::Timer::Announce);
    caller.hear(&record(1));
    caller.now += Duration::from_secs(24 * 3600);
    caller.run(|it, cx| it.on_timer(tick, cx));
    caller.hear(&record(1));
    // Every record that a search visits was live at that time.
    let visited = caller.endpoint.services.directory.live("work", Time::ZERO);
    assert_eq!((visited.count(), caller.stored()), (0, 1));
    caller.hear(&record(2));
    assert_eq!(caller.live("work").len(), 1);
}
