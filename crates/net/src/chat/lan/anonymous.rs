//! The part of [`Lan`] that keeps an anonymous chat apart from everything that could identify it.
//!
//! | could reveal the user | an anonymous chat |
//! |---|---|
//! | announcements on the LAN | opens no UDP socket |
//! | plain transports | runs its `Net` in the mode `anonymous` |
//! | file sharing, which connects directly | starts no node, and declines such offers |
//! | a key that was seen elsewhere | marks its state, and opens no state without the mark |

use std::io;

use peerglass_chat::Command;
use peerglass_core::Saved;

use super::{Lan, NetError, Options};
use crate::Settings;
use crate::connect::Mode;

/// The name of the mark in the saved state.
pub(super) const MARK: &str = "anonymous";

impl Lan {
    /// Starts a chat that stays off the LAN. It reaches friends only after
    /// [`Lan::go_beyond_with`], and only over private transports.
    ///
    /// # Errors
    ///
    /// When the file cannot be used, or belongs to a chat that is not anonymous.
    pub fn start_anonymous(options: Options) -> Result<Self, NetError> {
        Self::start_as(options, true)
    }

    /// Returns whether this chat was started with [`Lan::start_anonymous`].
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.sockets.is_none()
    }

    /// Returns `settings` with the mode that this chat requires.
    pub(super) fn fit_mode(&self, settings: Settings) -> io::Result<Settings> {
        if self.is_anonymous() {
            Ok(settings.mode(Mode::Anonymous))
        } else if settings.is_anonymous() {
            Err(io::Error::other(
                "this chat has shown its key on the LAN, so it cannot use the mode `anonymous`: \
                 start an anonymous chat instead",
            ))
        } else {
            Ok(settings)
        }
    }

    /// Declines the offer of an entry if this chat is anonymous and would have to fetch it from the
    /// sender's machine.
    pub(super) fn decline_revealing_share(&mut self, number: u64) -> Result<(), NetError> {
        if !self.is_anonymous() || self.chat().shares().all(|(other, _)| other != number) {
            return Ok(());
        }
        self.warn(
            "this file would be fetched directly, which reveals your address, so it is declined: \
             ask for a single file of at most 64 MiB while you are online",
        );
        let (which, is_wanted) = (number.to_string(), false);
        self.command(Command::Accept { which, is_wanted })
    }
}

/// Fails if `saved` belongs to the other kind of chat.
pub(super) fn check_state(saved: &Saved, is_anonymous: bool) -> io::Result<()> {
    let why = match (saved.get(MARK).is_some(), is_anonymous) {
        (true, false) => "the file holds an anonymous identity, which must not appear on the LAN",
        (false, true) if !saved.is_empty() => "the file holds an identity that is not anonymous",
        _ => return Ok(()),
    };
    Err(io::Error::other(format!("{why}: choose another file")))
}
