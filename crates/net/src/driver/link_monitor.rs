//! [`LinkMonitor`]: reports a transport's rate and back-pressure to the endpoint's pacing.

use std::task::{Context, Waker};

use peerglass_mail::pacing::Report;

use crate::transport::Transport;

/// The state of one transport, as last reported to the endpoint.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkMonitor {
    rate: Option<u64>,
    /// Whether the transport has ever refused a frame. The endpoint then sends one frame for each
    /// `Report::Room`.
    is_metered: bool,
    /// Whether the endpoint waits for such a report.
    awaits_room: bool,
}

impl LinkMonitor {
    pub(super) fn awaits_room(&self) -> bool {
        self.awaits_room
    }

    /// Reports changes in the rate and back-pressure of the transport with this number.
    pub(super) fn poll(
        &mut self,
        (transport, link): (u8, &mut dyn Transport),
        cx: &mut Context<'_>,
        mut report: impl FnMut(Report),
    ) {
        let rate = link.rate();
        if rate != self.rate {
            self.rate = rate;
            report(Report::Rate {
                carrier: transport,
                rate,
            });
        }
        if self.awaits_room && link.poll_ready(cx).is_ready() {
            self.awaits_room = false;
            let has_room = true;
            report(Report::Room {
                carrier: transport,
                has_room,
            });
        }
    }

    /// Returns whether the transport has room for a frame that the endpoint has released.
    pub(super) fn admits(&mut self, link: &mut dyn Transport) -> bool {
        // A no-op waker is enough: if the transport is full, `poll` registers the driver's waker.
        let cx = &mut Context::from_waker(Waker::noop());
        let has_room = link.poll_ready(cx).is_ready();
        self.is_metered |= !has_room;
        self.awaits_room = self.is_metered;
        has_room
    }
}

/// Polls the monitor of each transport.
pub(super) fn poll_all(
    monitors: &mut [LinkMonitor],
    transports: &mut [Box<dyn Transport>],
    cx: &mut Context<'_>,
    mut report: impl FnMut(Report),
) {
    for ((number, transport), monitor) in (0..).zip(transports).zip(monitors) {
        monitor.poll((number, transport.as_mut()), cx, &mut report);
    }
}
