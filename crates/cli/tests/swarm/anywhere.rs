//! With `--anywhere`, receivers meet only if the sender adds `--swarm`.

use peerglass_store::cid::RAW;
use peerglass_store::{HashKind, cid_of};
use serde_json::Value;

use super::{MIB, given, records};
use crate::support::{Home, Running, field};

const SIZE: usize = 8 * MIB;
const PUBLIC: [&str; 2] = ["--anywhere", "--listen=/ip4/11.0.0.1/tcp/0"];

/// Returns whether this is a namespace with a public address and no way out, as such nodes need.
/// Otherwise it runs the test in one.
fn is_isolated() -> bool {
    const ISOLATED: &str = "PEERGLASS_TEST_ISOLATED";
    if std::env::var_os(ISOLATED).is_some() {
        return true;
    }
    let script = r#"ip link set lo up && ip addr add 11.0.0.1 dev lo || exit 77; exec "$@""#;
    let mut shell = test_support::namespace();
    shell.args(["sh", "-c", script, "sh"]).env(ISOLATED, "1");
    test_support::rerun_in(shell.env("PEERGLASS_IPFS_BOOTSTRAP", ""));
    false
}

fn start(home: &Home, arguments: &[&str]) -> Running {
    home.start(&[arguments, &PUBLIC].concat())
}

/// Fetches a share of `here` with three receivers. Returns the number of copies that the sender has
/// uploaded, and the highest number of sources of any receiver.
fn fetch_together(here: &Home, shared: &Value) -> (f64, u64) {
    let before = given(here);
    let get = ["get", field(shared, "ticket"), "-o", "copy", "--json"];
    let homes = [(); 3].map(|()| Home::new());
    let gets = homes.each_ref().map(|home| start(home, &get));
    let sources = gets.map(|get| get.end().fine().json()["sources"].as_u64().unwrap());
    let content = here.read(field(shared, "path"));
    assert!(homes.iter().all(|home| home.read("copy") == content));
    let copies = (given(here) - before) as f64 / SIZE as f64;
    (copies, sources.into_iter().max().unwrap())
}

#[test]
fn receivers_meet_with_the_flag() {
    if is_isolated() {
        let here = Home::new();
        here.file("file", SIZE);
        let mut sender = start(&here, &["share", "file", "--json", "--swarm", "--up=4M"]);
        let (copies, sources) = fetch_together(&here, &sender.json());
        assert!(copies < 2.5 && sources > 1, "{copies}, {sources}");
    }
}

#[test]
fn a_daemon_introduces_only_the_receivers_of_a_share_with_the_flag_in_long_tier() {
    if is_isolated() {
        let here = Home::new();
        let mut daemon = start(&here, &["node", "--up=4M"]);
        daemon.err("serving");
        let [open, discreet] =
            [("open", &["--swarm"][..]), ("discreet", &[])].map(|(name, flag)| {
                here.file(name, SIZE);
                here.json(&[&["share", name, "--json", "--anywhere", "--keep"], flag].concat())
            });
        let (copies, sources) = fetch_together(&here, &open);
        assert!(copies < 2.5 && sources > 1, "{copies}, {sources}");
        here.run(&["limit", "--up=16M"]).fine();
        let (copies, sources) = fetch_together(&here, &discreet);
        assert!(copies >= 3.0 && sources == 1, "{copies}, {sources}");
    }
}

#[test]
fn without_the_flag_the_sender_serves_all_and_standard_output_is_fetched_in_order() {
    if is_isolated() {
        let here = Home::new();
        let other = Home::new();
        let piping = Home::new();
        let content = here.file("file", 2 * SIZE);
        let mut sender = start(&here, &["share", "file", "--json", "--up=16M"]);
        let shared = sender.json();
        // A member of a swarm would first get the blocks that the other receiver has not had.
        let saving = start(&other, &["get", field(&shared, "ticket"), "--json"]);
        sender.out(|line| line.contains(r#""fetching""#).then_some(()));
        let get = ["get", field(&shared, "ticket"), "-o-", "--record=log.jsonl"];
        let out = std::fs::File::create(piping.path("out")).unwrap();
        let (code, printed) = piping.run_into(out, &[&get[..], &PUBLIC].concat());
        assert!(code == 0 && piping.read("out") == content, "{printed}");
        assert_eq!(saving.end().fine().json()["sources"], 1);
        assert!(given(&here) >= 2 * content.len());

        let arrivals = records(&piping)
            .into_iter()
            .filter(|record| record["name"] == "arrived");
        let blocks = content.chunks(MIB);
        let blocks = Vec::from_iter(blocks.map(|it| cid_of(RAW, HashKind::Blake3, it).to_string()));
        let place = |record: Value| blocks.iter().position(|it| record["fields"]["cid"] == *it);
        let order = Vec::from_iter(arrivals.filter_map(place));
        assert_eq!(order, Vec::from_iter(0..blocks.len()));
    }
}
