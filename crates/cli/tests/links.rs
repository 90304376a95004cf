//! Transfers between two processes over a link that falls silent. A suspended sender stands in for
//! the link: it neither answers nor closes anything.

#![cfg(unix)]

use std::io::Read;

use peerglass_node::Ticket;

use crate::support::{ALONE, Home, field, until};

#[test]
fn a_download_by_code_that_times_out_in_silence_resumes_although_the_code_is_used() {
    let (here, there) = (Home::new(), Home::new());
    let content = here.file("file", 8 << 20);
    let (sharer, shared) = here.share(&["--up", "500K", "file"]);
    let ticket: Ticket = field(&shared, "ticket").parse().unwrap();
    let address = format!("{}/p2p/{}", ticket.addresses[0], ticket.peer);
    let get = [
        "get",
        "--json",
        field(&shared, "code"),
        "--yes",
        "--bootstrap",
        &address,
    ];
    let get = [&get[..], &ALONE[..]].concat();

    let first = there.start(&[&get[..], &["--patience", "8"]].concat());
    until("the first block is in place", || {
        let mut start = [0; 64];
        let part = std::fs::File::open(there.path("file.part"));
        part.and_then(|mut part| part.read_exact(&mut start))
            .is_ok()
            && start == content[..64]
    });
    sharer.signal("STOP");
    first.end().fails(1, &["nothing arrived", "resumes"]);
    assert!(!there.has("file"));

    sharer.signal("CONT");
    here.run(&["limit", "--up", "none"]).fine();
    let resumed = there.json(&get);
    assert!(there.read("file") == content);
    assert!(resumed["bytes_found"].as_u64().unwrap() > 0, "{resumed}");
}
