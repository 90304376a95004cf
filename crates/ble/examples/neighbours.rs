//! Shows the links that a Bluetooth adapter makes, and sends numbered packets of full size on each.
//! Run it on two machines to check their adapters without the mesh.
//!
//! ```sh
//! cargo run -p peerglass-ble --example neighbours -- hci0
//! ```

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Instant;

use peerglass_ble::Bluetooth;
use peerglass_mesh::radio::{Radio, RadioEvent};

/// Packets sent on each link.
const PACKETS: u8 = 50;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let opened = match std::env::args().nth(1).as_deref() {
        #[cfg(all(target_os = "linux", feature = "portable"))]
        Some("portable") => Bluetooth::open_portable().await,
        adapter => Bluetooth::open(adapter).await,
    };
    match opened {
        Ok(radio) => run(radio).await,
        Err(error) => {
            eprintln!("{error}");
            std::process::exit(1);
        }
    }
}

async fn run(mut radio: Bluetooth) {
    let start = Instant::now();
    // The limit of each link, and the numbers that are still to be sent on it.
    let mut links = BTreeMap::new();
    poll_fn(|cx| {
        while let Poll::Ready(event) = radio.poll(cx) {
            let time = start.elapsed();
            match &event {
                RadioEvent::LinkUp { link, limit, .. } => {
                    links.insert(*link, (*limit, 1..=PACKETS));
                }
                RadioEvent::LinkDown(link) => drop(links.remove(link)),
                RadioEvent::Received(link, packet) => {
                    if packet.first() == Some(&PACKETS) {
                        println!("{time:.1?} last packet on {link}: {} bytes", packet.len());
                    }
                    continue;
                }
                _ => {}
            }
            println!("{time:.1?} {event:?}");
        }
        for (link, (limit, numbers)) in &mut links {
            while radio.poll_ready(*link, cx).is_ready()
                && let Some(number) = numbers.next()
            {
                radio.write(*link, vec![number; *limit].into());
            }
        }
        Poll::Pending
    })
    .await
}
