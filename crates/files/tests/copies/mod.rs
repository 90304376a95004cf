//! What one command remembers about a folder for the next.

use std::fs;
use std::sync::mpsc;

use peerglass_files::{Files, GetOptions, ShareOptions};

use crate::{World, joining, loopback};

/// Returns a sender with the folder `course`.
async fn teacher(world: &World) -> Files {
    fs::create_dir(world.path("course")).unwrap();
    fs::write(world.path("course/sheet"), "1").unwrap();
    fs::write(world.path("course/exam"), "22").unwrap();
    world.open("anna", loopback()).await
}

#[tokio::test]
async fn an_exclusion_outlasts_its_share_until_it_is_lifted() {
    let world = World::new();
    let anna = teacher(&world).await;
    let all = ShareOptions::new;
    for (options, bytes) in [
        (all().exclude("exam"), 1),
        (all(), 1),
        (all().exclude("!*"), 3),
    ] {
        let share = anna.share_with(world.path("course"), options).await;
        assert_eq!(share.unwrap().bytes, bytes);
        anna.unshare(world.path("course")).await.unwrap();
    }
}

async fn code(world: &World, anna: &Files) -> String {
    let share = anna.share_with(world.path("course"), ShareOptions::new().code(true));
    share.await.unwrap().code.unwrap()
}

#[tokio::test]
async fn a_code_updates_a_renamed_copy_but_no_folder_that_only_looks_like_one() {
    let world = World::new();
    let anna = teacher(&world).await;
    let ben = world.open("ben", joining(&anna).await).await;
    let first = code(&world, &anna).await;
    ben.get(&first, world.path("copy")).await.unwrap();
    fs::rename(world.path("copy"), world.path("renamed")).unwrap();
    fs::create_dir(world.path("alike")).unwrap();
    fs::write(world.path("alike/exam"), "22").unwrap();
    fs::write(world.path("course/sheet"), "new").unwrap();
    let second = code(&world, &anna).await;
    for (out, sheet) in [
        ("renamed", "renamed/sheet"),
        ("alike", "alike/course/sheet"),
    ] {
        let update = ben.get_with(&second, world.path(out), GetOptions::new().update(true));
        update.await.unwrap();
        assert_eq!(fs::read_to_string(world.path(sheet)).unwrap(), "new");
    }
}

#[tokio::test]
async fn clean_lists_the_bin_of_a_retrieved_copy() {
    let world = World::new();
    let anna = teacher(&world).await;
    let stored = anna.store(world.path("course"), None).await.unwrap();
    fs::write(world.path("course/sheet"), "mine").unwrap();
    let options = GetOptions::new().overwrite(true);
    let retrieved = anna.retrieve(&stored.cid, world.path("course"), options);
    retrieved.await.unwrap();
    let bins = anna.clean().await.unwrap().bins;
    assert_eq!(Vec::from_iter(bins.iter().map(|it| it.bytes)), [4]);
}

#[tokio::test]
async fn a_listing_is_no_download_to_resume() {
    let world = World::new();
    let anna = teacher(&world).await;
    let (sender, messages) = mpsc::channel();
    let options = joining(&anna).await;
    let options = options.on_message(move |it| drop(sender.send(format!("{it:?}"))));
    let ben = world.open("ben", options).await;
    let code = code(&world, &anna).await;
    for expected in [0, 1] {
        ben.contents(&code, &[]).await.unwrap();
        ben.get(&code, world.path("copy")).await.unwrap();
        let resumed = messages.try_iter().filter(|it| it.contains("resuming"));
        assert_eq!(resumed.count(), expected);
    }
}
