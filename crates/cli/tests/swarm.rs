//! Receivers help each other without mDNS, and `get --seed` goes on serving.

#![cfg(unix)]

use serde_json::Value;

use crate::support::{ALONE, Home, Running, field};

const MIB: usize = 1 << 20;

fn get(home: &Home, shared: &Value, flags: &[&str]) -> Running {
    let get = ["get", field(shared, "ticket"), "-o", "copy", "--json"];
    home.start(&[&get[..], &ALONE, flags].concat())
}

/// Waits for the next receipt, and returns the bytes that the sender has sent for it.
fn sent_for_receipt(sender: &mut Running) -> usize {
    sender.out(|line| {
        let transfer = &serde_json::from_str::<Value>(line).unwrap()["transfer"];
        (transfer["state"] == "received").then(|| transfer["sent"].as_u64().unwrap() as usize)
    })
}

#[test]
fn six_receivers_cost_the_sender_at_most_three_copies() {
    let here = Home::new();
    let content = here.file("file", 12 * MIB);
    let (mut sender, shared) = here.share(&["file", "--up", "4M"]);
    let homes = [(); 6].map(|()| Home::new());
    let gets = homes.each_ref().map(|home| get(home, &shared, &[]));
    for (get, home) in gets.into_iter().zip(&homes) {
        assert!(get.end().fine().json()["sources"].as_u64().unwrap() > 1);
        assert!(home.read("copy") == content);
    }
    let sent: usize = homes.iter().map(|_| sent_for_receipt(&mut sender)).sum();
    assert!(
        (content.len()..=3 * content.len()).contains(&sent),
        "{sent}"
    );
}

#[test]
fn a_seeder_serves_later_receivers_until_its_ratio_is_reached() {
    let (here, early, late) = (Home::new(), Home::new(), Home::new());
    let content = here.file("file", 8 * MIB);
    let (mut sender, shared) = here.share(&["file"]);
    let mut seeder = get(&early, &shared, &["--seed-ratio", "0.5"]);
    seeder.json();
    assert!(sent_for_receipt(&mut sender) >= content.len());
    here.run(&["limit", "--up", "100K"]).fine();
    get(&late, &shared, &[]).end().fine();
    assert!(late.read("copy") == content);
    assert!(sent_for_receipt(&mut sender) < content.len() / 2);
    seeder.end().fine();
}

#[test]
fn seeding_ends_in_time_or_by_an_interruption_and_needs_a_file() {
    let (here, there) = (Home::new(), Home::new());
    here.file("file", 1000);
    let (_sender, shared) = here.share(&["file"]);
    get(&there, &shared, &["--seed-time", "0"]).end().fine();
    // The copy is there already.
    let mut seeder = get(&there, &shared, &["--seed"]);
    assert_eq!(seeder.json()["bytes"], 1000);
    seeder.interrupt().fine();
    let piped = ["get", field(&shared, "ticket"), "-o", "-", "--seed"];
    there.run(&piped).fails(2, &["give -o a path"]);
    let negative = get(&there, &shared, &["--seed-ratio=-1"]);
    negative.end().fails(2, &["number of copies"]);
}
