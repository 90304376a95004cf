//! What one command remembers about a folder for the next.

use std::fs;

use peerglass_files::{Files, ShareOptions};

use crate::{World, loopback};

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
