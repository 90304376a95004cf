//! `peerglass get` and the disk: killed downloads, damaged partial files and occupied paths.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use test_support::sized;

use crate::support::*;

const MIB: usize = 1 << 20;

fn get<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    [&["get", "--patience", "20"], &ALONE[..], arguments].concat()
}

/// Returns the disk usage of `path` and everything below it, in bytes.
fn on_disk(path: &Path) -> u64 {
    let Ok(found) = path.symlink_metadata() else {
        return 0;
    };
    let below = fs::read_dir(path).into_iter().flatten().flatten();
    found.blocks() * 512 + below.map(|entry| on_disk(&entry.path())).sum::<u64>()
}

/// Creates a folder with large and small files, an executable, a symlink and a sparse file.
fn folder(home: &Home) {
    fs::create_dir_all(home.path("album/inner/empty")).unwrap();
    home.file("album/large", 9 * MIB + 77);
    for number in 0..60 {
        home.file(&format!("album/inner/{number}"), 1000 * number);
    }
    home.write("album/run", "#!/bin/sh\n");
    fs::set_permissions(home.path("album/run"), fs::Permissions::from_mode(0o755)).unwrap();
    std::os::unix::fs::symlink("inner/7", home.path("album/link")).unwrap();
    let hole = fs::File::create(home.path("album/hole")).unwrap();
    hole.set_len(5 * MIB as u64).unwrap();
}

/// Kills the download when seeded random fractions of the bytes have reached the disk. The last
/// kills come just after the folder has been renamed.
#[test]
fn a_fetch_that_is_killed_again_and_again_ends_by_the_same_command() {
    let (here, there) = (Home::new(), Home::new());
    folder(&here);
    let (_sharer, shared) = here.share(&["album"]);
    let command = get(&[field(&shared, "ticket"), "-o", "album"]);
    let total = on_disk(&here.path("album"));
    let part = there.path("album.part");
    let out = there.path("album");
    let mut random = noise(800, "kills").into_iter();
    for round in 0..sized(1, 4) {
        let mut shares: Vec<u64> = random.by_ref().take(3).map(u64::from).collect();
        shares.sort_unstable();
        for share in shares {
            let running = there.start(&command);
            until("so many bytes are there", || {
                out.exists() || on_disk(&part) >= total * share / 256
            });
            running.kill();
        }
        if round % 2 == 0 {
            let running = there.start(&command);
            until("the folder has its name", || out.exists());
            running.kill();
        }
        there.run(&command).fine();
        assert!(tree(&out) == tree(&here.path("album")), "round {round}");
        assert!(!part.exists() && there.path("album/link").is_symlink());
        let program = fs::metadata(there.path("album/run")).unwrap();
        assert!(program.permissions().mode() & 0o111 != 0);
        fs::remove_dir_all(&out).unwrap();
    }
}

#[test]
fn a_download_whose_part_was_damaged_is_completed_by_the_same_command() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", sized(14, 20) * MIB);
    let (_sharer, shared) = here.share(&["file"]);
    let command = get(&[field(&shared, "ticket"), "-o", "file"]);
    let part = there.path("file.part");
    let damages: [fn(&Path); 3] = [
        |part| fs::write(part, "damaged").unwrap(),
        |part| {
            fs::File::options()
                .write(true)
                .open(part)
                .unwrap()
                .set_len(3_000_000)
                .unwrap()
        },
        |part| fs::remove_file(part).unwrap(),
    ];
    for damage in damages {
        // Without a limit, it might finish before it is killed.
        let running = there.start(&[&command[..], &["--down", "2M"]].concat());
        until("some blocks are there", || {
            on_disk(&part) > sized(4, 6) * MIB as u64
        });
        running.kill();
        assert!(part.exists());
        damage(&part);
        there.run(&command).fine();
        assert!(there.read("file") == content);
        fs::remove_file(there.path("file")).unwrap();
    }
}

#[test]
fn omitted_files_are_named_by_every_run_and_set_the_exit_code() {
    let (here, there) = (Home::new(), Home::new());
    here.file("album/one", 1000);
    here.file("album/two", 3 * MIB);
    let (_sharer, shared) = here.share(&["album"]);
    let ticket = field(&shared, "ticket");
    there.write("album/two", "mine");
    for _ in 0..2 {
        there.run(&get(&[ticket, "-o", "album"])).fails(
            1,
            &[
                "album/two is left out",
                "another entry exists at its path",
                "--overwrite",
            ],
        );
        assert!(there.read("album/one") == here.read("album/one"));
        assert!(there.read("album/two") == b"mine");
    }
    there
        .run(&get(&[ticket, "-o", "album", "--overwrite"]))
        .fine();
    assert!(tree(&there.path("album")) == tree(&here.path("album")));
}

#[test]
fn a_pipe_is_refused_and_stays_a_pipe() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 1000);
    let (_sharer, shared) = here.share(&["file"]);
    let made = Command::new("mkfifo").arg(there.path("pipe")).status();
    assert!(made.unwrap().success());
    there
        .run(&get(&[
            field(&shared, "ticket"),
            "-o",
            "pipe",
            "--overwrite",
        ]))
        .fails(
            1,
            &[
                "pipe is a pipe, a device or a socket",
                "another output path",
            ],
        );
    let pipe = there.path("pipe").symlink_metadata().unwrap();
    assert!(pipe.file_type().is_fifo());
}
