//! Real tor daemons, on the private network of `beds/tor-net.sh`. The test runs itself there, and
//! once more as a peer that it kills.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use peerglass_net::testing::Conformance;
use peerglass_net::transports::{Tor, TorOptions};
use peerglass_net::{Item, Message, Net, PublicKey, Request, State};

use super::{LIMIT, anonymous, onion, soon, wait_for_tor};

const TEST: &str = "tor::network::anonymous_peers_talk_over_a_private_tor_network";
/// The file of the peer that is killed. It is set only for that peer.
const BOB: &str = "PEERGLASS_TEST_BOB";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn anonymous_peers_talk_over_a_private_tor_network() {
    if let Some(file) = std::env::var_os(BOB) {
        return play_bob(Path::new(&file)).await;
    }
    let Some(tor) = test_support::bed("debs/usr/bin/tor") else {
        return;
    };
    if std::env::var_os("TOR_A_PID").is_some() {
        return play_alice(&tor).await;
    }
    let folder = tempfile::tempdir().unwrap();
    let mut bed = Command::new("bash");
    bed.arg(test_support::bed_script("tor-net.sh"));
    bed.arg(tor.parent().unwrap());
    test_support::rerun_in(bed.arg(folder.path().join("net")));
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap()
}

fn tor_a() -> TorOptions {
    TorOptions::new().control(variable("TOR_A_CONTROL"))
}

fn tor_b() -> TorOptions {
    let options = TorOptions::new().control(variable("TOR_B_CONTROL"));
    options.password(variable("TOR_B_PASSWORD"))
}

/// Prints its address, and answers each request with the number and size of the messages so far.
async fn play_bob(file: &Path) {
    let net = anonymous(file, tor_b()).start().await.unwrap();
    println!("address {}", onion(&net));
    let mut messages = 0;
    let mut bytes = 0;
    while let Ok(Some(item)) = net.timeout(LIMIT * 2, net.next()).await {
        match item {
            Item::Message(message) => {
                if !message.is_again() {
                    (messages, bytes) = (messages + 1, bytes + message.body().len());
                }
                message.accept();
            }
            Item::Question(question) => question.answer(format!("{messages} {bytes}")),
            _ => {}
        }
    }
}

/// A process that is killed with SIGKILL when this is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start_bob(file: &Path) -> (Process, String) {
    let mut bob = Command::new(std::env::current_exe().unwrap());
    bob.args(["--exact", "--nocapture", TEST]).env(BOB, file);
    let mut bob = Process(bob.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(bob.0.stdout.as_mut().unwrap()).lines();
    let address = lines.find_map(|line| Some(line.ok()?.split_once("address ")?.1.to_owned()));
    (bob, address.expect("bob has not started"))
}

async fn count_at(alice: &Net, bob: PublicKey) -> String {
    let request = Request::new("count", "").private().timeout(LIMIT);
    let answer = alice.request_with(bob, request).await.unwrap();
    String::from_utf8_lossy(answer.payload().body()).into_owned()
}

async fn play_alice(tor: &Path) {
    let folder = tempfile::tempdir().unwrap();
    let start = Instant::now();
    let note = |what: &str| println!("{:.1?}: {what}", start.elapsed());
    let path = |name: &str| folder.path().join(name);
    let dialler = Tor::open(&tor_a(), &path("dialler")).await.unwrap();
    let listener = Tor::open(&tor_b(), &path("listener")).await.unwrap();
    let (bob, address) = start_bob(&path("bob.db"));
    let alice = anonymous(&path("alice.db"), tor_a()).start().await.unwrap();
    let conformance = Conformance::default().timeout(LIMIT).run(dialler, listener);
    let (conformance, key) = tokio::join!(conformance, alice.dial_within(&address, LIMIT));
    conformance.unwrap();
    let key = key.unwrap();
    note("connected, and conformant");

    let mut all = Vec::new();
    for size in [10; 100].into_iter().chain([256 << 10]) {
        all.push(alice.send(key, vec![7; size]).await.unwrap());
    }
    for sent in &mut all {
        soon("delivery", sent.delivered()).await.unwrap();
    }
    assert_eq!(
        count_at(&alice, key).await,
        format!("101 {}", 1_000 + (256 << 10))
    );
    note("100 messages, 256 KiB and a request");
    check_sockets(bob.0.id());

    // Both outages at once, because each takes tor a while to recover from.
    drop(bob);
    let stopped = Command::new("sh").args(["-c", "kill $TOR_A_PID"]).status();
    assert!(stopped.unwrap().success());
    wait_for_tor(&alice, false).await;
    let mut waiting = alice.send(key, Message::from("later")).await.unwrap();
    let (_bob, again) = start_bob(&path("bob.db"));
    assert_eq!(again, address);
    assert_ne!(waiting.state(), State::Delivered);

    let mut daemon = Command::new(tor);
    daemon.args(["--quiet", "--defaults-torrc", "/dev/null", "-f"]);
    let _daemon = Process(daemon.arg(variable("TOR_A_TORRC")).spawn().unwrap());
    wait_for_tor(&alice, true).await;
    note("tor is back");
    soon("delivery after the outage", waiting.delivered())
        .await
        .unwrap();
    assert_eq!(count_at(&alice, key).await, "1 5");
    note("delivery has resumed");
}

/// Checks that the only IP sockets of a process are one loopback listener, its connections, and
/// those to the ports of its tor.
fn check_sockets(process: u32) {
    let files = std::fs::read_dir(format!("/proc/{process}/fd")).unwrap();
    let files = files.filter_map(|file| std::fs::read_link(file.ok()?.path()).ok());
    let files: Vec<String> = files.map(|file| file.display().to_string()).collect();
    let sockets = |table: &str| {
        let text = std::fs::read_to_string(format!("/proc/{process}/net/{table}"));
        let text = text.unwrap_or_default();
        let rows = text
            .lines()
            .map(|row| row.split_whitespace().collect::<Vec<_>>());
        let own = rows.filter(|row| files.contains(&format!("socket:[{}]", row[9])));
        Vec::from_iter(own.map(|row| (row[1].to_owned(), row[2].to_owned())))
    };
    for table in ["tcp6", "udp", "udp6", "raw", "raw6"] {
        assert_eq!(sockets(table), [], "{table}");
    }
    let tcp = sockets("tcp");
    let loopback = format!("{:08X}", u32::from_ne_bytes([127, 0, 0, 1]));
    let listener = tcp.iter().find(|(_, remote)| remote.ends_with(":0000"));
    let listener = &listener.expect("no listener").0;
    assert!(listener.starts_with(&loopback), "{listener}");
    let tor = [9102, 9202].map(|port| format!("{loopback}:{port:04X}"));
    for (local, remote) in &tcp {
        assert!(
            local == listener || tor.contains(remote),
            "{local} to {remote}"
        );
    }
}
