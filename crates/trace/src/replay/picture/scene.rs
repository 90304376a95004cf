//! [`Scene`]: a frame arranged by peer, with everything placed.

use std::collections::BTreeMap;

use super::Palette;
use super::frame::TOP;
use super::lookup::Lookup;
use super::svg::{Point, between, distance, on_circle};
use crate::replay::model::{Frame, Layout, Replay};
use crate::replay::staging::places::{Place, drawn_turn};
use crate::replay::tables::{
    Cursor, Fate, LinkKind, Message, NoteKind, Peer, Row, State, StateValue,
};

/// The centre and the radius of a network beside the panel.
const NARROW: (Point, f64) = ((285.0, 310.0), 205.0);

/// The centre and the radius of a network that has the frame's whole width.
const WIDE: (Point, f64) = ((570.0, 370.0), 255.0);

/// The largest distance between two columns and between two rows, and the height of all rows.
const PITCH: Point = (280.0, 160.0);
const HEIGHT: f64 = 520.0;

/// Above this number of messages, single ones cannot be followed.
pub(super) const BUSY: usize = 40;

/// The maximum number of peers that are drawn as discs rather than dots.
pub(super) const FEW: usize = 64;

/// The kinds of a peer's faults, each with its word and its symbol in the legend.
pub(super) const CONDITIONS: [(&str, &str, &str); 4] = [
    ("unstarted", "not started", "○"),
    ("down", "down", "×"),
    ("paused", "paused", "□"),
    ("byzantine", "Byzantine", "◇"),
];

/// The state fields whose peers are not drawn as links: they are not overlay links, or only follow
/// the ring and would hide Chord's fingers.
const NO_LINKS: [&str; 6] = [
    "shortlist",
    "sources",
    "suspected",
    "dead",
    "successors",
    "predecessor",
];

pub(super) struct Scene<'a> {
    pub(super) replay: &'a Replay,
    pub(super) frame: Frame<'a>,
    pub(super) palette: Palette<'a>,
    pub(super) peers: BTreeMap<u32, PeerView<'a>>,
    pub(super) layout: Layout,
    pub(super) places: Vec<Place>,
    pub(super) centre: Point,
    /// The distance from the centre to the lowest peers.
    pub(super) reach: f64,
    /// The radius of a peer's disc.
    pub(super) radius: f64,
    /// The messages in flight and those just lost: during a lookup only its own, and none if they
    /// would hide transfers.
    pub(super) messages: Vec<&'a Row<Message>>,
    /// What a Byzantine peer or an interceptor has done to a message, by the message's record.
    pub(super) tampered: BTreeMap<u64, &'static str>,
    pub(super) lookup: Option<Lookup<'a>>,
}

/// One peer at the cursor.
pub(super) struct PeerView<'a> {
    pub(super) label: &'a str,
    pub(super) at: Point,
    /// The peer's fields, in the order in which the run first shows them.
    pub(super) states: Vec<&'a State>,
    /// The value of the first of those fields that is a role.
    role: Option<&'a str>,
    /// The kinds of its faults that show on the peer: `unstarted`, `down`, `paused`, `byzantine`.
    faults: Vec<&'a str>,
    /// Whether the peer has not started yet, or has departed.
    pub(super) is_absent_as_planned: bool,
}

impl<'a> Scene<'a> {
    pub(super) fn new(replay: &'a Replay, cursor: Cursor, is_wide: bool) -> Self {
        let (centre, reach) = if is_wide { WIDE } else { NARROW };
        let frame = replay.at(cursor);
        let is_transferring = frame.links.iter().any(|it| it.kind == LinkKind::Transfer);
        let lookup = Lookup::at(replay, cursor).filter(|_| !is_transferring);
        let mut messages = frame.messages.clone();
        messages.extend(just_lost(replay, cursor));
        if let Some(lookup) = &lookup {
            messages.retain(|message| lookup.owns(message.operation.as_deref()));
        } else if is_transferring && messages.len() > BUSY / 4 {
            messages.clear();
        }
        let peers = views(replay, &frame, centre, reach);
        let faults = replay
            .notes
            .iter()
            .filter(|note| note.kind == NoteKind::Fault);
        let mut scene = Self {
            replay,
            layout: replay.arrangement(),
            places: replay.places_among(&frame.drawings),
            centre,
            reach,
            tampered: faults
                .filter_map(|note| Some((note.cause?, note.action.unwrap_or("altered"))))
                .collect(),
            palette: Palette::of(replay),
            radius: 0.0,
            frame,
            peers,
            messages,
            lookup,
        };
        scale_places(&mut scene);
        scene.radius = radius(scene.layout, &scene.peers);
        scene
    }

    /// Returns the time of the cursor, in seconds.
    pub(super) fn now(&self) -> f64 {
        self.frame.cursor.time.min(self.replay.end)
    }

    /// Returns a point beyond `at`, seen from the centre.
    pub(super) fn outside(&self, at: Point) -> Point {
        between(self.centre, at, 2.0)
    }

    /// Returns the point `beyond` pixels outside the ring at the true position `turn`.
    pub(super) fn on_ring(&self, turn: f64, beyond: f64) -> Point {
        on_circle(self.centre, self.reach + beyond, self.drawn(turn))
    }

    /// Returns the angle at which `turn` is drawn, after the peers on the ring are spread apart.
    pub(super) fn drawn(&self, turn: f64) -> f64 {
        drawn_turn(&self.places, turn)
    }

    pub(super) fn place(&self, peer: u32) -> Option<Point> {
        Some(self.peers.get(&peer)?.at)
    }

    /// Returns whether `message` was dropped at or before the cursor.
    pub(super) fn is_lost(&self, message: &Row<Message>) -> bool {
        !message.is_active(self.frame.cursor)
    }
}

impl<'a> PeerView<'a> {
    pub(super) fn role(&self) -> Option<&'a str> {
        self.role
    }

    pub(super) fn is(&self, fault: &str) -> bool {
        self.faults.contains(&fault)
    }

    /// Returns the peer's faults as words.
    pub(super) fn conditions(&self) -> impl Iterator<Item = &'static str> {
        CONDITIONS
            .into_iter()
            .filter(|(kind, ..)| self.is(kind))
            .map(|(_, word, _)| word)
    }

    /// Returns the peer's values, such as "term 2".
    pub(super) fn values(&self) -> impl Iterator<Item = String> {
        self.states.iter().filter_map(|state| match &state.value {
            StateValue::Value(value) => Some(format!("{} {value}", state.field)),
            _ => None,
        })
    }

    /// Returns the fraction of the peer's first row of cells that is solid.
    pub(super) fn held(&self) -> Option<f64> {
        self.states.iter().find_map(|state| match &state.value {
            StateValue::Cells { labels, solid, .. } => {
                let held = labels
                    .iter()
                    .zip(solid)
                    .filter(|&(label, is_solid)| *is_solid && !label.is_empty());
                Some(held.count() as f64 / labels.len().max(1) as f64)
            }
            _ => None,
        })
    }

    /// Returns the contacts in the peer's tables.
    pub(super) fn contacts(&self) -> impl Iterator<Item = u32> {
        let tables = self.states.iter().filter_map(|state| match &state.value {
            StateValue::Buckets { peers, .. } if !NO_LINKS.contains(&&*state.field) => Some(peers),
            _ => None,
        });
        tables.flatten().copied()
    }
}

/// Returns the recently dropped messages. A loss is often recorded at the instant of sending, so it
/// stays visible for a typical latency.
fn just_lost(replay: &Replay, cursor: Cursor) -> impl Iterator<Item = &Row<Message>> {
    let since = cursor.time - replay.typical_latency();
    replay.messages.iter().filter(move |row| {
        row.fate == Fate::Dropped
            && row
                .ends()
                .is_some_and(|end| end <= cursor && end.time >= since)
    })
}

fn views<'a>(
    replay: &'a Replay,
    frame: &Frame<'a>,
    centre: Point,
    reach: f64,
) -> BTreeMap<u32, PeerView<'a>> {
    // These positions are final only in `Layout::Plane`, where peers report their own.
    // `scale_places` replaces them in other layouts.
    let scale = 2.0 * reach;
    let place = |(x, y): Point| (centre.0 + (x - 0.5) * scale, centre.1 + (y - 0.5) * scale);
    let view = |peer: &'a Peer| PeerView {
        label: &peer.label,
        at: place((peer.x, peer.y)),
        states: Vec::new(),
        role: None,
        faults: Vec::new(),
        is_absent_as_planned: false,
    };
    let mut views: BTreeMap<_, _> = replay
        .peers
        .iter()
        .map(|peer| (peer.id, view(peer)))
        .collect();
    let mut order = BTreeMap::new();
    for (position, state) in replay.states.iter().enumerate() {
        order.entry(state.field.as_str()).or_insert(position);
    }
    let mut states = frame.states.clone();
    // The field `class` comes first. It marks a peer that runs another implementation, such as a
    // Byzantine one.
    states.sort_by_cached_key(|state| (state.field != "class", order.get(state.field.as_str())));
    for state in states {
        if let Some(view) = views.get_mut(&state.peer) {
            match &state.value {
                StateValue::Position(position) => view.at = place(position.at(frame.cursor.time)),
                StateValue::Role(role) => view.role = view.role.or(Some(role)),
                _ => {}
            }
            view.states.push(&state.data);
        }
    }
    for fault in &frame.faults {
        for peer in &fault.peers {
            if let Some(view) = views.get_mut(peer) {
                view.faults.push(fault.kind);
                view.is_absent_as_planned |= fault.planned;
            }
        }
    }
    views
}

/// Scales the [places](crate::replay::staging::places) of the peers to the picture.
fn scale_places(scene: &mut Scene<'_>) {
    let mut middle = (0.0, 0.0);
    let mut scale = (scene.reach, scene.reach);
    if scene.layout == Layout::Grid {
        let (left, right) = super::range(scene.places.iter().map(|place| place.x));
        let (first, last) = super::range(scene.places.iter().map(|place| place.y));
        let width = 1.6 * scene.centre.0;
        middle = (left.midpoint(right), first.midpoint(last));
        scale.0 = (width / (right - left)).min(PITCH.0);
        scale.1 = (width.min(HEIGHT) / (last - first)).min(PITCH.1);
        scene.reach = (last - first) * scale.1 / 2.0 + 20.0;
        scene.centre.1 = TOP + 70.0 + scene.reach;
    }
    for place in &scene.places {
        if let Some(view) = scene.peers.get_mut(&place.peer) {
            view.at.0 = scene.centre.0 + (place.x - middle.0) * scale.0;
            view.at.1 = scene.centre.1 + (place.y - middle.1) * scale.1;
        }
    }
}

/// Returns the largest radius at which few peers do not overlap; many become dots.
fn radius(layout: Layout, peers: &BTreeMap<u32, PeerView<'_>>) -> f64 {
    if layout == Layout::Plane {
        // Moving peers come arbitrarily close, and the radius must not change between frames.
        return (50.0 / (peers.len() as f64).sqrt()).clamp(1.5, 8.0);
    }
    if peers.len() > FEW {
        let spread = if layout == Layout::Grid { 150.0 } else { 50.0 };
        return (spread / (peers.len() as f64).sqrt()).clamp(1.5, 11.0);
    }
    let places: Vec<Point> = peers.values().map(|peer| peer.at).collect();
    let gaps = places
        .iter()
        .enumerate()
        .flat_map(|(index, one)| places[..index].iter().map(|other| distance(*one, *other)));
    (gaps.fold(f64::INFINITY, f64::min) * 0.4).clamp(6.0, 38.0)
}
