//! The radio, under a protocol that only sends packets to its neighbours.

use std::collections::BTreeSet;
use std::f64::consts::PI;
use std::sync::mpsc::{Sender, channel};

use peerglass_catalog::radio::{self, Linked, Radio, Role, Station};
use peerglass_core::{Cx, Describe, Peer, Protocol};
use peerglass_lab::Scenario;
use peerglass_lab::subject::{self, Operation, Seen, Subject, row};
use peerglass_lab::summary::{Amount, Measure};
use peerglass_sim::Frames;
use peerglass_sim::statistics::Tolerance;
use peerglass_trace::replay::{Builder, Cursor, Replay, Selection};
use peerglass_trace::{Capture, Off, Record, Recorder, Row, RunHeader};
use serde::Deserialize;
use serde_json::Value;

use crate::support::{Figures, claim};

/// Sends a packet of the configured size on every link when asked.
#[derive(Default)]
struct Beacon {
    links: BTreeSet<Peer>,
}

#[derive(Clone)]
struct Packet(Vec<u8>);

impl Describe for Packet {
    fn name(&self) -> &'static str {
        "BEACON"
    }
}

#[derive(Describe)]
enum Command {
    Up { peer: Peer },
    Down { peer: Peer },
    Beam,
}

impl Protocol for Beacon {
    type Config = usize;
    type Message = Packet;
    type Timer = ();
    type Command = Command;
    type Event = ();

    fn start(&mut self, _: &mut Cx<'_, Self>) {}

    fn on_message(&mut self, from: Peer, _: Packet, cx: &mut Cx<'_, Self>) {
        assert!(self.links.contains(&from));
        cx.emit(());
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<'_, Self>) {}

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_, Self>) {
        match command {
            Command::Up { peer } => assert!(self.links.insert(peer)),
            Command::Down { peer } => assert!(self.links.remove(&peer)),
            Command::Beam => {
                for peer in &self.links {
                    cx.send(*peer, Packet(vec![0; *cx.config()]));
                }
            }
        }
    }

    fn on_unreachable(&mut self, _: Peer, _: &mut Cx<'_, Self>) {}

    fn peers(&self, visit: &mut dyn FnMut(Peer)) {
        self.links.iter().copied().for_each(visit);
    }
}

impl Linked for Beacon {
    const NAME: &'static str = "beacon";

    fn link_up(peer: Peer, _: Role, _: usize) -> Command {
        Command::Up { peer }
    }

    fn link_down(peer: Peer) -> Command {
        Command::Down { peer }
    }

    fn encode(packet: &Packet) -> &[u8] {
        &packet.0
    }

    fn decode(bytes: &[u8]) -> Option<Packet> {
        Some(Packet(bytes.to_vec()))
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Beacons {
    radio: Radio,
    bytes: usize,
}

impl Subject for Beacons {
    type Protocol = Station<Beacon>;

    const NAME: &'static str = "beacon";

    const OPERATIONS: &'static [Operation<Command>] = &[Operation {
        kind: "beam",
        ask: |_| Command::Beam,
    }];

    fn mistake(&self, scenario: &Scenario) -> Option<(&'static str, String)> {
        Some(("radio", self.radio.mistake(scenario)?))
    }

    fn config(&self, scenario: &Scenario) -> radio::Config<usize> {
        radio::Config::new(&self.radio, scenario, self.bytes)
    }

    fn frames(&self) -> Frames<subject::Message<Self>> {
        radio::frames::<Beacon>()
    }

    fn peer(&self, _: &radio::Config<usize>, _: Peer) -> Station<Beacon> {
        Station::new(Beacon::default())
    }

    fn measure(&self, seen: &Seen<'_, Self>) -> Vec<Measure> {
        let stations = || seen.peers.iter().map(|peer| peer.state);
        let degrees = || stations().map(|station| station.links().count() as f64);
        let ends = seen.peers.iter();
        let ends = ends.flat_map(|it| it.state.links().map(|other| (it.peer, other)));
        let ends: BTreeSet<_> = ends.collect();
        let one_sided = ends.iter().filter(|(a, b)| !ends.contains(&(*b, *a)));
        let last = seen.events().last().map(|(at, ..)| at.as_secs_f64());
        let count = |of: fn(&Station<Beacon>) -> u64| stations().map(of).sum::<u64>() as f64;
        let measures = [
            ("degree", degrees().sum::<f64>() / seen.peers.len() as f64),
            ("max_degree", degrees().fold(0.0, f64::max)),
            ("one_sided", one_sided.count() as f64),
            ("heard", seen.events().len() as f64),
            ("last", last.unwrap_or(0.0)),
            ("oversized", count(Station::oversized)),
            ("overflows", count(Station::overflows)),
        ];
        let measure = |(name, number)| Measure {
            name,
            amount: Amount::Number(number),
            says: "",
        };
        measures.map(measure).into()
    }
}

fn scenario(text: &str) -> Scenario {
    let text = format!("title = 't'\nprotocol = 'beacon'\njoin.within = '1 s'\n{text}");
    Scenario::parse_about(&text, "t.toml".as_ref(), &[row::<Beacons>()]).expect("a valid scenario")
}

#[test]
fn the_mean_degree_is_that_of_a_random_geometric_graph() {
    let scenario = scenario(
        "peers = 100\nduration = '3 s'
        beacon.radio = { side = '100 m', range = '15 m', speed = '0 m/s', links = 100 }",
    );
    let runs: Vec<_> = (0..40).map(|seed| Figures::of(&scenario, seed)).collect();
    let r = 0.15_f64;
    let degree = 99.0 * (PI * r.powi(2) - 8.0 * r.powi(3) / 3.0 + r.powi(4) / 2.0);
    let formula = "(n − 1)(πr² − 8r³/3 + r⁴/2)";
    let theory = ("mean degree", degree, formula, "geometric probability");
    let exact = Tolerance::Inside { widest: 0.05 };
    claim(&runs, "measures.degree", theory, exact);
}

/// The first of three peers in a row sends ten packets at once. Only the second is in range.
fn burst(bytes: usize, buffer: &str) -> Figures {
    let text = format!(
        "peers = 3\nduration = '9 s'\nbeacon.bytes = {bytes}
        workload = [{{ kind = 'beam', count = 10, from = '5 s', until = '5.001 s', who = {{ peers = [0] }} }}]
        [beacon.radio]
        side = '100 m'\nfixed = [[0, 0], [29, 0], [31, 0]]
        mtu = '495 B'\nrate = '40 kbit/s'\nbuffer = '{buffer}'"
    );
    Figures::of(&scenario(&text), 1)
}

#[test]
fn packets_take_turns_at_the_rate_within_the_mtu_and_the_buffer() {
    let counts = |run: &Figures| {
        ["heard", "oversized", "overflows"].map(|name| run.get(&format!("measures.{name}")))
    };
    let run = burst(495, "64 KiB");
    assert_eq!(counts(&run), [10.0, 0.0, 0.0]);
    // Ten frames of 500 bytes take a second, and the network's latency is 50 ms.
    assert!((run.get("measures.last") - 6.05).abs() < 1e-3, "{run:?}");
    assert_eq!(counts(&burst(496, "64 KiB")), [0.0, 10.0, 0.0]);
    assert_eq!(counts(&burst(495, "2 kB")), [4.0, 0.0, 6.0]);
}

#[test]
fn links_are_bounded_and_both_ends_agree_after_loss_and_crashes() {
    let scenario = scenario(
        "peers = 30\nduration = '40 s'
        beacon.radio = { side = '20 m', speed = '0 m/s', links = 2 }
        workload = [{ kind = 'beam', rate = '30 /s' }]
        fault = [
            { kind = 'loss', share = 0.4, at = '0 s', for = '20 s' },
            { kind = 'duplicate', share = 0.2, at = '0 s', for = '20 s' },
            { kind = 'crash', at = '5 s', within = '10 s', for = '10 ms', who = { count = 15 } },
        ]",
    );
    for seed in test_support::seeds(0..5) {
        let run = Figures::of(&scenario, seed);
        assert_eq!(run.get("measures.one_sided"), 0.0);
        // Each peer dials two links, and accepts up to four.
        assert!(run.get("measures.degree") > 3.5);
        assert!(run.get("measures.max_degree") <= 6.0);
    }
}

const MOVING: &str = "peers = 20\nduration = '30 s'
    beacon.radio = { side = '100 m', speed = '5 m/s', scan = '200 ms' }
    workload = [{ kind = 'beam', rate = '10 /s' }]";

#[test]
fn a_run_depends_on_its_seed_and_not_on_the_threads() {
    let findings = |seed, threads| {
        let mut run = scenario(MOVING)
            .on_all_threads()
            .start(seed, Box::new(Off), None)
            .unwrap();
        run.run(threads, &mut |_| true);
        let findings = serde_json::to_value(run.findings()).unwrap();
        findings["messages"].clone()
    };
    assert_eq!(findings(1, 1), findings(1, 2));
    assert_ne!(findings(1, 1), findings(2, 1));
}

struct Rows(Sender<Row>);

impl Recorder for Rows {
    fn wants(&self) -> Capture {
        Capture::Full
    }

    fn record(&mut self, record: &Record) {
        self.0.send(record.into()).expect("the test reads the rows");
    }
}

fn replay(scenario: Scenario) -> Replay {
    let (sender, rows) = channel();
    let run = scenario.start(1, Box::new(Rows(sender)), None);
    run.expect("a valid scenario").run(1, &mut |_| true);
    let mut builder = Builder::new(&RunHeader::sim("t", 1), Selection::default());
    for row in rows.try_iter() {
        builder.add(&row).expect("a small run");
    }
    builder.finish().expect("a small run")
}

/// Returns the value of each peer's field `name` in a frame.
fn field<'a>(frame: &'a Value, name: &str) -> Vec<&'a Value> {
    let states = frame["states"].as_array().expect("a list");
    let mut rows: Vec<_> = states.iter().filter(|row| row["field"] == name).collect();
    rows.sort_by_key(|row| row["peer"].as_u64());
    rows.into_iter().map(|row| &row["value"]).collect()
}

#[test]
fn in_the_replay_linked_peers_are_in_range_while_they_move() {
    let replay = replay(scenario(MOVING));
    let number = |value: &Value| value.as_f64().unwrap();
    let mut pairs = BTreeSet::new();
    let mut longest = 0.0_f64;
    for time in (2..30).map(f64::from) {
        let frame = replay.at(Cursor::new(time, None)).to_json();
        let frame: Value = serde_json::from_str(&frame).unwrap();
        let positions = field(&frame, "position");
        let at = |peer: usize, axis: usize| {
            let position = positions[peer];
            let set = number(&position["set"]);
            let due = number(&position["due"]);
            let from = number(&position["from"][axis]);
            let to = number(&position["to"][axis]);
            from + (to - from) * ((time - set) / (due - set)).min(1.0)
        };
        for (one, links) in field(&frame, "links").into_iter().enumerate() {
            for other in links["peers"].as_array().unwrap() {
                let other = number(other) as usize;
                let [x, y] = [0, 1].map(|axis| at(one, axis) - at(other, axis));
                longest = longest.max(100.0 * x.hypot(y));
                pairs.insert((one, other));
            }
        }
    }
    // Between two scans, two peers part by less than 6 m.
    assert!((29.0..36.0).contains(&longest), "{longest}");
    // Without movement there would be about 80.
    assert!(pairs.len() > 200, "{}", pairs.len());
    let [early, late] = [5.0, 25.0].map(|time| replay.frame_svg(Cursor::new(time, None)));
    let circles = |svg: &str| -> BTreeSet<String> {
        svg.split("<circle")
            .skip(1)
            .map(|rest| rest[..24].to_owned())
            .collect()
    };
    assert!(circles(&early).intersection(&circles(&late)).count() < 5);
}
