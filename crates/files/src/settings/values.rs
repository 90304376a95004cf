//! The keys of the settings file, their values, and how they combine with explicit options.

use peerglass_node::rate::Amount;
use peerglass_node::{Network, RelayBudget};
use peerglass_trace::filter::nearest;

use super::peers::Address;
use crate::limits::{Ceiling, Quota, RateLimits};

/// The value that stands for an empty list, or for no limit.
pub(crate) const NONE: &str = "none";

/// The maximum number of addresses in a list. Each may cost a handshake at every start.
const MAX_ADDRESSES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Network,
    Relay,
    Bootstrap,
    Upnp,
    /// The upload rate limit.
    Up,
    /// The download rate limit.
    Down,
    RelayBudget,
    Anywhere,
    Port,
}

impl Key {
    pub(super) const ALL: [Self; 9] = [
        Self::Network,
        Self::Relay,
        Self::Bootstrap,
        Self::Upnp,
        Self::Up,
        Self::Down,
        Self::RelayBudget,
        Self::Anywhere,
        Self::Port,
    ];

    pub(super) fn named(name: &str) -> Result<Self, String> {
        let key = Self::ALL.into_iter().find(|key| key.name() == name);
        key.ok_or_else(|| {
            let names = Self::ALL.map(Self::name);
            match nearest(name, names.into_iter().chain(["version"])) {
                Some("version") if name == "version" => "it is not a setting".to_owned(),
                Some(near) => format!("unknown key; did you mean `{near}`?"),
                None => format!("unknown key; the keys are {}", names.join(", ")),
            }
        })
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Relay => "relay",
            Self::Bootstrap => "bootstrap",
            Self::Upnp => "upnp",
            Self::Up => "up",
            Self::Down => "down",
            Self::RelayBudget => "relay-budget",
            Self::Anywhere => "anywhere",
            Self::Port => "port",
        }
    }

    /// Describes the values of the key.
    pub(super) fn expected_values(self) -> &'static str {
        match self {
            Self::Network => r#""lan", "private" or "ipfs""#,
            Self::Relay | Self::Bootstrap => r#""HOST:PORT", a multiaddr, or a list of them"#,
            Self::Upnp | Self::Anywhere => "true or false",
            Self::Up | Self::Down => r#"bytes per second, such as "500K" or "2M", or "none""#,
            Self::RelayBudget => r#"bytes per day, such as "500M" or "50G", or "none""#,
            Self::Port => r#"a number up to 65535, such as 4001, or "none""#,
        }
    }

    /// Returns whether the value is a Boolean.
    pub(super) fn is_boolean(self) -> bool {
        matches!(self, Self::Upnp | Self::Anywhere)
    }

    pub(super) fn is_list(self) -> bool {
        matches!(self, Self::Relay | Self::Bootstrap)
    }
}

/// The values that a file, or a caller, has chosen.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values {
    pub(crate) network: Option<Network>,
    pub(crate) relays: Option<Vec<String>>,
    pub(crate) bootstrap: Option<Vec<String>>,
    pub(crate) upnp: Option<bool>,
    pub(crate) anywhere: Option<bool>,
    /// The first of ten consecutive ports on which nodes and links may listen; 0 for any port.
    pub(crate) port: Option<u16>,
    pub(crate) limits: RateLimits,
    pub(crate) relay_budget: Option<Quota>,
}

/// The network and peers of a node, once options and settings are combined.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Connectivity {
    /// The network.
    pub network: Network,
    /// The relays, as they were written.
    pub relays: Vec<String>,
    /// The bootstrap peers, as they were written.
    pub bootstrap: Vec<String>,
    /// Whether to request a port mapping.
    pub upnp: bool,
    /// Whether the node is for codes that work anywhere.
    pub anywhere: bool,
    /// The first of ten consecutive ports on which nodes and links may listen; `None` for any port.
    pub port: Option<u16>,
    /// Whether only values from the settings file have replaced [`Network::Lan`]. The node then
    /// keeps mDNS, so that saving a relay does not cut a user off from peers on the LAN.
    pub(crate) keeps_lan: bool,
}

impl Values {
    /// Validates and sets a value.
    pub(super) fn assign(&mut self, key: Key, value: &str) -> Result<(), String> {
        let lower = value.trim().to_ascii_lowercase();
        let invalid = || format!("`{value}` is invalid: expected {}", key.expected_values());
        let rate = || {
            lower
                .parse::<Ceiling>()
                .map_err(|why| format!("`{value}`: {why}"))
        };
        let switch = || match lower.as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(invalid()),
        };
        match key {
            Key::Network => {
                let suggest = |_| match nearest(&lower, ["lan", "private", "ipfs"]) {
                    Some(near) => format!("`{value}` is invalid; did you mean `{near}`?"),
                    None => invalid(),
                };
                self.network = Some(lower.parse().map_err(suggest)?);
            }
            Key::Relay | Key::Bootstrap => {
                let list = Some(addresses(key, value)?);
                match key {
                    Key::Relay => self.relays = list,
                    _ => self.bootstrap = list,
                }
            }
            Key::Upnp => self.upnp = Some(switch()?),
            Key::Anywhere => self.anywhere = Some(switch()?),
            Key::Up => self.limits.up = Some(rate()?),
            Key::Down => self.limits.down = Some(rate()?),
            Key::RelayBudget => self.relay_budget = Some(lower.parse().map_err(|_| invalid())?),
            Key::Port if lower == NONE => self.port = Some(0),
            Key::Port => self.port = Some(lower.parse().map_err(|_| invalid())?),
        }
        Ok(())
    }

    /// Formats the value of `key`, or its default.
    pub(super) fn show(&self, key: Key) -> String {
        let list = |list: &Option<Vec<String>>| match list.as_deref() {
            None | Some([]) => NONE.to_owned(),
            Some(all) => all.join(","),
        };
        match key {
            Key::Network => Self::default().network_over(self).to_string(),
            Key::Relay => list(&self.relays),
            Key::Bootstrap => list(&self.bootstrap),
            Key::Upnp => (self.upnp == Some(true)).to_string(),
            Key::Anywhere => (self.anywhere == Some(true)).to_string(),
            Key::Port => match self.port {
                None | Some(0) => NONE.to_owned(),
                Some(port) => port.to_string(),
            },
            Key::Up => self.limits.up.unwrap_or(Ceiling(None)).into(),
            Key::Down => self.limits.down.unwrap_or(Ceiling(None)).into(),
            Key::RelayBudget => {
                let default = RelayBudget::default().limit();
                let bytes = self.relay_budget.map_or(default, |quota| quota.bytes);
                bytes.map_or_else(|| NONE.to_owned(), |bytes| Amount(bytes).to_string())
            }
        }
    }

    /// Returns whether the network in these values disables the value of `key`.
    pub(super) fn is_unused(&self, key: Key) -> bool {
        let used = Self::default().on_network(self);
        match key {
            Key::Relay => has_any(&self.relays) && used.relays.is_empty(),
            Key::Upnp => self.upnp == Some(true) && !used.upnp,
            _ => false,
        }
    }

    /// Combines these explicit values with those of the settings file. A value from the file that
    /// does not fit the resulting network is dropped; an explicit one stays, and fails later.
    pub(crate) fn over(&self, from_file: &Self) -> Connectivity {
        let names_peers =
            self.network.is_some() || has_any(&self.relays) || has_any(&self.bootstrap);
        let anywhere = self
            .anywhere
            .or(from_file.anywhere.filter(|_| !names_peers));
        if anywhere != Some(true) {
            return self.on_network(from_file);
        }
        let on_ipfs = Self {
            network: Some(Network::Ipfs),
            ..self.clone()
        };
        Connectivity {
            anywhere: true,
            upnp: self.upnp.or(from_file.upnp).unwrap_or(true),
            ..on_ipfs.on_network(from_file)
        }
    }

    /// Like `over`, but ignores `anywhere`.
    fn on_network(&self, from_file: &Self) -> Connectivity {
        let network = self.network_over(from_file);
        let list = |own: &Option<Vec<String>>, other: &Option<Vec<String>>, fits: bool| {
            let list = own.as_ref().or(other.as_ref().filter(|_| fits));
            list.cloned().unwrap_or_default()
        };
        let is_same = network == Self::default().network_over(from_file);
        let upnp = from_file.upnp == Some(true) && network != Network::Lan;
        Connectivity {
            network,
            relays: list(&self.relays, &from_file.relays, network == Network::Private),
            bootstrap: list(&self.bootstrap, &from_file.bootstrap, is_same),
            upnp: self.upnp.unwrap_or(upnp),
            anywhere: false,
            port: self.port.or(from_file.port).filter(|port| *port != 0),
            keeps_lan: network == Network::Private
                && self.network.or(from_file.network).is_none()
                && self.network_over(&Self::default()) == Network::Lan,
        }
    }

    /// Returns the network that these explicit values and the settings file select together.
    fn network_over(&self, from_file: &Self) -> Network {
        let leaves_lan = self.upnp.or(from_file.upnp) == Some(true)
            || has_any(&from_file.relays) && self.relays.is_none()
            || has_any(&from_file.bootstrap) && self.bootstrap != Some(Vec::new());
        match (self.network, from_file.network) {
            (Some(network), _) => network,
            _ if has_any(&self.relays) => Network::Private,
            (_, Some(Network::Lan)) if self.upnp == Some(true) => Network::Private,
            (_, Some(network)) => network,
            _ if leaves_lan => Network::Private,
            _ => Network::Lan,
        }
    }
}

fn has_any(list: &Option<Vec<String>>) -> bool {
    list.as_ref().is_some_and(|list| !list.is_empty())
}

/// Splits a list of addresses.
pub(super) fn words(value: &str) -> impl Iterator<Item = &str> {
    let words = value.split(|c: char| c == ',' || c.is_whitespace());
    words.filter(|word| !word.is_empty())
}

fn addresses(key: Key, value: &str) -> Result<Vec<String>, String> {
    let words: Vec<&str> = words(value).collect();
    if matches!(words[..], [word] if word.eq_ignore_ascii_case(NONE)) {
        return Ok(Vec::new());
    }
    if words.len() > MAX_ADDRESSES {
        return Err(format!("give at most {MAX_ADDRESSES} addresses"));
    }
    let checked = |word: &str| match Address::parse(word) {
        Ok(address) if key == Key::Relay && address.lacks_id() => Err(format!(
            "`{word}`: the multiaddr of a relay must end in /p2p/PEERID; HOST:PORT needs no id"
        )),
        Ok(_) => Ok(word.to_owned()),
        Err(why) => Err(format!("`{word}`: {why}")),
    };
    words.into_iter().map(checked).collect()
}
