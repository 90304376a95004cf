//! Allow lists between two networks: alice is inside, on the LAN, and bob is outside.

use peerglass_net::gateways::{Allow, FederateError, Federation, FederationError};
use peerglass_net::services::{Query, Service};
use peerglass_net::{AskError, Message, Settings, State, Strangers, Unanswered};

use super::site::{LAN, Site, WEB, secs};

fn inside() -> Federation {
    Federation::new().inside_carriers(["lan"])
}

fn federate(site: &mut Site, name: &str, policy: Federation) {
    let net = site.net(name);
    site.run(1, net.federate(policy)).unwrap();
    site.wait(1);
}

fn on(topic: &str) -> Message {
    Message::from("text").topic(topic)
}

#[test]
fn a_topic_outside_the_allow_list_never_crosses_and_blocks_no_other() {
    let mut site = Site::bridge(1, LAN, WEB);
    let policy = inside().outbound(Allow::new().topics(["news/*"]));
    federate(
        &mut site,
        "carol",
        policy.clone().inbound(Allow::new().topics(["orders"])),
    );
    let before = site.forwarded("carol");
    // More than the window of messages in flight.
    let mut barred: Vec<_> = (0..25)
        .map(|_| site.send("alice", "bob", on("orders")))
        .collect();
    barred.push(site.send("bob", "alice", on("news/fake")));
    let (alice, bob) = (site.net("alice"), site.key("bob"));
    let answer = site.run(11, alice.request(bob, "payroll", "?"));
    assert_eq!(answer, Err(AskError::Unanswered(Unanswered::NotSent)));
    assert_eq!(
        site.run(1, alice.broadcast("payroll", "!")),
        Ok(1),
        "only carol"
    );
    assert_eq!(site.forwarded("carol"), before);

    assert!(site.delivers(("alice", "bob"), on("news/today"), secs(1)));
    assert!(site.delivers(("bob", "alice"), on("orders"), secs(1)));
    assert_eq!(
        site.run(1, alice.request(bob, "news/ask", "?")).unwrap(),
        "answer"
    );
    assert_eq!(site.run(1, alice.broadcast("news/all", "!")), Ok(2));
    site.wait(60);
    let mut topics = site.topics("bob");
    topics.sort();
    assert_eq!(topics, ["news/all", "news/ask", "news/today"]);
    assert_eq!(site.topics("alice"), ["orders"]);
    assert!(barred.iter().all(|sent| sent.state() == State::Queued));

    site.net("carol").become_gateway();
    site.wait(2);
    assert!(barred.iter().all(|sent| sent.state() == State::Delivered));
}

#[test]
fn a_one_way_list_lets_replies_back_and_hides_the_inside() {
    let mut site = Site::bridge(2, LAN, WEB);
    federate(
        &mut site,
        "carol",
        inside().outbound(Allow::new().topics(["*"])),
    );
    assert!(site.delivers(("alice", "bob"), on("any"), secs(1)));
    let (alice, bob) = (site.net("alice"), site.key("bob"));
    assert_eq!(
        site.run(1, alice.request(bob, "ask", "?")).unwrap(),
        "answer"
    );
    assert!(!site.delivers(("bob", "alice"), on("any"), secs(60)));
    assert!(site.hops("bob", "alice").is_empty());
    assert!(site.run(1, alice.routes()).unwrap()[0].is_filtered);
}

#[test]
fn only_listed_peers_cross_and_each_side_stays_open_within() {
    let mut site = Site::bridge(3, LAN, WEB);
    for (name, transports) in [("anna", LAN), ("bert", WEB)] {
        site.start(name, transports);
        site.attach(name, "carol");
    }
    for (one, other) in [("anna", "bob"), ("alice", "bert"), ("alice", "anna")] {
        site.acquaint(one, other);
    }
    let allow = Allow::new().topics(["*"]).senders([site.key("alice")]);
    let policy = inside().outbound(allow.receivers([site.key("bob")]));
    federate(&mut site, "carol", policy);
    assert!(site.delivers(("alice", "bob"), "listed", secs(1)));
    assert!(site.delivers(("anna", "alice"), "inside", secs(1)));
    assert!(!site.delivers(("anna", "bob"), "other sender", secs(20)));
    assert!(!site.delivers(("alice", "bert"), "other receiver", secs(20)));
}

#[test]
fn two_federations_in_a_row_pass_what_both_allow() {
    let mut site = Site::new(4);
    for (name, gateway) in [("alice", "exit"), ("bob", "entry")] {
        site.gateway(gateway, &[WEB, LAN].concat());
        site.start(name, LAN);
        site.attach(name, gateway);
    }
    site.link("exit", "entry");
    site.acquaint("alice", "bob");
    let side = |site: &Site, name| Federation::new().inside_peers([site.key(name)]);
    let exit = side(&site, "alice").outbound(Allow::new().topics(["a", "b/*"]));
    let entry = side(&site, "bob").inbound(Allow::new().topics(["b/1", "c"]));
    federate(&mut site, "exit", exit);
    federate(&mut site, "entry", entry);
    for topic in ["a", "b/1", "b/2", "c"] {
        assert_eq!(
            site.delivers(("alice", "bob"), on(topic), secs(5)),
            topic == "b/1"
        );
    }
}

#[test]
fn a_friend_does_not_carry_a_barred_topic_across() {
    let mut site = Site::bridge(5, LAN, WEB);
    federate(
        &mut site,
        "carol",
        inside().outbound(Allow::new().topics(["news"])),
    );
    site.start("bert", WEB);
    site.attach("bert", "carol");
    site.world.introduce("bert", "bob");
    site.net("alice").add_friend(site.net("bert").card());
    site.net("bert").add_friend(site.net("alice").card());
    site.wait(1);
    site.world.crash("bob");
    let sent = ["news", "payroll"].map(|topic| site.send("alice", "bob", on(topic)));
    site.wait(120);
    assert!(
        sent.iter()
            .all(|sent| !matches!(sent.state(), State::Held { .. }))
    );
}

#[test]
fn only_listed_services_are_found_and_called_across_two_gateways() {
    let mut site = Site::new(6);
    site.gateway("carol", &[LAN, WEB].concat());
    site.gateway("relay", WEB);
    site.link("carol", "relay");
    let provider = site.start("provider", LAN);
    let caller = site.start("caller", WEB);
    site.world.set_strangers("provider", Strangers::Welcome);
    site.world.cut("provider", "caller");
    federate(
        &mut site,
        "carol",
        inside().inbound(Allow::new().services(["weather"])),
    );
    site.attach("provider", "carol");
    site.attach("caller", "relay");
    site.wait(2);
    let serve = |name| provider.serve_with(Service::new(name, "1.0.0").unwrap().public());
    let mut weather = site.run(1, serve("weather")).unwrap();
    let _payroll = site.run(1, serve("payroll")).unwrap();
    let query = |name| Query::new(name, "^1").unwrap().trust_anyone();
    let answer = site.run(1, async {
        let serve = async { weather.next().await.unwrap().answer("rain") };
        let weather = query("weather");
        tokio::join!(caller.call_with(&weather, "Oslo"), serve).0
    });
    assert_eq!(answer.unwrap().body(), "rain");
    let mut payroll = caller.find_with(&query("payroll"));
    assert_eq!(site.world.run_within(secs(40), payroll.next()), None);
}

#[test]
fn an_invalid_policy_is_refused_and_opens_nothing() {
    let mut site = Site::bridge(7, LAN, WEB);
    federate(&mut site, "carol", inside());
    let topics = |topics: Vec<String>| inside().inbound(Allow::new().topics(topics));
    for (policy, expected) in [
        (Federation::new(), FederationError::NoInside),
        (
            inside().inside_carriers(["lna"]),
            FederationError::Carrier("lna".into()),
        ),
        (
            topics(vec!["a*b".into()]),
            FederationError::Pattern("a*b".into()),
        ),
        (
            topics(vec![String::new(); 33]),
            FederationError::TooMany(33),
        ),
    ] {
        let carol = site.net("carol");
        let outcome = site.run(1, carol.federate(policy));
        assert_eq!(outcome, Err(FederateError::Invalid(expected)));
    }
    assert!(!site.delivers(("alice", "bob"), "hello", secs(10)));
}

#[tokio::test]
async fn invalid_settings_stop_the_peer_from_starting() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("carol.toml");
    for (table, expected) in [
        ("use = ['carol']", "`gateway.use`"),
        ("inside_carriers = ['websocket']", "`gateway.forward`"),
        (
            "forward = true\ninside_carriers = ['lna']",
            "one of this peer's carriers",
        ),
        ("forward = true\ninbound.topics = ['a']", "`inside_peers`"),
    ] {
        std::fs::write(
            &file,
            format!("carriers = ['websocket']\n[gateway]\n{table}"),
        )
        .unwrap();
        let error = Settings::read(&file).unwrap().start().await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
