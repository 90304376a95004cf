//! The commands that a sender prints for the receiver, who may have no settings file.

use peerglass_files::Network;
use peerglass_node::internal::HostPort;
use peerglass_node::{Reach, Ticket};

use super::Nodes;
use crate::hint::{Hint, local_name};

impl Nodes {
    /// Returns the command that fetches by `code`, if the receiver can find the sender.
    ///
    /// A code holds no address. The receiver asks the peers that it knows, so on a private network
    /// the command must name one. If there is no relay, it names the sender's address from
    /// `ticket`, but only with UPnP or if the caller needs a command regardless (`is_required`).
    pub(crate) fn get_by_code(
        &self,
        code: &str,
        ticket: Option<&str>,
        is_required: bool,
    ) -> Option<Hint> {
        let mut peers = self.peers.clone();
        if peers.anywhere {
            // The receiver finds the relays through the DHT.
            peers.relays.clear();
        }
        if peers.network == Network::Private && peers.relays.is_empty() {
            let sender = own_address(ticket?).filter(|_| peers.upnp || is_required)?;
            peers.bootstrap = vec![sender.to_string()];
        }
        let relays = peers.relays.iter().map(|relay| ("--relay", relay));
        let flags = relays.chain(peers.bootstrap.iter().map(|peer| ("--bootstrap", peer)));
        let get = Hint::new("get").arg(code);
        let get = flags.fold(get, |get, (flag, address)| get.flag(flag, address));
        // `--relay` implies `--network private`, which is omitted because users often read this
        // command aloud.
        Some(match peers.network {
            _ if peers.anywhere => get,
            Network::Private if !peers.relays.is_empty() => self.with_group_flag(get),
            _ => self.with_network_flags(get),
        })
    }

    /// Adds the flags with which the receiver joins the same network and group.
    pub(crate) fn with_network_flags(&self, hint: Hint) -> Hint {
        self.with_group_flag(match self.peers.network {
            _ if self.peers.anywhere => hint.switch("--anywhere"),
            Network::Lan => hint,
            network => hint.flag("--network", network.to_string()),
        })
    }

    fn with_group_flag(&self, hint: Hint) -> Hint {
        match &self.args.routers.invited {
            // Only the file name is given, because the receiver's copy has a different path.
            Some(file) => hint.flag("--invited", local_name(file)),
            None => hint,
        }
    }
}

/// Returns the address in `ticket` that the most receivers can reach: the port that the router has
/// mapped or, if it has refused, an address on the LAN.
fn own_address(ticket: &str) -> Option<HostPort> {
    let addresses = ticket.parse::<Ticket>().ok()?.addresses;
    let rank = |address| {
        let short = HostPort::of(address)?;
        let is_ipv4 = !short.to_string().starts_with('[');
        Some((Reach::of(address), is_ipv4, short))
    };
    // Iterate in reverse: `max_by_key` returns the last of equal elements, and the ticket lists its
    // best addresses first.
    let ranked = addresses.iter().rev().filter_map(rank);
    let (.., best) = ranked.max_by_key(|(reach, is_ipv4, _)| (*reach, *is_ipv4))?;
    Some(best)
}
