//! Kept downloads that follow a published name.

use std::fs;
use std::time::Duration;

use peerglass_files::{
    ErrorKind, Files, GetOptions, Kept, KeptState, Options, Share, ShareOptions, TransferState,
};

use crate::{World, joining, loopback};

async fn publish(world: &World, anna: &Files, text: &str) -> Share {
    fs::create_dir_all(world.path("course")).unwrap();
    fs::write(world.path("course/plan"), text).unwrap();
    let published = ShareOptions::new().publish(true);
    anna.share_with(world.path("course"), published)
        .await
        .unwrap()
}

async fn keep(world: &World, files: &Files, source: &str, target: &str) -> Kept {
    let options = GetOptions::new().keep(true);
    let handed = files.get_with(source, world.path(target), options).await;
    handed.unwrap().remove(0).kept.unwrap()
}

async fn wait_until(files: &Files, is_so: impl Fn(&[Kept]) -> bool) {
    for _ in 0..1800 {
        if is_so(&files.status().await.unwrap().kept) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{:#?}", files.status().await.unwrap().kept);
}

fn has(kept: &Kept, share: &Share) -> bool {
    kept.state == KeptState::Complete && kept.cid.as_ref() == Some(&share.cid)
}

async fn daemon(world: &World, name: &str, options: Options) -> Files {
    world.open(name, options.daemon(true)).await
}

fn text(world: &World, path: &str) -> String {
    fs::read_to_string(world.path(path)).unwrap()
}

#[tokio::test]
async fn a_name_a_path_in_it_and_its_ticket_are_updated_until_the_peer_is_unfollowed() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    let first = publish(&world, &anna, "one").await;
    let ben = world.open("ben", joining(&anna).await).await;
    ben.follow(&first.ticket, Some("anna")).await.unwrap();
    for (source, target) in [
        ("anna/course", "by-name"),
        (&first.ticket, "by-ticket"),
        ("anna/course/plan", "folder/"),
    ] {
        keep(&world, &ben, source, target).await;
    }
    let plans = || ["by-name", "by-ticket", "folder"].map(|it| text(&world, &format!("{it}/plan")));
    let is_following = |it: &Kept| it.state == KeptState::Complete && it.name.is_some();
    wait_until(&ben, |all| all.iter().all(is_following)).await;
    assert_eq!(plans(), ["one"; 3]);

    // The publisher may also return to earlier content.
    for version in ["second", "one"] {
        let share = publish(&world, &anna, version).await;
        let is_updated = |all: &[Kept]| {
            has(&all[0], &share) && has(&all[1], &share) && text(&world, "folder/plan") == version
        };
        wait_until(&ben, is_updated).await;
        assert_eq!(plans(), [version; 3]);
    }

    ben.unfollow("anna").await.unwrap();
    publish(&world, &anna, "the last").await;
    let is_ended = |it: &Kept| (it.problem.iter()).any(|it| it.contains("no longer follow anna"));
    wait_until(&ben, |all| all.iter().all(is_ended)).await;
    assert_eq!(plans(), ["one"; 3]);
}

#[tokio::test]
async fn a_name_that_is_not_published_is_refused_or_leaves_the_copy_alone() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    let share = publish(&world, &anna, "one").await;
    let ben = world.open("ben", joining(&anna).await).await;
    ben.follow(&share.ticket, Some("anna")).await.unwrap();
    keep(&world, &ben, "anna/course", "copy").await;
    wait_until(&ben, |all| has(&all[0], &share)).await;

    let typo = ben.get_with("anna/corse", world.path("x"), GetOptions::new().keep(true));
    let error = typo.await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound);
    assert!(
        error.to_string().contains("publishes only course"),
        "{error}"
    );

    anna.unshare(world.path("course")).await.unwrap();
    wait_until(&ben, |all| all.len() == 1 && all[0].problem.is_some()).await;
    assert_eq!(text(&world, "copy/plan"), "one");
}

#[tokio::test]
async fn a_peer_with_an_old_publication_does_not_roll_a_restarted_daemon_back() {
    let world = World::new();
    let stale = world.open("stale", loopback()).await;
    let anna = world.open("anna", joining(&stale).await).await;
    let old = publish(&world, &anna, "old").await;
    // The stale peer gets all that a rollback needs: the record, the listing and the content.
    stale.follow(&old.ticket, Some("anna")).await.unwrap();
    stale.get(&old.ticket, world.path("old")).await.unwrap();
    let witness = world.open("witness", joining(&stale).await).await;
    witness.follow(&old.ticket, Some("anna")).await.unwrap();
    anna.close().await.unwrap();

    // Without the first record, the second one's sequence number comes only from the clock.
    let second = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let then = second();
    while second() == then {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let anna = world.open("anna", loopback()).await;
    let new = publish(&world, &anna, "the new one").await;
    let ben = daemon(&world, "ben", joining(&anna).await).await;
    ben.follow(&new.ticket, Some("anna")).await.unwrap();
    keep(&world, &ben, "anna/course", "copy").await;
    wait_until(&ben, |all| has(&all[0], &new)).await;
    anna.close().await.unwrap();
    ben.close().await.unwrap();

    let ben = daemon(&world, "ben", joining(&stale).await).await;
    // A follower that has seen nothing newer takes the old version.
    keep(&world, &witness, "anna/course", "witnessed").await;
    wait_until(&witness, |all| has(&all[0], &old)).await;
    let kept = keep(&world, &ben, "anna/course", "copy").await;
    assert_eq!(kept.cid.as_ref(), Some(&new.cid));
    wait_until(&ben, |all| has(&all[0], &new)).await;
    assert_eq!(text(&world, "copy/plan"), "the new one");
}

#[tokio::test]
async fn another_download_is_only_replaced_with_permission() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    let course = publish(&world, &anna, "one").await;
    fs::create_dir(world.path("photos")).unwrap();
    fs::write(world.path("photos/cat"), "cat").unwrap();
    let photos = anna.share(world.path("photos")).await.unwrap();
    let ben = world.open("ben", joining(&anna).await).await;
    ben.follow(&course.ticket, Some("anna")).await.unwrap();
    ben.get(&photos.ticket, world.path("got")).await.unwrap();
    keep(&world, &ben, &photos.ticket, "kept").await;
    wait_until(&ben, |all| has(&all[0], &photos)).await;

    let options = || GetOptions::new().keep(true);
    for (target, words) in [("kept", "another download"), ("got", "--update")] {
        // On a slow machine, only the status reports the refusal.
        let handed = ben.get_with("anna/course", world.path(target), options());
        if let Err(error) = handed.await {
            assert!(error.to_string().contains(words), "{error}");
        } else {
            let is_refused = |it: &Kept| it.problem.iter().any(|why| why.contains(words));
            wait_until(&ben, |all| all.last().is_some_and(is_refused)).await;
        }
        assert_eq!(text(&world, &format!("{target}/cat")), "cat");
    }
    assert!(has(&ben.status().await.unwrap().kept[0], &photos));

    for target in ["kept", "got"] {
        let handed = ben.get_with("anna/course", world.path(target), options().update(true));
        handed.await.unwrap();
    }
    let is_replaced = |all: &[Kept]| all.len() == 2 && all.iter().all(|it| has(it, &course));
    wait_until(&ben, is_replaced).await;
    assert_eq!(text(&world, "kept/plan"), "one");
    assert!(!world.path("kept/cat").exists());
}

#[tokio::test]
async fn a_copy_is_missing_until_it_is_put_back_or_requested_again() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    fs::create_dir(world.path("empty-folder")).unwrap();
    fs::write(world.path("empty-file"), "").unwrap();
    publish(&world, &anna, "one").await;
    let ben = world.open("ben", joining(&anna).await).await;
    let states = async || {
        let listed = ben.list().await.unwrap().remove(0).kept.unwrap();
        [ben.status().await.unwrap().kept[0].state, listed.state]
    };
    for name in ["course", "x.bin", "empty-folder", "empty-file"] {
        let share = anna.share(world.path(name)).await.unwrap();
        let target = format!("{name}.copy");
        let copy = world.path(&target);
        let away = world.path(&format!("{name}.away"));
        keep(&world, &ben, &share.ticket, &target).await;
        wait_until(&ben, |all| has(&all[0], &share)).await;
        for is_put_back in [true, false] {
            fs::rename(&copy, &away).unwrap();
            assert_eq!(states().await, [KeptState::Missing; 2], "{name}");
            match is_put_back {
                true => fs::rename(&away, &copy).unwrap(),
                false => drop(keep(&world, &ben, &share.ticket, &target).await),
            }
            wait_until(&ben, |all| has(&all[0], &share)).await;
            assert!(copy.exists(), "{name}");
        }
        ben.unshare(&copy).await.unwrap();
    }
}

#[tokio::test]
async fn a_new_version_waits_for_a_copy_that_is_away() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    let first = publish(&world, &anna, "one").await;
    let ben = world.open("ben", joining(&anna).await).await;
    ben.follow(&first.ticket, Some("anna")).await.unwrap();
    for target in ["mounted", "deleted"] {
        keep(&world, &ben, "anna/course", target).await;
    }
    wait_until(&ben, |all| all.iter().all(|it| has(it, &first))).await;
    fs::rename(world.path("mounted"), world.path("disk")).unwrap();
    fs::create_dir(world.path("mounted")).unwrap();
    fs::remove_dir_all(world.path("deleted")).unwrap();

    let second = publish(&world, &anna, "second").await;
    let is_away = |it: &Kept| it.problem.iter().any(|why| why.contains("not mounted"));
    wait_until(&ben, |all| all.iter().all(is_away)).await;
    assert!(!world.path("deleted").exists());
    fs::remove_dir(world.path("mounted")).unwrap();
    fs::rename(world.path("disk"), world.path("mounted")).unwrap();
    keep(&world, &ben, "anna/course", "deleted").await;
    wait_until(&ben, |all| all.iter().all(|it| has(it, &second))).await;
    for path in ["mounted/plan", "deleted/plan"] {
        assert_eq!(text(&world, path), "second");
    }
}

#[tokio::test]
async fn a_follower_that_missed_the_publishing_passes_the_version_on_without_the_publisher() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    let first = publish(&world, &anna, "one").await;
    for name in ["ben", "cleo"] {
        let files = daemon(&world, name, joining(&anna).await).await;
        files.follow(&first.ticket, Some("anna")).await.unwrap();
        keep(&world, &files, "anna/course", &format!("{name}-copy")).await;
        wait_until(&files, |all| has(&all[0], &first)).await;
        files.close().await.unwrap();
    }
    let second = publish(&world, &anna, "second").await;
    let ben = daemon(&world, "ben", joining(&anna).await).await;
    wait_until(&ben, |all| has(&all[0], &second)).await;
    anna.close().await.unwrap();

    let cleo = daemon(&world, "cleo", joining(&ben).await).await;
    wait_until(&cleo, |all| has(&all[0], &second)).await;
    assert_eq!(text(&world, "cleo-copy/plan"), "second");
}

/// Returns a publisher, and a follower whose `copy` is complete.
async fn class(world: &World) -> (Files, Files) {
    let anna = world.open("anna", loopback()).await;
    let first = publish(world, &anna, "one").await;
    let ben = world.open("ben", joining(&anna).await).await;
    ben.follow(&first.ticket, Some("anna")).await.unwrap();
    keep(world, &ben, "anna/course", "copy").await;
    wait_until(&ben, |all| has(&all[0], &first)).await;
    (anna, ben)
}

#[tokio::test]
async fn files_that_a_ticket_lacks_are_removed_only_by_a_version_of_their_name() {
    let world = World::new();
    let (anna, ben) = class(&world).await;
    fs::create_dir(world.path("other")).unwrap();
    fs::write(world.path("other/sheet"), "sheet").unwrap();
    let other = anna.share(world.path("other")).await.unwrap();
    for options in [
        GetOptions::new().overwrite(true),
        GetOptions::new().update(true),
    ] {
        let fetched = ben.get_with(&other.ticket, world.path("copy"), options);
        fetched.await.unwrap();
        assert_eq!(text(&world, "copy/plan"), "one");
    }

    fs::rename(world.path("course/plan"), world.path("course/moved")).unwrap();
    let next = anna.share_with(world.path("course"), ShareOptions::new().publish(true));
    let next = next.await.unwrap();
    wait_until(&ben, |all| has(&all[0], &next)).await;
    assert!(!world.path("copy/plan").exists());
}

#[tokio::test]
async fn the_sender_sees_a_held_version_as_declined() {
    let world = World::new();
    let (anna, ben) = class(&world).await;
    fs::remove_file(world.path("course/plan")).unwrap();
    let empty = anna.share_with(world.path("course"), ShareOptions::new().publish(true));
    empty.await.unwrap();
    wait_until(&ben, |all| all[0].problem.is_some()).await;
    // Each further attempt shows as fetching for a moment.
    for _ in 0..1800 {
        let all = anna.status().await.unwrap().transfers;
        if all.iter().any(|it| it.state == TransferState::Declined) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{:#?}", anna.status().await.unwrap().transfers);
}

#[tokio::test]
async fn a_stalled_download_does_not_hide_its_directories_from_another_fetch() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    fs::create_dir(world.path("course")).unwrap();
    fs::rename(world.path("x.bin"), world.path("course/withdrawn")).unwrap();
    let share = publish(&world, &anna, "one").await;
    fs::remove_file(world.path("course/withdrawn")).unwrap();
    let ben = world.open("ben", loopback()).await;
    keep(&world, &ben, &share.ticket, "copy").await;
    wait_until(&ben, |all| all[0].done > 0).await;
    assert_eq!(ben.contents(&share.ticket, &[]).await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_name_is_not_published_after_unshare_although_its_content_has_another() {
    let world = World::new();
    let anna = world.open("anna", loopback()).await;
    let first = publish(&world, &anna, "one").await;
    fs::rename(world.path("course"), world.path("physics")).unwrap();
    let published = ShareOptions::new().publish(true);
    let renamed = anna.share_with(world.path("physics"), published).await;
    assert_eq!(renamed.unwrap().cid, first.cid);
    let ben = world.open("ben", joining(&anna).await).await;
    ben.follow(&first.ticket, Some("anna")).await.unwrap();
    anna.unshare(world.path("course")).await.unwrap();
    let options = GetOptions::new().keep(true);
    // The new publication may arrive before the request or after it.
    let is_told = |text: &str| text.contains("publishes only physics");
    match ben
        .get_with("anna/course", world.path("copy"), options)
        .await
    {
        Ok(_) => wait_until(&ben, |all| all[0].problem.as_deref().is_some_and(is_told)).await,
        Err(why) => assert!(is_told(&why.to_string()), "{why}"),
    }
}

#[tokio::test]
async fn a_publication_that_was_replaced_before_it_was_read_holds_up_no_later_one() {
    let world = World::new();
    let hub = world.open("hub", loopback()).await;
    let anna = world.open("anna", joining(&hub).await).await;
    let first = publish(&world, &anna, "one").await;
    let ben = daemon(&world, "ben", joining(&hub).await).await;
    ben.follow(&first.ticket, Some("anna")).await.unwrap();
    keep(&world, &ben, "anna/course", "copy").await;
    wait_until(&ben, |all| has(&all[0], &first)).await;
    ben.close().await.unwrap();
    publish(&world, &anna, "second").await;
    anna.close().await.unwrap();

    // The hub has the record of the second version, but no peer has its directory.
    let ben = daemon(&world, "ben", joining(&hub).await).await;
    keep(&world, &ben, "anna/course", "copy").await;
    let anna = world.open("anna", joining(&hub).await).await;
    let last = publish(&world, &anna, "the last").await;
    wait_until(&ben, |all| has(&all[0], &last)).await;
}
