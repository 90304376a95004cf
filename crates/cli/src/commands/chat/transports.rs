//! [`Transports`]: how friends outside the LAN are reached, according to the command line.

use std::path::PathBuf;

use peerglass_net::chat::Lan;
use peerglass_net::{Settings, SettingsError};
use peerglass_node::{Multiaddr, Options};

use crate::args::ChatArgs;
use crate::failure::{Failure, While};

pub(super) struct Transports {
    /// The directory of the libp2p node and of the messages in transit.
    folder: PathBuf,
    settings: Option<PathBuf>,
    carriers: Vec<String>,
    relays: Vec<Multiaddr>,
    upnp: bool,
}

impl Transports {
    pub(super) fn new(folder: PathBuf, args: &ChatArgs) -> Self {
        Self {
            folder,
            settings: args.settings.clone(),
            carriers: args.carriers.clone(),
            relays: args.relay.clone(),
            upnp: args.upnp,
        }
    }

    /// Returns whether the command line selects transports.
    pub(super) fn are_selected(&self) -> bool {
        self.settings.is_some() || !self.carriers.is_empty()
    }

    /// Returns whether an earlier run has reached outside the LAN.
    pub(super) fn were_used(&self) -> bool {
        self.folder.exists()
    }

    /// Starts the transports of `lan`, unless they run.
    pub(super) async fn start(&self, lan: &mut Lan) -> Result<(), Failure> {
        let doing = || "reach friends outside this LAN".to_owned();
        let settings = self.settings().blaming_input(doing)?;
        let options = || Options {
            relays: self.relays.clone(),
            forwarding: self.upnp,
            ..Options::new(&self.folder)
        };
        let started = lan.go_beyond_with(settings, options).await;
        started.while_doing(doing)
    }

    /// The flag overrides the environment, which overrides the file.
    fn settings(&self) -> Result<Settings, SettingsError> {
        let settings = match &self.settings {
            Some(file) => Settings::read(file)?,
            None => Settings::new(&self.folder),
        };
        match self.carriers.is_empty() {
            true => settings.environment(),
            false => settings.environment()?.carriers(self.carriers.clone()),
        }
    }
}
