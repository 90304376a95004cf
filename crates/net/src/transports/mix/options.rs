//! The settings of the transport `mix`, and how it starts.

use std::path::{Path, PathBuf};
use std::time::Duration;

use peerglass_mix::{Config, Directory, Loopix, Problem, PublicKey, Role, SecretRng};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use tokio::sync::{mpsc, watch};

use super::Mix;
use super::task::{self, Report};
use crate::mix::{Driver, ErrorKind, KeyFile, MixError, random, read_directory};
use crate::transport::Transport;

/// The smallest anonymity set that counts as private.
const SMALLEST_SET: usize = 10;
/// The maximum wait for the provider and the mixes to become reachable.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The capacity of the queue of outgoing frames, which the client task reads.
const OUTGOING: usize = 2;
/// The capacity of the queue of incoming frames and status updates.
const INCOMING: usize = 256;

/// Options for opening a [`Mix`].
#[derive(Clone, Debug)]
#[must_use]
pub struct MixOptions {
    directory: PathBuf,
    authority: Option<PublicKey>,
    min_anonymity_set: Option<usize>,
    hide_address: bool,
}

impl MixOptions {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            authority: None,
            min_anonymity_set: None,
            hide_address: false,
        }
    }

    /// Accepts only a directory of this authority. By default, the first one is trusted and pinned.
    pub fn authority(mut self, key: PublicKey) -> Self {
        self.authority = Some(key);
        self
    }

    /// Makes the transport private, and down while fewer than `clients` are online. The minimum is
    /// 10. Without this option, private messages never take the transport.
    pub fn min_anonymity_set(mut self, clients: usize) -> Self {
        self.min_anonymity_set = Some(clients);
        self
    }

    /// Keeps this peer's address off its card. Others can then only answer it, with the reply
    /// blocks that its frames carry.
    pub fn hide_address(mut self) -> Self {
        self.hide_address = true;
        self
    }

    /// Connects to a provider. `key_file` keeps the address and the pinned authority, and is
    /// created if it does not exist. It must be called in a Tokio runtime.
    ///
    /// # Errors
    ///
    /// Fails if the directory is unusable, or the provider or too many mixes stay down for ten
    /// seconds. A small anonymity set is no error: the transport starts down, and its cover traffic
    /// counts towards the anonymity set of other clients.
    pub async fn open(self, key_file: impl AsRef<Path>) -> Result<Mix, MixError> {
        self.open_with(KeyFile::open(key_file.as_ref())?).await
    }

    async fn open_with(self, key: KeyFile) -> Result<Mix, MixError> {
        if let Some(size @ ..SMALLEST_SET) = self.min_anonymity_set {
            return Err(MixError::invalid(format_args!(
                "{size} clients are too few to be private: set `min_anonymity_set` to at least \
                 {SMALLEST_SET}"
            )));
        }
        let directory = read_directory(&self.directory)?;
        let client = self.client(key, &directory)?;
        let address = client.address().filter(|_| !self.hide_address);
        let mut config = Config::new(directory.clone());
        config.min_anonymity_set = self.min_anonymity_set.unwrap_or(0);
        let driver = Driver::client(client, config)?;

        let (commands, queued) = futures::channel::mpsc::channel(OUTGOING);
        let (updater, updates) = mpsc::channel(INCOMING);
        let (reporter, report) = watch::channel(Report::of(&driver));
        let mix = Mix {
            directory,
            is_private: self.min_anonymity_set.is_some(),
            address: address.map(|it| it.to_string()),
            commands,
            updates,
            report,
            signalled: None,
            overflows: driver.overflows().clone(),
            task: tokio::spawn(task::run(driver, queued, updater, reporter)),
        };
        connected(mix).await
    }

    fn client(&self, mut key: KeyFile, directory: &Directory) -> Result<Loopix, MixError> {
        key.trust(directory, self.authority, "mix.authority")?;
        let providers = directory
            .entries()
            .iter()
            .filter(|entry| entry.role() == Role::Provider);
        let providers: Vec<PublicKey> = providers.map(|entry| entry.key()).collect();
        // The provider is part of the address, so it is kept for as long as it is listed.
        let provider = match key.provider.filter(|it| providers.contains(it)) {
            Some(provider) => provider,
            None => {
                let [a, b, ..] = random()?;
                providers[usize::from(u16::from_be_bytes([a, b])) % providers.len()]
            }
        };
        key.provider = Some(provider);
        key.save()?;
        // When this transport is not private, its address appears on cards next to IP addresses.
        // The private address is therefore derived from a different key.
        let is_private = [u8::from(self.min_anonymity_set.is_some())];
        let secret = Sha256::new_with_prefix(key.secret)
            .chain_update(is_private)
            .finalize();
        Ok(Loopix::client(
            secret.into(),
            provider,
            SecretRng::new(random()?),
        ))
    }
}

/// Waits until the transport can send at least cover traffic.
async fn connected(mut mix: Mix) -> Result<Mix, MixError> {
    let is_connected = |report: &Report| {
        matches!(
            report.status.problem,
            None | Some(Problem::SmallAnonymitySet { .. })
        )
    };
    drop(tokio::time::timeout(TIMEOUT, mix.report.wait_for(is_connected)).await);
    let report = mix.report.borrow().clone();
    match report.problem().filter(|_| !is_connected(&report)) {
        Some(problem) => Err(MixError::new(ErrorKind::Unavailable, problem)),
        None => Ok(mix),
    }
}

/// The table `[mix]` of a settings file.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default, deny_unknown_fields, expecting = "a table")]
pub(crate) struct Keys {
    directory: Option<PathBuf>,
    authority: Option<String>,
    min_anonymity_set: Option<usize>,
    hide_address: bool,
}

impl Keys {
    /// Resolves relative paths against the folder of the settings file.
    pub(crate) fn relative_to(&mut self, folder: &Path) {
        self.directory = self.directory.as_ref().map(|path| folder.join(path));
    }

    /// Makes the transport private, for the mode `anonymous`.
    pub(crate) fn require_private(&mut self) {
        self.min_anonymity_set.get_or_insert(SMALLEST_SET);
    }

    /// Starts the transport of the peer in `file`.
    pub(crate) async fn open(&self, file: &Path) -> Result<Box<dyn Transport>, String> {
        let missing = "it needs a mixnet: set `mix.directory` to the signed directory that its \
                       operator publishes, or see `peerglass mix --help`";
        let authority = self.authority.as_deref().map(str::parse).transpose();
        let options = MixOptions {
            directory: self.directory.clone().ok_or(missing)?,
            authority: authority.map_err(|why| format!("invalid `mix.authority`: {why}"))?,
            min_anonymity_set: self.min_anonymity_set,
            hide_address: self.hide_address,
        };
        let path = file.with_added_extension("mix");
        let open = async {
            // An address that outlived its database would link the new identity to the old one.
            let key = if file.exists() {
                KeyFile::open(&path)
            } else {
                KeyFile::generate(&path)
            };
            options.open_with(key?).await
        };
        Ok(Box::new(open.await.map_err(|why| why.to_string())?))
    }
}
