//! Finding tor, authenticating to it, and keeping the onion service published.

use std::os::unix::fs::PermissionsExt;

use peerglass_net::Settings;
use peerglass_net::connect::Mode;
use peerglass_net::transports::{Tor, TorOptions};

use super::fake::{FakeTor, PASSWORD};
use super::{anonymous, onion, wait_for_tor};

async fn open(tor: &FakeTor, options: TorOptions) -> Result<Tor, String> {
    let opened = Tor::open(&options, &tor.path("key")).await;
    opened.map_err(|why| why.to_string())
}

#[tokio::test]
async fn every_method_of_authentication_works() {
    for methods in ["NULL", "COOKIE,SAFECOOKIE", "SAFECOOKIE,HASHEDPASSWORD"] {
        let tor = FakeTor::new(methods);
        open(&tor, tor.options()).await.unwrap();
    }
    let tor = FakeTor::new("COOKIE");
    open(&tor, tor.options().cookie(tor.path("cookie")))
        .await
        .unwrap();
    let tor = FakeTor::new("HASHEDPASSWORD");
    open(&tor, tor.options().password(PASSWORD)).await.unwrap();
}

#[tokio::test]
async fn errors_name_the_cause_and_the_remedy_and_no_secret() {
    let tor = FakeTor::new("HASHEDPASSWORD");
    let cookie = FakeTor::new("SAFECOOKIE");
    let socks = format!("unix:{}", tor.path("missing").display());
    for (options, expected) in [
        (tor.options(), "by HASHEDPASSWORD: set `tor.password`"),
        (
            tor.options().password("SECRET"),
            "Authentication failed): check `tor.password`",
        ),
        (tor.options().control(socks), "install and start tor"),
        (
            tor.options().control("tor.example:9051"),
            "invalid `tor.control`",
        ),
        (
            tor.options().socks("192.0.2.1:9050"),
            "must run on this machine",
        ),
        (
            cookie.options().cookie(tor.path("missing")),
            "cannot read tor's cookie",
        ),
        (cookie.options().cookie(tor.path("")), "no file of 32 bytes"),
    ] {
        let error = open(&tor, options).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("SECRET") && !error.contains("534543524554"));
    }
    assert!(!tor.path("key").exists());
}

#[tokio::test]
async fn an_impostor_at_the_control_port_gets_no_file_and_no_proof() {
    for (methods, expected) in [("COOKIE", "set `tor.password`"), ("SAFECOOKIE", "not know")] {
        let tor = FakeTor::new(methods);
        std::fs::write(tor.path("cookie"), [1; 32]).unwrap();
        let error = open(&tor, tor.options()).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        let commands = &tor.network.lock().unwrap().commands;
        assert!(!commands.iter().any(|it| it.starts_with("AUTHENTICATE")));
    }
}

#[tokio::test]
async fn without_tor_no_mode_falls_back_to_a_plain_transport() {
    let mut tor = FakeTor::new("NULL");
    tor.stop().await;
    let file = tor.path("alice.db");
    let hybrid = Settings::new(&file).mode(Mode::Hybrid).tor(tor.options());
    let hybrid = hybrid.carriers(["websocket", "tor"]).unwrap();
    for settings in [anonymous(&file, tor.options()), hybrid] {
        let error = settings.start().await.unwrap_err().to_string();
        assert!(error.contains("transport `tor`: cannot reach"), "{error}");
    }
    assert!(!file.exists());
}

#[tokio::test]
async fn the_address_lasts_as_long_as_the_identity() {
    let tor = FakeTor::new("NULL");
    let address = async |name: &str| {
        let net = anonymous(&tor.path(name), tor.options()).start().await?;
        let address = onion(&net);
        net.close().await;
        Ok::<_, peerglass_net::OpenError>(address)
    };
    let first = address("alice.db").await.unwrap();
    assert_eq!(address("alice.db").await.unwrap(), first);
    assert_ne!(address("alice.other").await.unwrap(), first);
    let key = tor.path("alice.db.tor");
    assert_eq!(key.metadata().unwrap().permissions().mode() & 0o077, 0);

    std::fs::remove_file(tor.path("alice.db")).unwrap();
    assert_ne!(address("alice.db").await.unwrap(), first);
    let injected = std::fs::read_to_string(&key).unwrap() + "SIGNAL HALT\n";
    std::fs::write(&key, injected).unwrap();
    let error = address("alice.db").await.unwrap_err().to_string();
    assert!(error.contains("alice.db.tor is damaged"), "{error}");
}

#[tokio::test]
async fn the_transport_is_down_until_tor_has_a_circuit() {
    let tor = FakeTor::new("NULL");
    tor.has_circuit.send_replace(false);
    let net = anonymous(&tor.path("alice.db"), tor.options())
        .start()
        .await
        .unwrap();
    let problem = wait_for_tor(&net, false).await.unwrap();
    assert!(problem.contains("no circuit"), "{problem}");
    tor.has_circuit.send_replace(true);
    wait_for_tor(&net, true).await;
}

#[tokio::test]
async fn no_error_of_an_anonymous_peer_advises_file_sharing_or_a_plain_transport() {
    let tor = FakeTor::new("NULL");
    let start = |name, keys| {
        let settings = anonymous(&tor.path(name), tor.options());
        settings.arguments(keys).unwrap().start()
    };
    let (alice, bob) = (start("alice.db", "{}").await, start("bob.db", "{}").await);
    let (alice, bob) = (alice.unwrap(), bob.unwrap());
    let to = alice.add(bob.card());
    let long = vec![0; 300_000];
    let proxy = r#"{"websocket": {"proxy": "http://127.0.0.1:1"}}"#;
    for (error, remedy) in [
        (alice.send(to, long).await.unwrap_err().to_string(), "split"),
        (
            start("carol.db", proxy).await.unwrap_err().to_string(),
            "remove its settings",
        ),
    ] {
        let advises = ["share", "ticket", "`transports`"].map(|word| error.contains(word));
        assert!(
            error.contains(remedy) && !advises.contains(&true),
            "{error}"
        );
    }
}
