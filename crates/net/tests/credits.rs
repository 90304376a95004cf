//! Credits, access tickets and bundles, as applications use them.

use std::time::Duration;

use peerglass_net::bundles::{self, BundleError, InvalidBundle, MAX_BUNDLE};
use peerglass_net::credits::{Allowance, FORWARDED, HELD, InvalidTicket, TicketError};
use peerglass_net::{Item, Net, PublicKey, Settings, State, Strangers, TransportFault, World};

const MINUTE: Duration = Duration::from_secs(60);

fn balance(world: &mut World, net: &Net, who: PublicKey, resource: &str) -> u64 {
    let balance = world.run(net.balance(who, resource));
    balance.unwrap().unwrap().unwrap()
}

#[test]
fn of_two_holders_one_is_credited_once_despite_loss_duplicates_and_crashes_of_the_issuer() {
    for seed in test_support::seeds(0..8) {
        let mut world = World::new(seed);
        let issuer = world.open("issuer");
        world.set_strangers("issuer", Strangers::Welcome);
        let holders = [world.open("one"), world.open("other")];
        for holder in &holders {
            holder.add(issuer.card());
        }
        issuer.set_allowance("jobs", Allowance::new(0));
        let ticket = world.run(issuer.issue_ticket("jobs", 5, MINUTE * 60));
        let ticket = ticket.unwrap().unwrap();
        world.trouble("lan", TransportFault::Loss(0.5), MINUTE * 60);
        world.trouble("lan", TransportFault::Doubles(0.5), MINUTE * 60);
        let redeem = |holder: &'_ Net| {
            let holder = holder.clone();
            let ticket = ticket.clone();
            async move { holder.redeem_ticket(&ticket, MINUTE * 30).await }
        };
        let mut both = Box::pin(futures::future::join_all(holders.iter().map(redeem)));
        let verdicts = loop {
            match world.run_within(Duration::from_secs(3), &mut both) {
                Some(verdicts) => break verdicts,
                None => drop(world.open("issuer")),
            }
        };
        let winner = verdicts.iter().position(Result::is_ok).unwrap();
        assert_eq!(verdicts[1 - winner], Err(InvalidTicket::Used.into()));
        let again = world.run(redeem(&holders[winner])).unwrap();
        assert_eq!(again, Err(InvalidTicket::AlreadyCredited.into()));
        let issuer = world.open("issuer");
        let credit = |at: usize| balance(&mut world, &issuer, holders[at].key(), "jobs");
        assert_eq!([winner, 1 - winner].map(credit), [5, 0], "seed {seed}");
    }
}

#[test]
fn redeeming_needs_an_issuer_that_is_a_contact_and_answers() {
    let mut world = World::new(1);
    let issuer = world.open("issuer");
    let holder = world.open("holder");
    let test = async {
        let ticket = issuer.issue_ticket("jobs", 1, MINUTE * 2).await.unwrap();
        let redeem = || holder.redeem_ticket(&ticket, MINUTE);
        assert_eq!(redeem().await, Err(TicketError::NoContact));
        holder.add(issuer.card());
        assert_eq!(redeem().await, Err(TicketError::Unanswered));
        issuer.add(holder.card());
        issuer.sleep(MINUTE).await;
        assert_eq!(redeem().await, Err(InvalidTicket::Expired.into()));
    };
    world.run(test).unwrap();
}

/// Alice and Bob reach only their friend Carol, and Bob is away.
fn friends() -> (World, [Net; 3]) {
    let mut world = World::new(1);
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(|name| world.open(name));
    world.cut("alice", "bob");
    world.cut("carol", "bob");
    world.introduce("alice", "bob");
    for peer in [&alice, &bob] {
        peer.add_friend(carol.card());
        carol.add_friend(peer.card());
    }
    (world, [alice, bob, carol])
}

#[test]
fn a_held_message_is_charged_once_and_its_acknowledgement_rewards_the_friend() {
    let (mut world, [alice, bob, carol]) = friends();
    carol.set_allowance(HELD, Allowance::new(10_000));
    alice.set_allowance(HELD, Allowance::new(10_000));
    let sent = world.run(alice.send(bob.key(), vec![0; 3000])).unwrap();
    let mut sent = sent.unwrap();
    world.run_for(MINUTE * 10);
    let left = balance(&mut world, &carol, alice.key(), HELD);
    assert!((6_500..7_000).contains(&left), "{left}");
    assert_eq!(balance(&mut world, &alice, carol.key(), HELD), 10_000);

    let carol = world.open("carol");
    world.heal("carol", "bob");
    world.run(sent.delivered()).unwrap().unwrap();
    assert_eq!(balance(&mut world, &carol, alice.key(), HELD), left);
    assert_eq!(balance(&mut world, &carol, bob.key(), HELD), 10_000);
    world.run_for(MINUTE * 5);
    assert_eq!(balance(&mut world, &alice, carol.key(), HELD), 13_000);
}

#[test]
fn a_friend_refuses_to_hold_beyond_the_allowance_until_it_has_refilled() {
    let (mut world, [alice, bob, carol]) = friends();
    carol.set_allowance(HELD, Allowance::new(4_000).refill(100, MINUTE));
    let send = |_| world.run(alice.send(bob.key(), vec![0; 3000])).unwrap();
    let sent = [0, 1].map(send).map(Result::unwrap);
    let is_held = |sent: &&peerglass_net::Sent| matches!(sent.state(), State::Held { .. });
    world.run_for(MINUTE * 15);
    assert_eq!(sent.iter().filter(is_held).count(), 1);
    let metrics = world.run(carol.metrics()).unwrap().unwrap();
    assert!(metrics.contains("credits_refused_total{resource=\"held\"}"));
    world.run_for(MINUTE * 60);
    assert_eq!(sent.iter().filter(is_held).count(), 2);
}

#[test]
fn a_gateway_earns_what_the_destination_acknowledges_and_nothing_for_what_is_lost() {
    let mut world = World::new(1);
    let [alice, bob, gateway] = ["alice", "bob", "gateway"].map(|name| world.open(name));
    world.cut("alice", "bob");
    world.introduce("alice", "bob");
    gateway.become_gateway();
    for (name, peer) in [("alice", &alice), ("bob", &bob)] {
        world.introduce(name, "gateway");
        peer.use_gateway(gateway.key());
    }
    alice.set_allowance(FORWARDED, Allowance::new(10_000));
    world.run_for(MINUTE);
    world.cut("gateway", "bob");
    let sent = world.run(alice.send(bob.key(), vec![0; 3000])).unwrap();
    world.run_for(MINUTE);
    assert_eq!(
        balance(&mut world, &alice, gateway.key(), FORWARDED),
        10_000
    );
    world.heal("gateway", "bob");
    world.trouble("lan", TransportFault::Doubles(1.0), MINUTE * 60);
    world.run(sent.unwrap().delivered()).unwrap().unwrap();
    world.run_for(MINUTE);
    let earned = balance(&mut world, &alice, gateway.key(), FORWARDED) - 10_000;
    assert!((3000..3500).contains(&earned), "{earned}");
}

#[test]
fn a_message_that_comes_by_file_and_by_network_arrives_once() {
    let mut world = World::new(1);
    let (alice, bob) = (world.open("alice"), world.open("bob"));
    world.introduce("alice", "bob");
    world.cut("alice", "bob");
    let sent = world.run(async {
        let sent = alice.send(bob.key(), "hello").await.unwrap();
        let bundle = alice.export(bob.key()).await.unwrap();
        assert_eq!(bob.import(bundle.bytes).await.unwrap().messages, 1);
        sent
    });
    world.heal("alice", "bob");
    world.run(sent.unwrap().delivered()).unwrap().unwrap();
    let mut messages = 0;
    while let Some(item) = world.run_within(MINUTE, bob.next()) {
        messages += usize::from(matches!(item, Some(Item::Message(_))));
    }
    assert_eq!(messages, 1);
    world.check().unwrap();
}

#[test]
fn a_file_that_is_too_large_or_missing_is_not_read() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("huge");
    let missing = bundles::read(&path).unwrap_err();
    assert!(missing.to_string().contains("huge"), "{missing}");
    let file = std::fs::File::create(&path).unwrap();
    file.set_len(MAX_BUNDLE as u64 + 1).unwrap();
    let why = bundles::read(&path).unwrap_err();
    std::assert_matches!(why, BundleError::Invalid(InvalidBundle::TooLarge));
}

#[tokio::test]
async fn a_settings_file_sets_allowances_and_the_disk_keeps_what_was_used() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("peer.toml");
    let table = "carriers = [\"websocket\"]\n[credits.jobs]\nburst = 9\nstranger_burst = 5\n";
    std::fs::write(&path, table).unwrap();
    let stranger = PublicKey::from_bytes([1; 32]);
    for left in [5, 3] {
        let net = Settings::read(&path).unwrap().start().await.unwrap();
        assert_eq!(net.balance(stranger, "jobs").await, Ok(Some(left)));
        net.charge(stranger, "jobs", 2).await.unwrap();
        net.close().await;
    }
    std::fs::write(&path, format!("{table}per_secs = 0")).unwrap();
    let started = Settings::read(&path).unwrap().start().await;
    let why = started.unwrap_err().to_string();
    assert!(why.contains("credits.jobs.per_secs"), "{why}");
}
