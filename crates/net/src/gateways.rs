//! Gateways: live, end-to-end encrypted forwarding between peers that share no transport.
//!
//! ```
//! use peerglass_net::World;
//!
//! let mut world = World::new(7);
//! let [alice, bob, carol] = ["alice", "bob", "carol"].map(|name| world.open(name));
//! for (one, other) in [("alice", "carol"), ("bob", "carol"), ("alice", "bob")] {
//!     world.introduce(one, other);
//! }
//! carol.become_gateway();
//! alice.use_gateway(carol.key());
//! bob.use_gateway(carol.key());
//! world.run_for(std::time::Duration::from_secs(1));
//!
//! let routes = world.run(alice.routes()).unwrap().unwrap();
//! assert_eq!((routes[0].to, &routes[0].via[..]), (bob.key(), &[carol.key()][..]));
//! ```
//!
//! Messages, requests, broadcasts and calls then take a route whenever there is no direct path.
//! A gateway's *clients* are the contacts that use it. A *federation* is a policy of allow lists
//! for the traffic between an inside network and the outside. Nothing here is stored: make these
//! calls, or give the settings, at every start.

use peerglass_mail::PublicKey;
use peerglass_mail::endpoint::{Reply, Request};
use peerglass_mail::internal::gateways as layer;
#[doc(inline)]
pub use peerglass_mail::internal::gateways::{Allow, Federation, FederationError, MAX_HOPS, Route};
use serde::Deserialize;
use thiserror::Error;

use crate::error::SettingsError;
use crate::net::{Net, Stopped};

/// The reason why [`Net::federate`] has failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum FederateError {
    /// The policy is invalid. The peer goes on as before.
    #[error(transparent)]
    Invalid(#[from] FederationError),
    /// The peer has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Net {
    /// Forwards anything between the contacts that [use](Self::use_gateway) this peer. This removes
    /// the policy of an earlier [`Net::federate`].
    pub fn become_gateway(&self) {
        self.notify(Request::Gateways(layer::Request::Start(None)));
    }

    /// Makes this peer a gateway between two networks, or replaces its policy.
    ///
    /// # Errors
    ///
    /// Fails if the policy is invalid, or the peer has stopped.
    pub async fn federate(&self, policy: Federation) -> Result<(), FederateError> {
        let request = layer::Request::Start(Some(Box::new(policy)));
        let mut replies = self.submit(Request::Gateways(request));
        loop {
            if let Reply::Gateways(layer::Reply::Started(outcome)) = replies.next().await? {
                return Ok(outcome?);
            }
        }
    }

    /// Stops forwarding, and tells the clients.
    pub fn stop_gateway(&self) {
        self.notify(Request::Gateways(layer::Request::Stop));
    }

    /// Uses a contact as a gateway, which then advertises this peer to its other clients. The
    /// gateway must have this peer as a contact too, or add unknown peers automatically.
    ///
    /// Two gateways that use each other also forward for each other's clients.
    pub fn use_gateway(&self, gateway: PublicKey) {
        self.notify(Request::Gateways(layer::Request::Use(gateway)));
    }

    /// Stops using a gateway, which then no longer advertises this peer.
    pub fn leave_gateway(&self, gateway: PublicKey) {
        self.notify(Request::Gateways(layer::Request::Leave(gateway)));
    }

    /// Returns the routes that this peer's gateways advertise, by destination and then by cost.
    ///
    /// # Errors
    ///
    /// Fails if the peer has stopped.
    pub async fn routes(&self) -> Result<Vec<Route>, Stopped> {
        let mut replies = self.submit(Request::Gateways(layer::Request::Routes));
        loop {
            if let Reply::Gateways(layer::Reply::Routes(routes)) = replies.next().await? {
                return Ok(routes);
            }
        }
    }
}

/// The table `gateway` in a settings file.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
pub(crate) struct Keys {
    forward: bool,
    /// The keys of gateways.
    #[serde(rename = "use")]
    gateways: Vec<String>,
    inside_carriers: Option<Vec<String>>,
    inside_peers: Option<Vec<String>>,
    outbound: Option<AllowKeys>,
    inbound: Option<AllowKeys>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
struct AllowKeys {
    topics: Vec<String>,
    services: Vec<String>,
    senders: Option<Vec<String>>,
    receivers: Option<Vec<String>>,
}

impl Keys {
    /// Returns the requests that apply these settings to a peer with these transports.
    pub(crate) fn requests(self, transports: &[String]) -> Result<Vec<Request>, SettingsError> {
        let gateways = keys("use", &self.gateways)?;
        let mut requests: Vec<_> = gateways.into_iter().map(layer::Request::Use).collect();
        let forwards = self.forward;
        let policy = self.federation()?;
        if let Some(policy) = &policy {
            policy.check(transports).map_err(invalid)?;
        }
        if forwards {
            requests.push(layer::Request::Start(policy.map(Box::new)));
        } else if policy.is_some() {
            return Err(invalid_value(
                "forward",
                "false",
                "`true` if there are allow lists",
            ));
        }
        Ok(requests.into_iter().map(Request::Gateways).collect())
    }

    fn federation(self) -> Result<Option<Federation>, SettingsError> {
        let has_sides = self.inside_carriers.is_some() || self.inside_peers.is_some();
        if !has_sides && self.outbound.is_none() && self.inbound.is_none() {
            return Ok(None);
        }
        let policy = Federation::new()
            .inside_carriers(self.inside_carriers.unwrap_or_default())
            .inside_peers(keys(
                "inside_peers",
                &self.inside_peers.unwrap_or_default(),
            )?)
            .outbound(self.outbound.unwrap_or_default().allow("outbound")?)
            .inbound(self.inbound.unwrap_or_default().allow("inbound")?);
        Ok(Some(policy))
    }
}

impl AllowKeys {
    fn allow(self, table: &str) -> Result<Allow, SettingsError> {
        let mut allow = Allow::new().topics(self.topics).services(self.services);
        if let Some(senders) = self.senders {
            allow = allow.senders(keys(&format!("{table}.senders"), &senders)?);
        }
        if let Some(receivers) = self.receivers {
            allow = allow.receivers(keys(&format!("{table}.receivers"), &receivers)?);
        }
        Ok(allow)
    }
}

fn keys(name: &str, texts: &[String]) -> Result<Vec<PublicKey>, SettingsError> {
    let key = |text: &String| {
        PublicKey::parse(&peerglass_core::internal::pasted::trim(text))
            .ok_or_else(|| invalid_value(name, text, "a peer's key, as `key` shows it"))
    };
    texts.iter().map(key).collect()
}

fn invalid(error: FederationError) -> SettingsError {
    match error {
        FederationError::NoInside => {
            invalid_value("inside_carriers", "", "set, unless `inside_peers` is")
        }
        FederationError::Carrier(name) => {
            invalid_value("inside_carriers", &name, "one of this peer's carriers")
        }
        FederationError::Pattern(pattern) => {
            let expected = "a name, or a prefix followed by `*`, of at most 255 bytes";
            invalid_value("*.topics", &pattern, expected)
        }
        other => invalid_value("*.topics", &other.to_string(), "a shorter list"),
    }
}

fn invalid_value(name: &str, value: &str, expected: &'static str) -> SettingsError {
    SettingsError::value(&format!("gateway.{name}"), value, expected)
}
