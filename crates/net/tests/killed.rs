//! Processes in an isolated network are killed at random moments: two peers on a LAN; and a sender,
//! a gateway and two service providers. No message is lost or duplicated, and each one reported as
//! delivered is on the receiver's disk. Both runs include a durable subscription.
//!
//! The default is a few kills. For more:
//!
//! ```sh
//! PEERGLASS_KILLS=1000 cargo test -p peerglass-net --test net killed:: -- --nocapture
//! ```
#![cfg(target_os = "linux")]

mod durable;
mod gateway;
mod jobs;

use std::collections::BTreeSet;
use std::fs::{File, read_to_string};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use peerglass_core::Rng;
use peerglass_core::wire::FieldReader;
use peerglass_net::{Item, Message, Net, PublicKey, SendError, Settings, Strangers, Unsent};
use peerglass_store::SavedFile;

/// The variable that selects the role of a child process.
const PART: &str = "PEERGLASS_TEST_PART";
/// The variable that holds the folder of the run.
const FOLDER: &str = "PEERGLASS_TEST_FOLDER";
/// A timeout that only a hung test reaches.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The name of the test, which also serves as the entry point of its child processes.
const TEST: &str = "killed::nothing_is_lost_or_duplicated_however_often_both_are_killed";

#[test]
fn nothing_is_lost_or_duplicated_however_often_both_are_killed() {
    if let Ok(part) = std::env::var(PART) {
        return play(&part);
    }
    isolate("judge");
}

#[test]
fn nothing_is_lost_or_duplicated_however_often_senders_gateways_and_providers_are_killed() {
    isolate(gateway::JUDGE);
}

/// Runs a judge (the process that kills the others and checks the results) in its own network
/// namespace.
fn isolate(judge: &str) {
    let folder = tempfile::tempdir().unwrap();
    let mut alone = test_support::namespace();
    alone.arg(std::env::current_exe().unwrap());
    if let Some(output) = test_support::run(as_part(&mut alone, judge, folder.path())) {
        assert!(output.contains("1 passed"), "the judge did not run");
    }
}

/// Configures `command` to run this test again in the role `part`.
fn as_part<'a>(command: &'a mut Command, part: &str, folder: &Path) -> &'a mut Command {
    command.args(["--exact", "--nocapture", TEST]);
    command.env(PART, part).env(FOLDER, folder)
}

/// Runs the role `part` in a child process.
fn play(part: &str) {
    let folder = std::env::var(FOLDER).unwrap();
    let folder = Path::new(&folder);
    match part {
        "judge" => return judge(folder),
        gateway::JUDGE => return gateway::judge(folder),
        _ => {}
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        if gateway::PARTS.contains(&part) {
            return gateway::play(part, folder).await;
        }
        let settings = Settings::new(folder.join(part)).named(part);
        let net = settings
            .strangers(Strangers::Welcome)
            .start()
            .await
            .unwrap();
        match part {
            "alice" => {
                let other = first_contact(&net).await;
                let writing = write(net.clone(), other, Duration::from_millis(2), folder);
                tokio::join!(
                    writing,
                    durable::publish(&net, folder),
                    jobs::publish(&net, folder)
                );
            }
            _ => drop(tokio::join!(
                read(net.clone(), folder),
                durable::consume(&net, folder),
                jobs::work(&net, folder)
            )),
        }
    });
}

/// A child process that runs until this is dropped.
struct Program(Child);

impl Program {
    fn start(name: &str, folder: &Path) -> Self {
        let mut program = Command::new(std::env::current_exe().unwrap());
        as_part(&mut program, name, folder).stdout(Stdio::null());
        Self(program.spawn().unwrap())
    }

    fn kill(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.kill();
    }
}

fn append(file: &Path) -> File {
    let file = File::options().append(true).create(true).open(file);
    file.unwrap()
}

/// Appends a line atomically.
fn note(file: &mut File, line: &str) {
    file.write_all(format!("{line}\n").as_bytes()).unwrap();
}

fn lines(file: &Path) -> Vec<String> {
    let text = read_to_string(file).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

fn set(file: &Path) -> BTreeSet<String> {
    lines(file).into_iter().collect()
}

fn wait(what: &str, is_over: impl Fn() -> bool) {
    let start = Instant::now();
    while !is_over() {
        assert!(start.elapsed() < TIMEOUT, "not in two minutes: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn enable_loopback() {
    let up = Command::new("ip")
        .args(["link", "set", "lo", "up"])
        .status();
    assert!(up.unwrap().success(), "this network has no loopback");
}

fn kills(default: usize) -> usize {
    std::env::var("PEERGLASS_KILLS").map_or(default, |kills| kills.parse().unwrap())
}

/// Repeatedly kills both peers while one sends to the other, and checks the results.
fn judge(folder: &Path) {
    enable_loopback();
    let kills = kills(test_support::sized(6, 20));
    let [said, heard, delivered] = ["said", "heard", "delivered"].map(|file| folder.join(file));
    let mut rng = Rng::new(19);
    let mut both = ["alice", "bob"].map(|name| Program::start(name, folder));
    wait("they find each other", || !lines(&heard).is_empty());
    durable::check(folder);
    jobs::check(folder);
    for _ in 0..kills {
        std::thread::sleep(rng.duration(Duration::ZERO, Duration::from_millis(300)));
        let who = rng.index(2);
        both[who].kill();
        both[who] = Program::start(["alice", "bob"][who], folder);
    }
    let before = lines(&delivered).len();
    wait("they go on after the last kill", || {
        lines(&delivered).len() > before
    });
    drop(both);

    // A message behind a gap stays in the inbox until its sender returns.
    let present = &set(&heard) | &inbox_of(&folder.join("bob"));
    let missing = &set(&delivered) - &present;
    assert!(missing.is_empty(), "delivered, but not there: {missing:?}");
    let _bob = Program::start("bob", folder);
    let all = set(&said);
    let _alice = Program::start("alice", folder);
    wait("all that was said arrives", || all.is_subset(&set(&heard)));
    durable::check(folder);
    jobs::check(folder);
    let received = lines(&heard);
    let once: BTreeSet<&String> = received.iter().collect();
    assert_eq!(
        received.len(),
        once.len(),
        "something came twice: {received:?}"
    );
    println!(
        "{} messages arrived once each, over {kills} kills",
        received.len()
    );
}

/// Returns the bodies of the unaccepted messages without a topic in a peer's database.
fn inbox_of(database: &Path) -> BTreeSet<String> {
    let (_, saved) = SavedFile::open(database).unwrap();
    let mut bodies = BTreeSet::new();
    for (_, row) in saved.row("came") {
        let mut fields = FieldReader::new(row);
        while let Some((field, value)) = fields.next().unwrap() {
            match field {
                5 if !value.bytes().unwrap().is_empty() => break,
                6 => bodies.extend(String::from_utf8(value.bytes().unwrap().to_vec())),
                _ => {}
            }
        }
    }
    bodies
}

async fn first_contact(net: &Net) -> PublicKey {
    loop {
        match net.people().await.unwrap().first() {
            Some(other) => break other.card.key,
            None => net.sleep(Duration::from_millis(5)).await,
        }
    }
}

/// Sends numbered messages, resuming after a kill, and records which were delivered.
async fn write(net: Net, other: PublicKey, pause: Duration, folder: &Path) {
    let [said, delivered] = ["said", "delivered"].map(|file| folder.join(file));
    for number in lines(&said).len()..usize::MAX {
        // A sender that is killed before it records the number sends it again under the same
        // idempotency key, which creates no second message.
        let number = number.to_string();
        let message = Message::from(&*number).key(&number);
        let mut sent = loop {
            match net.send(other, message.clone()).await {
                Err(SendError::Unsent(Unsent::Full { .. })) => net.sleep(pause * 10).await,
                sent => break sent.unwrap(),
            }
        };
        note(&mut append(&said), &number);
        let mut delivered = append(&delivered);
        tokio::spawn(async move {
            sent.delivered().await.unwrap();
            note(&mut delivered, &number);
        });
        net.sleep(pause).await;
    }
}

/// Records received messages. A redelivered one may already have been recorded before a kill.
async fn read(net: Net, folder: &Path) {
    let before = set(&folder.join("heard"));
    let mut heard = append(&folder.join("heard"));
    while let Some(item) = net.next().await {
        let Item::Message(message) = item else {
            continue;
        };
        let text = message.text().unwrap();
        if !(message.is_again() && before.contains(text)) {
            note(&mut heard, text);
        }
        message.accept();
    }
}
