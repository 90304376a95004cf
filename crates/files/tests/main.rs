//! The handle as a program uses it: real nodes on loopback, without mDNS.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod copies;
mod keeping;
mod swarm;
mod transfers;

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use peerglass_files::{
    Damage, EntryKind, ErrorKind, Files, GetOptions, Options, Reach, RepairSource, RepairState,
    SearchOptions, ShareOptions, Stage,
};
use tempfile::TempDir;

const SIZE: usize = 3 << 20;

/// A directory with the file `x.bin`, in which handles are opened.
struct World {
    dir: TempDir,
    content: Vec<u8>,
}

impl World {
    fn new() -> Self {
        let period = Vec::from_iter((0..251 * 256_usize).map(|at| (at / 251 + at % 251) as u8));
        let mut content = period.repeat(SIZE.div_ceil(period.len()));
        content.truncate(SIZE);
        let dir = tempfile::tempdir().unwrap();
        let world = Self { dir, content };
        fs::write(world.path("x.bin"), &world.content).unwrap();
        world
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    async fn open(&self, name: &str, options: Options) -> Files {
        Files::open_with(self.path(name), options).await.unwrap()
    }

    fn is_intact(&self, name: &str) -> bool {
        fs::read(self.path(name)).unwrap() == self.content
    }
}

fn loopback() -> Options {
    Options::new().listen("/ip4/127.0.0.1/tcp/0").mdns(false)
}

/// Returns options that join through `other`.
async fn joining(other: &Files) -> Options {
    let status = other.status().await.unwrap();
    loopback().bootstrap(format!("{}/p2p/{}", status.addresses[0], status.peer))
}

/// Overwrites some bytes and keeps the modification time, as a failing disk does.
fn corrupt(path: &Path) {
    let mut file = fs::File::options().write(true).open(path).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    file.seek(SeekFrom::Start(1 << 20)).unwrap();
    file.write_all(b"corrupt").unwrap();
    file.set_modified(modified).unwrap();
}

#[tokio::test]
async fn one_handle_fetches_what_another_shares() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let b = world.open("b", loopback()).await;
    let share = a.share(world.path("x.bin")).await.unwrap();
    assert_eq!((share.bytes, share.reach), (SIZE as u64, Reach::Machine));
    assert_eq!(share.code, None);

    let last = Arc::new(Mutex::new(None));
    let seen = Arc::clone(&last);
    let watched = b.with_progress(move |progress| *seen.lock().unwrap() = Some(progress));
    let fetched = watched
        .get(&share.ticket, world.path("y.bin"))
        .await
        .unwrap();
    assert!(world.is_intact("y.bin"));
    let last = last.lock().unwrap().unwrap();
    assert_eq!((last.stage, last.done), (Stage::Fetching, share.bytes));

    let sender = a.status().await.unwrap();
    assert_eq!(fetched[0].blocks_by_peer[&sender.peer], fetched[0].blocks);
    assert!(b.status().await.unwrap().accounts[0].taken >= share.bytes);
    assert_eq!(b.list().await.unwrap()[0].kind, EntryKind::Downloaded);
    let again = b.get(&share.ticket, world.path("y.bin")).await.unwrap();
    assert!(again[0].was_present);

    assert!(a.list().await.unwrap()[0].served);
    assert_eq!(a.unshare(&share.cid).await.unwrap()[0].cid, share.cid);
    assert!(a.list().await.unwrap().is_empty());
}

#[tokio::test]
async fn errors_have_a_kind() {
    let world = World::new();
    let invalid = Files::open_with(world.path("a"), loopback().listen("nonsense")).await;
    assert_eq!(invalid.unwrap_err().kind(), ErrorKind::InvalidInput);

    let a = world
        .open("a", loopback().timeout(Duration::from_secs(1)))
        .await;
    let missing = a.share(world.path("missing")).await.unwrap_err();
    assert_eq!(missing.kind(), ErrorKind::InvalidInput);
    assert!(missing.to_string().contains("missing"), "{missing}");
    let malformed = a.get("nonsense", world.path("y.bin")).await.unwrap_err();
    assert_eq!(malformed.kind(), ErrorKind::InvalidInput);
    let unknown = a.unshare(world.path("x.bin")).await.unwrap_err();
    assert_eq!(unknown.kind(), ErrorKind::NotFound);
    let cid = "bafkr4ig4ljhnxasawambeqcsymycobuw7ftxdjr3iusquxax2maa5artku";
    let absent = a.get(cid, world.path("y.bin")).await.unwrap_err();
    assert_eq!(absent.kind(), ErrorKind::NotFound, "{absent}");

    a.clone().close().await.unwrap();
    assert_eq!(a.list().await.unwrap_err().kind(), ErrorKind::Closed);
    a.close().await.unwrap();
}

#[tokio::test]
async fn a_closed_handle_unlocks_its_directory() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let share = a.share(world.path("x.bin")).await.unwrap();
    a.close().await.unwrap();
    // Open without yielding to the runtime, which would let aborted tasks end.
    peerglass_store::DiskStore::open(&world.path("a")).unwrap();
    let again = world.open("a", loopback()).await;
    let entries = again.list().await.unwrap();
    assert!(entries[0].cid == share.cid && entries[0].is_dormant());
    assert_eq!(a.list().await.unwrap_err().kind(), ErrorKind::Closed);
}

#[tokio::test]
async fn a_corrupt_file_is_found_and_repaired_from_parity() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let options = ShareOptions::new().parity("4+2");
    a.share_with(world.path("x.bin"), options).await.unwrap();
    assert!(a.verify(&[]).await.unwrap()[0].whole);

    corrupt(&world.path("x.bin"));
    let verified = a.verify(&[]).await.unwrap();
    assert!(verified[0].is_damaged());
    assert_eq!(verified[0].damaged[0].damage, Damage::Decayed);

    let repairs = a.repair(&[]).await.unwrap();
    assert_eq!(repairs[0].state, RepairState::Mended);
    assert_eq!(repairs[0].from, Some(RepairSource::Parity));
    assert!(world.is_intact("x.bin"));
}

#[cfg(unix)]
#[tokio::test]
async fn a_path_through_a_symlink_selects_one_file_of_a_share() {
    let world = World::new();
    fs::create_dir(world.path("shared")).unwrap();
    fs::rename(world.path("x.bin"), world.path("shared/x.bin")).unwrap();
    fs::write(world.path("shared/note"), "intact").unwrap();
    std::os::unix::fs::symlink(world.path("shared"), world.path("link")).unwrap();
    let a = world.open("a", loopback()).await;
    a.share(world.path("shared")).await.unwrap();
    corrupt(&world.path("shared/x.bin"));

    for (name, whole) in [("link/note", true), ("link/x.bin", false), ("link", false)] {
        let verified = a.verify(&[world.path(name)]).await.unwrap();
        assert_eq!(verified[0].whole, whole, "{name}");
    }
    let out = world.path("out");
    a.retrieve(world.path("link/note"), &out, GetOptions::new())
        .await
        .unwrap();
    assert_eq!(fs::read(out).unwrap(), b"intact");
}

#[tokio::test]
async fn a_corrupt_download_is_repaired_from_a_peer() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let b = world.open("b", joining(&a).await).await;
    let share = a.share(world.path("x.bin")).await.unwrap();
    b.get(&share.ticket, world.path("y.bin")).await.unwrap();
    corrupt(&world.path("y.bin"));
    let repairs = b.repair(&[]).await.unwrap();
    assert_eq!(repairs[0].from, Some(RepairSource::Peers), "{repairs:?}");
    assert!(world.is_intact("y.bin"));
}

#[tokio::test]
async fn a_copy_is_stored_retrieved_and_discarded() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let stored = a.store(world.path("x.bin"), None).await.unwrap();
    fs::remove_file(world.path("x.bin")).unwrap();
    let target = world.path("y.bin");
    a.retrieve(&stored.cid, target, GetOptions::new())
        .await
        .unwrap();
    assert!(world.is_intact("y.bin"));
    assert_eq!(a.discard("x.bin").await.unwrap()[0].cid, stored.cid);
    assert!(a.list().await.unwrap().is_empty());
}

#[tokio::test]
async fn invalid_parity_is_refused_before_anything_is_stored() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let refused = a.store(world.path("x.bin"), Some("bad")).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidInput);
    assert!(a.list().await.unwrap().is_empty());
}

#[cfg(unix)]
#[tokio::test]
async fn a_process_that_is_no_daemon_takes_no_share_from_another_handle() {
    let world = World::new();
    let owner = world.open("a", loopback()).await;
    let attached = world.open("a", loopback()).await;
    let refused = attached.share(world.path("x.bin")).await.unwrap_err();
    assert!(refused.to_string().contains("not a daemon"), "{refused}");
    assert!(owner.list().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_code_is_redeemed_and_then_fetched() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let b = world.open("b", joining(&a).await).await;
    let options = ShareOptions::new().code(true);
    let share = a.share_with(world.path("x.bin"), options).await.unwrap();
    let code = share.code.unwrap();
    assert_eq!(b.redeem(&code).await.unwrap()[0].name, "x.bin");
    b.get(&code, world.path("y.bin")).await.unwrap();
    assert!(world.is_intact("y.bin"));
}

#[tokio::test]
async fn a_follower_finds_what_is_published() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let b = world.open("b", joining(&a).await).await;
    let options = ShareOptions::new().publish(true);
    let share = a.share_with(world.path("x.bin"), options).await.unwrap();
    assert_eq!(b.follow(&share.ticket, Some("ada")).await.unwrap().files, 1);

    let briefly = || SearchOptions::new().timeout(Duration::from_millis(300));
    let found = b.search("X.BIN", briefly()).await.unwrap();
    assert_eq!((&*found[0].who, &*found[0].path), ("ada", "x.bin"));
    assert!(b.search("other", briefly()).await.unwrap().is_empty());
    b.unfollow("ada").await.unwrap();
    assert!(b.following().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_download_only_client_serves_nothing() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let client = world.open("b", loopback().download_only(true)).await;
    let share = a.share(world.path("x.bin")).await.unwrap();
    client
        .get(&share.ticket, world.path("y.bin"))
        .await
        .unwrap();
    assert!(!client.list().await.unwrap()[0].served);
    let refused = client.share(world.path("y.bin")).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::InvalidInput);

    a.close().await.unwrap();
    let options = joining(&client).await.timeout(Duration::from_secs(1));
    let c = world.open("c", options).await;
    assert!(c.get(&share.cid, world.path("z.bin")).await.is_err());
}

#[cfg(unix)]
#[tokio::test]
async fn an_attached_handle_works_through_the_daemon() {
    let world = World::new();
    let daemon = world.open("a", loopback().daemon(true)).await;
    let elsewhere = loopback().network(peerglass_files::Network::Private);
    let refused = Files::open_with(world.path("a"), elsewhere).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::InvalidInput);

    let attached = world.open("a", loopback()).await;
    assert!(attached.is_attached() && !daemon.is_attached());
    let share = attached.share(world.path("x.bin")).await.unwrap();
    attached
        .get(&share.ticket, world.path("y.bin"))
        .await
        .unwrap();
    assert!(world.is_intact("y.bin"));
    attached.close().await.unwrap();
    assert!(daemon.list().await.unwrap()[0].served);
}

#[tokio::test]
async fn a_dropped_fetch_resumes() {
    let world = World::new();
    let a = world.open("a", loopback()).await;
    let b = world.open("b", loopback()).await;
    let share = a.share(world.path("x.bin")).await.unwrap();
    a.set_rate_limits(Some(1 << 20), None).await.unwrap();

    let (sender, mut begun) = tokio::sync::watch::channel(0);
    let watched = b.with_progress(move |progress| {
        sender.send_replace(progress.done);
    });
    tokio::select! {
        fetched = watched.get(&share.ticket, world.path("y.bin")) => panic!("{fetched:?}"),
        _ = begun.wait_for(|done| *done > 0) => {}
    }
    assert!(!world.path("y.bin").exists());

    a.set_rate_limits(None, None).await.unwrap();
    let fetched = b.get(&share.ticket, world.path("y.bin")).await.unwrap();
    assert!(fetched[0].bytes_found > 0 && world.is_intact("y.bin"));
}

#[tokio::test]
async fn operations_can_be_spawned() {
    let world = World::new();
    let opening = tokio::spawn(Files::open_with(world.path("a"), loopback()));
    let a = opening.await.unwrap().unwrap();
    let path = world.path("x.bin");
    let briefly = Duration::from_millis(50);
    let task = tokio::spawn(async move {
        let share = a.share(&path).await?;
        a.get(&share.ticket, &path).await?;
        a.verify(&[]).await?;
        a.repair(&[]).await?;
        a.following().await?;
        a.nearby(briefly).await?;
        a.search("x", SearchOptions::new().timeout(briefly)).await?;
        a.providers(&share.cid).await?;
        let removed = a.unshare(&path).await?;
        a.close().await.map(|()| removed.len())
    });
    assert_eq!(task.await.unwrap().unwrap(), 1);
}

#[tokio::test]
async fn a_repeated_download_of_a_directory_by_code_makes_no_second_copy() {
    let world = World::new();
    fs::create_dir(world.path("photos")).unwrap();
    fs::write(world.path("photos/one"), "1").unwrap();
    let a = world.open("a", loopback()).await;
    let b = world.open("b", joining(&a).await).await;
    let share = a.share_with(world.path("photos"), ShareOptions::new().code(true));
    let code = share.await.unwrap().code.unwrap();
    for _ in 0..2 {
        b.get(&code, world.path("copy")).await.unwrap();
        assert_eq!(fs::read_dir(world.path("copy")).unwrap().count(), 1);
    }
    fs::create_dir(world.path("other")).unwrap();
    b.get(&code, world.path("other")).await.unwrap();
    assert!(world.path("other/photos/one").is_file());
}

#[tokio::test]
async fn availability_tells_a_whole_copy_from_a_part_and_asks_no_bystander() {
    // More blocks than one batch of wants, and small enough to be sent in place of an answer.
    const FILES: usize = 300;
    let world = World::new();
    fs::create_dir(world.path("all")).unwrap();
    for number in 0..FILES {
        fs::write(world.path(&format!("all/{number}")), number.to_string()).unwrap();
    }
    fs::rename(world.path("x.bin"), world.path("all/x.bin")).unwrap();
    let a = world.open("a", loopback()).await;
    let share = a.share(world.path("all")).await.unwrap();
    let whole = world.open("whole", joining(&a).await).await;
    whole.get(&share.ticket, world.path("copy")).await.unwrap();
    // The bystander has the blocks of one file, but does not know the share.
    let bystander = world.open("bystander", joining(&a).await).await;
    let part = bystander.share(world.path("all/x.bin")).await.unwrap();
    let asker = world.open("asker", joining(&a).await).await;
    let mut ids = Vec::new();
    for files in [&a, &whole, &bystander] {
        ids.push(files.status().await.unwrap().peer);
    }
    let quiet = Duration::from_secs(4);
    let of_file = asker.availability(&part.ticket, quiet).await.unwrap();
    assert!(of_file.blocks.len() > 1);
    assert_eq!(of_file.peers[&ids[2]], vec![true; of_file.blocks.len()]);

    let private = asker.availability(&share.ticket, quiet).await.unwrap();
    assert_eq!(private.blocks[0], share.cid);
    assert_eq!(private.blocks.len(), 1 + FILES + of_file.blocks.len());
    for id in &ids[..2] {
        assert_eq!(private.peers[id], vec![true; private.blocks.len()]);
    }
    assert!(!private.peers.contains_key(&ids[2]));

    let public = asker.availability(&share.cid, quiet).await.unwrap();
    let held = public.blocks.iter().zip(&public.peers[&ids[2]]);
    let held: Vec<_> = held.filter_map(|(cid, has)| has.then_some(cid)).collect();
    assert_eq!(held, of_file.blocks.iter().collect::<Vec<_>>());
}
