//! [`Exposure`]: the networks on which a chat may be visible, and the checks that enforce this. A
//! chat is *concealed* if it is anonymous or uses covert HTTPS.
//!
//! | chat | LSNP on the LAN | file sharing, with its mDNS | transports |
//! |---|---|---|---|
//! | ordinary | yes | yes | any; by default plain ones |
//! | off the LAN | no | no | any but `lan`, and no UPnP |
//! | covert | unless it is off the LAN | no | no plain WebSocket; never the default ones |
//! | [anonymous](super::anonymous) | no | no | only private ones |

use std::io;

use peerglass_chat::{Command, Stage};
use peerglass_mail::{Card, Hint};

use super::{Lan, NetError, Options};
use crate::Settings;
use crate::connect::Mode;
use crate::transports::covert::Covert;

const NOT_COVERT: &str = "this chat has used covert HTTPS, but now has neither an access line nor \
                          a covert listener";
const COVERT_REMEDY: &str = "restart it with the same PEERGLASS_NET_ACCESS or settings as before";

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Exposure {
    pub(super) is_off_lan: bool,
    pub(super) is_anonymous: bool,
    /// Known only once the chat has its settings.
    pub(super) is_covert: bool,
}

impl Exposure {
    /// Returns whether files may go by file sharing, which connects the two machines directly.
    pub(super) fn shares(self) -> bool {
        !self.is_off_lan && !self.is_covert
    }
}

impl Lan {
    /// Starts a chat that neither announces itself on the LAN nor listens to it, with the same
    /// identity as [`Lan::start`]. It reaches friends only after [`Lan::go_beyond_with`], and
    /// sends only inline files.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be used.
    pub fn start_off_lan(options: Options) -> Result<Self, NetError> {
        let exposure = Exposure {
            is_off_lan: true,
            ..Exposure::default()
        };
        Self::start_as(options, exposure)
    }

    /// Returns whether the chat is anonymous or covert, so that no message may advise a plain
    /// transport.
    #[must_use]
    pub fn is_concealed(&self) -> bool {
        self.exposure.is_anonymous || self.exposure.is_covert
    }

    /// Returns `settings` with the mode that this chat requires, or an error if they would expose
    /// the chat on a network that it must avoid. `covert` is the state from the chat's earlier
    /// runs.
    pub(super) fn restrict_settings(
        &mut self,
        settings: Settings,
        covert: &Covert,
    ) -> io::Result<Settings> {
        if self.exposure.is_anonymous {
            return Ok(settings.mode(Mode::Anonymous));
        }
        if settings.is_anonymous() {
            return Err(io::Error::other(
                "this chat has shown its key on the LAN, so it cannot use the mode `anonymous`: \
                 start an anonymous chat instead",
            ));
        }
        if self.exposure.is_off_lan && settings.chat_transports().iter().any(|it| it == "lan") {
            return Err(io::Error::other(
                "this chat stays off the LAN, but its settings select the transport `lan`: list \
                 the others in `transports`",
            ));
        }
        if settings.is_covert() {
            (self.exposure.is_covert, self.transfers) = (true, None);
        } else if covert.was_used() && settings.is_unspecified() {
            let why = format!("{NOT_COVERT}, and starts no other transport: {COVERT_REMEDY}");
            return Err(io::Error::other(why));
        } else if covert.was_used() {
            self.warn(format!(
                "{NOT_COVERT}, so its transports are not covert: {COVERT_REMEDY}"
            ));
        }
        Ok(settings)
    }

    /// Fails if a node with these options would multicast on a LAN that this chat stays off.
    pub(super) fn check_node(&self, options: &peerglass_node::Options) -> io::Result<()> {
        let has_mdns = options.mdns.unwrap_or(options.network.mdns());
        if self.exposure.is_off_lan && (options.forwarding || has_mdns) {
            return Err(io::Error::other(
                "this chat stays off the LAN, but UPnP or mDNS would search it: turn them off",
            ));
        }
        Ok(())
    }

    /// Warns if `card` has addresses, and this concealed chat dials none of them.
    pub(super) fn warn_of_undialled(&mut self, card: &Card) {
        let Some(transports) = self.problems().filter(|_| self.is_concealed()) else {
            return;
        };
        let is_dialled = |hint: &Hint| {
            hint.carrier != "websocket" && transports.borrow().contains_key(&hint.carrier)
        };
        if card.hints.is_empty() || card.hints.iter().any(is_dialled) {
            return;
        }
        let remedy = match self.exposure.is_anonymous {
            true => "ask for the invitation of an anonymous chat on the same transport",
            false => "your friend needs an access line of the same covert listener",
        };
        self.warn(format!(
            "this chat dials none of the addresses in the invitation: {remedy}"
        ));
    }

    /// Declines the file offer in history entry `number` if it needs file sharing, and this chat
    /// has none.
    pub(super) fn decline_revealing_share(&mut self, number: u64) -> Result<(), NetError> {
        let share = self.chat().shares().find(|(other, _)| *other == number);
        let stage = share.map(|(_, share)| share.stage);
        let Some(stage) = stage.filter(|_| !self.exposure.shares()) else {
            return Ok(());
        };
        let why = "this file would be transferred directly, which reveals your address";
        if stage == Stage::Fetching {
            // The offer was accepted before a restart, so report the download as failed.
            let place = Err(why.to_owned());
            return self.command(Command::Stored { number, place });
        }
        self.warn(format!(
            "{why}, so it is declined: only a single file of at most 64 MiB works, while both of \
             you are online"
        ));
        let which = number.to_string();
        let is_wanted = false;
        self.command(Command::Accept { which, is_wanted })
    }
}
