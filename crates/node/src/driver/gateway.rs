//! Port forwarding on the local router: tracks its status and advertises the forwarded addresses.

use std::sync::Arc;

use libp2p::{Multiaddr, Swarm};
use tokio::sync::{mpsc, watch};

use crate::forwarding::{Forwarding, MappingTask};
use crate::nat::Nat;
use crate::profile::Network;
use crate::streams::inputs::Input;
use crate::swarm::Driven;

/// The driver's state for port forwarding.
#[derive(Debug)]
pub(crate) struct Gateway {
    mapping_task: Option<MappingTask>,
    /// Publishes the status to the API.
    status: watch::Sender<Forwarding>,
}

impl Gateway {
    /// Requests port forwarding if `is_enabled` is set, except on the `lan` network, which must not
    /// be reachable from outside.
    pub(super) fn new(
        status: watch::Sender<Forwarding>,
        is_enabled: bool,
        network: Network,
        inputs: &mpsc::Sender<Input>,
        nat: &Arc<Nat>,
    ) -> Self {
        let should_map = is_enabled && network != Network::Lan;
        if should_map {
            status.send_replace(Forwarding::Asked);
        } else if is_enabled {
            let why = "the network lan stays on the LAN, so use --network private";
            status.send_replace(Forwarding::Closed(why.to_owned()));
        }
        Self {
            mapping_task: should_map.then(|| MappingTask::start(inputs.clone(), Arc::clone(nat))),
            status,
        }
    }

    /// Returns whether the router forwards any port.
    pub(super) fn is_open(&self) -> bool {
        !self.status.borrow().addresses().is_empty()
    }

    /// Returns whether the router forwards `address` to this node.
    pub(super) fn forwards(&self, address: &Multiaddr) -> bool {
        self.status.borrow().addresses().contains(address)
    }

    /// Returns whether the router's answer is still pending.
    pub(super) fn is_undecided(&self) -> bool {
        *self.status.borrow() == Forwarding::Asked
    }

    /// Removes the port mappings.
    pub(super) async fn close(self) {
        if let Some(mapping_task) = self.mapping_task {
            mapping_task.close().await;
        }
    }

    /// Passes the current listen addresses to the port forwarding task.
    pub(super) fn update_listeners(&self, swarm: &Swarm<Driven>) {
        if let Some(mapping_task) = &self.mapping_task {
            mapping_task.set_listen_addresses(swarm.listeners());
        }
    }

    /// Handles a new forwarding status. Returns whether it differs from the previous one.
    pub(super) fn on_forwarding(&mut self, swarm: &mut Swarm<Driven>, new: Forwarding) -> bool {
        let old = self.status.borrow().clone();
        if old == new {
            return false;
        }
        for address in old.addresses() {
            if !new.addresses().contains(address) {
                swarm.remove_external_address(address);
            }
        }
        for address in new.addresses() {
            swarm.add_external_address(address.clone());
        }
        if !new.addresses().is_empty() {
            // A relayed peer may be waiting for an address at which to dial back.
            let peers = Vec::from_iter(swarm.connected_peers().copied());
            swarm.behaviour_mut().identify.push(peers);
        }
        self.status.send_replace(new);
        true
    }
}
