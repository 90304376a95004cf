//! [`Setup`]: the requests that a node gets after each start, `init` and for broadcast `topology`.

use std::time::Duration;

use peerglass_core::Time;
use serde_json::json;

use super::{Clients, reply};
use crate::Workload;
use crate::engine::{Engine, Stop};
use crate::message::Address;
use crate::records::Seq;
use crate::workloads::Rpc;

/// A request of the setup that is not answered yet.
#[derive(Debug)]
pub(super) struct Setup {
    client: usize,
    msg_id: i64,
    rpc: Rpc,
    deadline: Time,
}

impl Clients {
    pub(in crate::engine) fn is_setting_up(&self, node: usize) -> bool {
        self.setups.contains_key(&node)
    }

    /// Returns whether `sender` is the client that sets up the node's current process.
    pub(in crate::engine) fn sets_up(&self, node: usize, sender: Address) -> bool {
        let setup = self.setups.get(&node);
        setup.is_some_and(|setup| Address::Client(setup.client) == sender)
    }

    pub(in crate::engine) fn extend_setups(&mut self, time: Duration) {
        for setup in self.setups.values_mut() {
            setup.deadline += time;
        }
    }

    pub(in crate::engine) fn cancel_setup(&mut self, node: usize) {
        self.setups.remove(&node);
    }
}

impl Engine<'_> {
    /// Sends `init` to a node whose process has just started.
    pub(in crate::engine) fn set_up(&mut self, node: usize) {
        let name = &self.test.nodes[node];
        let up = self.records.up(self.now, Address::Node(node), name);
        let fields = json!({"node_id": name, "node_ids": self.test.nodes});
        let client = self.addresses.add_client();
        self.call_for_setup(node, client, 1, Rpc::new("init", fields, &[]), up);
    }

    fn call_for_setup(&mut self, node: usize, client: usize, msg_id: i64, rpc: Rpc, cause: Seq) {
        let body = reply::request_body(&rpc, msg_id);
        let setup = Setup {
            client,
            msg_id,
            rpc,
            deadline: self.now + self.test.node_timeout,
        };
        self.clients.setups.insert(node, setup);
        self.send([Address::Client(client), Address::Node(node)], &body, cause);
    }

    pub(super) fn on_setup_reply(
        &mut self,
        client: usize,
        msg_id: Option<i64>,
        body: &str,
        cause: Seq,
    ) -> Result<(), Stop> {
        let is_answered =
            |_: &usize, setup: &mut Setup| (setup.client, Some(setup.msg_id)) == (client, msg_id);
        let Some((node, setup)) = self.clients.setups.extract_if(.., is_answered).next() else {
            return Ok(());
        };
        let kind = setup.rpc.kind;
        if let Err(problem) = reply::check(&setup.rpc, body) {
            let problem = format!("did not accept `{kind}`: {problem}");
            return Err(self.nodes[node].line_misbehaviour(problem).into());
        }
        if kind == "init" && self.test.workload == Workload::Broadcast {
            let fields = json!({"topology": self.test.topology.of(&self.test.nodes)});
            self.call_for_setup(node, client, 2, Rpc::new("topology", fields, &[]), cause);
            return Ok(());
        }
        self.release(node)
    }

    /// Fails if a node's setup response is overdue. A paused node gets more time.
    pub(in crate::engine) fn check_setups(&mut self) -> Result<(), Stop> {
        self.unblock_setups()?;
        let timeout = self.test.node_timeout;
        for (node, setup) in &mut self.clients.setups {
            if self.states[*node].is_paused {
                setup.deadline = self.now + timeout;
            } else if setup.deadline <= self.now {
                let kind = setup.rpc.kind;
                let client = setup.client;
                let msg_id = setup.msg_id;
                let problem = format!(
                    "did not answer `{kind}` within {timeout:?}: send `{kind}_ok` to c{client} \
                     with `in_reply_to` {msg_id}, end the line, and flush standard output; if it \
                     only starts slowly, raise --node-timeout"
                );
                return Err(self.nodes[*node].misbehaviour(problem).into());
            }
        }
        Ok(())
    }

    /// Stops holding the messages between nodes if a setup is overdue while some are held. The
    /// node may be waiting for one of them, or for a node that does.
    fn unblock_setups(&mut self) -> Result<(), Stop> {
        let setups = &self.clients.setups;
        let nodes = Vec::from_iter(setups.keys().copied());
        let mut held = nodes.iter().flat_map(|node| &self.states[*node].held);
        if self.setups_need_peers
            || setups.values().all(|setup| setup.deadline > self.now)
            || !held.any(|envelope| matches!(envelope.route[0], Address::Node(_)))
        {
            return Ok(());
        }
        self.setups_need_peers = true;
        self.clients.extend_setups(self.test.node_timeout);
        nodes.into_iter().try_for_each(|node| self.release(node))
    }

    pub(in crate::engine) fn setup_warning(&self) -> Option<String> {
        self.setups_need_peers.then(|| {
            format!(
                "a node had not answered `init` or `topology` after {:?}, so the messages of other \
                 nodes no longer waited for that; if it only starts slowly, raise --node-timeout",
                self.test.node_timeout
            )
        })
    }
}
