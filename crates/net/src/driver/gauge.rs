//! [`Gauge`]: turns a carrier's rate and back-pressure into reports for the endpoint's pacing.

use std::task::{Context, Waker};

use peerglass_mail::pacing::Report;

use crate::carrier::Carrier;

/// What the endpoint has been told about one carrier.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Gauge {
    rate: Option<u64>,
    /// Whether the carrier has ever refused a frame. The endpoint then sends one for each report.
    is_metered: bool,
    /// Whether the endpoint waits for such a report.
    awaits_room: bool,
    /// Whether the last poll has reported room. The frame that this releases must not be refused:
    /// it would return to the end of its queue, behind those that have to follow it.
    has_promised: bool,
}

impl Gauge {
    pub(super) fn awaits_room(&self) -> bool {
        self.awaits_room
    }

    /// Reports what has changed at the carrier with this number.
    pub(super) fn poll(
        &mut self,
        (carrier, link): (u8, &mut dyn Carrier),
        cx: &mut Context<'_>,
        mut report: impl FnMut(Report),
    ) {
        let rate = link.rate();
        if rate != self.rate {
            self.rate = rate;
            report(Report::Rate { carrier, rate });
        }
        self.has_promised = self.awaits_room && link.poll_ready(cx).is_ready();
        if self.has_promised {
            self.awaits_room = false;
            let has_room = true;
            report(Report::Room { carrier, has_room });
        }
    }

    /// Returns whether the carrier has room for a frame that the endpoint has released.
    pub(super) fn admits(&mut self, link: &mut dyn Carrier) -> bool {
        // If it has none, `poll` registers the driver's waker.
        let cx = &mut Context::from_waker(Waker::noop());
        let has_room = std::mem::take(&mut self.has_promised) || link.poll_ready(cx).is_ready();
        self.is_metered |= !has_room;
        self.awaits_room = self.is_metered;
        has_room
    }
}

/// Polls the gauge of each carrier.
pub(super) fn poll_all(
    gauges: &mut [Gauge],
    carriers: &mut [Box<dyn Carrier>],
    cx: &mut Context<'_>,
    mut report: impl FnMut(Report),
) {
    for ((number, carrier), gauge) in (0..).zip(carriers).zip(gauges) {
        gauge.poll((number, carrier.as_mut()), cx, &mut report);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use peerglass_mail::{Carrier as About, Tier};

    use super::*;
    use crate::carrier::{Address, Signal};

    /// A carrier that has room or not.
    #[derive(Debug)]
    struct Link(bool);

    impl Carrier for Link {
        fn about(&self) -> About {
            About::new("link", Tier::Direct)
        }

        fn poll(&mut self, _: &mut Context<'_>) -> Poll<Signal> {
            Poll::Pending
        }

        fn send(&mut self, _: &Address, _: Vec<u8>) -> Result<(), String> {
            Ok(())
        }

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<()> {
            if self.0 {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        }
    }

    #[test]
    fn a_report_of_room_holds_for_one_frame_until_the_next_poll() {
        let (mut gauge, cx) = (Gauge::default(), &mut Context::from_waker(Waker::noop()));
        let (full, free) = (&mut Link(false), &mut Link(true));
        assert!(!gauge.admits(full));
        gauge.poll((0, free), cx, drop);
        assert_eq!([gauge.admits(full), gauge.admits(full)], [true, false]);
        gauge.poll((0, free), cx, drop);
        gauge.poll((0, free), cx, drop);
        assert!(!gauge.admits(full));
    }
}
