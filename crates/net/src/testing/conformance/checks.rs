//! The checks of the conformance suite, in the order in which they build on each other.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use peerglass_core::Rng;

use super::probe::{Calls, Probe};
use super::{Conformance, Rule, Violation};
use crate::{Address, Signal, Transport, TransportInfo};

const DIALLER: usize = 0;
const LISTENER: usize = 1;
/// The frame size that every transport has to carry, in bytes.
const SMALLEST_LIMIT: usize = 1_200;
/// The largest frame that is tried, in bytes.
const LARGEST: usize = 1 << 20;
const SMALL: usize = 24;
/// The number of frames that are sent without a pause.
const BURST: usize = 32;
/// No transport can resolve this, so nothing leaves the machine for it.
const INVALID: &str = "not an address";

/// One instance of the transport, with the signals that it has reported.
struct Side {
    probe: Probe,
    hints: Vec<Address>,
    places: Vec<Address>,
    lost: BTreeSet<Address>,
    /// The other instance's frames that have arrived here.
    arrived: BTreeSet<Vec<u8>>,
    /// The sender address of the latest of them.
    sender: Option<Address>,
    /// All frames that this instance was given.
    sent: BTreeSet<Vec<u8>>,
}

pub(super) struct Checks {
    sides: [Side; 2],
    about: TransportInfo,
    rate: Option<u64>,
    timeout: Duration,
    address: Option<Address>,
    rng: Rng,
    /// The prefix of every frame, which distinguishes it from other traffic on a shared medium.
    tag: [u8; 8],
}

impl Checks {
    pub(super) fn new(
        options: Conformance,
        transports: [Box<dyn Transport>; 2],
        calls: &Calls,
    ) -> Result<Self, Violation> {
        let describe = |side: usize| (transports[side].about(), transports[side].rate());
        let [(about, rate), (other, _)] = calls.time("about", || [DIALLER, LISTENER].map(describe));
        check_capabilities(&about, &other, rate)?;
        let default = Duration::from_secs(10).max(about.patience.saturating_mul(2));
        let sides = transports.map(|transport| Side {
            probe: Probe::new(transport, calls),
            hints: Vec::new(),
            places: Vec::new(),
            lost: BTreeSet::new(),
            arrived: BTreeSet::new(),
            sender: None,
            sent: BTreeSet::new(),
        });
        Ok(Self {
            sides,
            about: TransportInfo {
                frame: about.frame.min(other.frame).min(LARGEST),
                ..about
            },
            rate,
            timeout: options.timeout.unwrap_or(default),
            address: options.address,
            rng: Rng::new(0),
            tag: RandomState::new().hash_one(()).to_be_bytes(),
        })
    }

    pub(super) fn run(&mut self) -> Result<(), Violation> {
        let addresses = self.find_listener()?;
        self.transfer(
            DIALLER,
            &addresses,
            SMALL,
            Rule::Delivery,
            "the first frame",
        )?;
        for from in [LISTENER, DIALLER] {
            self.reply(from, SMALL, Rule::SenderAddress, "a reply")?;
        }
        for size in [SMALLEST_LIMIT, self.about.frame] {
            for from in [DIALLER, LISTENER] {
                self.reply(from, size, Rule::Delivery, "a large frame")?;
            }
        }
        self.burst()?;
        self.reply(DIALLER, SMALL, Rule::Delivery, "a frame after a burst")?;
        self.send_to_invalid_address()?;
        self.reply(
            DIALLER,
            SMALL,
            Rule::Delivery,
            "a frame after a failed send",
        )
    }

    fn find_listener(&mut self) -> Result<Vec<Address>, Violation> {
        let known = |this: &Self| {
            let given = Vec::from_iter(this.address.clone());
            let [dialler, listener] = &this.sides;
            let sources = [given, listener.hints.clone(), dialler.places.clone()];
            sources.into_iter().find(|addresses| !addresses.is_empty())
        };
        let is_known = |this: &Self| known(this).is_some();
        if !self.wait(self.timeout, is_known)? {
            let detail = "the second instance reports no address, and the first no neighbor";
            return Err(self.timed_out(Rule::Addresses, detail, is_known));
        }
        Ok(known(self).unwrap_or_default())
    }

    /// Transfers a frame to the sender address of the latest frame that `from` has received.
    fn reply(&mut self, from: usize, size: usize, rule: Rule, what: &str) -> Result<(), Violation> {
        let to = Vec::from_iter(self.sides[from].sender.clone());
        self.transfer(from, &to, size, rule, what)
    }

    /// Retransmits a new frame until it arrives.
    fn transfer(
        &mut self,
        from: usize,
        to: &[Address],
        size: usize,
        rule: Rule,
        what: &str,
    ) -> Result<(), Violation> {
        let frame = self.new_frame(from, size);
        let has_arrived = |this: &Self| this.sides[1 - from].arrived.contains(&frame);
        let airtime = self.airtime(size * to.len());
        let interval = (self.about.typical * 2).max(Duration::from_millis(50)) + airtime;
        let start = Instant::now();
        let limit = self.timeout + airtime * 2;
        loop {
            for address in to {
                self.send(from, address, frame.clone())?;
            }
            if self.wait(interval, has_arrived)? {
                return Ok(());
            }
            if start.elapsed() > limit {
                let to = to.join(", ");
                let detail = format!("{what} ({size} bytes to {to}) did not arrive in {limit:.1?}");
                return Err(self.timed_out(rule, &detail, has_arrived));
            }
        }
    }

    /// Sends frames back to back, which a transport over a byte stream might merge or split.
    fn burst(&mut self) -> Result<(), Violation> {
        let to = self.sides[DIALLER].sender.clone();
        for (number, to) in to.iter().cycle().take(BURST).enumerate() {
            let frame = self.new_frame(DIALLER, SMALL + number);
            self.send(DIALLER, to, frame)?;
        }
        Ok(())
    }

    fn send_to_invalid_address(&mut self) -> Result<(), Violation> {
        let to = Address::from(INVALID);
        let frame = self.new_frame(DIALLER, SMALL);
        let is_lost = |this: &Self| this.sides[DIALLER].lost.contains(&to);
        if self.send(DIALLER, &to, frame)? && !self.wait(self.timeout, is_lost)? {
            let detail = format!(
                "a frame to {INVALID:?} was accepted: fail the send, or report the address as lost"
            );
            return Err(self.timed_out(Rule::FailureReporting, &detail, is_lost));
        }
        Ok(())
    }

    /// Waits for room and sends. Returns whether the frame was accepted.
    fn send(&mut self, from: usize, to: &Address, frame: Vec<u8>) -> Result<bool, Violation> {
        let has_room = |this: &Self| this.sides[from].probe.has_room();
        if !self.wait(self.timeout + self.airtime(self.about.frame), has_room)? {
            let detail = "the transport has no room for frames, and does not recover";
            return Err(self.timed_out(Rule::Delivery, detail, has_room));
        }
        Ok(self.sides[from].probe.send(to, frame))
    }

    /// Returns unique random bytes, which are not valid text.
    fn new_frame(&mut self, from: usize, size: usize) -> Vec<u8> {
        let mut frame = [&self.tag[..], b"\0\r\n\xff"].concat();
        frame.resize_with(size - 1, || self.rng.bits() as u8);
        // Catches a transport that trims or terminates frames.
        frame.push([0, b'\n'][size % 2]);
        self.sides[from].sent.insert(frame.clone());
        frame
    }

    fn airtime(&self, bytes: usize) -> Duration {
        let seconds = self.rate.map(|rate| bytes as f64 / rate as f64);
        Duration::from_secs_f64(seconds.unwrap_or(0.0))
    }

    /// Handles signals until `is_done`. Returns false if `limit` passes first.
    fn wait(
        &mut self,
        limit: Duration,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<bool, Violation> {
        let start = Instant::now();
        loop {
            // Read the clock before polling, so that a stall of this thread cannot hide a signal
            // that came in time.
            let left = limit.checked_sub(start.elapsed());
            for side in [DIALLER, LISTENER, DIALLER] {
                for signal in self.sides[side].probe.drain()? {
                    self.observe(side, signal)?;
                }
            }
            match left {
                Some(left) if !is_done(self) => std::thread::park_timeout(left),
                _ => return Ok(is_done(self)),
            }
        }
    }

    /// Returns the violation for a timeout: of `rule`, unless only a wake-up was missing.
    fn timed_out(
        &mut self,
        rule: Rule,
        detail: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Violation {
        self.sides.iter().for_each(|side| side.probe.wake());
        match self.wait(Duration::ZERO, is_done) {
            Err(violation) => violation,
            Ok(true) => Rule::Waking.broken(
                "the transport made progress only when it was polled without a wake-up: keep the \
                 waker when you return `Pending`, and wake it",
            ),
            Ok(false) => {
                let mut sides = self.sides.iter();
                let failure = sides.find_map(|side| side.probe.failure.as_ref());
                let failure = failure.map(|why| format!("; the transport reported: {why}"));
                rule.broken(format!("{detail}{}", failure.unwrap_or_default()))
            }
        }
    }

    fn observe(&mut self, at: usize, signal: Signal) -> Result<(), Violation> {
        let side = &mut self.sides[at];
        match signal {
            Signal::Hints(hints) => side.hints = hints.into_iter().map(Address::from).collect(),
            Signal::Places(places) => side.places = places,
            Signal::Lost(address) => drop(side.lost.insert(address)),
            Signal::Frame { from, frame } => return self.receive(at, from, &frame),
            Signal::Down(_) => {}
        }
        Ok(())
    }

    fn receive(&mut self, at: usize, from: Address, frame: &[u8]) -> Result<(), Violation> {
        if self.sides[1 - at].sent.contains(frame) {
            self.sides[at].arrived.insert(frame.to_vec());
            self.sides[at].sender = Some(from);
            return Ok(());
        }
        // A broadcast medium echoes frames, and carries those of other programs.
        let is_echo = self.sides[at].sent.contains(frame);
        let is_tagged = frame.windows(self.tag.len()).any(|bytes| bytes == self.tag);
        if is_echo || !is_tagged && self.sides[at].sender != Some(from) {
            return Ok(());
        }
        let mut sent = self.sides[1 - at].sent.iter();
        let how = match sent.find(|sent| sent.starts_with(frame)) {
            Some(whole) => format!("a frame of {} bytes was truncated to", whole.len()),
            None => "a frame was changed, merged or split, and arrived with".to_owned(),
        };
        Err(Rule::Integrity.broken(format!(
            "{how} {} bytes: deliver each frame exactly as it was sent, or drop it",
            frame.len()
        )))
    }
}

fn check_capabilities(
    about: &TransportInfo,
    other: &TransportInfo,
    rate: Option<u64>,
) -> Result<(), Violation> {
    let frame = about.frame.min(other.frame);
    let detail = if about.name.is_empty() || about.name != other.name {
        let names = [&about.name, &other.name];
        format!("its instances are named {names:?}: cards need one name that is not empty")
    } else if frame < SMALLEST_LIMIT {
        format!("its frames have {frame} bytes: fragment them to carry at least {SMALLEST_LIMIT}")
    } else if about.patience.is_zero() || rate == Some(0) {
        "its timeout or its rate is zero".to_owned()
    } else {
        return Ok(());
    };
    Err(Rule::Capabilities.broken(detail))
}
