//! The commands that reach friends outside the LAN.

use peerglass_chat::Event;
use peerglass_net::chat::{Invitation, Lan, Notice};

use super::Conversation;
use crate::commands::chat::access::Access;
use crate::commands::chat::messenger::{Messenger, went_on};
use crate::failure::Failure;
use crate::routers;

const NOT_ON_THE_MESH: &str = "the mesh chat needs no invitations: LIST shows everyone in range";

impl Conversation {
    /// Starts the transports if they are selected or the chat is anonymous, or if an earlier run
    /// used them. In the last case a failure is only a warning, because the LAN still works.
    pub(in super::super) async fn resume_transports(&mut self) -> Result<(), Failure> {
        let Some(transports) = &self.transports else {
            return Ok(());
        };
        if transports.are_selected() || self.messenger.lan().is_some_and(Lan::is_anonymous) {
            return self.start_transports().await;
        }
        if transports.were_used()
            && let Err(why) = self.start_transports().await
        {
            self.show(&Notice::Event(Event::Warning(why.to_string())))?;
        }
        Ok(())
    }

    /// Shows the invitation as soon as there is one.
    pub(in super::super) async fn invite(&mut self) -> Result<(), Failure> {
        if self.messenger.lan().is_none() {
            return self.refuse(NOT_ON_THE_MESH);
        }
        self.invites = true;
        self.start_transports().await
    }

    /// Adds a friend outside the LAN.
    pub(in super::super) async fn meet(&mut self, friend: &Invitation) -> Result<(), Failure> {
        self.start_transports().await?;
        let Messenger::Lan(lan) = &mut self.messenger else {
            return self.refuse(NOT_ON_THE_MESH);
        };
        if !went_on(lan.meet(friend))? {
            return self.refuse("this is your own invitation: your friend types it");
        }
        self.say("connecting to your friend, now and at every later start")
    }

    /// Issues, revokes or lists the access lines of a covert listener.
    pub(super) fn access(&mut self, access: &Access) -> Result<(), Failure> {
        let Some(covert) = self.messenger.lan().and_then(Lan::covert) else {
            return self
                .refuse("this needs a covert listener: set `websocket.covert` in --settings");
        };
        match access.apply(covert) {
            Ok(outcome) => self.screen.item(&outcome, &outcome),
            Err(why) => self.refuse(&why.to_string()),
        }
    }

    /// Starts the transports to remote friends unless they run, and reports on the relays and the
    /// router.
    async fn start_transports(&mut self) -> Result<(), Failure> {
        let (Messenger::Lan(lan), Some(transports)) = (&mut self.messenger, &self.transports)
        else {
            return Ok(());
        };
        let is_new = !lan.is_beyond();
        transports.start(lan).await?;
        if let Some(node) = lan.node().filter(|_| is_new).cloned() {
            let output = self.screen.output;
            tokio::spawn(async move { routers::report(&node, output).await });
        }
        if is_new && let Some(warning) = transports.note_settings() {
            self.show(&Notice::Event(Event::Warning(warning)))?;
        }
        Ok(())
    }
}
