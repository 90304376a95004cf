//! A radio that records what passes through another.

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use peerglass_ble::Bluetooth;
use peerglass_mesh::radio::{LinkId, Radio, RadioEvent};
use tokio::sync::watch;

pub(super) struct Tap {
    radio: Bluetooth,
    seen: Seen,
}

#[derive(Clone, Default)]
pub(super) struct Seen(watch::Sender<BTreeMap<LinkId, Link>>);

struct Link {
    limit: usize,
    /// The mesh ids of the peers whose announces have arrived without being relayed.
    neighbours: BTreeSet<String>,
    /// The number of writes beyond the limit.
    oversized: usize,
    writes: usize,
}

impl Seen {
    pub(super) fn oversized(&self) -> usize {
        self.0.borrow().values().map(|link| link.oversized).sum()
    }

    pub(super) fn neighbours(&self) -> BTreeSet<String> {
        let links = self.0.borrow();
        let all = links.values().flat_map(|link| link.neighbours.clone());
        all.collect()
    }

    /// Waits until two neighbours have announced themselves, and checks that they share no link.
    pub(super) async fn two_neighbours_on_separate_links(&self) -> BTreeSet<String> {
        let mut changes = self.0.subscribe();
        while self.neighbours().len() < 2 {
            changes.changed().await.unwrap();
        }
        for link in self.0.borrow().values() {
            assert!(link.neighbours.len() <= 1, "{:?}", link.neighbours);
        }
        self.neighbours()
    }

    pub(super) fn writes(&self) -> usize {
        self.0.borrow().values().map(|link| link.writes).sum()
    }

    fn update(&self, link: LinkId, change: impl FnOnce(&mut Link)) {
        (self.0).send_modify(|links| change(links.get_mut(&link).unwrap()));
    }
}

impl Tap {
    pub(super) fn new(radio: Bluetooth, seen: Seen) -> Self {
        Self { radio, seen }
    }
}

impl Radio for Tap {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<RadioEvent> {
        let event = ready!(self.radio.poll(cx));
        if let RadioEvent::Received(link, packet) = &event {
            // Version 1, an announce, the full hop limit. The sender follows the 14-byte header.
            if packet.starts_with(&[1, 1, 7]) {
                let sender = HEXLOWER.encode(&packet[14..22]);
                self.seen
                    .update(*link, |link| link.neighbours.extend([sender]));
            }
            return Poll::Ready(event);
        }
        println!("{event:?}");
        if let RadioEvent::LinkUp { link, limit, .. } = event {
            let new = Link {
                limit,
                neighbours: BTreeSet::new(),
                oversized: 0,
                writes: 0,
            };
            (self.seen.0).send_modify(|links| assert!(links.insert(link, new).is_none()));
        }
        Poll::Ready(event)
    }

    fn poll_ready(&mut self, link: LinkId, cx: &mut Context<'_>) -> Poll<()> {
        self.radio.poll_ready(link, cx)
    }

    fn write(&mut self, link: LinkId, packet: Bytes) {
        self.seen.update(link, |link| {
            link.writes += 1;
            link.oversized += usize::from(packet.len() > link.limit);
        });
        self.radio.write(link, packet);
    }

    fn disconnect(&mut self, link: LinkId) {
        self.radio.disconnect(link);
    }
}
