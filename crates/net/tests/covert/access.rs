//! Admission control, and checks that secrets do not leak.

use std::process::Stdio;

use data_encoding::{BASE64URL_NOPAD, HEXLOWER};
use peerglass_net::connect::{ErrorKind, Target};
use peerglass_net::transports::covert::CovertError;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use super::*;

const REFUSED: &str = "responded 404";

#[tokio::test]
async fn a_line_admits_its_first_user_and_no_secret_is_shown() {
    let site = Site::new().await;
    let carol = site.operator().await;
    let (bob, eve, line) = (
        site.user("bob").await,
        site.user("eve").await,
        site.issue("bob"),
    );
    assert_eq!(connect(&bob, &line).await, carol.key());
    let pasted = format!("'P{}'", &line[1..]);
    assert_eq!(connect(&bob, &pasted).await, carol.key());
    let mut shown = refusal(&eve, &line, REFUSED).await;
    deliver(&bob, &carol, "hello").await;
    deliver(&carol, &bob, &"x".repeat(200_000)).await;
    assert_eq!(carol.card().hints, []);
    assert_eq!(carol.people().await.unwrap().len(), 1);

    let cut = &line[..line.len() - 1];
    for wrong in [
        cut.to_owned(),
        line[1..].to_owned(),
        format!("'P{}'", &cut[1..]),
        format!("line: {line}"),
    ] {
        let error = bob.dial(&wrong).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidAddress);
        shown += &error.to_string();
    }
    shown += &format!(
        "{:?}",
        (line.parse::<Target>(), site.covert("carol").grants())
    );
    for (name, net) in [("carol", carol), ("bob", bob), ("eve", eve)] {
        shown += &net.metrics().await.unwrap();
        shown += &format!("{:?}", (net.transports().await, net.people().await));
        net.close().await;
        shown += &std::fs::read_to_string(site.file(name).with_extension("log")).unwrap();
        shown += &String::from_utf8_lossy(&std::fs::read(site.file(name)).unwrap());
    }
    shown += &format!("{:?}", site.listener().await);
    assert!(shown.contains("cause=\"access\"") && shown.contains("covert/127.0.0.1/"));
    let ticket = &BASE64URL_NOPAD.decode(&line.as_bytes()[4..]).unwrap()[32..48];
    let taps = site.relay.taps();
    let cookies = taps.iter().map(|tap| tap.cookie().unwrap());
    for secret in cookies.chain([SECRET, &line[48..68], &HEXLOWER.encode(ticket)]) {
        assert!(!shown.contains(secret), "{secret}");
    }
}

#[tokio::test]
async fn a_revoked_user_is_cut_off_and_the_others_are_not() {
    let site = Site::new().await;
    let (carol, covert) = (site.operator().await, site.covert("carol"));
    let (alice, bob) = (site.user("alice").await, site.user("bob").await);
    let line = site.issue("bob");
    let unused = site.issue("bob");
    connect(&alice, &site.issue("alice")).await;
    connect(&bob, &line).await;
    let expired = covert.issue("late", Duration::ZERO).unwrap();
    let grants = covert.grants().unwrap();
    let grants = Vec::from_iter(grants.iter().map(|it| (&*it.name, it.is_used)));
    let expected = [
        ("alice", true),
        ("bob", true),
        ("bob", false),
        ("late", false),
    ];
    assert_eq!(grants, expected);

    covert.revoke("bob").unwrap();
    bob.send(carol.key(), "revoked").await.unwrap();
    for line in [&line, &unused, &expired] {
        refusal(&bob, line, REFUSED).await;
    }
    deliver(&alice, &carol, "still here").await;
    let again = covert.revoke("bob");
    std::assert_matches!(again, Err(CovertError::UnknownName(_)));
    connect(&bob, &site.issue("bob")).await;
    assert_eq!(receive(&carol).await, b"revoked");
}

#[tokio::test]
async fn a_listener_dials_no_plain_address_of_a_user() {
    let site = Site::new().await;
    let carol = site.operator().await;
    let spy = Relay::start("127.0.0.1:0").await;
    let address = format!("ws://{}", spy.address);
    let web = WebSocket::new().covert(&site.covert("bob"));
    let bob = site.settings("bob").carrier(web.announce(&address));
    let bob = bob.start().await.unwrap();
    connect(&bob, &site.issue("bob")).await;
    deliver(&bob, &carol, "hello").await;
    refusal(&carol, &address, "dials no plain address").await;
    deliver(&carol, &bob, "hello").await;
    assert!(spy.taps().is_empty());
}

#[tokio::test]
async fn a_user_leaves_by_forgetting_the_line_and_can_come_back() {
    let site = Site::new().await;
    let carol = site.operator().await;
    let bob = site.user("bob").await;
    let line = site.issue("bob");
    let address = site.covert("bob").join(&line).unwrap();
    connect(&bob, &line).await;
    assert!(bob.forget(&line).await.unwrap());
    refusal(&bob, &format!("websocket://{address}"), "no access line").await;
    for file in std::fs::read_dir(site.file("bob").with_added_extension("covert")).unwrap() {
        let bytes = std::fs::read(file.unwrap().path()).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains(&line));
    }
    connect(&bob, &line).await;
    deliver(&bob, &carol, "back again").await;
}

#[tokio::test]
async fn a_withheld_cookie_admits_no_observer_and_leaves_the_ticket_to_its_owner() {
    let site = Site::new().await;
    let listener = site.listener().await;
    let address = listener.listens();
    let carol = site.settings("carol").carrier(listener);
    let carol = carol.strangers(Strangers::Welcome).start().await.unwrap();
    let line = site.issue("bob");
    site.relay.forward_to(None);
    let request = site.withhold_request("bob", &line).await.request;

    site.relay.forward_to(address);
    assert!(site.relay.replay(&request).await.contains(" 101 "));
    assert!(site.relay.replay(&request).await.contains(" 404 "));
    assert!(carol.people().await.unwrap().is_empty());
    connect(&site.user("bob").await, &line).await;
}

#[tokio::test]
async fn only_a_valid_ticket_learns_that_the_listener_is_full() {
    let site = Site::new().await;
    let carol = site.settings("carol").carrier(site.listener().await);
    let carol = carol.strangers(Strangers::Welcome).max_peers(1);
    let carol = carol.start().await.unwrap();
    let (alice, bob) = (site.user("alice").await, site.user("bob").await);
    let line = site.issue("bob");
    connect(&bob, &line).await;
    refusal(&alice, &site.issue("alice"), "responded 503").await;
    let used = &site.relay.taps()[0].request;
    assert!(site.relay.replay(used).await.contains(" 404 "));
    deliver(&bob, &carol, "hello").await;
    // A user's new connection takes the place of the old one, which may be half open.
    let signal = site.first_signal("bob", &line).await;
    std::assert_matches!(signal, Signal::Places(_));
}

#[tokio::test]
async fn a_listener_that_becomes_covert_withdraws_its_addresses() {
    let site = Site::new().await;
    let plain = site.settings("carol").carriers(["websocket"]).unwrap();
    let plain = plain.listen("127.0.0.1:0").unwrap().start().await.unwrap();
    assert_eq!(plain.card().hints.len(), 1);
    plain.close().await;
    let listener = site.listener().await.announce("wss://example.org");
    let carol = site.settings("carol").carrier(listener).start().await;
    assert_eq!(carol.unwrap().card().hints, []);
}

#[tokio::test]
async fn a_damaged_record_of_a_spent_ticket_admits_no_peer() {
    let site = Site::new().await;
    let _carol = site.operator().await;
    let line = site.issue("bob");
    connect(&site.user("bob").await, &line).await;
    let files = std::fs::read_dir(site.file("carol").with_added_extension("covert")).unwrap();
    let mut paths = files.map(|entry| entry.unwrap().path());
    let spent = paths.find(|path| path.to_string_lossy().contains("spent-"));
    std::fs::write(spent.unwrap(), b"").unwrap();
    refusal(&site.user("eve").await, &line, REFUSED).await;
}

#[tokio::test]
async fn wrong_settings_are_explained_without_their_secrets() {
    let site = Site::new().await;
    let error = site.covert("carol").issue("bob", DAY).unwrap_err();
    std::assert_matches!(error, CovertError::NoListener(_));
    let _listener = site.listener().await;
    let line = site.issue("bob");
    let url = &site.url;
    let any = "127.0.0.1:0";
    let plain = format!("ws://example.org/{SECRET}");
    for (keys, expected) in [
        (json!({"covert": url}), "`websocket.listen`"),
        (json!({"covert": url, "address": url}), "no address"),
        (json!({"covert": plain, "listen": any}), "unencrypted"),
        (json!({"covert": line, "listen": any}), "invalid covert URL"),
        (json!({"access": url}), "damaged"),
        (json!({"listen": line, "covert": url}), "pgw1***"),
        (json!(line), "pgw1***"),
    ] {
        let keys = json!({"websocket": keys}).to_string();
        let error = match site.settings("bob").arguments(&keys) {
            Ok(settings) => settings.start().await.unwrap_err().to_string(),
            Err(error) => error.to_string(),
        };
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains(SECRET) && !error.contains(&line[48..68]));
    }
    let bob = site.settings("bob").carrier(WebSocket::new());
    refusal(&bob.start().await.unwrap(), &line, "`Covert::of(file)`").await;
}

const KILLED: &str = "covert::access::a_ticket_stays_spent_when_the_listener_is_killed";
/// The variables that pass the file and the URL to the listener's child process.
const LISTENER: [&str; 2] = ["PEERGLASS_TEST_FILE", "PEERGLASS_TEST_URL"];

#[tokio::test]
async fn a_ticket_stays_spent_when_the_listener_is_killed() {
    if let [Ok(file), Ok(url)] = LISTENER.map(std::env::var) {
        let listener = listen(&url, &Covert::of(&file)).await;
        let address = listener.listens().unwrap();
        let settings = Settings::new(file).carrier(listener);
        let net = settings.strangers(Strangers::Welcome).start().await;
        eprintln!("{address}");
        return in_time("the kill", net.unwrap().closed()).await;
    }
    let site = Site::new().await;
    let mut process = spawn_listener(&site).await;
    let (bob, line) = (site.user("bob").await, site.issue("bob"));
    let carol = connect(&bob, &line).await;
    process.kill().await.unwrap();
    site.relay.forward_to(None);
    bob.close().await;
    let mut taps = site.relay.taps();
    taps.retain(|tap| !tap.streams[1].is_empty());

    let _process = spawn_listener(&site).await;
    let used = &taps.last().unwrap().request;
    assert!(site.relay.replay(used).await.contains(" 404 "));
    refusal(&site.user("eve").await, &line, REFUSED).await;
    let bob = site.user("bob").await;
    let mut sent = bob.send(carol, "no new line").await.unwrap();
    in_time("a receipt", sent.delivered()).await.unwrap();
}

async fn spawn_listener(site: &Site) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "--nocapture", KILLED]);
    command.env(LISTENER[0], site.file("carol"));
    command.env(LISTENER[1], &site.url);
    command.stdout(Stdio::null()).stderr(Stdio::piped());
    let mut process = command.kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(process.stderr.take().unwrap()).lines();
    let address = in_time("the listener", lines.next_line()).await.unwrap();
    let address = address.unwrap().parse().unwrap();
    site.relay.forward_to(Some(address));
    process
}
