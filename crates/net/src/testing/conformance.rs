//! [`Conformance`]: the test suite for transports.
//!
//! The suite drives two instances as the messaging driver would, but polls one only after it has
//! woken its task or was given a frame. It retransmits, so a transport may lose, duplicate and
//! reorder frames. It runs on a thread of its own, so that a call that never returns is reported
//! instead of hanging the test.

mod checks;
mod probe;

use std::fmt;
use std::time::Duration;

use peerglass_core::plain::one_line;
use thiserror::Error;

use self::checks::Checks;
use self::probe::Calls;
use crate::{Address, Transport};

/// A call that lasts this long is taken to block forever.
const STUCK: Duration = Duration::from_secs(3);

/// The conformance suite. See [`Rule`] for what it checks.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// use peerglass_net::transports::Hub;
/// use peerglass_net::testing::Conformance;
///
/// let hub = Hub::default();
/// Conformance::default().run(hub.plug(), hub.plug()).await.unwrap();
/// # }
/// ```
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Conformance {
    timeout: Option<Duration>,
    address: Option<Address>,
}

/// A requirement on transports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rule {
    /// Both instances have the same name, frames of at least 1,200 bytes, and a positive timeout
    /// and rate.
    Capabilities,
    /// The second instance reports its addresses, or the first reports neighbors.
    Addresses,
    /// Frames arrive, up to the maximum size, and also after a burst or a failed send.
    Delivery,
    /// A frame arrives unchanged and whole, or not at all.
    Integrity,
    /// A reply to a frame's sender address reaches its sender.
    SenderAddress,
    /// A send to an invalid address fails, or the address is reported as lost.
    FailureReporting,
    /// No call blocks its thread or spins.
    NonBlocking,
    /// A pending call wakes its task when there is progress.
    Waking,
    /// No call panics.
    NoPanic,
}

impl Rule {
    /// Returns the name by which messages and the manual refer to the rule.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Capabilities => "capabilities",
            Self::Addresses => "addresses",
            Self::Delivery => "delivery",
            Self::Integrity => "integrity",
            Self::SenderAddress => "sender-address",
            Self::FailureReporting => "failure-reporting",
            Self::NonBlocking => "non-blocking",
            Self::Waking => "waking",
            Self::NoPanic => "no-panic",
        }
    }

    fn broken(self, detail: impl AsRef<str>) -> Violation {
        let detail = one_line(detail.as_ref()).to_string();
        Violation { rule: self, detail }
    }
}

/// The first rule that a transport was seen to break.
#[derive(Clone, PartialEq, Eq, Error)]
#[error("the transport breaks the rule `{}`: {detail}", .rule.name())]
pub struct Violation {
    rule: Rule,
    detail: String,
}

impl Violation {
    /// Returns the rule.
    #[must_use]
    pub fn rule(&self) -> Rule {
        self.rule
    }
}

/// Prints the error message, because tests show the `Debug` form when they unwrap.
impl fmt::Debug for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Conformance {
    /// Sets how long each check waits, in addition to the time that the transport's rate requires.
    /// The default is 10 s, or twice the transport's own timeout if that is longer.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Sets the address of the second instance, for a transport that reports none.
    pub fn address(mut self, address: &str) -> Self {
        self.address = Some(address.into());
        self
    }

    /// Checks two unused instances of a transport, of which `dialler` can reach `listener`. It must
    /// be called in a Tokio runtime.
    ///
    /// # Errors
    ///
    /// The first rule that is broken.
    pub async fn run(
        self,
        dialler: impl Transport + 'static,
        listener: impl Transport + 'static,
    ) -> Result<(), Violation> {
        let transports: [Box<dyn Transport>; 2] = [Box::new(dialler), Box::new(listener)];
        let calls = Calls::default();
        let (sender, mut outcome) = tokio::sync::oneshot::channel();
        let runtime = tokio::runtime::Handle::current();
        let watched = calls.clone();
        // Not `spawn_blocking`: a runtime waits for those threads when it shuts down.
        std::thread::spawn(move || {
            let _context = runtime.enter();
            let result = Checks::new(self, transports, &watched).and_then(|mut checks| {
                let result = checks.run();
                watched.time("drop", || drop(checks));
                result
            });
            // The caller may have gone.
            let _ = sender.send(result);
        });
        loop {
            match tokio::time::timeout(STUCK / 10, &mut outcome).await {
                // A slow call makes other checks time out, so it is the cause to report.
                Ok(Ok(result)) => return calls.check().and(result),
                Ok(Err(_)) => {
                    let call = calls.current().map_or("the suite", |(name, _)| name);
                    return Err(Rule::NoPanic.broken(format!("`{call}` panicked")));
                }
                Err(_) => calls.check_current(STUCK)?,
            }
        }
    }
}

/// Applies [`Rule::NonBlocking`] to the durations of named calls that a language binding has
/// measured on another thread.
pub fn check_blocking(
    durations: impl IntoIterator<Item = (String, Duration)>,
) -> Result<(), Violation> {
    let calls = Calls::default();
    for (name, lasted) in durations {
        calls.add(&name, lasted);
    }
    calls.check()
}
