//! `peerglass config`, the settings file, and relays given as `host:port`.

#![cfg(unix)]

use std::net::{TcpListener, UdpSocket};

use serde_json::{Value, json};

use crate::support::{ALONE, Home, Running, field, until};

const FILE: &str = "config/peerglass/config.toml";
const PINS: &str = "data/peerglass/known_relays";
/// Loopback only, and no network: that is left to the settings.
const LOOPBACK: [&str; 2] = ["--listen", "/ip4/127.0.0.1/tcp/0"];

/// Returns a user whose settings keep mDNS off and name `relay`.
fn user(relay: &str) -> Home {
    with_settings(&format!("network = 'private'\nrelay = '{relay}'\n"))
}

fn with_settings(text: &str) -> Home {
    let home = Home::new();
    home.write(FILE, text);
    home.file("file", 1000);
    home
}

/// Starts a relay, and returns it with its `host:port` and its id.
fn relay(home: &Home) -> (Running, String, String) {
    let mut node = home.start(&[&["node", "--json"], &ALONE[..]].concat());
    let shown = node.json();
    let address = shown["relay"][0].as_str().unwrap().to_owned();
    (node, address, field(&shown, "peer").to_owned())
}

fn share(home: &Home, arguments: &[&str]) -> Running {
    home.start(&[&["share", "file"], &LOOPBACK[..], arguments].concat())
}

/// Stops the daemon of a test, also if the test fails.
struct Stop<'a>(&'a Home);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.run(&["stop"]);
    }
}

#[test]
fn each_value_is_shown_with_its_source() {
    let home = Home::new();
    let path = home.path(FILE).display().to_string();
    assert_eq!(home.out(&["config", "path"]).trim(), path);
    home.run(&["config", "set", "relay", "a:1", "[::1]:2"])
        .fine();
    home.run(&["config", "set", "up", "2M"]).fine();
    home.run(&["config", "set", "down", "1M"]).fine();
    home.run(&["config", "unset", "down"]).fine();
    let expected = format!(
        "network       private      default with a relay, a bootstrap peer or UPnP\n\
         relay         a:1,[::1]:2  {path}:2\n\
         bootstrap     none         default\n\
         upnp          false        default\n\
         up            2M           {path}:3\n\
         down          none         default\n\
         relay-budget  10G          default\n"
    );
    assert_eq!(home.out(&["config"]), expected);
    let shown = home.json(&["config", "show", "--json"]);
    let up = json!({ "key": "up", "value": "2M", "line": 3, "unused": false });
    assert_eq!(shown["settings"][4], up);
    let printed = home.run(&["config", "set", "network", "lan"]).fine().err;
    assert!(printed.contains("`relay` is not used"), "{printed}");
    let printed = home.run(&["config", "set", "anywhere", "on"]).fine().err;
    assert!(
        printed.contains("`anywhere` overrides `network`"),
        "{printed}"
    );
    assert_eq!(
        home.json(&["config", "--json"])["settings"][7]["value"],
        "true"
    );
    home.run(&["config", "unset", "anywhere"]).fine();
    home.run(&["config", "set", "upnpp", "true"])
        .fails(2, &["did you mean `upnp`?"]);
}

#[test]
fn the_file_in_the_manual_is_valid() {
    let manual = test_support::page("docs/settings.md");
    let (_, rest) = manual.split_once("```toml\n").unwrap();
    let home = with_settings(rest.split("```").next().unwrap());
    let shown = home.json(&["config", "--json"]);
    assert_eq!(shown["settings"][1]["value"], "relay.example.org:4001");
}

#[test]
fn a_wrong_file_stops_only_the_commands_that_need_it() {
    let home = with_settings("version = 1\nrealy = 'a:1'\n");
    let words = [FILE, "line 2, key `realy`", "did you mean `relay`?"];
    share(&home, &[]).end().fails(2, &words);
    home.run(&["config"]).fails(2, &words);
    home.run(&["list"]).fine();
    home.share(&["file", "--no-config"]);
    home.run(&["config", "unset", "realy"]).fine();
    home.run(&["config"]).fine();
}

#[test]
fn the_daemon_uses_the_settings_and_flags_override_them() {
    let home = with_settings("network = 'private'\nup = '2M'\ndown = '3M'\nrelay-budget = '1G'");
    let _stop = Stop(&home);
    let start = ["node", "--background", "--json", "--down", "none"];
    let status = home.json(&[&start, &LOOPBACK[..]].concat());
    assert_eq!(status["network"], "private");
    assert_eq!(status["limits"], json!({ "up": "2M", "down": "none" }));
    assert_eq!(status["relayed"]["budget"], 1 << 30);

    // A remembered limit does not undo one that was set later.
    home.run(&["limit", "--up", "1M"]).fine();
    home.run(&["share", "file"]).fine();
    assert_eq!(home.json(&["limit", "--json"])["up"], "1M");

    let address = "relay.invalid:4001";
    let printed = home.run(&["config", "set", "relay", address]).fine().err;
    assert!(printed.contains("until it is restarted"), "{printed}");
    home.run(&["share", "file", "--keep"])
        .fails(2, &["started without --relay=", "peerglass stop"]);
}

#[test]
fn a_daemon_with_the_remembered_relay_takes_shares_and_their_code_alone_works() {
    let operator = Home::new();
    let (_relay, address, id) = relay(&operator);
    let by_name = address.replace("127.0.0.1", "LocalHost");
    let (here, there) = (user(&address), user(&by_name));
    let _stop = Stop(&here);
    here.run(&[&["node", "--background"], &LOOPBACK[..]].concat())
        .fine();
    let shared: Value = here.json(&["share", "file", "--json"]);
    let get = ["get", field(&shared, "code"), "--yes", "-o", "copy"];
    let said = there.run(&[&get, &LOOPBACK[..]].concat()).fine().err;
    assert!(there.read("copy") == here.read("file"));
    assert_eq!(said.matches(&format!("{id} is now pinned")).count(), 1);

    // The printed command is for a receiver without settings.
    let printed = here.out(&["share", "file"]);
    assert!(
        printed.contains(&format!(" --relay {address}\n")),
        "{printed}"
    );
}

#[test]
fn a_changed_key_is_refused_until_it_is_forgotten() {
    let operator = Home::new();
    let (_relay, address, id) = relay(&operator);
    let home = user(&address);
    let old = "12D3KooWQ8mzfHEfVuQKgQPPFGUvNhqcKWjGUhWVAbqYjCrCjTpm";
    home.write(PINS, format!("other:1 {old}\n{address} {old}\n"));
    // Under load, the first key check may time out, and the node then notices the change.
    let mut refused = share(&home, &[]);
    refused.err("its key has changed");
    let printed = refused.said();
    assert!(printed.contains(&id) && printed.contains("peerglass config forget"));
    drop(refused);

    home.run(&["config", "forget", &address]).fine();
    home.run(&["config", "forget", &address]).fails(3, &[PINS]);
    share(&home, &[]).err("serving");
    let pins = format!("other:1 {old}\n{address} {id}\n");
    assert_eq!(home.read(PINS), pins.as_bytes());

    home.write(PINS, format!("{address} damaged\n"));
    share(&home, &[]).end().fails(1, &[PINS, "line 1"]);
}

#[test]
fn a_remembered_relay_is_not_contacted_when_it_is_switched_off_or_the_chat_is_anonymous() {
    let (tcp, udp) = loop {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()) {
            break (tcp, udp);
        }
    };
    let home = user(&tcp.local_addr().unwrap().to_string());
    share(&home, &["--relay", "none"]).err("serving");
    share(&home, &["--no-config", "--network", "private"]).err("serving");
    // Tor is "at" a port of this test that closes every connection.
    let tor = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = tor.local_addr().unwrap();
    std::thread::spawn(move || tor.incoming().for_each(drop));
    let tor = format!("PEERGLASS_NET_TOR_CONTROL={at} PEERGLASS_NET_TOR_SOCKS={at}");
    for chat in [
        "peerglass chat --anonymous",
        "PEERGLASS_NET_MODE=anonymous peerglass chat",
    ] {
        let ended = home.shell(&format!("{tor} {chat} --invite")).end();
        assert!(ended.err.contains("connecting to Tor"), "{ended:?}");
    }
    tcp.set_nonblocking(true).unwrap();
    udp.set_nonblocking(true).unwrap();
    assert!(tcp.accept().is_err() && udp.recv(&mut [0; 2048]).is_err());

    // The same sockets do notice a command that uses the relay.
    let sharer = share(&home, &[]);
    until("the relay is dialled", || tcp.accept().is_ok());
    sharer.end().fails(1, &["does not answer", "--relay none"]);
    assert!(!home.has(PINS));
}
