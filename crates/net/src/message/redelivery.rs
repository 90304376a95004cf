//! [`Redelivery`]: when a rejected message is redelivered, and when it becomes a dead letter.
//!
//! The policy is an argument of each rejection, so it applies to messages from any stream and
//! nothing has to be configured before the inbox is restored.

use std::time::Duration;

use peerglass_core::internal::backoff;

use super::Received;

/// The minimum delay. Without it, a message that is always rejected would stop the clock of a
/// simulation.
const MIN_DELAY: Duration = Duration::from_millis(1);

/// The policy of [`Received::reject`]. By default a message is redelivered after 1 s, 2 s, 4 s and
/// so on up to 5 minutes, until it is accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redelivery {
    delay: Duration,
    max_delay: Duration,
    /// The dead-letter topic, and the number of rejections that moves a message there.
    dead_letter: Option<(String, u32)>,
}

impl Default for Redelivery {
    fn default() -> Self {
        Self {
            delay: Duration::from_secs(1),
            max_delay: Duration::from_secs(300),
            dead_letter: None,
        }
    }
}

impl Redelivery {
    /// Sets the delay after the first rejection, at least 1 ms. It doubles with each further one.
    #[must_use]
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Sets the maximum delay, which applies to the first one too.
    #[must_use]
    pub const fn max_delay(mut self, max_delay: Duration) -> Self {
        self.max_delay = max_delay;
        self
    }

    /// Moves a message to `topic` in this peer's inbox when it has been rejected `attempts` times.
    /// It is delivered there at once, with its [original topic](Received::original_topic). A dead
    /// letter that is rejected is redelivered after the delay, and does not move again.
    #[must_use]
    pub fn dead_letter(mut self, topic: impl Into<String>, attempts: u32) -> Self {
        self.dead_letter = Some((topic.into(), attempts));
        self
    }

    /// Returns the delay of a message that is rejected now, and the topic to which it moves.
    pub(super) fn apply(&self, message: &Received) -> (Duration, Option<String>) {
        let earlier = message.rejections();
        if let Some((topic, attempts)) = &self.dead_letter
            && message.original_topic().is_none()
            && earlier.saturating_add(1) >= *attempts
        {
            return (Duration::ZERO, Some(topic.clone()));
        }
        let [first, longest] = [self.delay, self.max_delay].map(|it| it.max(MIN_DELAY));
        (backoff::delay(first, earlier, longest), None)
    }
}
