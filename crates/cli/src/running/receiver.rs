//! The commands that a sender prints for the receiver, who may have no settings file.

use peerglass_files::Share;

use super::Nodes;
use crate::args::Network;
use crate::hint::{Hint, local_name};

impl Nodes<'_> {
    /// Returns the command that fetches `share` by its code, if the receiver can find the sender.
    pub(crate) fn get_by_code(&self, share: &Share) -> Option<Hint> {
        let (args, code) = (self.args, share.code.as_ref()?);
        if args.network == Network::Private && args.routers.relay.is_empty() {
            return None;
        }
        let relays = args.routers.relay.iter().map(|relay| ("--relay", relay));
        let peers = relays.chain(args.bootstrap.iter().map(|peer| ("--bootstrap", peer)));
        let get = Hint::new("get").arg(code);
        Some(self.among(peers.fold(get, |get, (flag, address)| get.flag(flag, address))))
    }

    /// Adds the flags with which the receiver joins the same network and group.
    pub(crate) fn among(&self, mut hint: Hint) -> Hint {
        if self.args.network != Network::Lan {
            hint = hint.flag("--network", self.args.network.resolve().to_string());
        }
        match &self.args.routers.invited {
            // The receiver has the file elsewhere.
            Some(file) => hint.flag("--invited", local_name(file)),
            None => hint,
        }
    }
}
