//! A covert listener behind Debian's nginx, configured as in the manual.
//!
//! ```text
//!   client ──▶ HTTP proxy (optional) ══ TLS ══▶ nginx ──▶ relay ──▶ listener
//! ```
//!
//! The relay sees what a party that terminates TLS sees.
#![cfg(target_os = "linux")]

use std::collections::BTreeSet;
use std::env::var;

use data_encoding::BASE64URL_NOPAD;
use serde_json::json;
use tokio::process::Command;

use super::sessions::{conform, survive_cuts};
use super::*;

#[tokio::test]
async fn a_listener_hides_behind_nginx() {
    if let (Ok(url), Ok(back)) = (var("WEB_URL"), var("WEB_BACK")) {
        return run_in_bed(url, &back).await;
    }
    let Some(nginx) = test_support::bed("debs/usr/sbin/nginx") else {
        return;
    };
    let state = tempfile::tempdir().unwrap();
    let mut bed = std::process::Command::new(test_support::bed_script("web-front.sh"));
    if !test_support::rerun_in(bed.arg(nginx).arg(state.path())) {
        return;
    }

    let read = |name| std::fs::read(state.path().join(name)).unwrap();
    let logs = [read("access.log"), read("error.log")].concat();
    let configuration = String::from_utf8(read("nginx.conf")).unwrap();
    let secret = &configuration.split_once("^GET /").unwrap().1[..32];
    assert!(contains(&logs, b"GET /0000") && !contains(&logs, secret.as_bytes()));
}

async fn run_in_bed(url: String, back: &str) {
    let (passed, text) = probe(&[]).await;
    assert!(passed, "while the listener is down: {text}");
    let site = Site::at(url, Relay::start(back).await);
    let proxy = Relay::start("127.0.0.1:0").await;
    proxy.forward_to("127.0.0.1:8443".parse().ok());
    let through = format!("http://{}", proxy.address);
    let client = || WebSocket::new().through(&through).unwrap();

    nothing_is_readable_behind_tls(&site, &through).await;
    invalid_tickets_get_the_sites_answer(&site).await;
    conform(&site, WebSocket::new()).await;
    conform(&site, client()).await;
    survive_cuts(&site, client(), &[&proxy, &site.relay].repeat(10)).await;

    let secret = site.url.rsplit('/').next().unwrap().as_bytes();
    for Tap { request, streams } in proxy.taps() {
        let expected = "CONNECT localhost:8443 HTTP/1.1\r\nHost: localhost:8443\r\n\r\n";
        assert_eq!(request, expected);
        let is_tls = streams[0].first().is_none_or(|kind| *kind == 0x16);
        assert!(is_tls && !contains(&streams[0], secret));
    }
}

/// Both peers are configured by settings alone, and bob is behind the proxy.
async fn nothing_is_readable_behind_tls(site: &Site, proxy: &str) {
    let listen = "127.0.0.1:8009";
    let url = &site.url;
    site.relay.forward_to(listen.parse().ok());
    let keys = json!({"strangers": "welcome", "websocket": {"covert": url}});
    let carol = site.settings("carol").arguments(&keys.to_string()).unwrap();
    let carol = carol.named("carol-the-baker").listen(listen).unwrap();
    let carol = carol.start().await.unwrap();
    assert_eq!(carol.card().hints, []);
    let keys = json!({"carriers": ["websocket"], "websocket": {"proxy": proxy}});
    let bob = site.settings("bob").arguments(&keys.to_string()).unwrap();
    let bob = bob.named("bob-the-customer").start().await.unwrap();
    let line = site.issue("bob");
    connect(&bob, &line).await;
    deliver(&bob, &carol, "two loaves of rye").await;
    deliver(&carol, &bob, &"x".repeat(50_000)).await;

    let mut seen = Vec::new();
    let mut sizes = BTreeSet::new();
    for tap in site.relay.taps() {
        seen.extend(tap.request.bytes());
        seen.extend(
            BASE64URL_NOPAD
                .decode(tap.cookie().unwrap().as_bytes())
                .unwrap(),
        );
        let [up, down] = &tap.streams;
        let head = down.windows(4).position(|end| end == b"\r\n\r\n");
        let down = head.map_or(&[][..], |head| &down[head + 4..]);
        for (messages, handshake) in [(payloads(up), 2), (payloads(down), 1)] {
            let mut lengths = messages.iter().map(Vec::len);
            let is_padded = |length| (96..=512).contains(&length);
            assert!(lengths.by_ref().take(handshake).all(is_padded));
            sizes.extend(lengths);
            seen.extend(messages.concat());
        }
    }
    assert!(sizes.is_subset(&[512, 1_024, 4_096, 16_384].into()) && sizes.len() > 1);
    let line = BASE64URL_NOPAD.decode(&line.as_bytes()[4..]).unwrap();
    let keys = [bob.key(), carol.key()].map(PublicKey::to_bytes);
    let secrets = [&line[..32], &line[32..48], &keys[0], &keys[1]];
    let words = ["the-baker", "the-customer", "loaves of"].map(str::as_bytes);
    for secret in secrets.into_iter().chain(words) {
        assert!(!contains(&seen, secret), "{secret:?}");
    }
    bob.close().await;
    carol.close().await;
}

async fn invalid_tickets_get_the_sites_answer(site: &Site) {
    let listener = site.listener().await;
    let carol = site.covert("carol");
    let used = site.issue("alice");
    let revoked = site.issue("dave");
    let expired = carol.issue("erin", Duration::ZERO).unwrap();
    carol.revoke("dave").unwrap();
    site.relay.forward_to(None);
    let withhold = async |name: &str, line: &str| {
        let tap = site.withhold_request(name, line).await;
        tap.cookie().unwrap().to_owned()
    };
    let first = withhold("alice", &used).await;
    let valid = withhold("frank", &site.issue("frank")).await;
    let mut invalid = vec![first.clone()];
    for line in [used, revoked, expired] {
        invalid.push(withhold("eve", &line).await);
    }
    for at in [0, 60, 120, 150] {
        let other = if valid[at..].starts_with('A') {
            "B"
        } else {
            "A"
        };
        invalid.push([&valid[..at], other, &valid[at + 1..]].concat());
    }

    site.relay.forward_to(listener.listens());
    let (_, text) = probe(&[first]).await;
    assert!(text.contains("gets (101"), "{text}");
    let (passed, text) = probe(&invalid).await;
    assert!(passed && text.contains("62 answers"), "{text}");
    let (_, text) = probe(&[valid]).await;
    assert!(text.contains("gets (101"), "{text}");
}

/// Compares the answers of the secret path with those of a missing page.
async fn probe(cookies: &[String]) -> (bool, String) {
    let mut command = Command::new("python3");
    command.arg(test_support::bed_script("web-check.py"));
    let ran = command.args(cookies).output().await.unwrap();
    let text = [&ran.stdout[..], &ran.stderr].concat();
    (ran.status.success(), String::from_utf8_lossy(&text).into())
}

/// Returns the unmasked payloads of the whole binary frames in a stream (RFC 6455, section 5.2).
fn payloads(mut stream: &[u8]) -> Vec<Vec<u8>> {
    let next = || {
        let [0x82, second] = *stream.split_off(..2)? else {
            panic!("a frame is not a whole binary message");
        };
        let length = match second & 0x7f {
            126 => u16::from_be_bytes(stream.split_off(..2)?.try_into().ok()?),
            length => length.into(),
        };
        let mask = match second & 0x80 {
            0 => &[0],
            _ => stream.split_off(..4)?,
        };
        let masked = stream.split_off(..usize::from(length))?.iter();
        Some(
            masked
                .zip(mask.iter().cycle())
                .map(|(a, b)| a ^ b)
                .collect(),
        )
    };
    std::iter::from_fn(next).collect()
}
