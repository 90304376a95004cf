//! The protocol that `docs/write-a-protocol.md` builds, step by step. The page shows pieces of this
//! file, and a test compares them.

use std::error::Error;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use peerglass_core::{
    Cx, Describe, Effect, Message, Outcome, Peer, PeerKeys, Protocol, Rng, Saved, Show, Time,
};
use peerglass_lab::experiment::{self, Experiment, Shard};
use peerglass_lab::runner::AnyProtocol;
use peerglass_lab::subject::{Ask, Operation, Seen, Subject, row};
use peerglass_lab::summary::{Amount, Measure};
use peerglass_lab::{Findings, Scenario};
use peerglass_node::{News, Node, Options, PeerInfo};
use peerglass_sim::{Frames, Network, PeerFault, Simulation, Start};
use peerglass_trace::Off;
use serde::Deserialize;

#[derive(Clone, Debug, Default)]
struct Auction {
    highest: u64,
    neighbours: Vec<Peer>,
}

#[derive(Clone, Copy, Debug, PartialEq, Message)]
#[message(protocol = "auction")]
struct Bid(u64);

#[derive(Clone, Copy, Debug, Describe)]
struct Gossip;

#[derive(Clone, Debug, Describe)]
enum Request {
    Meet(Vec<Peer>),
    Bid(u64),
}

#[derive(Clone, Debug, Describe)]
struct Raised(u64);

/// Bounds the state that other peers can make this one hold.
const MAX_NEIGHBOURS: usize = 20;

impl Auction {
    fn meet(&mut self, peer: Peer) {
        if self.neighbours.len() < MAX_NEIGHBOURS && !self.neighbours.contains(&peer) {
            self.neighbours.push(peer);
        }
    }

    fn raise(&mut self, bid: u64, cx: &mut Cx<'_, Self>) {
        if bid > self.highest {
            self.highest = bid;
            cx.save("highest", bid.to_be_bytes());
            cx.emit(Raised(bid));
        }
    }
}

impl Protocol for Auction {
    type Config = ();
    type Message = Bid;
    type Timer = Gossip;
    type Command = Request;
    type Event = Raised;

    fn start(&mut self, cx: &mut Cx<'_, Self>) {
        cx.wake_in(Duration::from_secs(1), Gossip);
    }

    fn on_timer(&mut self, _: Gossip, cx: &mut Cx<'_, Self>) {
        cx.wake_in(Duration::from_secs(1), Gossip);
        if let Some(neighbour) = cx.rng().pick(&self.neighbours) {
            cx.send(*neighbour, Bid(self.highest));
        }
    }

    fn on_message(&mut self, from: Peer, Bid(bid): Bid, cx: &mut Cx<'_, Self>) {
        self.meet(from);
        self.raise(bid, cx);
        if bid < self.highest {
            cx.send(from, Bid(self.highest));
        }
    }

    fn on_command(&mut self, request: Request, cx: &mut Cx<'_, Self>) {
        match request {
            Request::Meet(peers) => peers.into_iter().for_each(|peer| self.meet(peer)),
            Request::Bid(bid) => self.raise(bid, cx),
        }
    }

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.neighbours.iter().copied().for_each(visit);
    }

    fn show(&self, _: &(), show: &mut Show<'_>) {
        show.value("highest", self.highest);
        show.bucket("neighbours", "", &self.neighbours, Some(MAX_NEIGHBOURS));
    }

    fn restore(saved: &Saved, cx: &mut Cx<'_, Self>) -> Option<Self> {
        let highest = saved.get("highest").and_then(|bytes| bytes.try_into().ok());
        let mut auction = Self {
            highest: highest.map_or(0, u64::from_be_bytes),
            neighbours: Vec::new(),
        };
        auction.start(cx);
        Some(auction)
    }
}

#[test]
fn a_lower_bid_is_answered_with_the_highest() {
    let mut auction = Auction {
        highest: 30,
        ..Auction::default()
    };
    let (mut rng, mut outcome) = (Rng::new(1), Outcome::default());
    let known = PeerKeys::derived(1);
    let mut cx = Cx::new(Time::ZERO, Peer(0), &(), known, &mut rng, &mut outcome);

    auction.on_message(Peer(1), Bid(20), &mut cx);

    assert!(outcome.saves.is_empty());
    let [Effect::Send { to, message }] = &outcome.effects[..] else {
        panic!("one message, and nothing else");
    };
    assert_eq!((*to, *message), (Peer(1), Bid(30)));
}

#[test]
fn a_hundred_peers_hear_the_highest_bid_and_remember_it() {
    let mut sim = Simulation::start(Start {
        seed: 1,
        config: (),
        network: Network::default(),
        frames: Frames::of(Bid::codec()),
        recorder: Off,
    })
    .expect("the network is right");
    for number in 0..100 {
        let peer = sim.join_at(Time::ZERO, Auction::default(), ());
        let neighbours = vec![Peer(number / 2), Peer(99 - number)];
        for request in [Request::Meet(neighbours), Request::Bid(u64::from(number))] {
            sim.command_at(Time::ZERO, peer, request)
                .expect("it is there");
        }
    }

    sim.run_until(Time::from_secs(20));
    assert!(sim.peers().all(|(_, auction)| auction.highest == 99));

    for fault in [PeerFault::Crash, PeerFault::Restart { fresh: None }] {
        sim.fault_now(Peer(7), fault).expect("it is there");
    }
    let auction = sim.peer(Peer(7)).expect("it is there");
    assert!(auction.highest == 99 && auction.neighbours.is_empty());
}

#[test]
fn a_bid_is_recorded_as_a_change_of_state() {
    let mut sim = Simulation::start(Start {
        seed: 1,
        config: (),
        network: Network::default(),
        frames: Frames::of(Bid::codec()),
        recorder: Vec::new(),
    })
    .expect("the network is right");
    let peer = sim.join_at(Time::ZERO, Auction::default(), ());
    for bid in [30, 20] {
        sim.command_at(Time::ZERO, peer, Request::Bid(bid))
            .expect("it is there");
    }
    sim.run_until(Time::from_secs(5));

    let state = sim.recorder().iter().filter(|record| record.is_state());
    let values = state.filter_map(|record| record.view().fields?.get("value"));
    assert_eq!(values.collect::<Vec<_>>(), [0_u64, 30].map(Into::into));
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Auctions {}

impl Subject for Auctions {
    type Protocol = Auction;

    const NAME: &'static str = "auction";
    const OPERATIONS: &'static [Operation<Request>] = &[Operation {
        kind: "bid",
        ask: |ask: Ask<'_>| Request::Bid(ask.number),
    }];

    fn frames(&self) -> Frames<Bid> {
        Frames::of(Bid::codec())
    }

    fn config(&self, _: &Scenario) {}

    fn peer(&self, (): &(), _: Peer) -> Auction {
        Auction::default()
    }

    fn join(&self, contacts: Vec<Peer>) -> Option<Request> {
        Some(Request::Meet(contacts))
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let known = || seen.peers.iter().map(|peer| peer.state.highest);
        let highest = known().max();
        let informed = known().filter(|bid| Some(*bid) == highest).count();
        vec![Measure {
            name: "informed",
            amount: Amount::Count(informed as u64),
            says: "peers that know the highest bid at the end",
        }]
    }
}

/// Takes part in an auction over the network, and prints its events.
async fn take_part(
    options: Options,
    seller: Option<PeerInfo>,
    bid: u64,
) -> Result<(), Box<dyn Error>> {
    let node = Node::start(options).await?;
    let mut auction = node.run(Auction::default(), (), Bid::codec()).await?;
    let me = node.info().await?;
    println!("join through {}/p2p/{}", me.addresses[0], me.id);

    if let Some(seller) = seller {
        let seller = node.meet(seller).await?;
        auction
            .command(Request::Meet(seller.into_iter().collect()))
            .await?;
    }
    auction.command(Request::Bid(bid)).await?;
    loop {
        if let News::Event(Raised(bid)) = auction.next().await? {
            println!("highest bid: {bid}");
        }
    }
}

const PROTOCOLS: &[&dyn AnyProtocol] = &[row::<Auctions>()];

static PAGE: LazyLock<String> = LazyLock::new(|| test_support::page("docs/write-a-protocol.md"));

/// Returns the page's code blocks in `language`.
fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    let opened = PAGE.split("\n```").skip(1).step_by(2);
    let language = format!("{language}\n");
    opened.filter_map(move |block| block.strip_prefix(&language))
}

#[test]
fn the_pages_scenario_runs_and_everybody_hears_the_last_bid() {
    let text = blocks("toml").next().expect("the page has a scenario");
    let scenario = Scenario::parse_about(text, Path::new("auction.toml"), PROTOCOLS);
    let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
    let mut run = scenario
        .start(1, Box::new(Off), None)
        .expect("it can be run");
    run.run(1, &mut |_| true);
    let Findings::Other(report) = run.findings() else {
        panic!("it shares no files");
    };
    assert_eq!(report.measures[0].amount, Amount::Count(200), "{report}");
}

#[test]
fn an_experiment_compares_a_protocol_outside_the_catalog_with_a_built_in_one() {
    let text = r#"
        title = "Auction and SWIM"
        protocol = "auction"
        peers = 10
        duration = "20 s"
        auction = {}
        experiment = { runs = 2, measures = { peers = "peers" } }
        compare = { auction = {}, swim = { protocol = "swim" } }
    "#;
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, text).expect("it is writable");
    let unknown = Experiment::load(file.path()).expect_err("it is not built in");
    assert!(unknown.to_string().contains("`auction`"), "{unknown}");

    let protocols = [peerglass_lab::registry::PROTOCOLS, PROTOCOLS].concat();
    let experiment = Experiment::load_about(file.path(), &protocols);
    let experiment = experiment.unwrap_or_else(|error| panic!("{error}"));
    let options = experiment::Options {
        threads: 1,
        shard: Shard::WHOLE,
        done: Vec::new(),
        stop: Arc::default(),
    };
    let rows = experiment.run(&options, |_, _, _| true).expect("it runs");
    let comparison = experiment.judge(&rows).expect("all is measured");
    assert_eq!(comparison.variants, ["auction", "swim"]);
    let measured = experiment.measured(&rows).expect("all is measured");
    assert_eq!(measured["peers"], [Some(10.0); 4]);
    for row in &rows {
        let is_auction = row.numbers.contains_key("measures.informed");
        assert_eq!(is_auction, row.variant == "auction", "{row:?}");
    }
}

#[test]
fn the_page_shows_the_code_that_is_tested_here() {
    let code = include_str!("auction.rs");
    assert!(blocks("rust").count() >= 6);
    for block in blocks("rust") {
        assert!(code.contains(block.trim()), "not in this file:\n{block}");
    }
}

/// The variable that makes a child process a bidder. It holds the seller's address, if any.
const JOB: &str = "AUCTION_JOB";

/// Starts a process that runs this same test as a bidder.
fn bidder(seller: &str) -> Child {
    let test = "two_processes_hear_each_others_bids";
    Command::new(std::env::current_exe().expect("the test has a file"))
        .args([test, "--exact", "--nocapture"])
        .env(JOB, seller)
        .stdout(Stdio::piped())
        .spawn()
        .expect("it can be started")
}

/// Waits for a line that contains `words`, and returns the rest of it.
fn line_with(process: &mut Child, words: &str) -> String {
    let out = process.stdout.as_mut().expect("it is piped");
    let mut lines = BufReader::new(out).lines().map_while(Result::ok);
    let after = |line: String| Some(line.split_once(words)?.1.to_owned());
    lines.find_map(after).expect("it says so before it ends")
}

#[test]
fn two_processes_hear_each_others_bids() {
    if let Ok(seller) = std::env::var(JOB) {
        let home = tempfile::tempdir().expect("a place for it");
        let mut options = Options::new(home.path());
        options.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
        let seller = seller
            .parse()
            .ok()
            .and_then(|address| PeerInfo::at(&address));
        let bid = if seller.is_some() { 30 } else { 20 };
        let runtime = tokio::runtime::Runtime::new().expect("threads");
        let ended = runtime.block_on(take_part(options, seller, bid));
        panic!("it takes part until it is stopped: {ended:?}");
    }
    let mut seller = bidder("");
    let address = line_with(&mut seller, "join through ");
    let mut buyer = bidder(&address);
    // The seller learns the higher bid, and the buyer reports only its own.
    assert_eq!(line_with(&mut seller, "highest bid: 3"), "0");
    assert_eq!(line_with(&mut buyer, "highest bid: "), "30");
    for mut process in [seller, buyer] {
        process
            .kill()
            .and_then(|()| process.wait())
            .expect("it was there");
    }
}
