//! Files between nodes of ours: whole, from several, resumed, broken at the source.

mod privacy;

use crate::common::*;
use peerglass_node::{Get, GetError, Network, Notice, Options, Ticket};
use peerglass_transfer::FetchError;

/// A node that gives up after two seconds.
async fn impatient() -> TestNode {
    let mut stack = Network::Private.stack_config();
    stack.transfer.patience = std::time::Duration::from_secs(2);
    stack.transfer.patience_alone = std::time::Duration::from_secs(2);
    start_with(TCP, &[], |it| it.stack = Some(stack)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_goes_from_one_node_to_another_by_its_ticket() {
    for listen in [TCP, QUIC] {
        let (a, b) = (start(listen, &[]).await, start(listen, &[]).await);
        let ticket = a.share("file", 10_000_000, 1).await;
        let ticket: Ticket = ticket.to_string().parse().unwrap();
        let mut last = None;
        let fetched = soon(
            b.node
                .get(Get::by_ticket(&ticket, b.path("copy")), |progress| {
                    last = Some(progress)
                }),
        )
        .await
        .unwrap();
        assert!(std::fs::read(b.path("copy")).unwrap() == content(10_000_000, 1));
        assert_eq!(fetched.finished.progress.total, 10_000_000);
        assert_eq!(last.unwrap().download.missing, 0);
        assert_eq!(fetched.summary.found_blocks, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_by_cid_uses_both_providers() {
    let nodes = network(5, TCP).await;
    let ticket = nodes[1].share("file", 20_000_000, 2).await;
    assert_eq!(nodes[2].share("same", 20_000_000, 2).await.cid, ticket.cid);
    for home in &nodes[1..3] {
        assert!(soon(home.node.announce(ticket.cid)).await.unwrap() > 0);
    }
    let fetched = nodes[4].fetch_cid(ticket.cid).await.unwrap();
    assert!(std::fs::read(nodes[4].path("copy")).unwrap() == content(20_000_000, 2));
    assert_eq!(fetched.summary.sources, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_arrives_with_its_names() {
    let (a, b) = (start(TCP, &[]).await, start(TCP, &[]).await);
    let tree = a.path("tree");
    std::fs::create_dir_all(tree.join("deep/er")).unwrap();
    std::fs::write(tree.join("one"), b"1").unwrap();
    std::fs::write(tree.join("deep/er/two"), content(3_000_000, 2)).unwrap();
    let ticket = a.share_path(&tree).await;
    b.fetch(&ticket).await.unwrap();
    assert_eq!(std::fs::read(b.path("copy/one")).unwrap(), b"1");
    assert!(std::fs::read(b.path("copy/deep/er/two")).unwrap() == content(3_000_000, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_fetch_resumes() {
    let (a, b) = (start(TCP, &[]).await, start(TCP, &[]).await);
    let ticket = a.share("file", 30_000_000, 3).await;
    let get = || Get::by_ticket(&ticket, b.path("copy"));
    let (stop, stopped) = tokio::sync::oneshot::channel();
    let mut stop = Some(stop);
    let first = b.node.get(get(), |progress| {
        if progress.arrived >= 8 {
            stop.take().map(|stop| stop.send(()));
        }
    });
    tokio::select! {
        result = first => panic!("it should have been interrupted: {result:?}"),
        _ = stopped => {}
    }
    assert!(
        !b.path("copy").exists(),
        "nothing half-written under the final name"
    );
    let fetched = soon(async {
        loop {
            match b.node.get(get(), |_| {}).await {
                // The first fetch's last writes may still be in flight.
                Err(GetError::Download(peerglass_store::DownloadError::Busy(_))) => {
                    tokio::task::yield_now().await
                }
                other => return other,
            }
        }
    })
    .await
    .unwrap();
    assert!(fetched.summary.found_blocks >= 7, "{:?}", fetched.summary);
    assert!(std::fs::read(b.path("copy")).unwrap() == content(30_000_000, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_file_is_not_served_and_is_reported() {
    let (a, b) = (start(TCP, &[]).await, impatient().await);
    let ticket = a.share("file", 5_000_000, 4).await;
    // The same size and, as far as the store looked, the same time: only the hash can tell.
    let path = a.path("file");
    let modified = std::fs::metadata(&path).unwrap().modified().unwrap();
    let mut changed = content(5_000_000, 4);
    changed[3_000_000] ^= 1;
    std::fs::write(&path, &changed).unwrap();
    std::fs::File::options()
        .write(true)
        .open(&path)
        .unwrap()
        .set_modified(modified)
        .unwrap();
    let mut notices = a.node.notices();
    let error = b.fetch(&ticket).await.unwrap_err();
    std::assert_matches!(
        error,
        GetError::Fetch(FetchError::AllSourcesFailed { .. } | FetchError::TimedOut { .. })
    );
    let (file, why) = notice(&mut notices, |notice| match notice {
        Notice::Unreadable { file, why, .. } => Some((file, why)),
        _ => None,
    })
    .await;
    assert_eq!(file.as_deref(), Some(path.as_path()));
    assert!(why.contains("has changed"), "{why}");
    assert!(!b.path("copy").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn content_without_a_provider_is_not_found() {
    let nodes = network(3, TCP).await;
    let last = impatient().await;
    soon(last.node.join(vec![nodes[0].address().await]))
        .await
        .unwrap();
    let nothing = name(b"nobody has this");
    let error = last.fetch_cid(nothing).await.unwrap_err();
    std::assert_matches!(error, GetError::Fetch(FetchError::NoSources));
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_a_real_fetch_read_like_those_of_the_simulator() {
    let a = start(TCP, &[]).await;
    let directory = tempfile::tempdir().unwrap();
    let file = std::fs::File::create(directory.path().join("records.jsonl")).unwrap();
    let recorder = peerglass_trace::JsonLines::new(file, &peerglass_trace::RunHeader::node("b", 0));
    let b = start_with(TCP, &[], |it| it.recorder = Some(Box::new(recorder))).await;
    b.fetch(&a.share("file", 3_000_000, 5).await).await.unwrap();
    let totals = b.node.totals().await.unwrap();
    assert!(totals.message("BLOCK").delivered >= 3, "{totals:?}");
    soon(b.node.shutdown()).await.unwrap();
    let text = std::fs::read_to_string(directory.path().join("records.jsonl")).unwrap();
    let reader = peerglass_trace::Reader::new(text.as_bytes()).unwrap();
    let rows: Vec<_> = reader.map(Result::unwrap).collect();
    assert!(rows.iter().any(|row| row.kind == "link_up"));
    assert!(
        rows.iter()
            .all(|row| row.cause.is_none_or(|cause| cause < row.seq))
    );
    let sent = rows.iter().find(|row| row.kind == "sent").unwrap();
    assert_eq!(rows[sent.cause.unwrap() as usize].kind, "command");
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_lan_profile_without_multicast_bootstrap_still_works() {
    let lan = |it: &mut Options| (it.network, it.mdns) = (Network::Lan, Some(false));
    let first = start_with(TCP, &[], lan).await;
    let second = start_with(TCP, &[first.address().await], lan).await;
    assert_eq!(soon(second.node.joined()).await.contacts, 1);
}
