//! Two sessions under any interleaving of sends, deliveries, cuts and restarts.

use proptest::prelude::*;

use super::super::record::{SIZES, TAG};
use super::*;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Queues a frame of this size.
    Send(usize),
    /// Puts a record on the wire.
    Write,
    /// Takes a record off the wire.
    Read,
    KeepAlive,
    Cut,
    Restart,
}

struct Side {
    session: Session,
    /// The records in flight to the other side.
    wire: VecDeque<Vec<u8>>,
    sent: Vec<Vec<u8>>,
    arrived: Vec<Vec<u8>>,
}

struct Pair {
    sides: [Side; 2],
    /// The source of session IDs and of the frames' contents.
    counter: u64,
}

impl Side {
    fn new(id: u64) -> Self {
        Self {
            session: Session::new(id),
            wire: VecDeque::new(),
            sent: Vec::new(),
            arrived: Vec::new(),
        }
    }
}

impl Pair {
    fn run(steps: Vec<(usize, Step)>) -> Self {
        let sides = [Side::new(1), Side::new(2)];
        let counter = 2;
        let mut pair = Self { sides, counter };
        steps.into_iter().for_each(|(at, step)| pair.step(at, step));
        pair.settle();
        pair
    }

    fn step(&mut self, at: usize, step: Step) {
        self.counter += 1;
        let [side, other] = self.sides.get_disjoint_mut([at, 1 - at]).unwrap();
        match step {
            Step::Send(size) if side.session.has_room() => {
                let mut frame = self.counter.to_le_bytes().repeat(size / 8 + 1);
                frame.truncate(size);
                side.session.push_frame(&frame);
                side.sent.push(frame);
                assert!(side.session.buffered < WINDOW + LENGTH + MAX_FRAME);
            }
            Step::Write if side.session.has_record() => {
                let record = side.session.pop_record();
                assert!(SIZES.contains(&(record.len() + TAG)));
                side.wire.push_back(record);
            }
            Step::Read if !other.wire.is_empty() => {
                let record = other.wire.pop_front().unwrap();
                side.session.push_record(&record).unwrap();
                let frames = std::iter::from_fn(|| side.session.pop_frame());
                side.arrived.extend(frames.map(Vec::from));
            }
            Step::KeepAlive => side.session.keep_alive(),
            Step::Cut => {
                for side in [side, other] {
                    side.wire.clear();
                    side.session.reconnect();
                }
            }
            Step::Restart => {
                *side = Side::new(self.counter);
                self.step(at, Step::Cut);
            }
            _ => {}
        }
    }

    fn settle(&mut self) {
        let is_busy = |side: &Side| side.session.has_record() || !side.wire.is_empty();
        while self.sides.iter().any(is_busy) {
            for at in [0, 1] {
                self.step(at, Step::Write);
                self.step(at, Step::Read);
            }
        }
    }
}

fn steps(restarts: u32) -> impl Strategy<Value = Vec<(usize, Step)>> {
    let size = prop_oneof![4 => 0..600usize, 1 => 0..=MAX_FRAME, 1 => Just(MAX_FRAME)];
    let step = prop_oneof![
        6 => size.prop_map(Step::Send),
        12 => Just(Step::Write),
        12 => Just(Step::Read),
        1 => Just(Step::KeepAlive),
        1 => Just(Step::Cut),
        restarts => Just(Step::Restart),
    ];
    prop::collection::vec((0..2usize, step), 0..200)
}

proptest! {
    #[test]
    fn cuts_lose_and_duplicate_nothing_and_never_stall(steps in steps(0)) {
        let [a, b] = Pair::run(steps).sides;
        prop_assert!(a.arrived == b.sent && b.arrived == a.sent);
        prop_assert!(a.session.has_room() && b.session.has_room());
    }

    #[test]
    fn after_restarts_frames_arrive_whole_and_in_order_again(steps in steps(1)) {
        let mut pair = Pair::run(steps);
        for at in [0, 1] {
            pair.step(at, Step::Send(9));
            pair.settle();
            let sent = &pair.sides[at].sent;
            let arrived = &pair.sides[1 - at].arrived;
            // The receiver may be older than the sender, or younger.
            prop_assert!(arrived.ends_with(sent) || sent.ends_with(arrived));
            prop_assert_eq!(sent.last().map(Vec::len), Some(9));
            prop_assert!(arrived.last() == sent.last());
        }
    }
}

#[test]
fn a_record_that_violates_the_protocol_is_refused() {
    let hello = |received| {
        Record::Hello(Hello {
            id: 2,
            peer: 1,
            received,
            first: 0,
        })
    };
    let data = |received, bytes| Record::Data { received, bytes };
    let too_long = (MAX_FRAME as u32 + 1).to_be_bytes();
    for records in [
        &[data(0, &[])][..],
        &[hello(2)],
        &[hello(0), hello(0)],
        &[hello(0), data(1, &[])],
        &[hello(0), data(0, &too_long)],
    ] {
        let mut session = Session::new(1);
        session.push_frame(b"not sent yet");
        let mut results = records.iter().map(|it| session.push_record(&it.encode()));
        assert_eq!(results.position(|it| it.is_none()), Some(records.len() - 1));
    }
}
