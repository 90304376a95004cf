//! [`Net::send_waiting`]: back-pressure instead of a refusal.

use std::sync::Arc;
use std::time::Duration;

use peerglass_mail::internal::flow;
use peerglass_mail::{PublicKey, endpoint};

use super::{Net, SendError, Sent};
use crate::dispatcher::Call;
use crate::message::Message;

impl Net {
    /// Like [`Net::send`], but waits for capacity in the outbox: for `timeout`, or with `None`
    /// without a limit. Until this returns, the message is in memory only and its lifetime has not
    /// begun.
    ///
    /// Waiting sends enter the outbox in the order of their first polls, but a contact that is at
    /// its own limit does not block sends to other contacts. Dropping the future withdraws the
    /// message, unless it is already in the outbox. After the timeout it is certain not to be sent.
    ///
    /// # Errors
    ///
    /// [`Unsent::Full`](crate::Unsent::Full) after the timeout. Fails at once if even an empty
    /// outbox would refuse the message. Also fails when the contact is removed or replaced, or the
    /// peer stops.
    pub async fn send_waiting(
        &self,
        to: PublicKey,
        message: impl Into<Message>,
        timeout: impl Into<Option<Duration>>,
    ) -> Result<Sent, SendError> {
        let ticket = self.next_tag();
        let message = message.into();
        let timeout = timeout.into();
        let mut on_cancel = SendOnDrop {
            net: self,
            command: Some(flow::Command::StopWaiting(to, ticket)),
        };
        let call = |reply| Call::SendWaiting {
            ticket,
            to,
            message,
            timeout,
            reply,
        };
        let outcome = self.dispatch(call).await;
        on_cancel.command.take();
        let (id, state) = outcome??;
        let end = Arc::clone(&self.end);
        Ok(Sent { id, to, state, end })
    }
}

/// A guard that sends its command when it is dropped, unless the command was taken first.
struct SendOnDrop<'a> {
    net: &'a Net,
    command: Option<flow::Command>,
}

impl Drop for SendOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(command) = self.command.take() {
            self.net.send_command(endpoint::Command::Flow(command));
        }
    }
}
