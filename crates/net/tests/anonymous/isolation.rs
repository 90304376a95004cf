//! An anonymous peer has an identity of its own, and no traffic but through tor.

use peerglass_net::Settings;
use peerglass_net::transports::Hub;

use crate::tor::fake::FakeTor;
use crate::tor::{anonymous, onion};

#[tokio::test]
async fn a_file_opens_only_in_the_kind_of_mode_that_made_it() {
    let tor = FakeTor::new("NULL");
    let hidden = tor.path("hidden.db");
    let known = tor.path("known.db");
    let plain = |file| Settings::new(file).carrier(Hub::default().plug());
    let net = anonymous(&hidden, tor.options()).start().await.unwrap();
    let key = net.key();
    let address = onion(&net);
    assert_eq!(net.card().name, "");
    net.close().await;
    plain(&known).start().await.unwrap().close().await;

    let commands = tor.network.lock().unwrap().commands.len();
    let over_tor = Settings::new(&hidden).tor(tor.options()).carriers(["tor"]);
    for (settings, expected) in [
        (plain(&hidden), "set that mode, or choose another file"),
        (over_tor.unwrap(), "holds an anonymous identity"),
        (anonymous(&known, tor.options()), "must be a new file"),
    ] {
        let error = settings.start().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(tor.network.lock().unwrap().commands.len(), commands);
    let net = anonymous(&hidden, tor.options()).start().await.unwrap();
    assert_eq!((net.key(), onion(&net)), (key, address));
}

/// The kernel counts all traffic of a network namespace, so nothing escapes by being brief.
#[cfg(target_os = "linux")]
mod traffic {

    use peerglass_net::connect::ErrorKind;
    use peerglass_net::transports::WebSocket;
    use peerglass_net::{Message, State};

    use super::*;
    use crate::support::receive;
    use crate::tor::{LIMIT, soon, wait_for_tor};

    const INSIDE: &str = "PEERGLASS_TEST_NAMESPACE";

    /// Returns a counter of `/proc/net/snmp`, such as `Tcp:` `ActiveOpens`.
    fn counter(protocol: &str, name: &str) -> u64 {
        let text = std::fs::read_to_string("/proc/net/snmp").unwrap();
        let mut rows = text.lines().filter(|row| row.starts_with(protocol));
        let names = rows.next().unwrap();
        let values = rows.next().unwrap();
        let mut columns = names.split(' ').zip(values.split(' '));
        columns.find(|it| it.0 == name).unwrap().1.parse().unwrap()
    }

    #[tokio::test]
    async fn all_goes_through_tor_and_no_name_is_resolved() {
        if std::env::var_os(INSIDE).is_some() {
            return inside().await;
        }
        let mut namespace = test_support::namespace();
        namespace.args(["sh", "-c", "ip link set lo up && exec \"$0\" \"$@\""]);
        test_support::rerun_in(namespace.env(INSIDE, "1"));
    }

    async fn inside() {
        let mut tor = FakeTor::new("NULL");
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let listener = listener.local_addr().unwrap();
        let start = async |name: &str| anonymous(&tor.path(name), tor.options()).start().await;
        let (alice, bob) = (start("alice").await.unwrap(), start("bob").await.unwrap());

        // Contacts whose cards have plain addresses, and one who has tor as well.
        let addresses = [format!("ws://{listener}"), "ws://bait.invalid".to_owned()];
        for (name, address) in ["carol", "dave"].into_iter().zip(addresses) {
            let settings = Settings::new(tor.path(name))
                .tor(tor.options())
                .carriers(["tor"]);
            let settings = settings
                .unwrap()
                .carrier(WebSocket::new().announce(&address));
            let net = settings.start().await.unwrap();
            let key = alice.add_friend(net.card());
            alice.send(key, "bait").await.unwrap();
            let refused = alice.dial(&address).await.unwrap_err();
            assert_eq!(refused.kind(), ErrorKind::NoTransport);
            assert!(refused.to_string().contains("only private"), "{refused}");
            net.add(alice.card());
            assert_eq!(receive(&net).await, b"bait");
            net.close().await;
        }

        let key = alice.dial_within(&onion(&bob), LIMIT).await.unwrap();
        tor.stop().await;
        wait_for_tor(&alice, false).await;
        let mut sent = alice.send(key, Message::from("waits")).await.unwrap();
        let reason = alice.reach(key, std::time::Duration::from_millis(50)).await;
        assert!(reason.is_err() && sent.state() != State::Delivered);
        tor.start();
        soon("delivery", sent.delivered()).await.unwrap();

        // With one thread, no connection is opened between these lines.
        let by_tor = tor.network.lock().unwrap().connections;
        assert_eq!(counter("Tcp:", "ActiveOpens"), by_tor);
        assert_eq!(counter("Udp:", "OutDatagrams"), 0);
        assert_eq!(counter("Ip:", "OutNoRoutes"), 0);
        std::net::TcpStream::connect(listener).unwrap();
        assert_eq!(counter("Tcp:", "ActiveOpens"), by_tor + 1, "it counts");
    }
}
