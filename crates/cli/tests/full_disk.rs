//! Recording onto a disk that fills up: a small tmpfs.
#![cfg(target_os = "linux")]

use std::path::Path;
use std::process::Command;

use crate::support::{ALONE, Home, field};

const SCENARIO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../labs/first-look.toml");

/// A small tmpfs, mounted until this is dropped.
pub(crate) struct Small<'a>(&'a Path);

impl<'a> Small<'a> {
    /// Mounts `kib` KiB at `at`. Returns `None` if mounting is not allowed.
    pub(crate) fn mount(at: &'a Path, kib: u32) -> Option<Self> {
        std::fs::create_dir(at).unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={kib}k"), "none"])
            .arg(at)
            .output();
        mounted
            .is_ok_and(|output| output.status.success())
            .then_some(Self(at))
    }

    /// Mounts a disk at each of `paths`, with one command, so that they have one creation time.
    pub(crate) fn mount_at_once(paths: &'a [std::path::PathBuf]) -> Option<Vec<Self>> {
        let mut lines = Vec::new();
        for path in paths {
            std::fs::create_dir_all(path).unwrap();
            lines.push(format!("tmpfs {} tmpfs size=64k\n", path.display()));
        }
        let table = paths[0].with_extension("fstab");
        std::fs::write(&table, lines.concat()).unwrap();
        let mounted = Command::new("mount").arg("-aT").arg(table).output();
        let disks = Vec::from_iter(paths.iter().map(|it| Self(it)));
        mounted.ok()?.status.success().then_some(disks)
    }

    /// Mounts the disk at `from` on the directory `at` too.
    pub(crate) fn bind(from: &Path, at: &'a Path) -> Self {
        let mounted = Command::new("mount")
            .arg("--bind")
            .args([from, at])
            .status();
        assert!(mounted.unwrap().success());
        Self(at)
    }
}

impl Drop for Small<'_> {
    fn drop(&mut self) {
        // A lazy unmount succeeds even while the file system is in use.
        let _ = Command::new("umount").arg("-l").arg(self.0).output();
    }
}

pub(crate) const WHY: &str = "a small file system cannot be mounted: that takes root";

#[test]
fn a_simulation_says_where_there_is_no_room_and_leaves_what_is_whole() {
    let home = Home::new();
    let small = home.path("small");
    let Some(_mounted) = Small::mount(&small, 2048) else {
        return test_support::skip(WHY);
    };
    // More records than the write queue holds, so the run cannot end before the disk is full.
    home.run(&["sim", SCENARIO, "--peers", "300", "--out", "small/run"])
        .fails(
            1,
            &[
                "small/run",
                "No space left",
                "stopped at ",
                "make room",
                "--out",
            ],
        );
    let left = home.out(&["inspect", "small/run"]);
    assert!(left.contains("or was cut off"), "{left}");
}

#[test]
fn a_node_whose_record_cannot_grow_says_so_and_goes_on_serving() {
    let (home, there) = (Home::new(), Home::new());
    let small = home.path("small");
    let Some(_mounted) = Small::mount(&small, 64) else {
        return test_support::skip(WHY);
    };
    home.file("file", 3 << 20);
    let (mut sharer, shared) = home.share(&["file", "--record", "small/run"]);
    // Room for one page: no record file fits any more.
    std::fs::write(small.join("fill"), vec![0; 44 << 10]).unwrap();
    while std::fs::write(
        small.join(format!(
            "fill-{}",
            std::fs::read_dir(&small).unwrap().count()
        )),
        vec![0; 4 << 10],
    )
    .is_ok()
    {}
    there.fetch(&shared, "copy");
    sharer.err("nothing more is recorded (small/run: No space left");
    there
        .run(
            &[
                &["get", field(&shared, "ticket"), "-o", "again"],
                &ALONE[..],
            ]
            .concat(),
        )
        .fine();
    sharer.interrupt().fails(1, &["No space left", "--record"]);
    home.run(&["inspect", "small/run"]).fine();
}
