//! Gateways and federation, for `peerglass.net`.
//!
//! A *gateway* forwards end-to-end encrypted traffic between peers that share no transport. A
//! *federation* is its policy between two networks, the *inside* and the *outside*: only listed
//! traffic crosses.

use peerglass_net::PublicKey;
use peerglass_net::gateways::{Allow, Federation, Route};
use pyo3::prelude::*;

use super::{NetPeer, read_key};
use crate::call::{Call, Done};
use crate::error::raise;

/// Adds this file's classes to the module.
pub(super) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<NetGateways>()
}

/// The attributes of `peerglass.net.Allow`.
#[derive(FromPyObject)]
struct Lists {
    topics: Vec<String>,
    services: Vec<String>,
    senders: Option<Vec<String>>,
    receivers: Option<Vec<String>>,
}

impl Lists {
    fn allow(self) -> PyResult<Allow> {
        let mut allow = Allow::new().topics(self.topics).services(self.services);
        if let Some(senders) = self.senders {
            allow = allow.senders(read_keys(&senders)?);
        }
        if let Some(receivers) = self.receivers {
            allow = allow.receivers(read_keys(&receivers)?);
        }
        Ok(allow)
    }
}

fn read_keys(texts: &[String]) -> PyResult<Vec<PublicKey>> {
    texts.iter().map(|text| read_key(text)).collect()
}

/// The gateway calls of a running peer.
#[pyclass(frozen, module = "peerglass._native")]
struct NetGateways(Py<NetPeer>);

#[pymethods]
impl NetGateways {
    #[new]
    fn new(peer: Py<NetPeer>) -> Self {
        Self(peer)
    }

    fn start(&self) {
        self.0.get().net.become_gateway();
    }

    fn stop(&self) {
        self.0.get().net.stop_gateway();
    }

    fn join(&self, gateway: &str) -> PyResult<()> {
        self.0.get().net.use_gateway(read_key(gateway)?);
        Ok(())
    }

    fn leave(&self, gateway: &str) -> PyResult<()> {
        self.0.get().net.leave_gateway(read_key(gateway)?);
        Ok(())
    }

    fn federate(
        &self,
        transports: Vec<String>,
        peers: Vec<String>,
        outbound: Lists,
        inbound: Lists,
        done: Done,
    ) -> PyResult<Call> {
        let policy = Federation::new()
            .inside_carriers(transports)
            .inside_peers(read_keys(&peers)?)
            .outbound(outbound.allow()?)
            .inbound(inbound.allow()?);
        let peer = self.0.get();
        let net = peer.net.clone();
        peer.executor.spawn(done, async move {
            let outcome = net.federate(policy).await;
            outcome.map_err(|why| raise("become a gateway", &why))
        })
    }

    /// Returns the fields of `peerglass.net.Route` for each route.
    fn routes(&self, done: Done) -> PyResult<Call> {
        let peer = self.0.get();
        let net = peer.net.clone();
        peer.executor.spawn(done, async move {
            let routes = net.routes().await;
            let routes = routes.map_err(|why| raise("list the routes", &why))?;
            let fields = |route: Route| {
                let via: Vec<String> = route.via.iter().map(PublicKey::to_string).collect();
                let to = route.to.to_string();
                let rtt = route.rtt.as_secs_f64();
                (to, via, rtt, route.is_slow, route.is_filtered)
            };
            Ok(routes.into_iter().map(fields).collect::<Vec<_>>())
        })
    }
}
