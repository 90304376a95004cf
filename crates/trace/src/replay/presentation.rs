//! An author's additions to a replay: captions, an opening and drawings (`docs/drawings.md`).

use peerglass_core::{Peer, PeerKeys, Show, Shown, Time};

use super::build;
use super::drawings::Caption;
use super::model::{Replay, begun};
use super::tables::{Cursor, Row};

impl Replay {
    /// Sets the captions (in time order), the opening moment and the main view, where given.
    /// `picture` names the view that is drawn largest, such as `network`. If the name is unknown,
    /// the view is chosen from the kinds of drawings in the replay.
    #[doc(hidden)]
    pub fn present(
        &mut self,
        captions: Option<Vec<(f64, String)>>,
        opening: Option<f64>,
        picture: Option<&str>,
    ) {
        self.opening = opening.or(self.opening);
        if let Some(picture) = picture {
            self.chosen_picture = serde_json::from_value(picture.into()).ok();
        }
        if let Some(captions) = captions {
            self.captions.clear();
            for (index, (start, text)) in captions.iter().cloned().enumerate() {
                let end = captions.get(index + 1).map(|next| next.0);
                insert(&mut self.captions, start, end, Caption { text });
            }
        }
    }

    /// Returns whether the table `peers` has `peer`.
    #[must_use]
    pub(crate) fn has_peer(&self, peer: Peer) -> bool {
        self.peers.iter().any(|known| known.id == peer.0)
    }

    /// Adds the drawings of `draw`, as if `peer` had shown them from `start` until `end`.
    pub(crate) fn draw(
        &mut self,
        peer: Peer,
        (start, end): (f64, Option<f64>),
        draw: impl FnOnce(&mut Show<'_>),
    ) {
        let peers = self.peers.last().map_or(0, |last| last.id as usize + 1);
        let checked = |show: &mut Show<'_>| {
            show.set_peers(peers);
            draw(show);
        };
        let now = Time::ZERO + core::time::Duration::try_from_secs_f64(start).unwrap_or_default();
        // Encodes the drawings as state records, as a driver does.
        Shown::default().update(now, peer, PeerKeys::derived(0), checked, |change| {
            let fields = change.step.fields.iter();
            let fields = fields.map(|field| (field.name.to_owned(), field.value.to_value()));
            let record = crate::Row {
                peer,
                fields: fields.collect(),
                ..crate::Row::default()
            };
            if let Some(drawing) = build::drawing(&record) {
                insert(&mut self.drawings, start, end, drawing);
            }
        });
    }
}

/// Adds a row that has no records of its own: it begins before all records at the time `start`, and
/// ends before all at `end`.
fn insert<T>(rows: &mut Vec<Row<T>>, start: f64, end: Option<f64>, data: T) {
    let mut row = Row::open(Cursor::new(start, Some(0)), data);
    row.id = rows.iter().map(|row| row.id + 1).max().unwrap_or(0);
    if let Some(end) = end {
        row.close(Cursor::new(end, Some(0)));
    }
    rows.insert(begun(rows, row.begins()).len(), row);
}
