//! Bad files, missing nodes and strangers: errors with a cause and a remedy, and no fallback.

use std::time::Duration;

use peerglass_net::Settings;
use peerglass_net::connect::Mode;
use peerglass_net::mix::{Authority, ErrorKind};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::testbed::{HOUR, SHORT_EPOCH, SLOW, Testbed};
use crate::support::{in_time, until};

async fn refuses(settings: Settings, words: &[&str]) {
    let error = settings.start().await.expect_err("it started").to_string();
    assert!(
        words.iter().all(|word| error.contains(word)),
        "{words:?} in {error}"
    );
}

fn sign(bed: &Testbed, key: &str, validity: Duration) -> Authority {
    let authority = Authority::open(&bed.path(key)).unwrap();
    let file = bed.path("mixnet.txt");
    authority
        .sign(&file, bed.entries.clone(), SLOW, SHORT_EPOCH, validity)
        .unwrap();
    authority
}

#[tokio::test]
async fn an_unusable_directory_or_setting_stops_the_peer_even_in_hybrid_mode() {
    let bed = Testbed::new(SLOW, HOUR);
    let bare = Settings::new(bed.path("a.db")).carriers(["mix"]).unwrap();
    refuses(bare, &["set `mix.directory`"]).await;
    refuses(
        bed.settings("a", "mix.min_anonymity_set = 9"),
        &["too few", "at least 10"],
    )
    .await;
    refuses(
        bed.settings("a", "mix.authority = \"x\""),
        &["`mix.authority`", "copy it"],
    )
    .await;

    let file = bed.path("mixnet.txt");
    let hybrid = || bed.settings("a", "").mode(Mode::Hybrid);
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("delay-ms 5", "delay-ms 0")).unwrap();
    refuses(hybrid(), &["mixnet.txt", "signature is wrong", "new copy"]).await;
    sign(&bed, "authority.key", Duration::ZERO);
    refuses(hybrid(), &["mixnet.txt", "expired", "get a new one"]).await;
    std::fs::remove_file(&file).unwrap();
    refuses(hybrid(), &["cannot read", "mixnet.txt", "operator"]).await;
}

#[tokio::test]
async fn another_authority_is_refused_until_the_user_names_it() {
    let mut bed = Testbed::start(SLOW, SHORT_EPOCH).await;
    bed.peer("alice", "").await.close().await;
    let forger = sign(&bed, "forger.key", HOUR).public();
    refuses(
        bed.settings("alice", ""),
        &["may be forged", "`mix.authority`"],
    )
    .await;
    let error = bed.node(1, 1).start().await.unwrap_err();
    assert!(error.to_string().contains("`--authority`"), "{error}");

    bed.nodes.clear();
    for node in 0..4 {
        bed.nodes.push(
            bed.node(node, node)
                .authority(forger)
                .start()
                .await
                .unwrap(),
        );
    }
    until("all mixes are up", async || {
        bed.nodes[0].status().network.mixes == 3
    })
    .await;
    bed.peer("alice", &format!("mix.authority = \"{forger}\""))
        .await;
}

#[tokio::test]
async fn too_few_mixes_or_an_impostor_at_the_providers_address_is_an_error() {
    let mut few = Testbed::new(SLOW, HOUR);
    let posing = Testbed::new(SLOW, HOUR);
    few.start_nodes(3).await;
    until("two mixes are up", async || {
        few.nodes[0].status().network.mixes == 2
    })
    .await;
    let _impostor = posing.node(1, 0).start().await.unwrap();
    let address = posing.entries[0].address();
    let too_few = ["too few mixes: 2 of 3", "Start the others"];
    let no_provider = [
        "provider does not answer",
        address,
        "did not prove the listed key",
    ];
    tokio::join!(
        refuses(few.settings("a", ""), &too_few),
        refuses(posing.settings("a", ""), &no_provider),
    );
}

#[tokio::test]
async fn a_node_stops_when_its_directory_expires() {
    let bed = Testbed::new(SLOW, HOUR);
    sign(&bed, "authority.key", Duration::from_secs(3));
    let run = async {
        // On a slow machine, it has expired before the start.
        let mut node = bed.node(1, 1).start().await?;
        while node.changed().await.is_ok() {}
        node.changed().await
    };
    let error = in_time("the end", run).await.unwrap_err();
    assert!(error.to_string().contains("has expired"), "{error}");
}

#[tokio::test]
async fn garbage_and_idle_connections_do_not_keep_clients_out() {
    let bed = Testbed::start(SLOW, HOUR).await;
    let connect = async || TcpStream::connect(bed.entries[0].address()).await.unwrap();
    for garbage in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0; 2], &[0, 48].repeat(25)] {
        let mut stream = connect().await;
        stream.write_all(garbage).await.unwrap();
        let answer = in_time("the end of the stream", stream.read(&mut [0])).await;
        std::assert_matches!(answer, Ok(0) | Err(_));
    }
    let mut idle = Vec::new();
    for _ in 0..80 {
        idle.push(connect().await);
    }
    assert_eq!(
        bed.options()
            .open(bed.path("key"))
            .await
            .unwrap()
            .status()
            .mixes,
        3
    );
}

#[tokio::test]
async fn a_key_file_is_private_and_never_overwritten() {
    let bed = Testbed::new(SLOW, HOUR);
    let file = bed.path("authority.key");
    let other = bed.path("node0/node.key");
    let authority = Authority::open(&file).unwrap();
    let key = std::fs::read(&other).unwrap();
    let error = authority
        .sign(&other, bed.entries.clone(), SLOW, HOUR, HOUR)
        .unwrap_err();
    assert_eq!(
        (error.kind(), std::fs::read(&other).unwrap()),
        (ErrorKind::InvalidInput, key)
    );
    #[cfg(unix)]
    for file in [&file, &other] {
        use std::os::unix::fs::PermissionsExt;
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
    }
    std::fs::write(&file, "peerglass-mix-key 2\n").unwrap();
    let error = bed.options().open(&file).await.unwrap_err();
    assert!(error.to_string().contains("update Peerglass"), "{error}");
}
