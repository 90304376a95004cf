//! The transport `ble` on Linux and BlueZ, in the virtual machine of `beds/ble-vm.sh`.
//!
//! Booting and connecting are slow there, so one test runs all cases. It starts this program again
//! in the guest, whose three adapters stand in a line: `hci0` and `hci2` hear only `hci1`.
#![cfg(target_os = "linux")]

mod line;
mod tap;

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use peerglass_ble::Bluetooth;
use peerglass_net::transports::Ble;
use peerglass_net::{Item, Net, Settings};
use tempfile::TempDir;

use self::tap::{Seen, Tap};
use crate::support::noise;

/// Set for the run in the guest.
const IN_GUEST: &str = "PEERGLASS_TEST_IN_GUEST";
/// The timeout of each wait. The guest is emulated, perhaps on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(600);

#[test]
fn peers_exchange_messages_over_bluez() {
    if std::env::var_os(IN_GUEST).is_some() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        return runtime.enable_all().build().unwrap().block_on(cases());
    }
    let state = tempfile::tempdir().unwrap();
    if let Some(mut guest) = test_support::bluetooth_guest(state.path()) {
        test_support::rerun_in(guest.args(["env", &format!("{IN_GUEST}=1")]));
    }
}

async fn cases() {
    // The script refuses to run outside the guest, so no case can reach this machine's adapter.
    guest("policy allow").await;
    case("small MTU", no_write_exceeds_a_small_mtu()).await;
    case("errors", errors_name_cause_and_remedy()).await;
    line::cases().await;
    guest("unplug").await;
    refused(None, "no Bluetooth adapter; plug one in").await;
}

/// The ends of the line meet only through a phone with an ATT MTU of 185.
async fn no_write_exceeds_a_small_mtu() {
    fs::write("phone", "185").unwrap();
    let alice = Peer::on(Bluetooth::open(Some("hci0")).await.unwrap()).await;
    let bob = Peer::on(Bluetooth::open(Some("hci2")).await.unwrap()).await;
    alice.meet(&bob).await;
    deliver(&alice, &bob, &[noise(4096)]).await;
    fs::remove_file("phone").unwrap();

    let log = fs::read_to_string("air.log").unwrap();
    let writes = log.lines().filter_map(|line| line.strip_prefix("write "));
    let longest = writes.map(|length| length.parse::<usize>().unwrap()).max();
    std::assert_matches!(longest, Some(170..=182));
    for peer in [alice, bob] {
        assert_eq!(peer.seen.oversized(), 0);
        peer.net.close().await;
    }
}

async fn errors_name_cause_and_remedy() {
    guest("kill").await;
    refused(None, "(bluetoothd) is not running; install BlueZ").await;
    guest("start").await;

    refused(Some("hci9"), "choose one of: hci0, hci1, hci2").await;

    guest("power hci0 false").await;
    refused(Some("hci0"), "switched off; run `bluetoothctl power on`").await;
    guest("block hci0 1").await;
    refused(
        Some("hci0"),
        "hci0 is blocked (rfkill); run `rfkill unblock",
    )
    .await;
    guest("block hci0 0").await;

    guest("policy deny").await;
    refused(None, "no permission to use Bluetooth; run `sudo usermod").await;
    guest("policy allow").await;

    fs::rename("/run/dbus", "/run/hidden").unwrap();
    refused(None, "D-Bus system bus").await;
    fs::rename("/run/hidden", "/run/dbus").unwrap();
}

async fn refused(adapter: Option<&str>, expected: &str) {
    let error = Bluetooth::open(adapter).await.unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

struct Peer {
    net: Net,
    /// The events recorded at the peer's radio.
    seen: Seen,
    _folder: TempDir,
}

impl Peer {
    async fn on(radio: Bluetooth) -> Self {
        Self::start(Some(radio), |settings| settings).await
    }

    async fn start(radio: Option<Bluetooth>, configure: fn(Settings) -> Settings) -> Self {
        let _folder = tempfile::tempdir().unwrap();
        let file = _folder.path().join("peer.db");
        let mut settings = Settings::new(&file);
        let seen = Seen::default();
        if let Some(radio) = radio {
            let radio = Tap::new(radio, seen.clone());
            settings = settings.carrier(Box::pin(Ble::on(radio, &file)).await.unwrap());
        }
        // Unoptimised, the copies of this large future in all cases would overflow the stack.
        let net = Box::pin(configure(settings).start()).await.unwrap();
        Self { net, seen, _folder }
    }

    /// Makes both contacts of each other.
    fn introduce(&self, other: &Self) {
        self.net.add(other.net.card());
        other.net.add(self.net.card());
    }

    /// Introduces both, and waits until there is a path.
    async fn meet(&self, other: &Self) {
        self.introduce(other);
        self.net.reach(other.net.key(), TIMEOUT).await.unwrap();
    }
}

/// Sends these distinct bodies, and checks that each arrives once and is acknowledged.
async fn deliver(from: &Peer, to: &Peer, bodies: &[Vec<u8>]) {
    let sending = async {
        let mut all = Vec::new();
        for body in bodies {
            all.push(from.net.send(to.net.key(), body.clone()).await.unwrap());
        }
        for sent in &mut all {
            sent.delivered().await.unwrap();
        }
    };
    let mut missing: BTreeSet<_> = bodies.iter().map(Vec::as_slice).collect();
    let receiving = async {
        // A late copy would fail the receiver's next call.
        while !missing.is_empty() {
            if let Item::Message(message) = to.net.next().await.unwrap() {
                assert_eq!(message.from(), from.net.key());
                assert!(missing.remove(&message.body()[..]), "unknown or duplicate");
                message.accept();
            }
        }
    };
    tokio::join!(sending, receiving);
}

async fn case<T>(name: &str, body: impl Future<Output = T>) -> T {
    let start = Instant::now();
    let result = tokio::time::timeout(TIMEOUT, body).await;
    println!("{name}: {:.0?}", start.elapsed());
    result.unwrap_or_else(|_| panic!("the case `{name}` has timed out"))
}

/// Runs a command of `beds/ble-guest.sh`.
async fn guest(command: &str) {
    let mut script = tokio::process::Command::new(test_support::bed_script("ble-guest.sh"));
    let status = script.args(command.split(' ')).status().await.unwrap();
    assert!(status.success(), "{command}");
}
