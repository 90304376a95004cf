//! Generated downloads obey physics. The checks read only the records, and know nothing of flows.

use std::collections::BTreeMap;
use std::path::Path;

use peerglass_core::{Peer, Rng, Value};
use peerglass_lab::{Run, Scenario, Summary};
use peerglass_trace::anomalies::Anomalies;
use peerglass_trace::pairs::{HORIZON, Pairs};
use peerglass_trace::{Record, Row, Source, What};
use test_support::{seeds, sized};

const START: f64 = 20.0;
const MIB: f64 = (1 << 20) as f64;

/// A generated scenario. Rates are in bytes a second, and times in seconds.
#[derive(Debug)]
struct Case {
    seed: u64,
    publishers: u32,
    fetchers: u32,
    bytes: f64,
    up: f64,
    down: f64,
    latency: f64,
    text: String,
}

/// A message that arrived.
struct Delivery {
    from: Peer,
    to: Peer,
    sent: f64,
    received: f64,
    bytes: f64,
    is_block: bool,
}

impl Case {
    fn new(seed: u64, is_faulty: bool) -> Self {
        fn one<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
            choices[rng.index(choices.len())]
        }
        let rng = &mut Rng::new(seed);
        let publishers = one(rng, &[1, 1, 2, 4]);
        let fetchers = one(rng, &[1, 2, 5, 12]);
        let bytes = one(rng, &[0.3, 4.0, 9.5, 16.0, 32.0]) * MIB;
        let up: f64 = one(rng, &[0.125e6, 1e6, 2.5e6, 12.5e6]);
        let down = up * one(rng, &[0.5, 1.0, 5.0]);
        let latency = one(rng, &[0.0005, 0.025, 0.1]);
        let duration = START + 200.0 + 3.0 * f64::from(fetchers) * bytes / up.min(down);
        let mut text = format!(
            r#"title = "generated"
            peers = {peers}
            duration = "{duration:.0} s"
            [network]
            latency = {{ kind = "constant", mean = "{latency} s" }}
            up = "{up} B/s"
            down = "{down} B/s"
            bandwidth = "{bandwidth}"
            transport = "{transport}"
            buffer = "{buffer}"
            [[content]]
            name = "file"
            size = "{bytes:.0} B"
            publishers = {publishers}
            publish_at = "15 s"
            fetchers = {fetchers}
            fetch_at = "{START} s"
            fetch_within = "{within} s"
            swarm = {swarm}
            order = "{order}"
            "#,
            peers = publishers + fetchers + 2,
            bandwidth = one(rng, &["queue", "max-min"]),
            transport = one(rng, &["ideal", "quic"]),
            buffer = one(rng, &["256 KiB", "64 MiB"]),
            within = one(rng, &[0, 5]),
            swarm = rng.chance(0.5),
            order = one(rng, &["sequential", "rarest-first"]),
        );
        let faults = [
            "kind = 'crash'\nwho = { count = 1, of = 'publishers' }",
            "kind = 'crash'\nwho = { count = 1, of = 'fetchers' }",
            "kind = 'freeze'\nwho = 'publishers'",
            "kind = 'partition'\nsides = ['publishers']",
            "kind = 'loss'\nshare = 0.1",
        ];
        for fault in faults.into_iter().filter(|_| is_faulty) {
            if rng.chance(0.4) {
                let at = START + 0.3 + 5.0 * rng.unit();
                let lasts = one(rng, &[0.5, 4.0, 25.0]);
                text += &format!("[[fault]]\n{fault}\nat = '{at:.3} s'\nfor = '{lasts} s'\n");
            }
        }
        Self {
            seed,
            publishers,
            fetchers,
            bytes,
            up,
            down,
            latency,
            text,
        }
    }

    fn run(&self) -> (Summary, Vec<Record>) {
        let scenario =
            Scenario::parse(&self.text, Path::new("generated.toml")).expect("it is valid");
        let mut run = Run::new(scenario, self.seed, Vec::new()).expect("it can be run");
        run.run(|_| ());
        (
            run.summary(),
            run.into_recorder().expect("a list takes all"),
        )
    }

    /// No link carries more than its capacity, between any sending and any arrival.
    fn check_capacity(&self, deliveries: &[Delivery]) {
        let mut links: BTreeMap<_, Vec<&Delivery>> = BTreeMap::new();
        for it in deliveries {
            links.entry((it.from, true)).or_default().push(it);
            links.entry((it.to, false)).or_default().push(it);
        }
        for ((peer, is_up), carried) in links {
            let rate = if is_up { self.up } else { self.down };
            for start in carried.iter().filter(|it| it.is_block).map(|it| it.sent) {
                let mut bytes = 0.0;
                for it in carried.iter().filter(|it| it.sent >= start) {
                    bytes += it.bytes;
                    let capacity = rate * (it.received - start);
                    assert!(bytes <= capacity, "{peer} by {} s: {self:#?}", it.received);
                }
            }
        }
    }

    /// No block arrives later than one latency after its sender went down. With QUIC, it may also
    /// wait in the router's buffer at both links.
    fn check_crashes(&self, records: &[Record], deliveries: &[Delivery]) {
        let buffers = match self.text.contains("quic") {
            true => 2.0 * f64::max(2.0 * self.latency, 0.05),
            false => 0.0,
        };
        for down in records
            .iter()
            .filter(|it| matches!(it.what, What::Down { .. }))
        {
            let at = down.time.as_secs_f64();
            let is_cut_off = |it: &&Delivery| it.is_block && it.from == down.peer && it.sent < at;
            for it in deliveries.iter().filter(is_cut_off) {
                assert!(
                    it.received <= at + self.latency + buffers + 1e-6,
                    "{down:?}: {self:#?}"
                );
            }
        }
    }

    /// Kumar and Ross, *Peer-Assisted File Distribution: The Minimum Distribution Time*, 2006.
    fn lower_bound(&self) -> f64 {
        let publishers = f64::from(self.publishers);
        let fetchers = f64::from(self.fetchers);
        let all = (publishers + fetchers) * self.up / fetchers;
        self.bytes / self.down.min(publishers * self.up).min(all)
    }
}

/// Returns the messages that arrived from other peers, in the order of arrival.
fn deliveries(records: &[Record]) -> Vec<Delivery> {
    let delivery = |record: &Record| match &record.what {
        What::Received {
            from,
            message,
            bytes,
        } if *from != record.peer => Some(Delivery {
            from: *from,
            to: record.peer,
            sent: records[record.cause? as usize].time.as_secs_f64(),
            received: record.time.as_secs_f64(),
            bytes: *bytes as f64,
            is_block: message.name == "BLOCK",
        }),
        _ => None,
    };
    records.iter().filter_map(delivery).collect()
}

#[test]
fn without_faults_every_download_finishes_above_its_bound_and_with_few_duplicates() {
    for case in seeds(0..sized(10, 1000)).map(|seed| Case::new(seed, false)) {
        let (summary, records) = case.run();
        let deliveries = deliveries(&records);
        case.check_capacity(&deliveries);
        assert_eq!(
            summary.contents[0].whole, case.fetchers as usize,
            "{case:#?}"
        );
        let is_done = |it: &&Record| matches!(&it.what, What::Event(it) if it.name == "fetched");
        let last = records.iter().rfind(is_done).expect("all have finished");
        assert!(
            last.time.as_secs_f64() - START > case.lower_bound(),
            "{case:#?}"
        );
        let sent = summary.messages["BLOCK"].bytes as f64;
        let copies = sent / case.bytes / f64::from(case.fetchers);
        assert!(copies < 1.1, "{copies} copies: {case:#?}");
    }
}

#[test]
fn under_faults_no_link_is_overloaded_and_no_byte_leaves_a_peer_that_is_down() {
    let mut interrupted = 0;
    for case in seeds(0..sized(20, 1000)).map(|seed| Case::new(seed, true)) {
        let (summary, records) = case.run();
        let deliveries = deliveries(&records);
        case.check_capacity(&deliveries);
        case.check_crashes(&records, &deliveries);
        interrupted += summary.dropped.get("closed").copied().unwrap_or(0);
    }
    assert!(interrupted > 0, "no crash has met a block");
}

fn one_download(size: &str, up: &str, duration: &str) -> Run<Vec<Record>> {
    let text = format!(
        r#"title = "one download"
        peers = 4
        duration = "{duration}"
        network = {{ up = "{up}" }}
        [[content]]
        name = "file"
        size = "{size}"
        publishers = 1
        publish_at = "15 s"
        fetchers = 1
        fetch_at = "20 s""#
    );
    let scenario = Scenario::parse(&text, Path::new("one.toml")).expect("it is valid");
    let mut run = Run::new(scenario, 1, Vec::new()).expect("it can be run");
    run.run(|_| ());
    run
}

#[test]
fn a_link_on_which_a_block_takes_ten_minutes_delivers_it_once() {
    let run = one_download("2 MiB", "14 kbit/s", "30 min");
    let summary = run.summary();
    assert_eq!(summary.contents[0].whole, 1);
    assert!((summary.messages["BLOCK"].bytes as f64) < 2.1 * MIB);
}

#[test]
fn a_misspelt_transport_is_named() {
    let text = "title = 'a'\npeers = 3\nnetwork = { transprot = 'quic' }";
    let error = Scenario::parse(text, Path::new("a.toml")).expect_err("there is no such key");
    assert!(
        error.to_string().ends_with("did you mean `transport`?"),
        "{error}"
    );
}

#[test]
fn blocks_that_waited_for_their_stream_are_matched_with_their_wants() {
    let run = one_download("24 MiB", "8 Mbit/s", "60 s");
    let mut pairs = Pairs::default();
    let mut exchanges = Vec::new();
    let mut anomalies = Anomalies::new(Source::Sim, HORIZON);
    let records: Vec<Record> = run.into_recorder().expect("a list takes all");
    let rows: Vec<Row> = records.iter().map(Row::from).collect();
    for row in &rows {
        pairs.add(row, &mut exchanges);
        anomalies.add(row);
    }
    assert_eq!(anomalies.finish().to_string().trim(), "nothing odd");
    exchanges.retain(|it| it.question == "WANT_BLOCK");
    assert!(exchanges.len() > 2);
    for exchange in exchanges {
        let answer = &rows[exchange.answer.expect("it was answered").seq as usize];
        let (Some(Value::List(wanted)), Some(Value::List(sent))) = (
            rows[exchange.seq as usize].field("want_block"),
            answer.field("blocks"),
        ) else {
            panic!("contents are recorded");
        };
        assert_eq!(wanted[0], sent[0]);
    }
}
