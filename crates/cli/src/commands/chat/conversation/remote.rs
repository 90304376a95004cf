//! The commands that reach friends outside the LAN.

use peerglass_core::plain::one_line;
use peerglass_files::internal::ErrorExt;
use peerglass_net::chat::{Invitation, Lan};
use peerglass_net::transports::covert::CovertError;

use super::Conversation;
use crate::commands::chat::access::Access;
use crate::commands::chat::messenger::{Messenger, fatal};
use crate::commands::chat::status::{self, Change, Status};
use crate::failure::Failure;
use crate::routers;

const NO_LISTENER: &str = "this needs a covert listener: set `websocket.covert` in --settings";
const NOT_ON_THE_MESH: &str = "the mesh chat needs no invitations: LIST shows everyone in range";

impl Conversation {
    /// Starts the transports if they are required, or if an earlier run used them. In the last case
    /// a failure is only a warning, because the LAN still works.
    pub(in super::super) async fn resume_transports(&mut self) -> Result<(), Failure> {
        let transports = self.transports.as_ref();
        let Some(transports) = transports.filter(|it| it.are_required || it.were_used()) else {
            return Ok(());
        };
        let are_required = transports.are_required;
        match self.start_transports().await {
            Err(why) if !are_required => self.warn(why.in_one_line()),
            started => started,
        }
    }

    /// Shows the invitation as soon as there is one.
    pub(in super::super) async fn invite(&mut self) -> Result<(), Failure> {
        if self.messenger.lan().is_none() {
            return self.refuse(NOT_ON_THE_MESH);
        }
        if let Err(why) = self.start_transports().await {
            return self.refuse(&why.in_one_line());
        }
        self.awaits_invitation = true;
        Ok(())
    }

    /// Adds a friend outside the LAN.
    pub(in super::super) async fn meet(&mut self, friend: &Invitation) -> Result<(), Failure> {
        if let Err(why) = self.start_transports().await {
            return self.refuse(&why.in_one_line());
        }
        let Messenger::Lan(lan) = &mut self.messenger else {
            return self.refuse(NOT_ON_THE_MESH);
        };
        if !fatal(lan.meet(friend))? {
            return self.refuse("this is your own invitation: your friend types it");
        }
        // The card is the friend's signed contact record, and its hints are addresses. Warn if the
        // card's only address needs a transport that this chat has not selected.
        let mut selected = self.transports.iter().flat_map(|it| &it.names);
        let is_anywhere = |name: &String| name == "anywhere";
        if let Some([only]) = friend.card().map(|card| &card.hints[..])
            && is_anywhere(&only.carrier)
            && !lan.is_concealed()
            && !selected.any(is_anywhere)
        {
            let why = "this invitation needs --transports anywhere: start again with that";
            return self.warn(why.to_owned());
        }
        self.say("connecting to your friend, now and at every later start with the same settings")
    }

    /// Issues, revokes or lists the access lines of a covert listener.
    pub(super) fn access(&mut self, access: &Access) -> Result<(), Failure> {
        let Some(covert) = self.messenger.lan().and_then(Lan::covert) else {
            return self.refuse(NO_LISTENER);
        };
        let outcome = match access.apply(covert) {
            Ok(outcome) => outcome,
            Err(CovertError::NoListener(_)) => return self.refuse(NO_LISTENER),
            Err(why) => return self.refuse(&why.to_string()),
        };
        if let Access::Revoke(name) = access {
            let name = one_line(name);
            let text = format_args!("revoked the access lines of {name}");
            self.screen.text(text)?;
        }
        self.screen.item(&outcome, &outcome)
    }

    /// Shows changes in the state of the transports.
    pub(super) fn show_status(&mut self) -> Result<(), Failure> {
        for change in self.status.changes() {
            match change {
                Change::Info(text) => self.say(text)?,
                Change::Warning(text) => self.warn(text)?,
            }
        }
        Ok(())
    }

    /// Starts the transports to remote friends unless they are running, and reports on their state,
    /// the relays and the port mapping.
    async fn start_transports(&mut self) -> Result<(), Failure> {
        let (Messenger::Lan(lan), Some(transports)) = (&mut self.messenger, &self.transports)
        else {
            return Ok(());
        };
        // If the transports are running, `start` only reports the invitation again.
        if lan.is_beyond() {
            return transports.start(lan).await;
        }
        for text in status::connecting(&transports.names) {
            self.screen.say(text)?;
        }
        transports.start(lan).await?;
        self.status = Status::new(lan.problems(), lan.is_anonymous());
        if let Some(node) = lan.node().cloned() {
            let output = self.screen.output;
            tokio::spawn(async move { routers::report(&node, output).await });
        }
        let warnings = [transports.warning.clone(), transports.remember_settings()];
        for warning in warnings.into_iter().flatten() {
            self.warn(warning)?;
        }
        self.show_status()
    }
}
