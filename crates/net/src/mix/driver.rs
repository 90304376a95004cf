//! [`Driver`]: runs a node or a client on real links and the system's clock.

use std::collections::BTreeMap;

use peerglass_core::{Cx, Peer, Protocol};
use peerglass_mix::{Command, Config, Event, Identity, Loopix, Role, SecretRng};
use peerglass_record::Cause;
use peerglass_wired::internal::Output;
use tokio::net::TcpListener;

use super::MixError;
use super::files::random;
use super::link::Input;
use super::links::{Links, Listener};
use crate::host::Host;
use crate::transports::overflows::Overflows;

/// A client's own handle, which no node has.
const CLIENT: Peer = Peer(u32::MAX);

pub(crate) struct Driver {
    host: Host<Loopix>,
    links: Links,
    events: Vec<Event>,
}

impl Driver {
    /// Starts the node at position `me` of the directory.
    pub(super) fn node(
        identity: Identity,
        me: Peer,
        config: Config,
        socket: TcpListener,
    ) -> Result<Self, MixError> {
        let nodes = config.directory.entries();
        let listener = Listener::new(socket, nodes[me.index()].role() == Role::Provider);
        let links = Links::new(nodes, identity.exchange_secret(), Some(listener));
        let node = Loopix::node(identity, SecretRng::new(random()?));
        Ok(Self::start(node, me, config, links))
    }

    pub(crate) fn client(client: Loopix, config: Config) -> Result<Self, MixError> {
        let links = Links::new(config.directory.entries(), random()?, None);
        Ok(Self::start(client, CLIENT, config, links))
    }

    /// Waits for a message or a timer, and handles it. It is cancel safe.
    pub(crate) async fn step(&mut self) {
        let now = self.host.now();
        if let Some((timer, _)) = self.host.due_timer(now) {
            return self.call(|peer, cx| peer.on_timer(timer, cx));
        }
        tokio::select! {
            (from, input) = self.links.next() => match input {
                Input::Message(message) => self.call(|peer, cx| peer.on_message(from, message, cx)),
                Input::Closed(_) => self.call(|peer, cx| peer.on_unreachable(from, cx)),
                Input::Opened => {}
            },
            () = self.host.due(None) => {}
        }
    }

    pub(crate) fn command(&mut self, command: Command) {
        self.call(|peer, cx| peer.on_command(command, cx));
    }

    /// Removes and returns the events so far. They reveal routes, and must not be logged.
    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    pub(crate) fn protocol(&self) -> &Loopix {
        self.host.protocol()
    }

    /// Returns the error of each unreachable node, by address.
    pub(crate) fn failures(&self) -> &BTreeMap<String, String> {
        &self.links.failures
    }

    pub(crate) fn overflows(&self) -> &Overflows {
        &self.links.overflows
    }

    fn start(protocol: Loopix, me: Peer, config: Config, links: Links) -> Self {
        let mut driver = Self {
            // A constant seed is safe: the protocol takes all secret randomness from its own
            // `SecretRng`.
            host: Host::new(protocol, me, config, 0),
            links,
            events: Vec::new(),
        };
        driver.call(Loopix::start);
        driver
    }

    fn call(&mut self, handler: impl FnOnce(&mut Loopix, &mut Cx<'_, Loopix>)) {
        self.host.call(Cause::NONE, handler);
        while let Some((output, _)) = self.host.ready_output() {
            match output {
                Output::Send(to, message) => self.links.send(to, message),
                Output::Event(_, event) => self.events.push(*event),
                Output::Step(..) => {}
            }
        }
    }
}
